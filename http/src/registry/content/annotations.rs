//! The metadata and the rules of a schema: how they are merged and compared.

use super::Content;
use crate::error::ApiError;
use crate::registry::INVALID_RULES;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// The property that holds the number of the version, if a client has asked for a certain one.
pub const VERSION: &str = "confluent:version";
const PROPERTIES: &str = "properties";
/// The lists of a rule set.
const PHASES: [&str; 3] = ["migrationRules", "domainRules", "encodingRules"];

/// JSON as text with sorted members, because a tree can take a hundred times the memory, for as
/// long as the version exists.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(from = "Value", into = "Value")]
pub struct Opaque(String);

impl Opaque {
    /// As a tree.
    pub fn value(&self) -> Value {
        serde_json::from_str(&self.0).expect("printed from a value that was parsed")
    }
}

impl From<Value> for Opaque {
    fn from(mut value: Value) -> Opaque {
        value.sort_all_objects();
        Opaque(value.to_string())
    }
}

impl From<Opaque> for Value {
    fn from(opaque: Opaque) -> Value {
        opaque.value()
    }
}

impl Content {
    /// A property of its metadata.
    pub fn property(&self, name: &str) -> Option<String> {
        match self.metadata.as_ref()?.value().get(PROPERTIES)?.get(name)? {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            other => Some(other.to_string()),
        }
    }

    /// Sets the property [`VERSION`].
    pub fn set_version(&mut self, version: i32) {
        let own = serde_json::json!({ PROPERTIES: { VERSION: version.to_string() } });
        self.metadata = merge([self.metadata.as_ref().map(Opaque::value), Some(own)]);
    }
}

/// Merges metadata or rule sets; later ones take precedence. Tags and properties are replaced by
/// key and rules by name, and the sets of sensitive properties are united.
pub fn merge(layers: impl IntoIterator<Item = Option<Value>>) -> Option<Opaque> {
    let merged = layers.into_iter().flatten().reduce(|old, new| match (old, new) {
        (Value::Object(mut old), Value::Object(new)) => {
            for (name, member) in new {
                merge_member(old.entry(name).or_insert(Value::Null), member);
            }
            Value::Object(old)
        }
        (_, new) => new,
    });
    merged.map(Opaque::from)
}

fn merge_member(old: &mut Value, new: Value) {
    match (old, new) {
        (_, Value::Null) => {}
        (Value::Object(old), Value::Object(new)) => old.extend(new),
        (Value::Array(old), Value::Array(new)) => {
            let name = |item: &Value| item.get("name").unwrap_or(item).to_string();
            let replaced: BTreeSet<String> = new.iter().map(name).collect();
            old.retain(|item| !replaced.contains(&name(item)));
            old.extend(new);
        }
        (old, new) => *old = new,
    }
}

/// Whether two pieces of metadata, or two rule sets, are equal but for the property [`VERSION`]
/// and for what clients serialize differently: empty members and the order of sets.
pub fn is_equivalent(a: Option<&Opaque>, b: Option<&Opaque>) -> bool {
    let essence = |of: Option<&Opaque>| {
        let mut value = of.map_or_else(|| Map::new().into(), Opaque::value);
        if let Some(properties) = value.get_mut(PROPERTIES).and_then(Value::as_object_mut) {
            properties.remove(VERSION);
        }
        prune(&mut value);
        value
    };
    a == b || essence(a) == essence(b)
}

fn prune(value: &mut Value) {
    match value {
        Value::Array(items) if items.iter().all(Value::is_string) => {
            items.sort_by(|a, b| a.as_str().cmp(&b.as_str()));
        }
        Value::Array(items) => items.iter_mut().for_each(prune),
        Value::Object(members) => members.retain(|name, member| {
            prune(member);
            match member {
                Value::Null => false,
                Value::Bool(false) => name != "disabled",
                Value::Array(items) => !items.is_empty(),
                Value::Object(members) => !members.is_empty(),
                _ => true,
            }
        }),
        _ => {}
    }
}

/// Refuses a rule set whose rules cannot be told apart by name.
pub fn check_rules(rules: &Value) -> Result<(), ApiError> {
    let invalid = |why: String| ApiError::new(INVALID_RULES, format!("Invalid rule set: {why}"));
    let rules = rules.as_object().ok_or_else(|| invalid("expected an object".to_owned()))?;
    let mut names = BTreeSet::new();
    for phase in PHASES {
        let list = match rules.get(phase) {
            None | Some(Value::Null) => continue,
            Some(Value::Array(list)) => list,
            Some(_) => return Err(invalid(format!("{phase} must be a list"))),
        };
        for rule in list {
            let name = rule["name"].as_str();
            let name = name.ok_or_else(|| invalid(format!("a rule in {phase} has no name")))?;
            if !names.insert(name) {
                return Err(invalid(format!("Found rule with duplicate name '{name}'")));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn later_layers_replace_properties_and_rules() {
        let old = json!({ "properties": { "a": "1", "b": "1" }, "sensitive": ["a"] });
        let new = json!({ "properties": { "b": "2" }, "sensitive": ["b", "a"], "tags": null });
        let merged = merge([Some(old), None, Some(new)]).unwrap().value();
        assert_eq!(merged["properties"], json!({ "a": "1", "b": "2" }));
        assert_eq!(merged["sensitive"], json!(["b", "a"]));
        let old = json!({ "domainRules": [{ "name": "a" }, { "name": "b" }] });
        let new = json!({ "domainRules": [{ "name": "a", "expr": "x" }] });
        let expected = json!({ "domainRules": [{ "name": "b" }, { "name": "a", "expr": "x" }] });
        assert_eq!(merge([Some(old), Some(new)]), Some(expected.into()));
        assert_eq!(merge([None, None]), None);
    }

    #[test]
    fn the_order_of_members_does_not_matter_but_that_of_rules_does() {
        let parse = |text| serde_json::from_str::<Opaque>(text).unwrap();
        assert_eq!(parse(r#"{"b":{"d":1,"c":1},"a":1}"#).0, r#"{"a":1,"b":{"c":1,"d":1}}"#);
        let same = |a, b| is_equivalent(Some(&parse(a)), Some(&parse(b)));
        assert!(same(r#"{"sensitive":["b","a"],"tags":{}}"#, r#"{"sensitive":["a","b"]}"#));
        assert!(!same(r#"{"r":[{"name":1},{"name":2}]}"#, r#"{"r":[{"name":2},{"name":1}]}"#));
        assert!(is_equivalent(None, Some(&parse(r#"{"properties":{"confluent:version":"2"}}"#))));
    }

    #[test]
    fn rules_need_distinct_names() {
        let check = |rules| check_rules(&json!({ "domainRules": rules })).map_err(|e| e.code);
        assert_eq!(check(json!([{ "name": "a" }, { "name": "b" }])), Ok(()));
        for rules in [json!([{ "name": "a" }, { "name": "a" }]), json!([{}]), json!(1)] {
            assert_eq!(check(rules), Err(INVALID_RULES));
        }
    }
}
