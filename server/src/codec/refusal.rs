//! What programs learn about a refusal of the state machine.

use quorate_proto::reason::{CAUSE, IN_DOUBT, NO_POOL_FITS, Reason};
use quorate_state::Refusal;
use quorate_state::access::AccessRefusal;
use quorate_state::outcome::Unfit;
use quorate_state::placement::UNREPORTED_REMEDY;
use quorate_state::types::PoolKey;
use tonic::Code;

/// The code and reason of a refusal.
pub(crate) fn kind(refusal: &Refusal) -> (Code, Reason) {
    match refusal {
        Refusal::PoolExhausted { .. } | Refusal::NoPoolFits(_) => {
            (Code::ResourceExhausted, Reason::PoolExhausted)
        }
        Refusal::PoolNotFound(_) => (Code::NotFound, Reason::PoolNotFound),
        Refusal::PoolExists { .. } => (Code::AlreadyExists, Reason::PoolExists),
        Refusal::PoolInUse { .. } | Refusal::RangeInUse { .. } => {
            (Code::FailedPrecondition, Reason::PoolInUse)
        }
        Refusal::PoolImmutable { .. } | Refusal::BadRange { .. } => {
            (Code::InvalidArgument, Reason::InvalidArgument)
        }
        Refusal::Declared { why, .. } => kind(why),
        Refusal::RevisionMismatch { .. }
        | Refusal::DiffChanged
        | Refusal::OwnerChanged(_)
        | Refusal::NodeInUse(_)
        | Refusal::NotInThatRecovery
        | Refusal::HandoverChanged(_) => (Code::Aborted, Reason::RevisionMismatch),
        Refusal::AddressTaken { .. }
        | Refusal::ReservedInUse { .. }
        | Refusal::AddressDisputed(_) => (Code::AlreadyExists, Reason::AddressTaken),
        Refusal::AddressIsGateway(_) => (Code::InvalidArgument, Reason::AddressIsGateway),
        Refusal::AddressOutsidePools { .. } => (Code::OutOfRange, Reason::AddressOutsidePools),
        Refusal::Fenced { .. } => (Code::FailedPrecondition, Reason::Fenced),
        Refusal::Superseded { .. } | Refusal::ReplacementUnnamed { .. } => {
            (Code::FailedPrecondition, Reason::Superseded)
        }
        Refusal::StaleEpoch { .. } => (Code::FailedPrecondition, Reason::StaleEpoch),
        Refusal::Retired { .. } => (Code::FailedPrecondition, Reason::NodeRetired),
        // Callers of all releases try again, or spool their release.
        Refusal::Closed => (Code::Unavailable, Reason::NoLeader),
        Refusal::Recovering | Refusal::KeptForUnreported => {
            (Code::FailedPrecondition, Reason::Recovering)
        }
        Refusal::NodesSilent { .. } | Refusal::NodesUnchecked { .. } => {
            (Code::FailedPrecondition, Reason::NodesSilent)
        }
        Refusal::GatewayInUse { .. } => (Code::FailedPrecondition, Reason::GatewayInUse),
        Refusal::ReservationExists { .. } => (Code::AlreadyExists, Reason::ReservationExists),
        Refusal::ReservationNotFound { .. } => (Code::NotFound, Reason::ReservationNotFound),
        Refusal::UnknownNode(_) => (Code::NotFound, Reason::InvalidArgument),
        Refusal::NodesUnlisted { .. } => (Code::InvalidArgument, Reason::InvalidArgument),
        Refusal::Access(refusal) => match refusal {
            AccessRefusal::Revoked(_)
            | AccessRefusal::Replaced(_)
            | AccessRefusal::Invitation(_) => (Code::PermissionDenied, Reason::PermissionDenied),
            AccessRefusal::Retired(_) => (Code::FailedPrecondition, Reason::NodeRetired),
            AccessRefusal::Unregistered(_)
            | AccessRefusal::UnknownCluster(_)
            | AccessRefusal::NotRevoked(_) => (Code::NotFound, Reason::InvalidArgument),
            AccessRefusal::NameTaken { .. } => (Code::AlreadyExists, Reason::InvalidArgument),
            AccessRefusal::SameKey
            | AccessRefusal::Unlisted(_)
            | AccessRefusal::TooManyRevocations
            | AccessRefusal::TooManyClusters => (Code::InvalidArgument, Reason::InvalidArgument),
        },
        Refusal::AlreadyInitialized => (Code::AlreadyExists, Reason::AlreadyInitialized),
    }
}

/// The reason of a refusal, for people.
pub fn name(refusal: &Refusal) -> &'static str {
    match refusal {
        Refusal::NoPoolFits(_) => NO_POOL_FITS,
        Refusal::KeptForUnreported => IN_DOUBT,
        _ => kind(refusal).1.as_str(),
    }
}

