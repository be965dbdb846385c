//! Keeps a range from being handed out under both settings of whereabouts'
//! `enable_overlapping_ranges`.
//!
//! With the setting on (the default), a range is in the address space of its network: the base
//! space. With it off, the range has a space to itself (`own:BASE:CIDR`). Both mean the same
//! addresses on the same wire, but neither space sees what the other has given. So one of them
//! hands out new addresses only while the other holds none. They can meet because the setting was
//! changed, or because two networks with the same range differ in it.
//!
//! Only equal networks count as the same range: letting ranges overlap is what the setting is
//! turned off for. What an attachment already holds can be repeated, moved to a newer sandbox, and
//! released under either setting.

use std::collections::BTreeSet;

use ipnet::IpNet;
use quorate_proto::space::{DEFAULT_SPACE, own_space};

use crate::index::state::State;
use crate::model::number::{Family, Span};
use crate::model::outcome::Refusal;
use crate::model::types::PoolKey;
use crate::rules::allocate::choice::Choice;

/// Refuses new addresses for these slots if one of their ranges is in use under the other setting.
pub(crate) fn check(state: &State, base: &str, slots: &[Vec<Choice>]) -> Result<(), Refusal> {
    let conflict = slots.iter().flatten().find_map(|choice| conflict(state, base, choice, slots));
    conflict.map_or(Ok(()), Err)
}

/// Why a choice of these slots may not hand out new addresses, if it may not.
pub(crate) fn conflict(
    state: &State,
    base: &str,
    choice: &Choice,
    slots: &[Vec<Choice>],
) -> Option<Refusal> {
    // Most clusters have one space, and writing the names of the others takes long.
    let spaces = slots.iter().flatten().map(|other| &other.pool.space);
    if state.spaces.keys().chain(spaces).all(|space| *space == choice.pool.space) {
        return None;
    }
    let cidr = choice.cidr;
    let others = other_spaces(base, choice);
    let asked = |other: &Choice| others.contains(&other.pool.space) && other.cidr == cidr;
    if slots.iter().flatten().any(asked) {
        let problem = "one request uses this range both with and without enable_overlapping_ranges: \
                       set it to the same value everywhere";
        return Some(Refusal::BadRange {
            field: "slots.space",
            value: cidr.to_string(),
            problem: problem.to_owned(),
        });
    }
    let (pool, allocated) = others.iter().find_map(|space| state.giving_over(space, cidr))?;
    Some(Refusal::RangeInUse { cidr, pool, allocated })
}

/// The spaces that hold the range of a choice under the other setting.
fn other_spaces(base: &str, choice: &Choice) -> Vec<String> {
    let space = &choice.pool.space;
    if own_spaces(base, choice.cidr).contains(space) {
        vec![base.to_owned()]
    } else {
        own_spaces(space, choice.cidr)
    }
}

/// The names that a range's own space can have. For the default space, the plugin sends an empty
/// base or `default`.
fn own_spaces(base: &str, cidr: IpNet) -> Vec<String> {
    let unnamed = (base == DEFAULT_SPACE).then_some("");
    unnamed.into_iter().chain([base]).map(|base| own_space(base, cidr)).collect()
}

impl State {
    /// Refuses to widen a pool to a range that is in use in its own space: neither could hand out
    /// addresses afterwards.
    pub(crate) fn check_own_spaces(&self, base: &str, cidr: IpNet) -> Result<(), Refusal> {
        match own_spaces(base, cidr).iter().find_map(|space| self.giving_over(space, cidr)) {
            Some((pool, allocated)) => Err(Refusal::RangeInUse { cidr, pool, allocated }),
            None => Ok(()),
        }
    }

    /// A pool with exactly this network whose addresses are in use, and how many are.
    fn giving_over(&self, space: &str, cidr: IpNet) -> Option<(PoolKey, u64)> {
        let span = Span::of_net(cidr);
        let index = self.family_index(space, Family::of(cidr.addr()))?;
        let names: BTreeSet<&str> = index.cidrs.get(cidr.prefix_len(), span)?.names().collect();
        names.into_iter().find_map(|name| {
            let pool = PoolKey { space: space.to_owned(), name: name.to_owned() };
            let allocated = self.allocations.given(&pool);
            (allocated > 0).then_some((pool, allocated))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::own_spaces;

    #[test]
    fn the_default_space_has_two_names() {
        let of = |base, cidr: &str| own_spaces(base, cidr.parse().unwrap());
        assert_eq!(of("blue", "10.0.0.0/24"), ["own:blue:10.0.0.0/24"]);
        assert_eq!(of("default", "10.0.0.0/24"), ["own::10.0.0.0/24", "own:default:10.0.0.0/24"]);
    }
}
