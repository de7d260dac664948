//! Subschemas as a comparison sees them.

use super::resolve::{Links, compile, place};
use jsonschema::Validator;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// The JSON types, one bit each. An integer is also a number.
pub const KINDS: [(&str, u8); 7] = [
    ("null", 1),
    ("boolean", 2),
    ("integer", 4),
    ("number", 8 | 4),
    ("string", 16),
    ("array", 32),
    ("object", 64),
];
pub const ANY: u8 = 127;
pub const NUMBER: u8 = 8 | 4;
pub const STRING: u8 = 16;
pub const ARRAY: u8 = 32;
pub const OBJECT: u8 = 64;

/// What the parts of one schema share.
pub struct Context<'a> {
    links: Links<'a>,
    /// Each pattern is compiled once; an invalid one matches nothing.
    patterns: RefCell<BTreeMap<String, Option<Validator>>>,
}

impl<'a> Context<'a> {
    pub fn new(links: Links<'a>) -> Context<'a> {
        Context { links, patterns: RefCell::default() }
    }

    pub fn part(&'a self, schema: &'a Value) -> Part<'a> {
        Part { schema, context: self, is_followed: false, is_split: false }
    }

    /// Matches as the validation of a record does.
    fn matches(&self, pattern: &str, name: &str) -> bool {
        // Under an unknown keyword, the pattern escapes the draft's check of its syntax.
        let schema = || json!({ "$ref": "#/own", "own": { "pattern": pattern } });
        let compile = || compile(jsonschema::options(), &schema()).ok();
        let mut patterns = self.patterns.borrow_mut();
        let compiled = patterns.entry(pattern.to_owned()).or_insert_with(compile);
        compiled.as_ref().is_some_and(|pattern| pattern.is_valid(&name.into()))
    }
}

/// A subschema.
#[derive(Clone, Copy)]
pub struct Part<'a> {
    pub schema: &'a Value,
    context: &'a Context<'a>,
    /// Whether its `$ref` has been added to the parts.
    is_followed: bool,
    /// Whether one of its alternatives has.
    pub is_split: bool,
}

/// The writer's guarantees for a value: all of these parts hold.
#[derive(Clone)]
pub struct Guarantee<'a> {
    pub parts: Vec<Part<'a>>,
    /// The value's possible types.
    pub kinds: u8,
}

impl<'a> Guarantee<'a> {
    pub fn of(parts: Vec<Part<'a>>) -> Guarantee<'a> {
        Guarantee { parts, kinds: ANY }
    }

    /// Adds what its parts refer to.
    pub fn complete(&mut self) {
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
    pub fn compared_with(&self, reader: Part<'_>) -> (usize, Vec<usize>, u8) {
        let mut parts: Vec<usize> = self.parts.iter().map(|part| part.place()).collect();
        parts.sort_unstable();
        parts.dedup();
        (reader.place(), parts, self.kinds)
    }
}

impl<'a> Part<'a> {
    /// Another one of the same schema.
    pub fn at(self, schema: &'a Value) -> Part<'a> {
        Part { schema, is_followed: false, is_split: false, ..self }
    }

    /// Its address, as an identity.
    pub fn place(self) -> usize {
        place(self.schema)
    }

    /// Another keyword's value, if there is one.
    pub fn get(self, name: &str) -> Option<Part<'a>> {
        self.schema.get(name).map(|schema| self.at(schema))
    }

    pub fn list(self, name: &str) -> Vec<Part<'a>> {
        let all = self.schema.get(name).and_then(Value::as_array);
        all.into_iter().flatten().map(|schema| self.at(schema)).collect()
    }

    /// What a `$ref` stands for.
    pub fn followed(self) -> Option<Part<'a>> {
        self.context.links.get(&self.place()).map(|target| self.at(target))
    }

    /// Its alternatives.
    pub fn alternatives(self) -> Option<Vec<Part<'a>>> {
        let name = ["anyOf", "oneOf"].into_iter().find(|name| self.schema.get(*name).is_some());
        name.map(|name| self.list(name))
    }

    /// The types that `type`, `enum` and `const` allow.
    pub fn kinds(self) -> u8 {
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
    pub fn values(self) -> Option<Vec<&'a Value>> {
        match self.schema.get("const") {
            Some(one) => Some(vec![one]),
            None => self.schema.get("enum")?.as_array().map(|all| all.iter().collect()),
        }
    }

    /// The subschemas that apply to a property.
    pub fn property(self, name: &str) -> Vec<Part<'a>> {
        let mut found: Vec<Part<'a>> =
            self.get("properties").and_then(|all| all.get(name)).into_iter().collect();
        let patterns = self.schema.get("patternProperties").and_then(Value::as_object);
        for (pattern, schema) in patterns.into_iter().flatten() {
            if self.context.matches(pattern, name) {
                found.push(self.at(schema));
            }
        }
        if found.is_empty() { self.others().into_iter().collect() } else { found }
    }

    /// The subschema for additional properties.
    pub fn others(self) -> Option<Part<'a>> {
        self.get("additionalProperties").or_else(|| self.get("unevaluatedProperties"))
    }

    /// The subschemas of positional items, and that of the remaining items.
    pub fn items(self) -> (Vec<Part<'a>>, Option<Part<'a>>) {
        let rest = |name: &str| self.get(name).or_else(|| self.get("unevaluatedItems"));
        match self.schema.get("items") {
            Some(Value::Array(_)) => (self.list("items"), rest("additionalItems")),
            _ => (self.list("prefixItems"), rest("items")),
        }
    }

    pub fn names(self, keyword: &str) -> impl Iterator<Item = &'a str> {
        let all = self.schema.get(keyword).and_then(Value::as_array);
        all.into_iter().flatten().filter_map(Value::as_str)
    }

    pub fn keys(self, keyword: &str) -> impl Iterator<Item = &'a str> {
        let all = self.schema.get(keyword).and_then(Value::as_object);
        all.into_iter().flat_map(|all| all.keys()).map(String::as_str)
    }
}
