//! The judge: which pod really has which address, whatever the plugins have recorded.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::pod::{Pod, Sandbox, Workload};

/// Addresses, each with the key of a pod that has it.
pub(crate) type Owners = BTreeSet<(IpAddr, String)>;

#[derive(Default)]
pub(crate) struct Wire {
    pods: BTreeMap<IpAddr, Vec<Pod>>,
    pub(crate) tally: Tally,
}

/// What happened during one move.
#[derive(Default)]
pub(crate) struct Tally {
    pub(crate) by_whereabouts: usize,
    pub(crate) by_quorate: usize,
    /// Errors of ADDs. The pod then got another sandbox.
    pub(crate) refused: Vec<String>,
    pub(crate) duplicates: Vec<String>,
    pub(crate) lost: Vec<String>,
    pub(crate) renumbered: Vec<String>,
}

impl Wire {
    pub(crate) fn up(&mut self, sandbox: &Sandbox) {
        let Tally { by_whereabouts, by_quorate, duplicates, .. } = &mut self.tally;
        let (plugin, count) = if sandbox.uses_quorate() {
            ("Quorate", by_quorate)
        } else {
            ("whereabouts", by_whereabouts)
        };
        *count += 1;
        let pod = &sandbox.pod;
        let may_share =
            |other: &Pod| pod.workload == Workload::Machine && pod.ordinal == other.ordinal;
        for address in sandbox.ips() {
            let pods = self.pods.entry(address).or_default();
            if let Some(other) = pods.iter().find(|other| !may_share(other)) {
                duplicates.push(format!(
                    "{plugin} gave {address} of {} to {}",
                    other.key(),
                    pod.key()
                ));
            }
            pods.push(pod.clone());
        }
    }

    pub(crate) fn down(&mut self, sandbox: &Sandbox) {
        for address in sandbox.ips() {
            self.pods.entry(address).or_default().retain(|pod| pod.serial != sandbox.pod.serial);
        }
    }

    pub(crate) fn owners(&self) -> Owners {
        self.pods
            .iter()
            .flat_map(|(address, pods)| pods.iter().map(|pod| (*address, pod.key())))
            .collect()
    }

    /// Counts the addresses in use that a plugin's records lack.
    pub(crate) fn compare(&mut self, recorded: &Owners) {
        let real = self.owners();
        let with_others: BTreeSet<_> = recorded.difference(&real).map(|(_, pod)| pod).collect();
        for (address, pod) in real.difference(recorded) {
            let Tally { renumbered, lost, .. } = &mut self.tally;
            let faults = if with_others.contains(pod) { renumbered } else { lost };
            faults.push(format!("{address} of {pod} is not recorded"));
        }
    }
}
