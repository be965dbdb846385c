//! Owners of addresses, by number. Neighbouring addresses share an entry: pools fill their ranges
//! from one end, and an entry for each address would need five times the memory.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::index::packed::Packed;
use crate::index::packed::names::Tag;

/// Number of addresses that share an entry.
const BLOCK: usize = 16;

/// Owners by number. Empty blocks are removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Owners(BTreeMap<u128, Box<Block>>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Block {
    owners: [Option<Packed>; BLOCK],
    tags: [Tag; BLOCK],
}

impl Block {
    /// Sets or removes an owner, and returns the previous one.
    fn set(&mut self, at: usize, owner: Option<Packed>) -> Option<Packed> {
        self.tags[at] = owner.as_ref().map(Packed::tag).unwrap_or_default();
        std::mem::replace(&mut self.owners[at], owner)
    }
}

/// The block of a number, and its index in the block.
fn place(number: u128) -> (u128, usize) {
    (number >> 4, usize::from(number.to_le_bytes()[0] & 0xf))
}

impl Owners {
    pub(crate) fn get(&self, number: u128) -> Option<&Packed> {
        let (block, at) = place(number);
        self.0.get(&block)?.owners[at].as_ref()
    }

    /// Sets the owner of a number, and returns the previous one.
    pub(crate) fn insert(&mut self, number: u128, owner: Packed) -> Option<Packed> {
        let (block, at) = place(number);
        self.0.entry(block).or_default().set(at, Some(owner))
    }

    /// Builds the map from owners that are sorted by number, without duplicates.
    pub(crate) fn of_sorted(owners: impl Iterator<Item = (u128, Packed)>) -> Owners {
        let mut blocks: Vec<(u128, Box<Block>)> = Vec::new();
        for (number, owner) in owners {
            let (block, at) = place(number);
            if blocks.last().is_none_or(|(last, _)| *last != block) {
                blocks.push((block, Box::default()));
            }
            if let Some((_, last)) = blocks.last_mut() {
                last.set(at, Some(owner));
            }
        }
        Owners(blocks.into_iter().collect())
    }

    pub(crate) fn remove(&mut self, number: u128) -> Option<Packed> {
        let (block, at) = place(number);
        let entry = self.0.get_mut(&block)?;
        let owner = entry.set(at, None);
        if entry.owners.iter().all(Option::is_none) {
            self.0.remove(&block);
        }
        owner
    }

    /// The owners in a range, in order. The range must not be inverted.
    pub(crate) fn range(
        &self,
        range: RangeInclusive<u128>,
    ) -> impl Iterator<Item = (u128, &Packed)> {
        self.entries(range).map(|(number, owner, _)| (number, owner))
    }

    /// The same with the tags of the owners.
    pub(crate) fn tags(&self, range: RangeInclusive<u128>) -> impl Iterator<Item = (u128, Tag)> {
        self.entries(range).map(|(number, _, tag)| (number, tag))
    }

    fn entries(&self, range: RangeInclusive<u128>) -> impl Iterator<Item = (u128, &Packed, Tag)> {
        let blocks = self.0.range(place(*range.start()).0..=place(*range.end()).0);
        let entries = blocks.flat_map(|(block, entry)| {
            (0..BLOCK).filter_map(move |at| {
                Some((block << 4 | at as u128, entry.owners[at].as_ref()?, entry.tags[at]))
            })
        });
        entries.filter(move |(number, ..)| range.contains(number))
    }

    /// All owners, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u128, &Packed)> {
        self.range(0..=u128::MAX)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn any_number() -> impl Strategy<Value = u128> {
        prop_oneof![0u128..40, (0u128..40).prop_map(|below| u128::MAX - below)]
    }

    proptest! {
        #[test]
        fn equals_a_plain_map(
            steps in prop::collection::vec((any_number(), prop::option::of(any::<u8>())), 0..80),
            ends in (any_number(), any_number()),
        ) {
            let (mut owners, mut plain) = (Owners::default(), BTreeMap::new());
            for (number, owner) in steps {
                let owner = owner.map(|owner| Packed::from_bytes(&[owner]));
                let (old, expected) = match owner {
                    Some(owner) => (owners.insert(number, owner.clone()), plain.insert(number, owner)),
                    None => (owners.remove(number), plain.remove(&number)),
                };
                prop_assert_eq!(old, expected);
                prop_assert_eq!(owners.get(number), plain.get(&number));
            }
            prop_assert!(owners.iter().eq(plain.iter().map(|(number, owner)| (*number, owner))));
            let range = ends.0.min(ends.1)..=ends.0.max(ends.1);
            let expected = plain.range(range.clone()).map(|(number, owner)| (*number, owner));
            prop_assert!(owners.range(range).eq(expected));
            prop_assert_eq!(Owners::of_sorted(plain.into_iter()), owners);
        }
    }
}
