//! Which ADDs [probe](crate::probe) or announce their addresses, and what follows from an answer.

use std::io;
use std::time::Duration;

use ipnet::IpNet;
use quorate_bugs::planted;
use quorate_netconf::cni::Failure;
use quorate_netconf::config::address::parse_cidr;
use quorate_netconf::config::probe::{Probe, When};
use quorate_proto::reason::ADDRESS_ANSWERS;
use quorate_proto::v1::{self, AddressSource};

use super::{Call, checks};
use crate::clock::timeout_at;
use crate::probe::{self, Answer, PROBE_SKIPPED, PROXY_ARP, Skipped};
use crate::session::Session;
use crate::verbs::call_summary::CallSummary;
use crate::{failure, users};

/// An address that the cluster has assigned.
struct Assigned<'a> {
    address: IpNet,
    space: &'a str,
    source: AddressSource,
}

/// Time that an ADD must have left, beside that of a probe, to ask for another address.
pub(super) const ANOTHER_ADDRESS: Duration = Duration::from_secs(1);

/// What the cluster's answer says about its addresses.
pub(super) struct Known {
    pub(super) sources: Vec<i32>,
    pub(super) is_vacated: bool,
    pub(super) doubt: Option<v1::Doubt>,
}

/// Who else has the addresses of an ADD.
pub(super) enum Others {
    /// Nobody answers, or the addresses are vacated.
    None,
    /// The wire was not asked, or has not told.
    Unknown,
    /// These devices.
    Devices(Vec<v1::ProbeAnswer>),
}

impl Call {
    /// Probes the addresses if the network's rule says so, and announces them. A probe that cannot run never fails the ADD.
    pub(super) async fn ask_wire(
        &self,
        session: &Session,
        allocation: &v1::Allocation,
        &Known { ref sources, is_vacated, ref doubt }: &Known,
        summary: &mut CallSummary,
    ) -> Others {
        let Probe { when, main_plugin } = &self.addressing.probe;
        let source = |at: usize| sources.get(at).and_then(|it| AddressSource::try_from(*it).ok());
        let assigned =
            Vec::from_iter(allocation.addresses.iter().enumerate().filter_map(|(at, it)| {
                let address = parse_cidr(&it.cidr)?;
                Some(Assigned { address, space: &it.space, source: source(at).unwrap_or_default() })
            }));
        let has = |source| assigned.iter().any(|it| it.source == source);
        let wait = when.wait(is_vacated);
        let unasked = if is_vacated { Others::None } else { Others::Unknown };
        let is_announced = main_plugin.needs_announcement() && doubt.is_none();
        if wait.is_none() && !is_announced || has(AddressSource::Migration) {
            return unasked;
        }
        planted!(TrustsInheritedAddress if !has(AddressSource::New) => return unasked);
        // An older sandbox of the pod would answer itself.
        if has(AddressSource::Own)
            && users::of_same_pod(&session.dir, &checks::record_of(allocation)).is_some()
        {
            return unasked;
        }
        let answers = match self.run_probe(&assigned, wait, doubt.is_some()).await {
            Ok(answers) if wait.is_some() => answers,
            Ok(_announced) => return unasked,
            Err(error) => {
                let is_expected =
                    matches!((&error, when), (Skipped::NoInterface(_), When::Unknown));
                if wait.is_none() || is_expected {
                    tracing::debug!(%error, "the addresses are neither probed nor announced");
                } else {
                    tracing::warn!(%error, "the probe is skipped");
                    let is_proxy = matches!(error, Skipped::Proxy(_));
                    summary.degraded_reason = if is_proxy { PROXY_ARP } else { PROBE_SKIPPED };
                }
                planted!(TrustsSkippedProbe => return Others::None);
                return unasked;
            }
        };
        let to_wire = |Answer { address, mac }| {
            let assigned = assigned.iter().find(|it| it.address.addr() == address)?;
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
        match Vec::from_iter(answers.into_iter().filter_map(to_wire)) {
            answers if answers.is_empty() => Others::None,
            answers => Others::Devices(answers),
        }
    }

    async fn run_probe(
        &self,
        assigned: &[Assigned<'_>],
        wait: Option<Duration>,
        is_in_doubt: bool,
    ) -> Result<Vec<Answer>, Skipped> {
        let skipped = |why| Err(io::Error::other(why).into());
        if self.is_claim() {
            return Err(Skipped::NoInterface("the device of a claim is not in a pod yet".into()));
        }
        let Some(spare_time) = self.time_beside_probe(wait) else {
            return skipped("the ADD has too little time left");
        };
        let request = probe::Request {
            netns: self.netns.clone(),
            ifname: self.attachment.ifname.clone(),
            addresses: assigned.iter().map(|it| it.address).collect(),
            wait,
            main_plugin: self.addressing.probe.main_plugin.clone(),
            spare_time,
            is_in_doubt,
        };
        timeout_at(self.deadline, probe::run(request))
            .await
            .unwrap_or_else(|_late| skipped("the ADD has no time left"))
    }

    /// What is left of the ADD's time after a probe with this wait, or after an announcement.
    fn time_beside_probe(&self, wait: Option<Duration>) -> Option<Duration> {
        let needed = Probe::time_needed(wait.unwrap_or(probe::ANNOUNCING));
        self.time_left().checked_sub(needed)
    }

    /// Whether an ADD that was aborted with these answers would get other addresses now, and has the time to probe them.
    pub(super) fn may_take_next(&self, answers: &[v1::ProbeAnswer]) -> bool {
        answers.iter().all(|answer| answer.is_new)
            && self.time_beside_probe(self.addressing.probe.when.wait(false))
                > Some(ANOTHER_ADDRESS)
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
                    "Probes have reached a limit, so the address is not reserved. The retry gets another"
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
