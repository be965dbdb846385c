//! `quoratectl takeover --remaining`: whether whereabouts can be removed.
//!
//! The DEL of a pod goes to the plugin that gave its address, and the pod does not end while that plugin is missing.

use std::collections::BTreeSet;

use quorate_ctl_core::error::{PartError, Result};
use quorate_ctl_core::query::finder::Finder;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::{output, query};
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::{some_of, wrap};
use serde::Serialize;

use crate::foreign::{Inventory, Kubectl, Phase};
use crate::import;

#[derive(Debug, thiserror::Error)]
#[error("whereabouts may still be needed: see above")]
struct StillNeeded;

impl PartError for StillNeeded {}

pub(super) async fn run(session: &Session, kubectl: &Kubectl, cluster: &str) -> Result<()> {
    let inventory = Inventory::read(kubectl, &[], &import::KINDS)?;
    let definitions = inventory.definitions.iter().filter(|one| one.is_whereabouts());
    let unknown = inventory.definitions.iter().filter(|one| !one.is_known());
    let moving = query::handovers(session).await?.into_iter().filter(|one| !one.returned);
    let mut left = Remainder {
        definitions: definitions.map(|one| one.meta.to_string()).collect(),
        unknown_definitions: unknown.map(|one| one.meta.to_string()).collect(),
        handovers: moving.map(|one| format!("{}:{}", one.space, one.cidr)).collect(),
        ..Remainder::default()
    };
    // The agents also know pods that were deleted by force.
    let mut given = BTreeSet::new();
    let mut finder = Finder::new(session, v1::ListAddressesRequest::default(), 0).await?;
    while let Some(lines) = finder.next().await? {
        for line in lines {
            let Some(owner) = line.allocation else { continue };
            let (origin, attachment) = (owner.origin(), owner.attachment.unwrap_or_default());
            let pod = owner.pod.filter(|pod| !pod.name.is_empty());
            let name = pod
                .map_or(attachment.container_id, |pod| format!("{}/{}", pod.namespace, pod.name));
            match origin {
                _ if attachment.node.is_none_or(|node| node.cluster != cluster) => {}
                v1::Origin::Unspecified => drop(given.insert((name, line.address))),
                _ => drop(left.pods.insert(name)),
            }
        }
    }
    // Quorate does not know the pods of ranges that it does not serve.
    for entry in inventory.pools.iter().flat_map(|pool| &pool.entries) {
        let Some(pod) = inventory.pods.get(&entry.pod).filter(|pod| pod.phase != Phase::Finished)
        else {
            continue;
        };
        let is_from_quorate =
            |address: std::net::IpAddr| given.contains(&(entry.pod.clone(), address.to_string()));
        // An entry can outlive its pod, whose successor of the same name has the interface from Quorate.
        let is_outdated = is_from_quorate(entry.address)
            || pod
                .interfaces
                .iter()
                .any(|it| it.name == entry.ifname && it.own_addresses().any(is_from_quorate));
        if !is_outdated {
            left.pods.insert(entry.pod.clone());
        }
    }
    let all = [&left.definitions, &left.unknown_definitions, &left.handovers, &left.pods];
    left.can_be_removed = all.into_iter().all(BTreeSet::is_empty);
    output::write(session.output, &left)?;
    if left.can_be_removed { Ok(()) } else { Err(StillNeeded.into()) }
}

/// What still needs whereabouts.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Remainder {
    pub(crate) can_be_removed: bool,
    /// The definitions that use it.
    pub(crate) definitions: BTreeSet<String>,
    /// Those whose `spec.config` is missing or cannot be read.
    pub(crate) unknown_definitions: BTreeSet<String>,
    /// The ranges that are being moved.
    pub(crate) handovers: BTreeSet<String>,
    /// The pods whose DEL goes to it.
    pub(crate) pods: BTreeSet<String>,
}

impl View for Remainder {
    fn table(&self, style: Style) -> String {
        if self.can_be_removed {
            return "whereabouts can be removed: no definition uses it, and no pod has an address from it.".to_owned();
        }
        let lists = [
            ("Definitions that use whereabouts. Take them over, or delete them", &self.definitions),
            (
                "Definitions without a readable spec.config. Check on the nodes what they use",
                &self.unknown_definitions,
            ),
            ("Ranges that are being moved. Finish their takeover", &self.handovers),
            (
                "Pods with addresses from whereabouts. Restart them, or wait until they end",
                &self.pods,
            ),
        ];
        let paragraphs =
            lists.into_iter().filter(|(_, all)| !all.is_empty()).map(|(title, all)| {
                let names = if style.wide {
                    Vec::from_iter(all.iter().cloned()).join(", ")
                } else {
                    some_of(all)
                };
                format!("{title} ({}):\n{}", all.len(), wrap("  ", &names, style.width))
            });
        paragraphs.collect::<Vec<_>>().join("\n\n")
    }
}
