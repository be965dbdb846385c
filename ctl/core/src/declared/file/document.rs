//! One document of a file: lists of pools and reservations, or a single pool. Limits are checked while it is read.

use std::fmt;

use prost::Message as _;
use quorate_proto::limits::{MAX_DECLARED_POOLS, MAX_DECLARED_RESERVATIONS};
use quorate_proto::v1;
use serde::de::value::{MapAccessDeserializer, StringDeserializer};
use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::declared::{PoolEntry, ReservationEntry, Version};

/// Most bytes of all values in MiB: a replica takes no larger request.
const MAX_VALUES_MIB: usize = 4;

/// The limit that the files exceed.
#[derive(Debug, thiserror::Error)]
#[error("one command takes at most {0} {1}: apply the objects in several parts, without --prune")]
pub(super) struct Excess(usize, &'static str);

/// Pools and reservations that fit into one request.
#[derive(Default)]
pub(super) struct Declared {
    pools: Vec<v1::PoolSpec>,
    reservations: Vec<v1::Reservation>,
    bytes: usize,
    pub(super) has_version: bool,
    /// It has a pool or a list of YAML, although that may be empty.
    pub(super) has_lists: bool,
}

impl Declared {
    fn add_pool(&mut self, pool: v1::PoolSpec) -> Result<(), Excess> {
        self.bytes += pool.encoded_len();
        self.pools.push(pool);
        self.check()
    }

    pub(super) fn add_reservation(&mut self, reservation: v1::Reservation) -> Result<(), Excess> {
        self.bytes += reservation.encoded_len();
        self.reservations.push(reservation);
        self.check()
    }

    pub(super) fn append(&mut self, mut other: Declared) -> Result<(), Excess> {
        self.bytes += other.bytes;
        self.has_lists |= other.has_lists;
        self.pools.append(&mut other.pools);
        self.reservations.append(&mut other.reservations);
        self.check()
    }

    fn check(&self) -> Result<(), Excess> {
        if self.pools.len() > MAX_DECLARED_POOLS {
            Err(Excess(MAX_DECLARED_POOLS, "pools"))
        } else if self.reservations.len() > MAX_DECLARED_RESERVATIONS {
            Err(Excess(MAX_DECLARED_RESERVATIONS, "reservations"))
        } else if self.bytes > MAX_VALUES_MIB << 20 {
            Err(Excess(MAX_VALUES_MIB, "MiB of values"))
        } else {
            Ok(())
        }
    }
}

impl From<Declared> for v1::ApplyPoolsRequest {
    fn from(Declared { pools, reservations, .. }: Declared) -> Self {
        v1::ApplyPoolsRequest { pools, reservations, ..Default::default() }
    }
}

const KEYS: &[&str] = &["version", "pools", "reservations"];

impl<'de> Deserialize<'de> for Declared {
    fn deserialize<D: Deserializer<'de>>(source: D) -> Result<Declared, D::Error> {
        source.deserialize_map(Declared::default())
    }
}

impl<'de> Visitor<'de> for Declared {
    type Value = Declared;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("`version` and `pools` or `reservations`")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<Declared, A::Error> {
        while let Some(key) = fields.next_key::<String>()? {
            match key.as_str() {
                "version" => self.has_version = fields.next_value::<Option<Version>>()?.is_some(),
                "pools" => fields.next_value_seed(List { into: &mut self, of_pools: true })?,
                "reservations" => {
                    fields.next_value_seed(List { into: &mut self, of_pools: false })?;
                }
                _ if self.has_lists => return Err(Error::unknown_field(&key, KEYS)),
                _ => {
                    let pool = PoolEntry::deserialize(Resumed { key: Some(key), fields })?;
                    self.has_version |= pool.has_version();
                    self.has_lists = true;
                    self.add_pool(pool.into()).map_err(Error::custom)?;
                    break;
                }
            }
        }
        Ok(self)
    }
}

/// Adds the objects of a list one by one.
struct List<'a> {
    into: &'a mut Declared,
    of_pools: bool,
}

impl<'de> DeserializeSeed<'de> for List<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, source: D) -> Result<(), D::Error> {
        source.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for List<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_none<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_some<D: Deserializer<'de>>(self, source: D) -> Result<(), D::Error> {
        source.deserialize_seq(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        self.into.has_lists = true;
        if self.of_pools {
            while let Some(pool) = items.next_element::<PoolEntry>()? {
                self.into.add_pool(pool.into()).map_err(Error::custom)?;
            }
        } else {
            while let Some(entry) = items.next_element::<ReservationEntry>()? {
                self.into.add_reservation(entry.into()).map_err(Error::custom)?;
            }
        }
        Ok(())
    }
}

/// The rest of a mapping, from a key on that has been read already.
struct Resumed<A> {
    key: Option<String>,
    fields: A,
}

impl<'de, A: MapAccess<'de>> Deserializer<'de> for Resumed<A> {
    type Error = A::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, A::Error> {
        MapAccessDeserializer::new(self).deserialize_any(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        keys: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        match self.key.as_deref().filter(|key| !keys.contains(key)) {
            // Most documents have lists, so their keys are the better advice.
            Some(key) => Err(Error::unknown_field(key, KEYS)),
            None => self.deserialize_any(visitor),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Resumed<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, A::Error> {
        match self.key.take() {
            Some(key) => seed.deserialize(StringDeserializer::new(key)).map(Some),
            None => self.fields.next_key_seed(seed),
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.fields.next_value_seed(seed)
    }
}
