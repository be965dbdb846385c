//! When each node called last, and with which version and certificate. Lost when this replica restarts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::limits::MAX_NODES;
use quorate_proto::v1;
use quorate_state::types::NodeKey;
use quorate_tls::{Credential, Role};

use crate::codec::parse;

/// A node that has not called for this long may be dead. Agents call every few minutes.
const SILENT_AFTER: Duration = Duration::from_secs(15 * 60);

/// The last call of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contact {
    /// Version of the program that called.
    pub version: String,
    /// Wall clock, in milliseconds since 1970.
    pub wall_ms: u64,
    /// The certificate with which the node itself called last.
    pub certificate: Option<Credential>,
    /// The machine whose agent has reported last.
    pub machine_id: String,
}

impl Contact {
    /// For how long the node is known not to have called. Calls go to the leader, so only the time counts for which this
    /// replica has `led`.
    pub fn silence(&self, now_ms: u64, led: Duration) -> Duration {
        Duration::from_millis(now_ms.saturating_sub(self.wall_ms)).min(led)
    }

    /// Whether that is long.
    pub fn is_silent(&self, now_ms: u64, led: Duration) -> bool {
        self.silence(now_ms, led) >= SILENT_AFTER
    }
}

/// The last call of each node. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Contacts {
    last: Arc<Mutex<BTreeMap<NodeKey, Contact>>>,
    shared_calls: Arc<AtomicU64>,
}

impl Contacts {
    /// Records a call of a node. The version is cut to a reasonable length.
    pub fn note(
        &self,
        node: &Option<v1::Node>,
        caller: Option<&v1::Caller>,
        credential: Option<&Credential>,
        wall_ms: u64,
    ) {
        let Ok(node) = parse::node("node", node) else { return };
        let version = caller.map(|caller| caller.version.as_str()).unwrap_or_default();
        let version = version.chars().take(40).collect();
        self.change(node, credential, |contact| {
            (contact.version, contact.wall_ms) = (version, wall_ms)
        });
    }

    /// Records only the certificate of a call.
    pub fn note_certificate(&self, node: &NodeKey, credential: Option<&Credential>) {
        self.change(node.clone(), credential, |_| {});
    }

    /// Records only the machine that reports.
    pub fn note_machine(&self, node: &NodeKey, machine_id: &str) {
        self.change(node.clone(), None, |contact| machine_id.clone_into(&mut contact.machine_id));
    }

    fn change(
        &self,
        node: NodeKey,
        credential: Option<&Credential>,
        change: impl FnOnce(&mut Contact),
    ) {
        if credential.is_some_and(|it| it.identity.is_shared()) {
            self.shared_calls.fetch_add(1, Relaxed);
        }
        let mut contacts = self.last.lock();
        if contacts.len() >= MAX_NODES && !contacts.contains_key(&node) {
            return;
        }
        let contact = contacts.entry(node).or_default();
        change(contact);
        if let Some(own) = credential.filter(|it| it.identity.role() == Role::Node)
            && contact.certificate.as_ref() != Some(own)
        {
            contact.certificate = Some(own.clone());
        }
    }

    /// The last call of that node; all fields are empty if there was none.
    pub fn of(&self, node: &NodeKey) -> Contact {
        self.last.lock().get(node).cloned().unwrap_or_default()
    }

    /// A number that rises with each call that has a shared certificate.
    pub fn shared_calls(&self) -> u64 {
        self.shared_calls.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::{Contact, Duration};

    #[test]
    fn a_new_leader_knows_of_no_silent_node() {
        let is_silent = |called: u64, led: u64| {
            let contact = Contact { wall_ms: called * 60_000, ..Contact::default() };
            contact.is_silent(100 * 60_000, Duration::from_secs(led * 60))
        };
        assert!(is_silent(80, 20) && is_silent(0, 20));
        assert!(!is_silent(90, 20) && !is_silent(80, 10) && !is_silent(0, 10));
    }
}
