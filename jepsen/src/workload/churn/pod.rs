//! A pod on its node, with one sandbox after another.

use crate::history::call::Stamp;
use crate::history::owner::Owner;
use crate::workload::attachment::{Attachment, State};

/// Pool from which every pod gets an address.
pub(super) const V4: &str = "large-v4";
/// Pool from which dual-stack pods get a second address.
pub(super) const V6: &str = "large-v6";

/// A pod.
#[derive(Clone, Debug)]
pub struct Pod {
    uid: String,
    dual: bool,
    /// Its sandboxes, oldest first. Deleted ones are removed.
    sandboxes: Vec<Attachment>,
}

impl Pod {
    /// A pod without a sandbox.
    pub fn new(uid: String, dual: bool) -> Pod {
        Pod { uid, dual, sandboxes: Vec::new() }
    }

    /// Creates a sandbox.
    pub fn set_up(&mut self, node: &str, container: &str) -> &Attachment {
        let (network, pools) =
            if self.dual { ("dual", vec![V4, V6]) } else { ("single", vec![V4]) };
        let owner = Owner::new(node, network, container, "eth0");
        let slots = pools.into_iter().map(|pool| vec![pool.to_owned()]).collect();
        let at = self.sandboxes.len();
        self.sandboxes.push(Attachment::new(owner, slots, self.uid.clone()));
        &self.sandboxes[at]
    }

    /// Its sandboxes, oldest first.
    pub fn sandboxes(&self) -> &[Attachment] {
        &self.sandboxes
    }

    /// Its sandbox, if there is only one and it certainly has addresses.
    pub fn live(&self) -> Option<&Attachment> {
        match self.sandboxes.as_slice() {
            [only] if *only.state() == State::Held => Some(only),
            _ => None,
        }
    }

    /// A sandbox in an uncertain state.
    pub fn uncertain(&self) -> Option<&Attachment> {
        self.sandboxes.iter().find(|sandbox| sandbox.is_uncertain())
    }

    /// Finds a sandbox by its owner.
    pub fn sandbox_mut(&mut self, owner: &Owner) -> Option<&mut Attachment> {
        self.sandboxes.iter_mut().find(|sandbox| sandbox.owner() == owner)
    }

    /// Removes and returns the sandboxes whose addresses an ADD with this stamp inherited.
    pub fn supersede(&mut self, owner: &Owner, stamp: Stamp) -> Vec<Attachment> {
        let is_older = |sandbox: &mut Attachment| {
            sandbox.owner() != owner && sandbox.latest().is_none_or(|latest| latest < stamp)
        };
        self.sandboxes.extract_if(.., is_older).collect()
    }

    /// Removes and returns the sandboxes without addresses.
    pub fn tear_down(&mut self) -> Vec<Attachment> {
        let is_free = |sandbox: &mut Attachment| *sandbox.state() == State::Free;
        self.sandboxes.extract_if(.., is_free).collect()
    }
}
