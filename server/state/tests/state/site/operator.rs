//! What operators do, rightly and wrongly, and how the cluster loses its state.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_state::command::{
    CheckedBy, Command, Declaration, DeclaredPool, HandoverSpec, PoolSpec,
};
use quorate_state::types::{AddressKey, PoolKey};
use quorate_state::{Done, Outcome, Refusal, State, VERSION};

use super::{NODES, Plugin, RANGE, SPACE, Site};
use crate::scenario::state_of;

/// How far the range has moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Idle,
    /// Each plugin has its part, and the definitions are to name this one.
    Divided(Plugin),
    /// The definitions name Quorate.
    Switched,
    Imported,
    /// The definitions name whereabouts again.
    SwitchedBack,
}

fn handover(part: &BTreeSet<IpAddr>) -> HandoverSpec {
    let part = part.iter().copied().map(IpNet::from).collect();
    HandoverSpec { space: SPACE.into(), cidr: RANGE, part, ..HandoverSpec::default() }
}

impl Site {
    pub(super) fn move_range(&mut self, dice: u8) {
        self.stage = match self.stage {
            // Ranges stay with Quorate for a while.
            Stage::Idle if self.plugin == Plugin::Quorate && dice >= 64 => Stage::Idle,
            Stage::Idle => self.divide(),
            Stage::Divided(plugin) => {
                self.plugin = plugin;
                if plugin == Plugin::Quorate { Stage::Switched } else { Stage::SwitchedBack }
            }
            Stage::Switched => self.import(dice),
            Stage::Imported => self.end_takeover(),
            Stage::SwitchedBack => {
                let spec = HandoverSpec { returned: true, ..handover(&BTreeSet::new()) };
                self.set_handover(spec, false, None).expect("a range can be returned");
                self.open_window();
                self.reached.insert("returned");
                Stage::Idle
            }
        };
    }

    /// Quorate's part is what whereabouts has not given of the upper half. Whereabouts excludes
    /// that, and the addresses of Quorate's pods.
    fn divide(&mut self) -> Stage {
        let upper = RANGE.hosts().skip(7);
        let part: BTreeSet<_> =
            upper.filter(|one| !self.whereabouts.records.contains(one)).collect();
        if self.is_returned() {
            self.reached.insert("taken over again");
        }
        self.set_handover(handover(&part), false, None).expect("a handover can begin");
        let given = self.running.iter().filter(|one| one.plugin == Plugin::Quorate);
        self.whereabouts.excluded = given.map(|one| one.address).chain(part).collect();
        self.is_proper = true;
        Stage::Divided(self.other_plugin())
    }

    fn other_plugin(&self) -> Plugin {
        if self.plugin == Plugin::Quorate { Plugin::Whereabouts } else { Plugin::Quorate }
    }

    /// The import misses some pods, and guesses the containers of others.
    fn import(&mut self, dice: u8) -> Stage {
        let mut all = Vec::new();
        let theirs = self.running.iter().filter(|one| one.plugin == Plugin::Whereabouts);
        for (one, kind) in theirs.zip((0..3).cycle().skip(usize::from(dice % 3))) {
            let mut foreign = one.as_foreign();
            if kind == 1 {
                foreign.attachment.container_id.push_str("-guessed");
            }
            all.extend((kind != 2).then_some(foreign));
        }
        match self.say(&Command::Import(all)) {
            Ok(_) => {}
            Err(Refusal::Recovering) => return Stage::Switched,
            other => panic!("{other:?}"),
        }
        // Only checks after this change count.
        let spec = self.state.handovers().next().expect("it was begun").spec.clone();
        self.set_handover(spec, false, None).expect("a handover can change");
        Stage::Imported
    }

    fn end_takeover(&mut self) -> Stage {
        let since = self.state.handovers().next().expect("it was begun").revision;
        let nodes = CheckedBy { cluster: "c".into(), since, skipped: BTreeSet::new() };
        match self.set_handover(handover(&BTreeSet::new()), true, Some(nodes)) {
            Ok(_) => {
                self.reached.insert("takeover ended");
                return Stage::Idle;
            }
            Err(Refusal::NodesUnchecked { .. }) => self.reached.extend(["waited for agents"]),
            Err(Refusal::Recovering) => {}
            other => panic!("{other:?}"),
        }
        Stage::Imported
    }

