//! Which pod has which address. Only Quorate says so: whoever may edit a pod can forge its annotations.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;
use quorate_client::options::HEDGE_AFTER;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::query::pages;
use quorate_proto::v1;
use tokio::time::timeout;

use super::super::Controller;
use super::NamesError;

/// Time limit of a call. While Quorate is down, the names of deleted pods must still go in time. But if its leader hangs,
/// the client must get to ask another replica.
const PATIENCE: Duration = HEDGE_AFTER.saturating_add(Duration::from_millis(300));

/// Quorate's incarnation, unless it is recovering: its addresses are not complete then.
pub(super) async fn trusted_incarnation(controller: &Controller) -> Result<String> {
    let standing = timeout(PATIENCE, controller.standing()).await;
    let standing = standing.map_err(|_elapsed| NamesError::NoAnswer)??;
    if standing.recovering {
        return Err(NamesError::Recovering.into());
    }
    Ok(standing.header.unwrap_or_default().incarnation)
}

/// An address at which a pod can be reached.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Owned {
    pub(super) address: IpAddr,
    /// Another pod owns it too.
    pub(super) is_shared: bool,
    /// Its node has not reported it since a restore.
    pub(super) is_only_in_backup: bool,
}

/// An address of an allocation.
struct Line {
    owned: Owned,
    network: String,
    ifname: String,
    /// The stamp of its ADD.
    made: Option<(u64, u64)>,
    /// A launcher pod keeps it for its guest, and has another one on its interface.
    is_guests: bool,
}

/// The addresses of some pods in one space.
#[derive(Default)]
pub(super) struct Addresses {
    by_uid: BTreeMap<String, Vec<Line>>,
    incarnation: String,
    /// The log index at which the last of them were read.
    index: u64,
}

impl Addresses {
    /// Reads those of the pods with these uids. Fails unless Quorate still has that incarnation.
    pub(super) async fn read(
        controller: &Controller,
        incarnation: &str,
        (namespace, space): (&str, &str),
        uids: &BTreeSet<&str>,
    ) -> Result<Addresses> {
        let mut all = Addresses { incarnation: incarnation.to_owned(), ..Addresses::default() };
        let mut request = v1::ListAddressesRequest {
            space: space.to_owned(),
            node: Some(controller.node("")),
            pod_namespace: namespace.to_owned(),
            ..Default::default()
        };
        loop {
            let page = controller.session.client.list_addresses(request.clone(), PATIENCE).await;
            let page = page.map_err(Error::call("addresses were not listed"))?;
            let header = page.header.filter(|header| header.incarnation == incarnation);
            all.index = header.ok_or(NamesError::Recovering)?.revision.unwrap_or_default().index;
            for (uid, line) in page.addresses.into_iter().filter_map(Line::of) {
                if uids.contains(uid.as_str()) {
                    all.by_uid.entry(uid).or_insert_with(|| Vec::with_capacity(1)).push(line);
                }
            }
            if !pages::turn(&mut request.page_token, page.next_page_token)? {
                return Ok(all);
            }
        }
    }

    /// When they were read, as `INCARNATION/INDEX`.
    pub(super) fn revision(&self) -> String {
        format!("{}/{}", self.incarnation, self.index)
    }

    /// Whether Quorate has gone back behind that [revision](Addresses::revision). It then runs on old volumes, and has not
    /// noticed that yet.
    pub(super) fn are_older_than(&self, revision: &str) -> bool {
        revision.rsplit_once('/').is_some_and(|(incarnation, index)| {
            incarnation == self.incarnation && index.parse().is_ok_and(|it: u64| self.index < it)
        })
    }

    /// The addresses of a pod in a network. Of each interface, only the newest sandbox counts, and a guest's address
    /// takes the place of its launcher pod's.
    pub(super) fn of_pod(&self, uid: &str, network: &str) -> Vec<Owned> {
        let lines =
            self.by_uid.get(uid).into_iter().flatten().filter(|line| line.network == network);
        let replaces = |other: &Line, line: &Line| {
            let is_same_family = other.owned.address.is_ipv4() == line.owned.address.is_ipv4();
            let is_its_guests =
                other.made == line.made && is_same_family && other.is_guests && !line.is_guests;
            other.ifname == line.ifname && (other.made > line.made || is_its_guests)
        };
        let current =
            lines.clone().filter(|line| !lines.clone().any(|other| replaces(other, line)));
        current.map(|line| line.owned).collect()
    }

