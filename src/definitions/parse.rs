//! Reads the parts of a file in which serde would let a later entry silently replace an earlier
//! one.

use super::Configs;
use crate::quota::{Entity, Quota};
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// A map that has each name once.
pub fn distinct<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    input: D,
) -> Result<BTreeMap<String, T>, D::Error> {
    struct Entries<T>(BTreeMap<String, T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for Entries<T> {
        type Value = BTreeMap<String, T>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a map")
        }

        fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self::Value, A::Error> {
            while let Some((name, value)) = map.next_entry::<String, T>()? {
                if self.0.insert(name.clone(), value).is_some() {
                    return Err(A::Error::custom(format!("{name:?} is defined twice")));
                }
            }
            Ok(self.0)
        }
    }

    input.deserialize_map(Entries(BTreeMap::new()))
}

/// Configs whose values are strings, numbers or booleans.
pub fn configs<'de, D: Deserializer<'de>>(input: D) -> Result<Configs, D::Error> {
    let text = |(key, value): (String, Value)| match value {
        Value::String(text) => Ok((key, text)),
        Value::Number(_) | Value::Bool(_) => Ok((key, value.to_string())),
        _ => Err(D::Error::custom(format!("{key:?} must be a string, a number or a boolean"))),
    };
    distinct::<D, Value>(input)?.into_iter().map(text).collect()
}

/// The configs of each group.
pub fn group_configs<'de, D: Deserializer<'de>>(
    input: D,
) -> Result<BTreeMap<String, Configs>, D::Error> {
    #[derive(Deserialize)]
    struct Group(#[serde(deserialize_with = "configs")] Configs);

    Ok(distinct::<D, Group>(input)?.into_iter().map(|(name, group)| (name, group.0)).collect())
}

/// One entry for each entity, with addresses spelt as the broker lists them.
pub fn quotas<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<Quota>, D::Error> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Entry {
        #[serde(deserialize_with = "distinct")]
        entity: Entity,
        #[serde(deserialize_with = "distinct")]
        quotas: BTreeMap<String, f64>,
    }

    let mut all = BTreeMap::<Entity, BTreeMap<String, f64>>::new();
    for Entry { entity, quotas } in Vec::<Entry>::deserialize(input)? {
        let merged = all.entry(canonical(&entity)).or_default();
        for (key, value) in quotas {
            if merged.insert(key.clone(), value).is_some_and(|earlier| earlier != value) {
                let why = format!("{key:?} is defined twice for {}", json!(entity));
                return Err(D::Error::custom(why));
            }
        }
    }
    Ok(all.into_iter().map(|(entity, quotas)| Quota { entity, quotas }).collect())
}

fn canonical(entity: &Entity) -> Entity {
    let mut entity = entity.clone();
    if let Some(Some(text)) = entity.get_mut("ip")
        && let Ok(address) = text.parse::<IpAddr>()
    {
        *text = address.to_canonical().to_string();
    }
    entity
}
