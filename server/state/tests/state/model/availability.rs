//! Slots without a free address.

use quorate_state::At;
use quorate_state::command::{Allocate, PoolChoice, PoolSpec, Slot};
use quorate_state::types::{NodeKey, PoolKey};

use super::Model;
use super::allocate::{Request, space_of};
use super::fit::{has_limits, usable};
use super::range::Choice;

/// A full slot, with its pools.
type Full = (usize, Vec<PoolKey>);

impl Model {
    /// The slots that would get no address if a pod without a name requested all of them at that
    /// time.
    pub(crate) fn full(
        &self,
        node: Option<&NodeKey>,
        space: &str,
        slots: &[Slot],
        at: At,
    ) -> Vec<Full> {
        let mut later = self.clone();
        later.clock = later.clock.max(at.clock.0);
        later.let_time_pass();
        let mut ask = Allocate { space: space.to_owned(), ..Allocate::default() };
        ask.attachment.node = node.cloned().unwrap_or_default();
        let mut choices: Vec<_> =
            slots.iter().map(|slot| later.choices_or_reasons(&ask, slot)).collect();
        // A valid slot is refused if its range is in use under the other
        // `enable_overlapping_ranges`.
        let all: Vec<Choice> =
            choices.iter().flatten().flatten().map(|(choice, _)| choice.clone()).collect();
        for slot in &mut choices {
            let refused =
                slot.iter().flatten().filter(|(it, _)| later.other_way(space, it, &all).is_some());
            let refused: Vec<_> = refused.map(|(_, name)| name.clone()).collect();
            if !refused.is_empty() {
                *slot = Err(refused);
            }
        }
        // An invalid slot does not count, and its gateways are not excluded.
        let served =
            choices.iter().flatten().map(|slot| slot.iter().map(|it| it.0.clone()).collect());
        let (mut request, mut place) = (Request::new(&ask, served.collect()), 0);
        let mut full = Vec::new();
        for (position, slot) in choices.iter().enumerate() {
            match slot.as_ref().map(|_| later.pick(&request, place)) {
                Ok(Some((address, choice))) => request.take(place, address, choice),
                Ok(None) => full.push((position, pools_of(&request.slots[place]))),
                Err(reasons) => full.push((position, reasons.clone())),
            }
            place += usize::from(slot.is_ok());
        }
        full.retain(|(position, _)| {
            let slot = &slots[*position];
            !slot.choices.iter().any(|it| self.may_differ(space_of(&ask, slot), it, node.is_some()))
        });
        full
    }

    /// The choices of a slot, each with the pool that it asks for. If the slot is invalid or nothing
    /// fits, the pools that are the reason.
    fn choices_or_reasons(
        &self,
        ask: &Allocate,
        slot: &Slot,
    ) -> Result<Vec<(Choice, PoolKey)>, Vec<PoolKey>> {
        let space = space_of(ask, slot);
        let (mut offers, mut names, mut bad) = (Vec::new(), Vec::new(), Vec::new());
        for choice in self.counted(ask, slot) {
            let Ok(found) = self.offers(space, choice, ask) else {
                bad.push(asked(space, choice));
                continue;
            };
            names.extend(found.iter().flatten().map(|it| match choice {
                PoolChoice::Named(_) => it.pool.clone(),
                PoolChoice::Inline(_) => asked(space, choice),
            }));
            offers.extend(found);
        }
        let choices = usable(offers);
        if !bad.is_empty() {
            return Err(bad);
        }
        if choices.is_empty() {
            return Err(slot.choices.iter().map(|choice| asked(space, choice)).collect());
        }
        Ok(choices.into_iter().zip(names).collect())
    }

    /// Whether another namespace, or another node if none is known, could get other addresses.
    fn may_differ(&self, space: &str, choice: &PoolChoice, knows_node: bool) -> bool {
        let key = asked(space, choice);
        let pools: Vec<&PoolSpec> = match (choice, self.pools.get(&key)) {
            (PoolChoice::Inline(range), _) => self.pools_of_range(space, range),
            (_, Some(pool)) => vec![&pool.spec],
            (_, None) if !knows_node => return !self.members(&key).is_empty(),
            (_, None) => self.members(&key),
        };
        let mut outer = pools.into_iter().map(|spec| self.parent(spec).unwrap_or(spec));
        outer.any(|spec| spec.placement.depends_on_namespace() || !knows_node && has_limits(spec))
    }
}

fn asked(space: &str, choice: &PoolChoice) -> PoolKey {
    let name = match choice {
        PoolChoice::Named(name) => name.clone(),
        PoolChoice::Inline(range) => range.cidr.to_string(),
    };
    PoolKey { space: space.to_owned(), name }
}

/// The pools of some choices, each once.
fn pools_of(choices: &[Choice]) -> Vec<PoolKey> {
    let mut pools = Vec::new();
    for choice in choices {
        if !pools.contains(&choice.pool) {
            pools.push(choice.pool.clone());
        }
    }
    pools
}
