//! `quoratectl address show`

use std::net::IpAddr;

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, List, print_note};
use quorate_ctl_core::query::spaces;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::event::{self, Event};
use quorate_ctl_core::view::parts::{Allocation, Attachment, KeptAddress, Pod, Rest, shown, some};
use quorate_ctl_core::{parse, time};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::duration::roughly;
use quorate_text::view::{Style, Value, View, fields};
use quorate_text::words::{escape, or_dash};
use serde::Serialize;

use crate::commands::reservation::view::Reservation;
use crate::verb::Verb;

/// Show who holds an address or for whom it waits, and who held it before
///
/// It shows the last 100 changes; quoratectl history --address shows all. In JSON, the state of an address
/// that no pool assigns is free, and withheld says why. If only pools of other spaces have the address, a
/// note on stderr names these spaces.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl address show 10.20.0.7")]
pub(crate) struct Show {
    /// The address
    #[arg(value_parser = parse::host)]
    address: IpAddr,
    /// Address space to look in
    #[arg(long, default_value = "default")]
    space: String,
    /// Show who had it at this time, such as '2026-12-21 14:03' (local time) or 2h (ago)
    #[arg(long, value_name = "TIME", value_parser = parse::time)]
    at: Option<u64>,
}

impl Verb for Show {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Show { address, space, at } = self;
        if at > Some(time::now_ms()) {
            return Err(Error::Usage("--at is in the future: check the date and the time zone"));
        }
        let request = v1::GetAddressRequest {
            space: space.clone(),
            address: address.to_string(),
            consistency: session.consistency,
            at_wall_ms: at.unwrap_or(0),
        };
        let answer = session.client.get_address(request, session.budget()).await;
        let answer = answer.map_err(Error::call(format!("address {address} was not read")))?;
        let outside = answer.pools.is_empty();
        if let Some(at) = at {
            let past = answer.past.ok_or(Error::Incomplete("owner at that time"))?;
            output::write(
                session.output,
                &PastOwners::new(space.clone(), address.to_string(), at, past),
            )?;
        } else {
            let lost = answer.lost.clone();
            output::write(
                session.output,
                &AddressDetail::new(space.clone(), address.to_string(), answer),
            )?;
            event::note_lost(&lost);
        }
        if outside {
            note_other_spaces(session, &space, address).await;
        }
        Ok(())
    }
}

/// Notes which other spaces have a pool for the address. The result is complete without it, so an error is a note too.
async fn note_other_spaces(session: &Session, space: &str, address: IpAddr) {
    let pools = match spaces::pools(session, "", session.budget()).await {
        Ok(pools) => pools,
        Err(error) => {
            return print_note(&format!("note: other spaces could not be checked: {error}"));
        }
    };
    let mut others = spaces::with_pool_for(&pools, address.into());
    others.remove(space);
    if !others.is_empty() {
        let others = spaces::joined(&others);
        print_note(&format!(
            "note: no pool of space {space} has {address}, but pools of other spaces do: {others}. Choose one with \
             --space"
        ));
    }
}

/// Everything that the cluster knows about an address.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AddressDetail {
    address: String,
    space: String,
    state: &'static str,
    /// Why no pool assigns it.
    withheld: Option<&'static str>,
    #[serde(skip)]
    state_in_words: String,
    #[serde(skip)]
    since_ms: u64,
    /// Whether a pool of the space has the address. If none has, it is never assigned, even if it is free.
    in_pool: bool,
    /// Pools whose network has the address.
    pools: Vec<String>,
    /// For whom it waits, or will wait once it is released.
    identity: Option<String>,
    /// The StatefulSet or VirtualMachine of the pod that has it.
    workload: Option<String>,
    allocation: Option<Allocation>,
    /// Its other owners: launcher pods of the same virtual machine, or pods that have it from another plugin.
    shared_with: Vec<Allocation>,
    rest: Option<Rest>,
    reservation: Option<Reservation>,
    /// Newest first.
    history: Vec<Event>,
}

impl AddressDetail {
    pub(crate) fn new(space: String, address: String, answer: v1::GetAddressResponse) -> Self {
        let state = match answer.state() {
            v1::AddressState::Unspecified => "unknown",
            v1::AddressState::Free => "free",
            v1::AddressState::Allocated => "allocated",
            v1::AddressState::Cooling => "cooling",
            v1::AddressState::Reserved => "reserved",
            v1::AddressState::Gateway => "gateway",
        };
        let withheld = withheld(answer.withheld());
        let state_in_words = match withheld {
            None => state.to_owned(),
            Some((_, reason)) if answer.state() == v1::AddressState::Free => reason.to_owned(),
            Some((_, reason)) => format!("{state} ({reason})"),
        };
        AddressDetail {
            address,
            space,
            state,
            withheld: withheld.map(|(name, _)| name),
            state_in_words,
            since_ms: answer.allocation.as_ref().map_or(0, |held| held.made_wall_ms),
            in_pool: !answer.pools.is_empty(),
            pools: answer.pools,
            identity: some(answer.identity),
            workload: some(answer.workload),
            allocation: answer.allocation.map(Allocation::from),
            shared_with: answer.shared_with.into_iter().map(Allocation::from).collect(),
            rest: answer.rest.map(Rest::from),
            reservation: answer.reservation.map(Reservation::from),
            history: Event::all(&answer.history),
        }
    }

