//! A list of addresses with their owners.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde::ser::Serializer;
use serde::{Deserialize, Serialize};

use super::owner::Owner;

/// The rows of a list, in order. This is not a map, since that would hide an address that is listed twice, which is
/// what checkers look for. In a file it is an object all the same, with a key for each row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing(Vec<(String, Owner)>);

impl Listing {
    /// The rows, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &Owner)> {
        self.0.iter().map(|(address, owner)| (address, owner))
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The first owner of an address.
    pub fn get(&self, address: &str) -> Option<&Owner> {
        self.0.iter().find(|(listed, _)| listed == address).map(|(_, owner)| owner)
    }

    /// The rows whose address is in an earlier row.
    pub fn repeated(&self) -> impl Iterator<Item = (&String, &Owner)> {
        let mut seen = BTreeSet::new();
        self.iter().filter(move |(address, _)| !seen.insert(*address))
    }

    /// Adds a row.
    pub fn push(&mut self, address: String, owner: Owner) {
        self.0.push((address, owner));
    }
}

impl FromIterator<(String, Owner)> for Listing {
    fn from_iter<I: IntoIterator<Item = (String, Owner)>>(rows: I) -> Listing {
        Listing(rows.into_iter().collect())
    }
}

impl Serialize for Listing {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for Listing {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Listing, D::Error> {
        struct Rows;

        impl<'de> Visitor<'de> for Rows {
            type Value = Listing;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("owners by address")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Listing, A::Error> {
                let mut listing = Listing::default();
                while let Some((address, owner)) = map.next_entry()? {
                    listing.push(address, owner);
                }
                Ok(listing)
            }
        }

        deserializer.deserialize_map(Rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::call::{Answer, Revision};

    #[test]
    fn an_address_that_is_listed_twice_is_stored_twice() {
        let owner = |container: &str| Owner::new("n", "net", container, "eth0");
        let rows = [("10.0.0.2", "a"), ("10.0.0.1", "b"), ("10.0.0.2", "c")];
        let owners: Listing = rows
            .iter()
            .map(|(address, container)| ((*address).to_owned(), owner(container)))
            .collect();
        let answer = Answer::List { revision: Revision { index: 1, position: 0 }, owners };
        let line = serde_json::to_string(&answer).unwrap();
        let back: Answer = serde_json::from_str(&line).unwrap();
        assert_eq!(back, answer);
        let Answer::List { owners, .. } = back else { panic!("{line}") };
        let repeated: Vec<_> = owners.repeated().collect();
        assert_eq!(repeated, [(&"10.0.0.2".to_owned(), &owner("c"))]);
    }
}
