//! JSON Schema: validation and compatibility.
//!
//! A reader is compatible if it accepts every document that the writer accepts. This is decided
//! keyword by keyword: the writer must guarantee each constraint of the reader. The writer's
//! alternatives are checked separately.
//!
//! As in Confluent's registry, a required property may be added if it has a default.

mod check;
#[cfg(test)]
mod tests;

use super::json::Json;
use super::resolved::Referenced;
use serde_json::Value;
use std::collections::BTreeSet;

/// The JSON types, one bit each. An integer is also a number.
const KINDS: [(&str, u8); 7] = [
    ("null", 1),
    ("boolean", 2),
    ("integer", 4),
    ("number", 8 | 4),
    ("string", 16),
    ("array", 32),
    ("object", 64),
];
const ANY: u8 = 127;
const NUMBER: u8 = 8 | 4;
const STRING: u8 = 16;
const ARRAY: u8 = 32;
const OBJECT: u8 = 64;

/// A schema with its references.
#[derive(Clone, Debug)]
pub struct JsonSchema {
    /// The text without whitespace.
    pub text: String,
    /// The schema, then the others, each with its name.
    documents: Vec<(String, Value)>,
}

/// A subschema and the document that contains it.
#[derive(Clone, Copy)]
struct Part<'a> {
    schema: &'a Value,
    document: &'a Value,
    owner: &'a JsonSchema,
    /// Whether its `$ref` has been added to the parts.
    is_followed: bool,
    /// Whether one of its alternatives has.
    is_split: bool,
}

/// The writer's guarantees for a value: all of these parts hold.
#[derive(Clone)]
struct Guarantee<'a> {
    parts: Vec<Part<'a>>,
    /// The value's possible types.
    kinds: u8,
}

impl<'a> Guarantee<'a> {
    fn of(parts: Vec<Part<'a>>) -> Guarantee<'a> {
        Guarantee { parts, kinds: ANY }
    }

    /// Adds what its parts refer to.
    fn complete(&mut self) {
        let mut seen: BTreeSet<usize> = self.parts.iter().map(|part| part.place()).collect();
        let mut next = 0;
        while let Some(part) = self.parts.get_mut(next) {
            next += 1;
            if std::mem::replace(&mut part.is_followed, true) {
                continue;
            }
            let part = *part;
            self.kinds &= part.kinds();
            let more = part.followed().into_iter().chain(part.list("allOf"));
            self.parts.extend(more.filter(|more| seen.insert(more.place())));
        }
    }

    /// The key that identifies this comparison.
    fn compared_with(&self, reader: Part<'_>) -> (usize, Vec<usize>, u8) {
        let mut parts: Vec<usize> = self.parts.iter().map(|part| part.place()).collect();
        parts.sort_unstable();
        parts.dedup();
        (reader.place(), parts, self.kinds)
    }
}

impl JsonSchema {
    /// Reads a schema.
    pub fn read(text: &str, references: &[Referenced]) -> Result<JsonSchema, String> {
        let json: Json = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let mut documents = vec![(String::new(), value(text)?)];
        for one in references {
            documents.push((one.name.clone(), value(&one.text)?));
        }
        let schema = JsonSchema { text: json.to_string(), documents };
        let local = &schema.documents[0].1;
        schema.check(local, "#")?;
        Ok(schema)
    }

