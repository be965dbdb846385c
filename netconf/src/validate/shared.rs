//! Finds networks that share a range. On one link they must, or an address would be assigned twice. On separate VLANs
//! they need not, and would run out of addresses early.

use std::collections::BTreeMap;

use super::link::Link;
use super::plan::Choice;
use super::report::NetworkReport;
use crate::config::remark::{Level, Remark};

/// Warns of networks that are on different links and share a range in one address space.
pub(super) fn pools(reports: &mut [NetworkReport]) {
    // For each range, the links that use it, each with one of its networks.
    let mut users: BTreeMap<(String, String), BTreeMap<Link, String>> = BTreeMap::new();
    let key = |space: &str, cidr: &str| (space.to_owned(), cidr.to_owned());
    for report in &*reports {
        for (space, cidr) in ranges(report) {
            let links = users.entry(key(&space, &cidr)).or_default();
            links.entry(report.link.clone()).or_insert_with(|| report.name.clone());
        }
    }
    for report in reports {
        for (space, cidr) in ranges(report) {
            let Some(links) = users.get(&key(&space, &cidr)) else { continue };
            let Some((other, name)) = links.iter().find(|(link, _)| **link != report.link) else {
                continue;
            };
            let text = format!(
                "is shared with network {name}, which is on another link: each address is assigned to \
                 only one of them. If these are separate networks, such as VLANs, give each its own \
                 \"network_name\""
            );
            let remark = Remark::warning("range", text).of(cidr);
            if other.tag != report.link.tag || report.moves_from == "host-local" {
                report.warnings.push(remark);
            } else {
                report.notes.push(Remark { level: Level::Note, ..remark });
            }
        }
    }
}

/// The address space and CIDR of each range.
fn ranges(report: &NetworkReport) -> Vec<(String, String)> {
    let slots = report.plan.iter().flat_map(|plan| &plan.slots);
    let ranges = slots.flat_map(|slot| {
        slot.choices.iter().filter_map(|choice| match choice {
            Choice::Pool(_) => None,
            Choice::Range { range, .. } => Some((slot.space.clone(), range.cidr.clone())),
        })
    });
    ranges.collect()
}
