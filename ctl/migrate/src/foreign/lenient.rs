//! Values that count as empty if they have another type than expected. A dump can have objects of any kind, and their
//! fields are read before their kind is known.

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A text, or the text of a number or a boolean.
#[derive(Default)]
pub(crate) struct Text(pub(super) String);

/// A mapping.
#[derive(Default)]
pub(super) struct Fields<T>(pub(super) T);

/// What a type takes of a value.
trait Lenient: Default {
    fn of_scalar(_value: impl ToString) -> Self {
        Self::default()
    }

    fn of_mapping<'de, A: MapAccess<'de>>(fields: A) -> Result<Self, A::Error> {
        IgnoredAny.visit_map(fields).map(|_| Self::default())
    }
}

impl Lenient for Text {
    fn of_scalar(value: impl ToString) -> Text {
        Text(value.to_string())
    }
}

impl<T: Default + for<'de> Deserialize<'de>> Lenient for Fields<T> {
    fn of_mapping<'de, A: MapAccess<'de>>(fields: A) -> Result<Self, A::Error> {
        T::deserialize(MapAccessDeserializer::new(fields)).map(Fields)
    }
}

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(source: D) -> Result<Self, D::Error> {
        source.deserialize_any(Any(PhantomData))
    }
}

impl<'de, T: Default + for<'a> Deserialize<'a>> Deserialize<'de> for Fields<T> {
    fn deserialize<D: Deserializer<'de>>(source: D) -> Result<Self, D::Error> {
        source.deserialize_any(Any(PhantomData))
    }
}

struct Any<T>(PhantomData<T>);

macro_rules! scalars {
    ($($visit:ident($kind:ty))*) => {
        $(fn $visit<E: Error>(self, value: $kind) -> Result<T, E> {
            Ok(T::of_scalar(value))
        })*
    };
}

impl<'de, T: Lenient> Visitor<'de> for Any<T> {
    type Value = T;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    scalars! {
        visit_str(&str) visit_bool(bool) visit_f64(f64)
        visit_i64(i64) visit_u64(u64) visit_i128(i128) visit_u128(u128)
    }

    fn visit_unit<E: Error>(self) -> Result<T, E> {
        Ok(T::default())
    }

    fn visit_none<E: Error>(self) -> Result<T, E> {
        Ok(T::default())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<T, A::Error> {
        IgnoredAny.visit_seq(items).map(|_| T::default())
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<T, A::Error> {
        T::of_mapping(fields)
    }
}
