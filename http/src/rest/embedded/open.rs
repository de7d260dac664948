//! Request bodies that may have unknown fields.
//!
//! Clients written for other proxies send fields that mean nothing here, and those are ignored with
//! a warning. But a misspelt `value` must not become a tombstone, so an unknown field is refused
//! where ignoring it could change what is stored.

use crate::error::shorten;
use crate::request::ApiRequest;
use serde::de::value::StrDeserializer;
use serde::de::{Deserialize, DeserializeSeed, Deserializer, Error, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::marker::PhantomData;

/// The most unknown fields of an object that are named in warnings, and their longest name.
const NAMED_MAX: usize = 4;
const NAME_BYTES_MAX: usize = 64;

/// Which unknown fields a struct refuses, besides misspellings of the fields that it lacks.
pub trait Fields {
    /// If none of these is given, any unknown field may have been meant as one.
    const MAIN: &'static [&'static str] = &[];
    /// These ask for something that would not happen.
    const REFUSED: &'static [&'static str] = &[];
}

/// A struct that was read from a JSON object, with the fields that were ignored.
#[derive(Default)]
pub struct Open<T> {
    known: T,
    ignored: Vec<String>,
}

impl<T> Open<T> {
    /// The struct, after warning of the ignored fields.
    pub fn get(&self, request: &ApiRequest) -> &T {
        for name in &self.ignored {
            request.warn(format!("the unknown field {name:?} is ignored"));
        }
        &self.known
    }

    /// The same by value.
    pub fn take(self, request: &ApiRequest) -> T {
        self.get(request);
        self.known
    }
}

/// Whether `given` is `known` apart from case, separators and one typing error.
pub fn resembles(given: &str, known: &str) -> bool {
    if given.len() > NAME_BYTES_MAX {
        return false;
    }
    let letters = |name: &str| -> Vec<u8> {
        name.bytes().filter(u8::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
    };
    let (a, b) = (letters(given), letters(known));
    let head = a.iter().zip(&b).take_while(|(a, b)| a == b).count();
    let (a, b) = (&a[head..], &b[head..]);
    let tail = a.iter().rev().zip(b.iter().rev()).take_while(|(a, b)| a == b).count();
    match (&a[..a.len() - tail], &b[..b.len() - tail]) {
        ([], []) => true,
        // Too many words are one letter away from "id".
        _ if known.len() < 3 => false,
        ([] | [_], [] | [_]) => true,
        ([a, b], [c, d]) => (a, b) == (d, c),
        _ => false,
    }
}

impl<'de, T: Deserialize<'de> + Fields> Deserialize<'de> for Open<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Members<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de> + Fields> Visitor<'de> for Members<T> {
            type Value = Open<T>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Open<T>, A::Error> {
                let mut seen = Seen { refused: T::REFUSED, ..Seen::default() };
                let known = T::deserialize(Sieve { map, seen: &mut seen })?;
                match seen.doubtful(T::MAIN) {
                    Some(name) => Err(A::Error::unknown_field(name, seen.fields)),
                    None => Ok(Open { known, ignored: seen.ignored }),
                }
            }
        }
        deserializer.deserialize_map(Members(PhantomData))
    }
}

/// The names in one object.
#[derive(Default)]
struct Seen {
    fields: &'static [&'static str],
    refused: &'static [&'static str],
    /// A bit for each of `fields` that was given.
    given: u64,
    ignored: Vec<String>,
    /// The first unknown field with a value, and the first that resembles each of `fields`.
    unknown: Option<String>,
    misspelt: Vec<(&'static str, String)>,
}

impl Seen {
    fn note_unknown<E: Error>(&mut self, name: String, value: &RawValue) -> Result<(), E> {
        let name = shorten(name, 2 * NAME_BYTES_MAX);
        let is_empty = matches!(value.get(), "null" | "[]" | "{}" | "false");
        if !is_empty && self.refused.iter().any(|refused| resembles(&name, refused)) {
            return Err(E::unknown_field(&name, self.fields));
        }
        if value.get() != "null" {
            self.unknown.get_or_insert_with(|| name.clone());
            for field in self.fields.iter().filter(|field| resembles(&name, field)) {
                if self.misspelt.iter().all(|(other, _)| other != field) {
                    self.misspelt.push((field, name.clone()));
                }
            }
        }
        if self.ignored.len() < NAMED_MAX {
            self.ignored.push(name);
        }
        Ok(())
    }

    /// An unknown field that may stand for a missing one.
    fn doubtful(&self, main: &[&str]) -> Option<&str> {
        let has = |name: &str| {
            let at = self.fields.iter().position(|field| *field == name);
            at.is_some_and(|at| self.given & (1 << at) != 0)
        };
        let lacks_main = !main.is_empty() && !main.iter().any(|name| has(name));
        let misspelt = self.misspelt.iter().find(|(field, _)| !has(field));
        misspelt.map(|(_, name)| &**name).or(self.unknown.as_deref().filter(|_| lacks_main))
    }
}

/// Passes on the members that the struct knows.
struct Sieve<'a, A> {
    map: A,
    seen: &'a mut Seen,
}

impl<'de, A: MapAccess<'de>> Deserializer<'de> for Sieve<'_, A> {
    type Error = A::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, A::Error> {
        Err(A::Error::custom("only a struct can have unknown fields"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.seen.fields = fields;
        visitor.visit_map(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Sieve<'_, A> {
    type Error = A::Error;

    fn next_key_seed<K>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error>
    where
        K: DeserializeSeed<'de>,
    {
        while let Some(name) = self.map.next_key::<String>()? {
            if let Some(at) = self.seen.fields.iter().position(|field| *field == name) {
                self.seen.given |= 1 << at;
                return seed.deserialize(StrDeserializer::new(&name)).map(Some);
            }
            self.seen.note_unknown::<A::Error>(name, self.map.next_value()?)?;
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(serde::Deserialize)]
    struct Record {
        key: Option<i32>,
        #[serde(alias = "data")]
        value: Option<i32>,
    }

    impl Fields for Record {
        const MAIN: &'static [&'static str] = &["value", "data"];
        const REFUSED: &'static [&'static str] = &["headers"];
    }

    #[test]
    fn an_unknown_field_is_ignored_unless_it_may_matter() {
        let read = |text: &str| {
            let Open { known: Record { key, value }, ignored } = serde_json::from_str(text).ok()?;
            Some((key, value, ignored.join(" ")))
        };
        for (text, key, value, ignored) in [
            (r#"{"offset":{"a":[1]},"data":2,"topic":"t"}"#, None, Some(2), "offset topic"),
            (r#"{"key":1,"keys":3,"value":null,"headers":[]}"#, Some(1), None, "keys headers"),
            (r#"{"key":1,"payload":null}"#, Some(1), None, "payload"),
        ] {
            assert_eq!(read(text), Some((key, value, ignored.to_owned())), "{text}");
        }
        for text in [
            r#"{"key":1,"payload":2}"#,
            r#"{"a":0,"b":0,"c":0,"d":0,"kye":1,"value":2}"#,
            r#"{"value":2,"headers":[1]}"#,
            r#"{"value":2,"value":3}"#,
            "[1,2]",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }

    #[test]
    fn a_name_resembles_its_misspellings() {
        for given in ["partitionId", "partiton_id", "partitoin_id", "partition-ids", "Partition_ix"]
        {
            assert!(resembles(given, "partition_id"), "{given}");
        }
        assert!(!resembles("fetch.max.bytes", "fetch.min.bytes") && !resembles("ip", "id"));
    }
}
