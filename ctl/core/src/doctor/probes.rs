//! The check of the devices that have answered probes.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::limits::MAX_ANSWERS_OF_MAC;
use quorate_proto::reason::ADDRESS_ANSWERS;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;

use super::diagnosis::Check;
use super::nodes::of_agents;
use super::problems;
use super::survey::Survey;
use crate::view::parts::NodeName;

/// `None` unless a probe has reserved an address, or has lately failed an ADD or met a router that answers for all.
pub(super) fn check(survey: &Survey) -> Option<Check> {
    let mut devices = BTreeMap::<_, Vec<_>>::new();
    for v1::Reservation { space, first, responder, .. } in &survey.answered {
        let Some(responder) = responder else { continue };
        devices.entry((space, &responder.mac)).or_default().push((first, responder));
    }
    let subjects = |has_most: bool| {
        let devices = devices
            .iter()
            .filter(move |(_, found)| (found.len() >= MAX_ANSWERS_OF_MAC) == has_most);
        devices.filter_map(|((space, mac), found)| {
            let addresses =
                Vec::from_iter(found.iter().map(|(address, _)| address.as_str())).join(", ");
            let space =
                if *space == DEFAULT_SPACE { String::new() } else { format!(" in space {space}") };
            let (_, newest) = found.iter().max_by_key(|(_, responder)| responder.wall_ms)?;
            let v1::Node { cluster, name } = newest.found_by.clone()?;
            Some(format!("{mac} uses {addresses}{space}; found by {}", NodeName { cluster, name }))
        })
    };
    let unreserved = unreserved(survey);
    let network = |status: &v1::AgentStatus| {
        (!status.proxied_network.is_empty())
            .then(|| format!("in network {}", status.proxied_network))
    };
    let proxied = of_agents(survey, network);
    let is_shown = !devices.is_empty() || !unreserved.is_empty() || !proxied.is_empty();
    let check = Check::new("probes", None)
        .find(&problems::MANY_ADDRESSES, subjects(true))
        .find(&problems::NOT_RESERVED, unreserved)
        .find(&problems::PROXY_ARP, proxied)
        .find(&problems::DEVICES, subjects(false));
    is_shown.then_some(check)
}

/// The answers of the last minutes for addresses that are still not reserved, each with its pod.
fn unreserved(survey: &Survey) -> BTreeSet<String> {
    let reserved = BTreeSet::from_iter(survey.answered.iter().map(|it| (&it.space, &it.first)));
    let subject = |event: &v1::Event| {
        let refused =
            event.refused.as_ref().filter(|it| it.reason == ADDRESS_ANSWERS && !it.kept_back)?;
        let pod = event.pod.as_ref().filter(|pod| !pod.name.is_empty());
        let pod = pod.map(|pod| format!("{}/{}: ", pod.namespace, pod.name)).unwrap_or_default();
        (!reserved.contains(&(&event.space, &event.address))).then(|| pod + &refused.message)
    };
    survey.refusals.iter().flatten().filter_map(subject).collect()
}
