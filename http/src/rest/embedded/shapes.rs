//! Strict and bounded shapes for request bodies.

use crate::error::ApiError;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::marker::PhantomData;

/// The most records or ACLs in a request; each takes memory, however small it is.
const ITEMS_MAX: usize = 10_000;

/// Refuses a request with too many of `what`.
pub fn check_count(count: usize, what: &str) -> Result<(), ApiError> {
    match count {
        0..=ITEMS_MAX => Ok(()),
        _ => Err(ApiError::new(413, format!("send at most {ITEMS_MAX} {what} at once"))),
    }
}

/// A struct that must be a JSON object. Serde would also take an array, whose missing elements
/// would become null keys and values.
pub struct Object<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Members<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Members<T> {
            type Value = T;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<T, A::Error> {
                T::deserialize(MapAccessDeserializer::new(map))
            }
        }
        deserializer.deserialize_map(Members(PhantomData)).map(Object)
    }
}

/// An array that stops taking memory once it is too long.
pub struct Bounded<T>(Vec<T>);

impl<T> Bounded<T> {
    /// Its elements, which are `what`, unless there are too many.
    pub fn get(&self, what: &str) -> Result<&[T], ApiError> {
        check_count(self.0.len(), what).map(|()| &self.0[..])
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Bounded<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Elements<T>(Vec<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Elements<T> {
            type Value = Vec<T>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an array")
            }

            fn visit_seq<A: SeqAccess<'de>>(mut self, mut all: A) -> Result<Vec<T>, A::Error> {
                while self.0.len() <= ITEMS_MAX {
                    let Some(next) = all.next_element()? else { return Ok(self.0) };
                    self.0.push(next);
                }
                while all.next_element::<IgnoredAny>()?.is_some() {}
                Ok(self.0)
            }
        }
        deserializer.deserialize_seq(Elements(Vec::new())).map(Bounded)
    }
}

/// Reads a schema's ID or version, which other proxies also take as a string of digits.
pub fn number_or_digits<'de, D: Deserializer<'de>>(from: D) -> Result<Option<i32>, D::Error> {
    let Some(raw) = Option::<&RawValue>::deserialize(from)? else { return Ok(None) };
    let expected = |_| D::Error::custom(format!("expected a schema's ID or version, got {raw}"));
    raw.get().trim_matches('"').parse().map(Some).map_err(expected)
}