    /// Why an owner keeps the address, unless it has it on its interface.
    fn purpose(&self, owner: &Allocation) -> Option<&'static str> {
        owner.kept.iter().find(|kept| kept.is(&self.space, &self.address)).map(KeptAddress::purpose)
    }

    fn pools_in_words(&self) -> Value {
        if self.in_pool {
            return escape(&self.pools.join(", ")).into();
        }
        let space = escape(&self.space);
        Value::Bad(format!(
            "none: no pool of space {space} has this address, so it is never assigned"
        ))
    }
}

/// The reason for scripts, and for people.
fn withheld(reason: v1::Withheld) -> Option<(&'static str, &'static str)> {
    Some(match reason {
        v1::Withheld::Unspecified => return None,
        v1::Withheld::NoPool => ("no-pool", "in no pool"),
        v1::Withheld::Handover => ("handover", "left to another plugin by a handover"),
        v1::Withheld::Excluded => ("excluded", "excluded"),
        v1::Withheld::OutsideRange => ("outside-range", "outside the pool's range"),
        v1::Withheld::NetworkAddress => ("network-address", "network address"),
        v1::Withheld::BroadcastAddress => ("broadcast-address", "broadcast address"),
    })
}

fn owner_rows(pod: &Pod, attachment: &Attachment) -> [(&'static str, Value); 5] {
    [
        ("Pod", pod.to_string().into()),
        ("Node", attachment.node.to_string().into()),
        ("Network", or_dash(&attachment.network).into()),
        ("Interface", or_dash(&attachment.ifname).into()),
        ("Container", or_dash(&attachment.container_id).into()),
    ]
}

impl View for AddressDetail {
    fn table(&self, style: Style) -> String {
        let mut rows: Vec<(&'static str, Value)> = vec![
            ("Address", escape(&self.address).into()),
            ("Space", escape(&self.space).into()),
            ("State", self.state_in_words.as_str().into()),
            ("Pools", self.pools_in_words()),
        ];
        if let Some(reservation) = &self.reservation {
            rows.extend(reservation.rows());
        }
        if let Some(allocation) = &self.allocation {
            rows.extend(self.identity.iter().map(|identity| ("Identity", escape(identity).into())));
            rows.extend(self.workload.iter().map(|workload| ("Workload", escape(workload).into())));
            rows.extend(self.purpose(allocation).map(|purpose| ("Kept", purpose.into())));
            rows.extend(owner_rows(&allocation.pod, &allocation.attachment));
            let revision = allocation.revision.map(|revision| revision.to_string());
            rows.extend([
                match &allocation.claim {
                    Some(claim) => ("Claim", escape(claim.label()).into()),
                    None => ("Netns", or_dash(allocation.netns_path()).into()),
                },
                ("Since", time::local(self.since_ms).into()),
                ("Revision", shown(revision.as_ref()).into()),
            ]);
        }
        for other @ Allocation { pod, attachment, .. } in &self.shared_with {
            rows.push(("Shared with", format!("{pod} on {}", attachment.node).into()));
            rows.extend(self.purpose(other).map(|purpose| ("", format!("kept {purpose}").into())));
        }
        if let Some(rest) = &self.rest {
            if let Some(identity) = &self.identity {
                let interface = format!("{identity}, interface {}", rest.released_by.ifname);
                rows.push(("Waits for", escape(&interface).into()));
            }
            rows.push(match &rest.workload {
                Some(workload) => ("Waits until", escape(&format!("{workload} is deleted")).into()),
                None => ("Free in", roughly(rest.left_ms).into()),
            });
        }
        let history = List::inside(style).column_if("REVISION", false).column_if("WHAT", false);
        format!("{}\n\n{}", fields(style, rows), history.into_table(&self.history))
    }
}

/// Who had an address at a time.
#[derive(Debug, Serialize)]
pub(crate) struct PastOwners {
    address: String,
    space: String,
    at: WallTime,
    /// Several for launcher pods that shared it.
    owners: Vec<PastOwner>,
}

#[derive(Debug, Serialize)]
struct PastOwner {
    #[serde(flatten)]
    attachment: Attachment,
    pod: Pod,
    /// Null if that was before the log of changes begins.
    since: WallTime,
    /// Null if it still has the address.
    until: WallTime,
}

/// Milliseconds since 1970, or 0. JSON has RFC 3339, or null.
#[derive(Debug)]
struct WallTime(u64);

impl Serialize for WallTime {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        time::rfc3339(self.0).serialize(serializer)
    }
}

impl WallTime {
    fn or(&self, unknown: &str) -> Value {
        if self.0 == 0 { unknown.into() } else { time::local(self.0).into() }
    }
}

impl PastOwners {
    pub(crate) fn new(space: String, address: String, at_ms: u64, past: v1::PastOwners) -> Self {
        let owners = past.owners.into_iter().map(|owner| PastOwner {
            attachment: owner.attachment.unwrap_or_default().into(),
            pod: owner.pod.unwrap_or_default().into(),
            since: WallTime(owner.from_wall_ms),
            until: WallTime(owner.until_wall_ms),
        });
        PastOwners { address, space, at: WallTime(at_ms), owners: owners.collect() }
    }
}

impl View for PastOwners {
    fn table(&self, style: Style) -> String {
        let mut rows = vec![
            ("Address", escape(&self.address).into()),
            ("Space", escape(&self.space).into()),
            ("At", self.at.or("-")),
        ];
        for owner in &self.owners {
            rows.extend(owner_rows(&owner.pod, &owner.attachment));
            rows.push(("Since", owner.since.or("before the log of changes begins")));
            rows.push(("Until", owner.until.or("now")));
        }
        if self.owners.is_empty() {
            rows.push(("Owner", "none".into()));
        }
        fields(style, rows)
    }
}
