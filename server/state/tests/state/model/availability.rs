//! Slots without a free address.

use quorate_state::At;
use quorate_state::command::{Allocate, PoolChoice, Slot};

use super::Model;
use super::allocate::{Request, space_of};
use super::range::Choice;

/// A full slot, with the spaces and names of its pools.
type Full = (usize, Vec<(String, String)>);

impl Model {
    /// The slots that would get no address if a pod without a name requested all of them at that
    /// time.
    pub(crate) fn full(&self, space: &str, slots: &[Slot], at: At) -> Vec<Full> {
        let mut later = self.clone();
        later.clock = later.clock.max(at.clock.0);
        later.let_time_pass();
        let ask = Allocate { space: space.to_owned(), ..Allocate::default() };
        let mut choices: Vec<Vec<Option<Choice>>> = slots
            .iter()
            .map(|slot| {
                let space = space_of(&ask, slot);
                slot.choices.iter().map(|choice| later.choice(space, choice).ok()).collect()
            })
            .collect();
        let good = |choices: &&Vec<Option<Choice>>| choices.iter().all(Option::is_some);
        // A valid slot is refused if its range is in use under the other
        // `enable_overlapping_ranges`.
        let asked: Vec<Choice> =
            choices.iter().filter(good).flat_map(|slot| slot.iter().flatten().cloned()).collect();
        let refused = |choice: &Choice| later.other_way(space, choice, &asked).is_some();
        for slot in choices.iter_mut().filter(|slot| slot.iter().all(Option::is_some)) {
            for choice in slot {
                choice.take_if(|choice| refused(choice));
            }
        }
        // An invalid slot does not count, and its gateways are not excluded.
        let places: Vec<Option<usize>> = choices
            .iter()
            .scan(0, |next, choices| {
                let place = good(&choices).then_some(*next);
                *next += usize::from(place.is_some());
                Some(place)
            })
            .collect();
        let served =
            choices.iter().filter(good).map(|choices| choices.iter().flatten().cloned().collect());
        let mut request = Request::new(&ask, served.collect());
        let mut full = Vec::new();
        for (position, place) in places.into_iter().enumerate() {
            let taken = place.and_then(|slot| later.pick(&request, slot).map(|pick| (slot, pick)));
            match taken {
                Some((slot, (address, choice))) => request.take(slot, address, choice),
                None => {
                    let space = space_of(&ask, &slots[position]);
                    let choices_of_slot = slots[position].choices.iter().zip(&choices[position]);
                    full.push((position, pools_of(space, place.is_some(), choices_of_slot)));
                }
            }
        }
        full
    }
}

/// All pools of a valid slot, without duplicates; of an invalid one, only the pools that are the
/// reason.
fn pools_of<'a>(
    space: &str,
    good: bool,
    choices: impl Iterator<Item = (&'a PoolChoice, &'a Option<Choice>)>,
) -> Vec<(String, String)> {
    let mut pools: Vec<(String, String)> = Vec::new();
    for (asked, found) in choices {
        let name = match (asked, found) {
            (_, Some(choice)) if good => choice.pool.name.clone(),
            (_, Some(_)) => continue,
            (PoolChoice::Named(name), None) => name.clone(),
            (PoolChoice::Inline(range), None) => range.cidr.to_string(),
        };
        let pool = (space.to_owned(), name);
        if !good || !pools.contains(&pool) {
            pools.push(pool);
        }
    }
    pools
}
