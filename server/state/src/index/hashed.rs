//! A map for keys of long texts, such as attachments. Most of them begin alike, and each text is in
//! another place in memory, so comparing them is slow. Here a lookup compares numbers, and then one key.
//!
//! It has no order that a decision could depend on. Unlike a `HashMap`, it never stops to grow.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};

/// The same in every run of one build. It is never stored.
pub(crate) fn hash(key: &impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(key)
}

/// Keys with the same hash are sorted, so that equal contents are equal maps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hashed<K, V>(BTreeMap<u64, Vec<(K, V)>>);

impl<K, V> Default for Hashed<K, V> {
    fn default() -> Self {
        Hashed(BTreeMap::new())
    }
}

fn find<K: Borrow<Q>, Q: Ord, V>(all: &[(K, V)], key: &Q) -> Result<usize, usize> {
    all.binary_search_by(|(other, _)| other.borrow().cmp(key))
}

impl<K: Hash + Ord + Clone, V> Hashed<K, V> {
    pub(crate) fn get<Q: Hash + Ord>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let all = self.0.get(&hash(key))?;
        Some(&all[find(all, key).ok()?].1)
    }

    /// The value of a key, which is added if it is missing.
    pub(crate) fn get_or_insert(&mut self, key: &K, new: V) -> &mut V {
        let all = self.0.entry(hash(key)).or_insert_with(|| Vec::with_capacity(1));
        let at = find(all, key).unwrap_or_else(|at| {
            all.insert(at, (key.clone(), new));
            at
        });
        &mut all[at].1
    }

    pub(crate) fn remove<Q: Hash + Ord>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let hash = hash(key);
        let all = self.0.get_mut(&hash)?;
        let removed = all.remove(find(all, key).ok()?);
        if all.is_empty() {
            self.0.remove(&hash);
        }
        Some(removed)
    }

    /// All entries in the order of their keys.
    pub(crate) fn sorted(&self) -> Vec<&(K, V)> {
        let mut all = Vec::from_iter(self.0.values().flatten());
        all.sort_unstable_by_key(|(key, _)| key);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
    struct Colliding(u8);

    impl Hash for Colliding {
        fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
            hasher.write_u8(self.0 % 3);
        }
    }

    proptest::proptest! {
        #[test]
        fn it_is_a_map_even_if_hashes_collide(steps: Vec<(u8, Option<u8>)>) {
            let (mut map, mut model) = (Hashed::default(), BTreeMap::new());
            for (key, value) in steps {
                let key = Colliding(key % 12);
                assert_eq!(map.get(&key), model.get(&key));
                match value {
                    Some(new) => assert_eq!(map.get_or_insert(&key, new), model.entry(key).or_insert(new)),
                    None => assert_eq!(map.remove(&key), model.remove_entry(&key)),
                }
            }
            let mut rebuilt = Hashed::default();
            for (key, value) in &model {
                rebuilt.get_or_insert(key, *value);
            }
            assert_eq!(map, rebuilt);
            assert!(map.sorted().into_iter().cloned().eq(model));
        }
    }
}