    /// Validates a subschema recursively. Every `$ref` must resolve locally; nothing is fetched.
    fn check(&self, within: &Value, at: &str) -> Result<(), String> {
        let Value::Object(members) = within else {
            let expected = "expected an object, true or false";
            return within.is_boolean().then_some(()).ok_or_else(|| format!("{at}: {expected}"));
        };
        for (name, value) in members {
            let at = format!("{at}/{name}");
            let is_number = |value: &Value| value.as_f64().is_some_and(|number| number >= 0.0);
            let is_kind = |value: &Value| KINDS.iter().any(|(name, _)| value == name);
            let is_list = |value: &Value, of: &dyn Fn(&Value) -> bool| {
                value.as_array().is_some_and(|all| all.iter().all(of))
            };
            let is_right = match name.as_str() {
                "$ref" => value.as_str().is_some_and(|to| {
                    let document = &self.documents[0].1;
                    self.find(to, document).is_some()
                }),
                "type" => is_kind(value) || is_list(value, &is_kind),
                "required" => is_list(value, &Value::is_string) || value.is_boolean(),
                "enum" => value.is_array(),
                "pattern" | "$id" | "$schema" | "title" | "description" => value.is_string(),
                "minimum" | "maximum" => value.is_number(),
                "multipleOf" | "minLength" | "maxLength" | "minItems" | "maxItems"
                | "minProperties" | "maxProperties" | "minContains" | "maxContains" => {
                    is_number(value)
                }
                "properties" | "patternProperties" | "definitions" | "$defs"
                | "dependentSchemas" => {
                    let all =
                        value.as_object().ok_or_else(|| format!("{at}: expected an object"))?;
                    all.iter()
                        .try_for_each(|(name, one)| self.check(one, &format!("{at}/{name}")))?;
                    true
                }
                "allOf" | "anyOf" | "oneOf" | "prefixItems" | "items" if value.is_array() => {
                    let all = value.as_array().into_iter().flatten();
                    all.zip(0..).try_for_each(|(one, n)| self.check(one, &format!("{at}/{n}")))?;
                    true
                }
                "allOf" | "anyOf" | "oneOf" | "prefixItems" => false,
                "items"
                | "additionalItems"
                | "unevaluatedItems"
                | "contains"
                | "not"
                | "if"
                | "then"
                | "else"
                | "additionalProperties"
                | "unevaluatedProperties"
                | "propertyNames" => {
                    self.check(value, &at)?;
                    true
                }
                _ => true, // a custom keyword
            };
            if !is_right {
                let what = match name.as_str() {
                    "$ref" => "it resolves neither within the schema nor to one of its references",
                    _ => "invalid value for this keyword",
                };
                return Err(format!("{at}: {value}: {what}"));
            }
        }
        Ok(())
    }

    /// Resolves a `$ref` to a subschema and its document.
    fn find<'a>(&'a self, to: &str, from: &'a Value) -> Option<(&'a Value, &'a Value)> {
        let (name, place) = to.split_once('#').unwrap_or((to, ""));
        let is_named = |(known, document): &&(String, Value)| {
            let id = document["$id"].as_str().or(document["id"].as_str()).unwrap_or_default();
            let is_end = |of: &str| of == name || of.ends_with(&format!("/{name}"));
            is_end(known) || is_end(id.trim_end_matches('#'))
        };
        let document = match name {
            "" => from,
            _ => &self.documents.iter().find(is_named)?.1,
        };
        let place = percent_encoding::percent_decode_str(place).decode_utf8().ok()?;
        let found = match place.starts_with('/') || place.is_empty() {
            true => document.pointer(&place),
            false => anchor(document, &place),
        };
        Some((found?, document))
    }

    /// Why this schema may reject documents of `writer`; empty if it accepts all.
    pub fn reads(&self, writer: &JsonSchema) -> Vec<String> {
        fn root(schema: &JsonSchema) -> Part<'_> {
            let document = &schema.documents[0].1;
            let (is_followed, is_split) = (false, false);
            Part { schema: document, document, owner: schema, is_followed, is_split }
        }
        check::incompatibilities(root(self), root(writer))
    }
}

fn value(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| error.to_string())
}

/// The subschema with an anchor.
fn anchor<'a>(within: &'a Value, name: &str) -> Option<&'a Value> {
    let is_it = within["$anchor"] == name
        || ["$id", "id"].iter().any(|id| within[*id].as_str() == Some(&format!("#{name}")));
    if is_it {
        return Some(within);
    }
    match within {
        Value::Array(all) => all.iter().find_map(|value| anchor(value, name)),
        Value::Object(all) => all.values().find_map(|value| anchor(value, name)),
        _ => None,
    }
}

