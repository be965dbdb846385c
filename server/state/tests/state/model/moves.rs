//! Pools that move to another network.

use quorate_state::command::PoolSpec;
use quorate_state::types::{PoolKey, Revision};

use super::{Expected, Kind, Model, Pool};

impl Model {
    /// The pools with the old networks of a pool.
    pub(super) fn remainders(&self, key: &PoolKey) -> Vec<&PoolSpec> {
        let mut all = self.specs(&key.space);
        all.retain(|it| it.placement.former_name == key.name);
        all
    }

    pub(super) fn move_pool(&mut self, new: PoolSpec, updated: Revision) -> Result<Expected, Kind> {
        let old = self.pools[&new.key].spec.clone();
        if old.key.name == old.cidr.to_string()
            || self.version >= 5 && !old.placement.former_name.is_empty()
            || old.cidr.contains(&new.cidr)
            || new.cidr.contains(&old.cidr)
            || old.cidr.addr().is_ipv4() != new.cidr.addr().is_ipv4()
        {
            return Err(Kind::PoolImmutable);
        }
        self.check_own_spaces(&new)?;
        self.check_pool(&new)?;
        let earlier = self.remainders(&new.key).into_iter().find(|it| it.cidr == new.cidr);
        let names = ["", "-2", "-3", "-4", "-5", "-6", "-7"]
            .map(|number| format!("{}-old{number}", new.key.name));
        let mut keys = names.into_iter().map(|name| PoolKey { name, ..new.key.clone() });
        let unused = keys.find(|key| !self.pools.contains_key(key) && self.members(key).is_empty());
        let rest =
            earlier.map(|it| it.key.clone()).or(unused).expect("sequences have fewer networks");
        let leaves = earlier.is_none().then_some(old.cidr);
        self.exchange(&new.key, &rest);
        let mut remainder = PoolSpec { key: rest.clone(), disabled: true, ..old };
        remainder.placement.former_name.clone_from(&new.key.name);
        self.pools
            .insert(rest, Pool { spec: remainder.clone(), updated, cursor: None, is_made: false });
        self.check_layout(&new)?;
        leaves.map_or(Ok(()), |old| self.check_neighbours(old, &new))?;
        self.pools.insert(
            new.key.clone(),
            Pool { spec: new.clone(), updated, cursor: None, is_made: false },
        );
        self.adopt(&remainder, updated);
        self.adopt(&new, updated);
        Ok(Expected::Pool(new.key))
    }

    /// Replaces each of two names with the other, wherever it stands for a pool.
    fn exchange(&mut self, one: &PoolKey, other: &PoolKey) {
        let exchange = |space: &str, name: &mut String| {
            let pairs = [(one, other), (other, one)];
            if let Some((_, to)) =
                pairs.iter().find(|(from, _)| from.space == space && from.name == *name)
            {
                name.clone_from(&to.name);
            }
        };
        for mut pool in std::mem::take(&mut self.pools).into_values() {
            let PoolSpec { key, placement, .. } = &mut pool.spec;
            exchange(&key.space, &mut placement.group);
            exchange(&key.space, &mut key.name);
            self.pools.insert(key.clone(), pool);
        }
        for given in self.holdings.values_mut().flat_map(|it| &mut it.given) {
            exchange(&given.pool.space, &mut given.pool.name);
        }
    }
}
