//! Maps that count or list things, and drop an entry when nothing is left of it.

use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn count_in<K: Ord>(counts: &mut BTreeMap<K, u32>, key: K) {
    *counts.entry(key).or_default() += 1;
}

pub(crate) fn count_out<K: Ord>(counts: &mut BTreeMap<K, u32>, key: K) {
    if let Some(count) = counts.get_mut(&key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(&key);
        }
    }
}

/// Removes an entry from an index, and its key if it was the last one.
pub(crate) fn remove_from<K: Ord, T: Ord>(
    index: &mut BTreeMap<K, BTreeSet<T>>,
    key: &K,
    entry: &T,
) {
    if let Some(entries) = index.get_mut(key) {
        entries.remove(entry);
        if entries.is_empty() {
            index.remove(key);
        }
    }
}