impl<'a> Part<'a> {
    /// Another one in the same document.
    fn at(self, schema: &'a Value) -> Part<'a> {
        Part { schema, is_followed: false, is_split: false, ..self }
    }

    /// Its address, as an identity.
    fn place(self) -> usize {
        std::ptr::from_ref(self.schema) as usize
    }

    /// Another keyword's value, if there is one.
    fn get(self, name: &str) -> Option<Part<'a>> {
        self.schema.get(name).map(|schema| self.at(schema))
    }

    fn list(self, name: &str) -> Vec<Part<'a>> {
        let all = self.schema.get(name).and_then(Value::as_array);
        all.into_iter().flatten().map(|schema| self.at(schema)).collect()
    }

    /// What a `$ref` stands for.
    fn followed(self) -> Option<Part<'a>> {
        let to = self.schema.get("$ref")?.as_str()?;
        let (schema, document) = self.owner.find(to, self.document)?;
        Some(Part { document, ..self.at(schema) })
    }

    /// Its alternatives.
    fn alternatives(self) -> Option<Vec<Part<'a>>> {
        let name = ["anyOf", "oneOf"].into_iter().find(|name| self.schema.get(*name).is_some());
        name.map(|name| self.list(name))
    }

    /// The types that `type`, `enum` and `const` allow.
    fn kinds(self) -> u8 {
        let bit = |name: &Value| {
            let found = KINDS.iter().find(|(known, _)| name.as_str() == Some(known));
            found.map_or(0, |(_, bit)| *bit)
        };
        let named = match self.schema.get("type") {
            None => ANY,
            Some(Value::Array(all)) => all.iter().fold(0, |all, one| all | bit(one)),
            Some(one) => bit(one),
        };
        let of_value = |value: &Value| match value {
            Value::Null => 1,
            Value::Bool(_) => 2,
            Value::Number(number) if number.is_f64() => 8,
            Value::Number(_) => 4,
            Value::String(_) => STRING,
            Value::Array(_) => ARRAY,
            Value::Object(_) => OBJECT,
        };
        let values = self.values();
        let valued = values.map_or(ANY, |all| all.into_iter().fold(0, |n, one| n | of_value(one)));
        if self.schema == &Value::Bool(false) { 0 } else { named & valued }
    }

    /// The only values that it allows, if it names them.
    fn values(self) -> Option<Vec<&'a Value>> {
        match self.schema.get("const") {
            Some(one) => Some(vec![one]),
            None => self.schema.get("enum")?.as_array().map(|all| all.iter().collect()),
        }
    }

    /// The subschemas that apply to a property.
    fn property(self, name: &str) -> Vec<Part<'a>> {
        let mut found: Vec<Part<'a>> =
            self.get("properties").and_then(|all| all.get(name)).into_iter().collect();
        let patterns = self.schema.get("patternProperties").and_then(Value::as_object);
        for (pattern, schema) in patterns.into_iter().flatten() {
            if regex::Regex::new(pattern).is_ok_and(|pattern| pattern.is_match(name)) {
                found.push(self.at(schema));
            }
        }
        if found.is_empty() { self.others().into_iter().collect() } else { found }
    }

    /// The subschema for additional properties.
    fn others(self) -> Option<Part<'a>> {
        self.get("additionalProperties").or_else(|| self.get("unevaluatedProperties"))
    }

    /// The subschemas of positional items, and that of the remaining items.
    fn items(self) -> (Vec<Part<'a>>, Option<Part<'a>>) {
        let rest = |name: &str| self.get(name).or_else(|| self.get("unevaluatedItems"));
        match self.schema.get("items") {
            Some(Value::Array(_)) => (self.list("items"), rest("additionalItems")),
            _ => (self.list("prefixItems"), rest("items")),
        }
    }

    fn names(self, keyword: &str) -> impl Iterator<Item = &'a str> {
        let all = self.schema.get(keyword).and_then(Value::as_array);
        all.into_iter().flatten().filter_map(Value::as_str)
    }

    fn keys(self, keyword: &str) -> impl Iterator<Item = &'a str> {
        let all = self.schema.get(keyword).and_then(Value::as_object);
        all.into_iter().flat_map(|all| all.keys()).map(String::as_str)
    }
}