/// The metadata of a refusal, for programs.
pub fn facts(refusal: &Refusal) -> Vec<(&'static str, String)> {
    match refusal {
        Refusal::PoolExhausted { slot, pools, allocated, capacity, cooling } => vec![
            ("slot", slot.to_string()),
            ("pools", pools.clone()),
            ("allocated", allocated.to_string()),
            ("capacity", capacity.to_string()),
            ("cooling", cooling.to_string()),
        ],
        Refusal::NoPoolFits(unfit) => of_unfit(unfit),
        Refusal::KeptForUnreported => of_cause(IN_DOUBT, UNREPORTED_REMEDY).into(),
        Refusal::PoolNotFound(pool) | Refusal::PoolExists { pool, .. } => of_pool(pool),
        Refusal::PoolInUse { pool, allocated } | Refusal::RangeInUse { pool, allocated, .. } => {
            let mut facts = of_pool(pool);
            facts.push(("allocated", allocated.to_string()));
            facts
        }
        Refusal::PoolImmutable { .. } => vec![("field", "cidr".to_owned())],
        Refusal::Declared { why, .. } => facts(why),
        Refusal::BadRange { field, value, .. } => {
            vec![("field", (*field).to_owned()), ("value", value.clone())]
        }
        Refusal::AddressTaken { address, holder } | Refusal::GatewayInUse { address, holder } => {
            taken(address, holder, None)
        }
        Refusal::ReservedInUse { address, holder } => {
            taken(address, holder, Some("the pod waits until its own address is released"))
        }
        Refusal::AddressDisputed(address) => {
            taken(address, "another pod", Some("delete this pod, so that it gets a new address"))
        }
        Refusal::AddressIsGateway(address) => vec![("address", address.to_string())],
        Refusal::AddressOutsidePools { address, ranges } => {
            vec![("address", address.to_string()), ("ranges", ranges.clone())]
        }
        Refusal::Fenced { fence } => vec![("fence", fence.to_string())],
        Refusal::Superseded { container_id } => vec![("container_id", container_id.clone())],
        Refusal::ReplacementUnnamed { container_id } => {
            vec![("container_id", container_id.clone()), ("replaces", container_id.clone())]
        }
        Refusal::StaleEpoch { epoch } => vec![("epoch", epoch.to_string())],
        Refusal::Retired { node, machine_id } => {
            vec![("node", node.to_string()), ("machine_id", machine_id.clone())]
        }
        Refusal::NodesSilent { count, names } | Refusal::NodesUnchecked { count, names } => {
            vec![("count", count.to_string()), ("nodes", names.clone())]
        }
        Refusal::NodesUnlisted { names, .. } => {
            vec![("field", "nodes".to_owned()), ("value", names.clone())]
        }
        Refusal::UnknownNode(node) => {
            vec![("field", "node".to_owned()), ("value", node.to_string())]
        }
        Refusal::Access(AccessRefusal::Revoked(_)) => vec![("certificate", "revoked".to_owned())],
        Refusal::Access(AccessRefusal::Replaced(_)) => vec![("certificate", "replaced".to_owned())],
        Refusal::Access(AccessRefusal::Retired(node)) => {
            vec![("node", node.to_string()), ("machine_id", String::new())]
        }
        Refusal::Access(_)
        | Refusal::Recovering
        | Refusal::Closed
        | Refusal::NotInThatRecovery
        | Refusal::RevisionMismatch { .. }
        | Refusal::DiffChanged
        | Refusal::OwnerChanged(_)
        | Refusal::NodeInUse(_)
        | Refusal::HandoverChanged(_)
        | Refusal::ReservationExists { .. }
        | Refusal::ReservationNotFound { .. }
        | Refusal::AlreadyInitialized => Vec::new(),
    }
}

/// Has all that programs expect of a full pool.
fn of_unfit(Unfit { slot, pool, why, .. }: &Unfit) -> Vec<(&'static str, String)> {
    let counts = ["allocated", "capacity", "cooling"].map(|name| (name, "0".to_owned()));
    [("slot", slot.to_string()), ("pools", pool.to_string())]
        .into_iter()
        .chain(counts)
        .chain(of_cause(NO_POOL_FITS, why.remedy()))
        .collect()
}

fn of_cause(cause: &str, remedy: &str) -> [(&'static str, String); 2] {
    [(CAUSE, cause.to_owned()), ("remedy", remedy.to_owned())]
}

fn of_pool(pool: &PoolKey) -> Vec<(&'static str, String)> {
    vec![("space", pool.space.clone()), ("pool", pool.name.clone())]
}

/// The metadata about an address that the pod cannot have.
fn taken(
    address: &std::net::IpAddr,
    holder: &str,
    remedy: Option<&str>,
) -> Vec<(&'static str, String)> {
    let facts = [("address", address.to_string()), ("holder", holder.to_owned())];
    facts.into_iter().chain(remedy.map(|it| ("remedy", it.to_owned()))).collect()
}
