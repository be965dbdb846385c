//! Joins what the agents see with the state, to find addresses that several running pods have.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use quorate_proto::v1;
use quorate_state::record::Origin;
use quorate_state::types::{AddressKey, AttachmentKey, NodeKey};
use quorate_state::{AddressUser, State};

use crate::codec::{command, parse, view};

/// Most duplicates in a response.
const MAX_LISTED: usize = 100;

/// Where an agent's last pass differs from the state.
#[derive(Debug, Default)]
pub(super) struct Sightings {
    /// Owners whose containers do not run.
    stopped: BTreeSet<AttachmentKey>,
    /// Running containers with addresses that they do not own.
    unrecorded: Vec<(AddressKey, AddressUser)>,
}

impl Sightings {
    /// Takes at most `most` of each kind out of a node's status. A node speaks for itself alone.
    pub(super) fn take(node: &NodeKey, status: &mut v1::AgentStatus, most: usize) -> Sightings {
        let own = |attachment| {
            parse::attachment("attachment", &attachment).ok().filter(|key| key.node == *node)
        };
        let user = |one: v1::AddressUser| {
            let space = parse::space("space", &one.space).ok()?;
            let place =
                AddressKey { space, address: parse::address("address", &one.address).ok()? };
            let origin = if one.imported { Origin::Confirmed } else { Origin::Given };
            let pod = command::pod(one.pod.as_ref()).ok()?;
            let attachment = own(one.attachment)?;
            Some((place, AddressUser { attachment, pod, origin, is_only_in_backup: false }))
        };
        let stopped = status
            .findings
            .iter_mut()
            .flat_map(|all| mem::take(&mut all.stopped))
            .map(Some)
            .filter_map(own);
        let unrecorded = mem::take(&mut status.unrecorded).into_iter().filter_map(user);
        Sightings {
            stopped: stopped.take(most).collect(),
            unrecorded: unrecorded.take(most).collect(),
        }
    }
}

/// The first duplicates, and the number of all.
pub(super) fn find(
    state: &State,
    sightings: &BTreeMap<&NodeKey, &Sightings>,
) -> (Vec<v1::Duplicate>, u64) {
    let mut unrecorded: BTreeMap<AddressKey, Vec<AddressUser>> = BTreeMap::new();
    for (place, user) in sightings.values().flat_map(|seen| &seen.unrecorded).cloned() {
        unrecorded.entry(place).or_default().push(user);
    }
    let has_stopped = |key: &AttachmentKey| {
        sightings.get(&key.node).is_some_and(|seen| seen.stopped.contains(key))
    };
    let mut all = state.duplicates(&unrecorded, has_stopped);
    let listed: Vec<_> = all
        .by_ref()
        .take(MAX_LISTED)
        .map(|(place, users)| view::duplicate(&place, &users))
        .collect();
    let count = listed.len() + all.count();
    (listed, count as u64)
}
