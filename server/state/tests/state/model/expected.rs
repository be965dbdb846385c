//! The part of an outcome that the rules determine: its kind and addresses, not its text.

use std::net::IpAddr;

use quorate_state::outcome::AddressSource;
use quorate_state::placement::{Labels, Misfit};
use quorate_state::types::{AttachmentKey, PoolKey, Stamp};
use quorate_state::{Done, Outcome, Refusal};

/// An expected outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    Allocated { addresses: Vec<IpAddr>, fresh: bool, sources: Vec<AddressSource> },
    Released(Vec<IpAddr>),
    Collected(Vec<AttachmentKey>),
    Retired(Vec<AttachmentKey>),
    Accepted(u64),
    Pool(PoolKey),
    PoolDeleted,
    SubnetsReleased(Vec<PoolKey>),
    Labelled(Option<Labels>),
    Reservation(IpAddr),
    ReservationDeleted,
    Initialized,
    Noted,
    Version(u32),
    Refused(Kind),
}

/// Why nothing was done.
#[derive(Clone, Debug, PartialEq, Eq, strum::IntoStaticStr, strum::VariantNames)]
pub(crate) enum Kind {
    PoolExhausted { slot: usize },
    NoPoolFits { slot: usize },
    NoMigration { slot: usize },
    PoolNotFound(PoolKey),
    PoolExists,
    PoolInUse,
    RangeInUse,
    PoolImmutable,
    BadRange,
    RevisionMismatch,
    AddressTaken(IpAddr),
    AddressIsGateway(IpAddr),
    AddressOutsidePools(IpAddr),
    Fenced(Stamp),
    Superseded(String),
    ReplacementUnnamed(String),
    StaleEpoch(u64),
    Retired(String),
    UnknownNode,
    NodeInUse,
    GatewayInUse(IpAddr),
    ReservationExists,
    ReservationNotFound,
    AlreadyInitialized,
}

impl From<&Outcome> for Expected {
    fn from(outcome: &Outcome) -> Expected {
        match outcome {
            Ok(done) => done.into(),
            Err(refusal) => Expected::Refused(refusal.into()),
        }
    }
}

fn sorted<T: Clone + Ord>(all: &[T]) -> Vec<T> {
    let mut all = all.to_vec();
    all.sort_unstable();
    all
}

impl From<&Done> for Expected {
    fn from(done: &Done) -> Expected {
        match done {
            Done::Allocated { allocation, fresh, sources, .. } => Expected::Allocated {
                addresses: allocation.own().map(|a| a.address.addr()).collect(),
                fresh: *fresh,
                sources: sources.clone(),
            },
            Done::Released(addresses) => Expected::Released(sorted(addresses)),
            Done::Collected(attachments) => Expected::Collected(sorted(attachments)),
            Done::Retired(attachments) => Expected::Retired(sorted(attachments)),
            Done::Accepted(count) => Expected::Accepted(*count),
            Done::Pool(pool) => Expected::Pool(pool.spec.key.clone()),
            Done::Labelled(labels) => Expected::Labelled(labels.as_deref().cloned()),
            Done::SubnetsReleased(subnets) => Expected::SubnetsReleased(sorted(subnets)),
            Done::PoolDeleted => Expected::PoolDeleted,
            Done::Reservation(reservation) => Expected::Reservation(reservation.spec.first),
            Done::ReservationDeleted => Expected::ReservationDeleted,
            Done::Initialized => Expected::Initialized,
            Done::Noted => Expected::Noted,
            Done::Version(version) => Expected::Version(*version),
            Done::Reported { .. }
            | Done::Recovering
            | Done::Skipped
            | Done::Recovered
            | Done::Declared(_)
            | Done::Handover(_)
            | Done::Imported(_)
            | Done::Confirmed(_)
            | Done::Enrolled { .. }
            | Done::AccessChanged => {
                unreachable!("no sequence asks for it")
            }
        }
    }
}

impl From<&Refusal> for Kind {
    fn from(refusal: &Refusal) -> Kind {
        match refusal {
            Refusal::PoolExhausted { slot, .. } => Kind::PoolExhausted { slot: *slot },
            Refusal::NoPoolFits(unfit) => match unfit.why {
                Misfit::Migration(_) => Kind::NoMigration { slot: unfit.slot },
                _ => Kind::NoPoolFits { slot: unfit.slot },
            },
            Refusal::PoolNotFound(key) => Kind::PoolNotFound(key.clone()),
            Refusal::PoolExists { .. } => Kind::PoolExists,
            Refusal::PoolInUse { .. } => Kind::PoolInUse,
            Refusal::RangeInUse { .. } => Kind::RangeInUse,
            Refusal::PoolImmutable { .. } => Kind::PoolImmutable,
            Refusal::BadRange { .. } => Kind::BadRange,
            Refusal::Declared { why, .. } => Kind::from(&**why),
            Refusal::RevisionMismatch { .. }
            | Refusal::DiffChanged
            | Refusal::OwnerChanged(_)
            | Refusal::HandoverChanged(_) => Kind::RevisionMismatch,
            Refusal::AddressTaken { address, .. } | Refusal::ReservedInUse { address, .. } => {
                Kind::AddressTaken(*address)
            }
            Refusal::AddressIsGateway(address) => Kind::AddressIsGateway(*address),
            Refusal::AddressOutsidePools { address, .. } => Kind::AddressOutsidePools(*address),
            Refusal::Fenced { fence } => Kind::Fenced(*fence),
            Refusal::Superseded { container_id } => Kind::Superseded(container_id.clone()),
            Refusal::ReplacementUnnamed { container_id } => {
                Kind::ReplacementUnnamed(container_id.clone())
            }
            Refusal::StaleEpoch { epoch } => Kind::StaleEpoch(*epoch),
            Refusal::Retired { machine_id, .. } => Kind::Retired(machine_id.clone()),
            Refusal::UnknownNode(_) => Kind::UnknownNode,
            Refusal::NodeInUse(_) => Kind::NodeInUse,
            Refusal::GatewayInUse { address, .. } => Kind::GatewayInUse(*address),
            Refusal::ReservationExists { .. } => Kind::ReservationExists,
            Refusal::ReservationNotFound { .. } => Kind::ReservationNotFound,
            Refusal::AlreadyInitialized => Kind::AlreadyInitialized,
            Refusal::Access(_) => unreachable!("no sequence enrols a node"),
            Refusal::Recovering
            | Refusal::KeptForUnreported
            | Refusal::Closed
            | Refusal::NotInThatRecovery
            | Refusal::AddressDisputed(_)
            | Refusal::NodesSilent { .. }
            | Refusal::NodesUnchecked { .. }
            | Refusal::NodesUnlisted { .. } => {
                unreachable!("no sequence recovers")
            }
        }
    }
}
