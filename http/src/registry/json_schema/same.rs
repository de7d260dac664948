//! Finds the subschemas that have not changed, in time linear in their size.

use super::part::Part;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// Keywords that constrain nothing where they stand.
const IGNORED: [&str; 5] = ["title", "description", "definitions", "$defs", "$id"];
/// Keywords whose members are subschemas.
const NAMED: [&str; 4] = ["properties", "patternProperties", "dependencies", "dependentSchemas"];
/// Keywords whose value is a subschema, or a list of them.
const NESTED: &str = "allOf anyOf oneOf not if then else items prefixItems additionalItems \
                      unevaluatedItems contains additionalProperties unevaluatedProperties \
                      propertyNames";

type Pair<'a> = (Part<'a>, Part<'a>);
type Places = (usize, usize);

/// For pairs of subschemas, whether they and all that they refer to are equal but for annotations.
#[derive(Default)]
pub struct Sameness(BTreeMap<Places, bool>);

impl Sameness {
    /// Whether two subschemas are the same.
    pub fn holds<'a>(&mut self, a: Part<'a>, b: Part<'a>) -> bool {
        let places = |(a, b): Pair<'_>| (a.place(), b.place());
        let (mut open, mut different) = (vec![(a, b)], Vec::new());
        let mut parents = BTreeMap::<Places, Vec<Places>>::new();
        while let Some(pair) = open.pop() {
            let key = places(pair);
            if let Some(is_same) = self.0.get(&key) {
                different.extend((!is_same).then_some(key));
                continue;
            }
            self.0.insert(key, true);
            let Some(inner) = inner_pairs(pair) else {
                different.push(key);
                continue;
            };
            inner.iter().for_each(|child| parents.entry(places(*child)).or_default().push(key));
            open.extend(inner);
        }
        while let Some(key) = different.pop() {
            self.0.insert(key, false);
            different.extend(parents.remove(&key).unwrap_or_default());
        }
        self.0[&places((a, b))]
    }
}

/// The pairs that must be the same for these to be; `None` if they differ in themselves.
fn inner_pairs<'a>((a, b): Pair<'a>) -> Option<Vec<Pair<'a>>> {
    let (Value::Object(own), Value::Object(other)) = (a.schema, b.schema) else {
        return (a.schema == b.schema).then(Vec::new);
    };
    let counts = |key: &&String| !IGNORED.contains(&key.as_str());
    let count = |members: &Map<String, Value>| members.keys().filter(counts).count();
    (count(own) == count(other)).then_some(())?;
    let mut pairs = Vec::new();
    for key in own.keys().filter(counts) {
        let is_nested = NESTED.split(' ').any(|name| name == key);
        match (&own[key], other.get(key)?) {
            _ if key == "$ref" => pairs.push((a.followed()?, b.followed()?)),
            (Value::Object(x), Value::Object(y)) if NAMED.contains(&key.as_str()) => {
                (x.len() == y.len()).then_some(())?;
                for (name, x) in x {
                    pairs.push((a.at(x), b.at(y.get(name)?)));
                }
            }
            (Value::Array(x), Value::Array(y)) if is_nested => {
                (x.len() == y.len()).then_some(())?;
                pairs.extend(x.iter().zip(y).map(|(x, y)| (a.at(x), b.at(y))));
            }
            (x, y) if is_nested => pairs.push((a.at(x), b.at(y))),
            (x, y) => (x == y).then_some(())?,
        }
    }
    Some(pairs)
}
