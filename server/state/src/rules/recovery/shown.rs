//! Keeps back the addresses that the pods of a silent node show in Kubernetes (docs/develop/semantics.md#unreported-nodes).
//!
//! Anyone who may edit a pod can forge what it shows. So such an address is only reserved for no pod, and not even that if the
//! reservation could take it from another pod.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use quorate_bugs::planted;

use crate::index::hold::Hold;
use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::ReservationSpec;
use crate::model::outcome::{Done, Outcome};
use crate::model::record::{Allocation, Assigned, Reservation};
use crate::model::types::{AddressKey, AttachmentKey, Kept, NodeKey, Pod, PoolKey, Revision};
use crate::rules::apply::Apply;
use crate::rules::guests::kept;
use crate::rules::recovery::certainty::Certainty;

/// Stands for the parts of an attachment that Kubernetes does not show.
const UNKNOWN: &str = "unknown";

impl State {
    /// Whether a pool covers the address, and nothing lasting keeps it from new pods. An owner that is only in the backup may be
    /// released at any time.
    fn needs_keeping_back(&self, space: &str, address: IpAddr) -> bool {
        !self.pools_of_address(space, address).is_empty()
            && self.reservation_of(space, address).is_none()
            && !matches!(self.hold(space, address), Some(Hold::Waiting { .. }))
            && self
                .owners_of(space, address)
                .all(|it| self.certainty(&it.unpack()) <= Certainty::InBackup)
    }

    /// The skipped nodes that show an address which waits for this interface, each with the revision of its skip.
    pub(crate) fn shown_for(&self, identity: &str, ifname: &str) -> Vec<(NodeKey, Revision)> {
        if self.skipped.is_empty() {
            return Vec::new();
        }
        let reservations = self.family_indexes().flat_map(|(.., index)| {
            index.cooling_for(identity, ifname).filter_map(|(_, it)| index.reservation_over(it))
        });
        reservations.filter_map(|it| Some((it.kept_for.clone()?, it.revision))).collect()
    }
}

impl Apply<'_> {
    /// Skips a node unless it has reported meanwhile, and keeps the addresses back in every space that covers them.
    pub(crate) fn skip_silent_node(
        &mut self,
        incarnation: &str,
        node: &NodeKey,
        addresses: &[IpAddr],
        owners: &BTreeMap<IpAddr, (Pod, String)>,
    ) -> Outcome {
        self.state.check_is_in_recovery(incarnation)?;
        self.skip_node(node)?;
        planted!(IgnoresShownAddresses => return Ok(Done::Skipped));
        if self.state.is_unreported(node) {
            for space in Vec::from_iter(self.state.spaces.keys().cloned()) {
                for address in addresses {
                    if self.state.needs_keeping_back(&space, *address) {
                        self.keep_back_for(node, &space, *address);
                        self.cool_down_shown(node, &space, *address, owners.get(address));
                    }
                }
            }
        }
        Ok(Done::Skipped)
    }

    /// However the skip ends, the address then is like one whose end nobody has seen: it waits for its pod's successor, and
    /// goes to other pods last.
    fn cool_down_shown(
        &mut self,
        node: &NodeKey,
        space: &str,
        address: IpAddr,
        owner: Option<&(Pod, String)>,
    ) {
        if !self.state.has_version_5() || self.state.owners_of(space, address).next().is_some() {
            return;
        }
        let (pod, ifname) = owner.cloned().unwrap_or_else(|| (Pod::default(), UNKNOWN.to_owned()));
        let (container_id, network) = (UNKNOWN.to_owned(), UNKNOWN.to_owned());
        let attachment = AttachmentKey { node: node.clone(), container_id, ifname, network };
        let pool = PoolKey { space: space.to_owned(), name: String::new() };
        let held = Assigned { kept: None, ..kept(address.into(), pool, Kept::Guest) };
        self.cool_down(&held, &Allocation { attachment, pod, ..Allocation::default() }, true);
    }

    fn keep_back_for(&mut self, node: &NodeKey, space: &str, address: IpAddr) {
        let note =
            format!("a pod of node {node} shows it; ends when the node reports or is retired");
        let spec = ReservationSpec {
            space: space.to_owned(),
            first: address,
            last: address,
            identity: None,
            note,
        };
        let reservation =
            Reservation { kept_for: Some(node.clone()), ..Reservation::of(spec, self.at.revision) };
        let key = AddressKey { space: space.to_owned(), address };
        self.write(Write::Reservation(key, Some(Arc::new(reservation))));
    }

    /// For a node that is no longer unreported.
    pub(crate) fn stop_keeping_back_for(&mut self, node: &NodeKey) {
        let own = self.state.reservations(None).filter(|it| it.kept_for.as_ref() == Some(node));
        for reservation in Vec::from_iter(own.cloned()) {
            self.remove_reservation(&reservation.spec.space, reservation.spec.first);
        }
    }
}
