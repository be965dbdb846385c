//! Carries out the plan of a declaration.

use std::sync::Arc;

use crate::model::command::Declaration;
use crate::model::outcome::{Done, Outcome};
use crate::model::placement::Placement;
use crate::model::plan::Change;
use crate::rules::apply::Apply;

impl Apply<'_> {
    pub(crate) fn declare(&mut self, declared: &Declaration) -> Outcome {
        let plan = self.state.plan(declared)?;
        plan.moves.iter().for_each(|(pool, remainder)| self.exchange(pool, remainder));
        let mut networks = Vec::new();
        for change in &plan.pools {
            match change {
                Change::Create(spec) | Change::Update(_, spec) => {
                    // The pool of a range stays one, unless it gets a group or limits.
                    let inline = (spec.placement != Placement::default()).then_some(false);
                    networks.push(self.store_pool(spec.clone(), inline));
                }
                Change::Delete(old) => {
                    self.remember_pool(&old.spec.key);
                    self.remove_pool(&old.spec.key);
                    networks.push(Arc::clone(old));
                }
            }
        }
        plan.pools.iter().filter_map(Change::before).for_each(|old| self.rehouse(old));
        // Only now: an address goes on cooling if one pool takes the place of another.
        for pool in networks {
            self.update_cool_downs(&pool.spec);
        }
        for spec in plan.pools.iter().filter_map(Change::after) {
            self.settle_subnets(spec, false);
        }
        for old in plan.reservations.iter().filter_map(Change::before) {
            self.remove_reservation(&old.spec.space, old.spec.first);
        }
        for spec in plan.reservations.iter().filter_map(Change::after) {
            self.store_reservation(spec);
        }
        Ok(Done::Declared(Arc::new(plan)))
    }
}
