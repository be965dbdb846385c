//! Which ADDs [probe](crate::probe) or announce their addresses, and what follows from an answer.

use std::io;
use std::net::IpAddr;

use quorate_bugs::planted;
use quorate_netconf::cni::Failure;
use quorate_netconf::config::address::parse_cidr;
use quorate_netconf::config::probe::{MainPlugin, Probe};
use quorate_proto::reason::ADDRESS_ANSWERS;
use quorate_proto::v1::{self, AddressSource};

use super::{Call, checks};
use crate::clock::{Instant, timeout_at};
use crate::probe::{self, Answer, PROBE_SKIPPED};
use crate::session::Session;
use crate::verbs::call_summary::CallSummary;
use crate::{failure, users};

/// An address that the cluster has assigned.
struct Assigned<'a> {
    address: IpAddr,
    space: &'a str,
    source: AddressSource,
}

impl Call {
    /// Returns the addresses for which another device answers. A probe that cannot run never fails the ADD.
    pub(super) async fn ask_wire(
        &self,
        session: &Session,
        allocation: &v1::Allocation,
        sources: &[i32],
        summary: &mut CallSummary,
    ) -> Vec<v1::ProbeAnswer> {
        let Probe { wait, main_plugin } = &self.addressing.probe;
        let source = |at: usize| sources.get(at).and_then(|it| AddressSource::try_from(*it).ok());
        let assigned =
            Vec::from_iter(allocation.addresses.iter().enumerate().filter_map(|(at, it)| {
                let address = parse_cidr(&it.cidr)?.addr();
                Some(Assigned { address, space: &it.space, source: source(at).unwrap_or_default() })
            }));
        let has = |source| assigned.iter().any(|it| it.source == source);
        // Neighbours may have cached the MAC address of the pod's predecessor.
        let must_announce = *main_plugin == MainPlugin::Bridge && has(AddressSource::Own);
        if wait.is_none() && !must_announce || has(AddressSource::Migration) {
            return Vec::new();
        }
        planted!(TrustsInheritedAddress if !has(AddressSource::New) => return Vec::new());
        // An older sandbox of the pod would answer itself.
        if has(AddressSource::Own)
            && users::is_used_by_same_pod(&session.dir, &checks::record_of(allocation))
        {
            return Vec::new();
        }
        let answers = self.run_probe(&assigned).await.unwrap_or_else(|error| {
            if wait.is_some() {
                tracing::warn!(%error, "the probe is skipped");
                summary.degraded_reason = PROBE_SKIPPED;
            } else {
                tracing::debug!(%error, "the addresses are not announced");
            }
            Vec::new()
        });
        let to_wire = |Answer { address, mac }| {
            let assigned = assigned.iter().find(|it| it.address == address)?;
            let v1::InlineRange { first, last, .. } =
                self.addressing.range_of(address).cloned().unwrap_or_default();
            let (space, is_new) =
                (assigned.space.to_owned(), assigned.source == AddressSource::New);
            Some(v1::ProbeAnswer {
                space,
                address: address.to_string(),
                mac: mac.to_string(),
                is_new,
                first,
                last,
            })
        };
        answers.into_iter().filter_map(to_wire).collect()
    }

    async fn run_probe(&self, assigned: &[Assigned<'_>]) -> io::Result<Vec<Answer>> {
        let settings = self.addressing.probe.clone();
        let skipped = |why| Err(io::Error::other(why));
        if self.is_claim() {
            return skipped("the device of a claim is not in a pod yet");
        }
        let needed = Probe::time_needed(settings.wait.unwrap_or(probe::ANNOUNCING));
        let Some(spare_time) =
            self.deadline.saturating_duration_since(Instant::now()).checked_sub(needed)
        else {
            return skipped("the ADD has too little time left");
        };
        let request = probe::Request {
            netns: self.netns.clone(),
            ifname: self.attachment.ifname.clone(),
            addresses: assigned.iter().map(|it| it.address).collect(),
            settings,
            spare_time,
        };
        timeout_at(self.deadline, probe::run(request))
            .await
            .unwrap_or_else(|_late| skipped("the ADD has no time left"))
    }

    /// The error of an ADD with answers. `kept_back` is from its abort, and `None` if the cluster has not answered that.
    pub(super) fn answered_failure(
        &self,
        answers: &[v1::ProbeAnswer],
        kept_back: Option<&[String]>,
    ) -> Failure {
        let sentences = answers.iter().map(|v1::ProbeAnswer { address, mac, is_new, .. }| {
            let result = match kept_back {
                Some(all) if all.contains(address) => "The address is reserved now, and the retry gets another",
                Some(_) if *is_new => {
                    "Probes have reached a limit, so the address is not reserved. The retry gets another; if that \
                     fails too, check the device for proxy ARP"
                }
                None if *is_new => "The cluster did not answer, so the address is not reserved yet. The ADD is retried",
                _ => {
                    "That may be the pod's predecessor, so the ADD is retried. If the pod asks for this address or has a \
                     reservation for it, change that, or the address of the device"
                }
            };
            format!("{mac} uses {address}. {result}")
        });
        failure::of_node(ADDRESS_ANSWERS, &self.pools, &Vec::from_iter(sentences).join(". "), &"")
    }
}