    fn set_handover(&mut self, spec: HandoverSpec, end: bool, nodes: Option<CheckedBy>) -> Outcome {
        // A new handover replaces a returned one without naming it.
        let stored = self.state.handovers().find(|one| end || !one.spec.returned);
        let if_revision = stored.map(|one| one.revision);
        self.say(&Command::SetHandover { spec, if_revision, end, checked_by: nodes })
    }

    /// The steps so far no longer keep the two plugins apart.
    fn leave_the_manual(&mut self) {
        (self.is_proper, self.stage) = (false, Stage::Idle);
    }

    pub(super) fn change_type_only(&mut self) {
        self.plugin = self.other_plugin();
        self.whereabouts.excluded.clear();
        self.leave_the_manual();
    }

    pub(super) fn abandon(&mut self) {
        if self.state.handovers().next().is_some()
            && self.set_handover(handover(&BTreeSet::new()), true, None).is_ok()
        {
            self.leave_the_manual();
        }
    }

    /// Releases a leak or, by mistake, an address of whereabouts whose pod runs.
    pub(super) fn release_address(&mut self, index: usize) {
        let owners = Vec::from_iter(self.state.owners_from(SPACE, RANGE.addr()));
        let Some(index) = index.checked_rem(owners.len()) else { return };
        let (address, owner) = &owners[index];
        if let Some(one) = self.running.iter_mut().find(|one| one.is_meant_by(owner)) {
            if one.plugin == Plugin::Quorate {
                return;
            }
            (one.known, one.is_reported) = (None, false);
            if let Some(vm) = one.vm {
                self.exempt(vm);
            }
            self.leave_the_manual();
            self.reached.insert("running pod released");
        } else {
            self.reached.insert("leak released");
        }
        let place = AddressKey { space: SPACE.into(), address: *address };
        let (attachment, if_revision) = (owner.attachment.clone(), owner.revision);
        self.say(&Command::ReleaseAddress { place, attachment, if_revision }).expect("it is held");
    }

    pub(super) fn declare(&mut self, cool_down_ms: Option<u64>) {
        let key = PoolKey { space: SPACE.into(), name: "lan".into() };
        let pool = |cool_down_ms| PoolSpec { cool_down_ms, ..PoolSpec::of(key, RANGE) };
        let pools = cool_down_ms.map(pool).map(DeclaredPool::from);
        let pools = Vec::from_iter(pools);
        let declared =
            Declaration { pools, prune: !self.is_recovering(), ..Declaration::default() };
        match self.say(&Command::Declare(declared)) {
            Ok(Done::Declared(plan)) => {
                self.reached.extend((!plan.kept.is_empty()).then_some("not pruned"));
            }
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn back_up(&mut self) {
        if self.is_whole() {
            self.backup = self.state.clone();
        }
    }

    pub(super) fn restore(&mut self, has_backup: bool) {
        self.remember_guests();
        let older = if has_backup { self.backup.clone() } else { state_of(VERSION) };
        self.lose_state(&older);
        self.note_earlier_starts(&older);
        let incarnation = self.stamp().to_string();
        self.state.start_recovery("restored", &incarnation);
        self.unasked.clear();
        self.forget_what_no_recovery_keeps();
    }

    pub(super) fn go_back_to_old_copy(&mut self) {
        self.lose_state(&self.backup.clone());
        self.unasked = (0..NODES).collect();
        self.forget_what_no_recovery_keeps();
    }

    fn lose_state(&mut self, older: &State) {
        self.state = State::from_records(older.records()).expect("its own records");
        self.leave_the_manual();
        self.forget_spares_of_both();
        self.open_window();
        for guest in &mut self.guests {
            guest.has_seen_loss = !guest.guarded.is_empty();
            (guest.earlier, guest.earlier_spare) = Default::default();
        }
    }
}