    /// The network of each address of a pod.
    pub(super) fn networks(&self, uid: &str) -> impl Iterator<Item = &str> {
        self.by_uid.get(uid).into_iter().flatten().map(|line| line.network.as_str())
    }
}

impl Line {
    /// With the uid of its pod. `None` for a spare address, which is on no interface.
    fn of(info: v1::AddressInfo) -> Option<(String, Line)> {
        let (address, allocation) = (info.address.parse::<IpAddr>().ok()?, info.allocation?);
        let is_it = |kept: &&v1::KeptAddress| {
            kept.space == info.space
                && kept.cidr.parse::<IpNet>().is_ok_and(|it| it.addr() == address)
        };
        let kept = allocation.kept.iter().find(is_it);
        if kept.is_some_and(|kept| kept.spare) {
            return None;
        }
        let v1::Attachment { network, ifname, .. } = allocation.attachment?;
        let made = allocation.made.map(|stamp| (stamp.epoch, stamp.boot_ns));
        let owned =
            Owned { address, is_shared: info.shared, is_only_in_backup: info.only_in_backup };
        Some((
            allocation.pod?.uid,
            Line { owned, network, ifname, made, is_guests: kept.is_some() },
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The addresses in `blue` of a pod with these lines, each `ADDRESS NETWORK IFNAME STAMP [guest|spare]`.
    fn chosen(lines: &[&str]) -> String {
        let line = |text: &&str| {
            let words = Vec::from_iter(text.split(' '));
            let kept = words.get(4).map(|&kind| v1::KeptAddress {
                cidr: format!("{}/24", words[0]),
                spare: kind == "spare",
                ..Default::default()
            });
            let (network, ifname) = (words[1].into(), words[2].into());
            let allocation = Some(v1::Allocation {
                attachment: Some(v1::Attachment { network, ifname, ..Default::default() }),
                pod: Some(v1::Pod::default()),
                made: Some(v1::Stamp { epoch: 1, boot_ns: words[3].parse().unwrap() }),
                kept: kept.into_iter().collect(),
                ..Default::default()
            });
            Line::of(v1::AddressInfo { address: words[0].into(), allocation, ..Default::default() })
        };
        let lines = lines.iter().filter_map(line).map(|(_, line)| line).collect();
        let by_uid = [(String::new(), lines)].into();
        let all = Addresses { by_uid, ..Addresses::default() }.of_pod("", "blue");
        Vec::from_iter(all.iter().map(|it| it.address.to_string())).join(" ")
    }

    #[test]
    fn each_interface_of_the_network_counts_with_its_newest_sandbox() {
        let lines = [
            "10.0.0.1 blue net1 1",
            "10.0.0.2 blue net1 5",
            "10.0.0.3 blue net2 2",
            "10.1.0.1 red net3 9",
        ];
        assert_eq!(chosen(&lines), "10.0.0.2 10.0.0.3");
    }

    #[test]
    fn a_guests_address_replaces_that_of_its_interface_and_family() {
        let lines = [
            "10.0.0.1 blue net1 1 guest",
            "10.0.0.2 blue net1 1 spare",
            "10.0.0.3 blue net1 1",
            "10.0.0.4 blue net2 2",
            "fd00::3 blue net1 1",
        ];
        assert_eq!(chosen(&lines), "10.0.0.1 10.0.0.4 fd00::3");
    }

    #[test]
    fn only_a_later_index_of_the_same_incarnation_shows_older_data() {
        let read = Addresses { incarnation: "a".into(), index: 7, ..Addresses::default() };
        assert!(read.are_older_than("a/8"));
        for revision in [&read.revision(), "a/6", "b/8", "a/x", ""] {
            assert!(!read.are_older_than(revision), "{revision}");
        }
    }
}
