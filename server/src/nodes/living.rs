//! The machines that have lately said that they run pods (docs/develop/semantics.md#machines-that-are-heard).
//!
//! No address is freed under them. A new leader knows none until their next reports, which also undo a wrong release.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_bugs::planted;
use quorate_proto::limits::MAX_NODES;
use quorate_state::types::NodeKey;

/// Most boots that are remembered of a node. More than one calls only after a replacement or a copy.
const MAX_BOOTS: usize = 4;

/// See the module. Clones share it. All times count from any fixed moment.
#[derive(Clone, Debug)]
pub struct LivingMachines {
    /// How long a machine counts as living after it was heard.
    lasts: Duration,
    boots: Arc<Mutex<BTreeMap<NodeKey, Vec<Boot>>>>,
}

/// One boot of a machine. Either id is empty if it is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Boot {
    pub machine_id: String,
    pub id: String,
    first_heard: Duration,
    pub last_heard: Duration,
    has_pods: bool,
}

impl LivingMachines {
    /// A machine counts as living for this long after it was heard.
    pub fn new(lasts: Duration) -> LivingMachines {
        LivingMachines { lasts, boots: Arc::default() }
    }

    /// Records whether a boot runs pods now.
    pub(crate) fn hear(
        &self,
        node: &NodeKey,
        (machine_id, id): (&str, &str),
        has_pods: bool,
        now: Duration,
    ) {
        planted!(FreesUnderRunningPods => return);
        let mut all = self.boots.lock();
        if all.len() >= MAX_NODES && !all.contains_key(node) {
            return;
        }
        let boots = all.entry(node.clone()).or_default();
        let before = boots.extract_if(.., |it| it.machine_id == machine_id && it.id == id).next();
        let first_heard = before.map_or(now, |it| it.first_heard);
        let (machine_id, id) = (machine_id.to_owned(), id.to_owned());
        boots.push(Boot { machine_id, id, first_heard, last_heard: now, has_pods });
        boots.drain(..boots.len().saturating_sub(MAX_BOOTS));
    }

    /// The boots of a node that run pods.
    pub(crate) fn of(&self, node: &NodeKey, now: Duration) -> Vec<Boot> {
        let all = self.boots.lock();
        all.get(node).into_iter().flatten().filter(|it| self.lives(it, now)).cloned().collect()
    }

    /// Those that still ran pods after the boot `id` had called. So that is not a later boot of the same hardware, but a copy.
    pub(crate) fn beside(&self, node: &NodeKey, id: &str, now: Duration) -> Vec<Boot> {
        let own =
            self.boots.lock().get(node).and_then(|all| all.iter().find(|it| it.id == id).cloned());
        let is_beside = |it: &Boot| {
            it.id != id && own.as_ref().is_some_and(|own| it.last_heard > own.first_heard)
        };
        self.of(node, now).into_iter().filter(is_beside).collect()
    }

    /// The name under which the boot `id` of this node was heard last, if that is another one.
    pub(crate) fn new_name(&self, node: &NodeKey, id: &str) -> Option<NodeKey> {
        let all = self.boots.lock();
        let heard = all.iter().filter_map(|(name, boots)| {
            boots.iter().find(|it| it.id == id).map(|it| (it.last_heard, name))
        });
        heard.max().map(|(_, name)| name).filter(|name| *name != node).cloned()
    }

    /// Any node that runs pods.
    pub(crate) fn any(&self, now: Duration) -> Option<NodeKey> {
        let all = self.boots.lock();
        all.iter()
            .find(|(_, boots)| boots.iter().any(|it| self.lives(it, now)))
            .map(|(node, _)| node.clone())
    }

    fn lives(&self, boot: &Boot, now: Duration) -> bool {
        boot.has_pods && now.saturating_sub(boot.last_heard) < self.lasts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node() -> NodeKey {
        NodeKey { cluster: "k".into(), name: "a".into() }
    }

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn a_machine_lives_until_it_is_silent_or_has_no_pods() {
        let living = LivingMachines::new(at(300));
        living.hear(&node(), ("m", "one"), true, at(10));
        assert_eq!(living.of(&node(), at(309)).len(), 1);
        assert_eq!((living.any(at(309)), living.any(at(310))), (Some(node()), None));
        living.hear(&node(), ("m", "one"), false, at(20));
        assert_eq!(living.of(&node(), at(21)), []);
    }

    #[test]
    fn only_the_earlier_name_of_a_boot_is_renamed() {
        let (living, new) = (LivingMachines::new(at(300)), NodeKey { name: "b".into(), ..node() });
        living.hear(&node(), ("m", "one"), true, at(10));
        living.hear(&new, ("m", "one"), true, at(20));
        assert_eq!(living.new_name(&new, "one"), None);
        assert_eq!(living.new_name(&node(), "two"), None);
        assert_eq!(living.new_name(&node(), "one"), Some(new));
    }

    #[test]
    fn only_a_boot_that_goes_on_calling_is_not_an_earlier_one() {
        let living = LivingMachines::new(at(300));
        living.hear(&node(), ("m", "one"), true, at(10));
        living.hear(&node(), ("m", "two"), false, at(20));
        assert_eq!(living.beside(&node(), "two", at(21)), []);
        living.hear(&node(), ("m", "one"), true, at(30));
        living.hear(&node(), ("m", "two"), false, at(40));
        assert_eq!(living.beside(&node(), "two", at(41))[0].id, "one");
    }
}
