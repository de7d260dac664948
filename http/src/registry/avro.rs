//! Avro: parsing and validation.

mod check;
mod data;
mod logical;
mod print;
mod readable;
#[cfg(test)]
mod tests;

use super::numbers::BigIntegers;
use super::resolved::Referenced;
use super::session::{CheckOptions, Detail};
use logical::Logical;
use print::{Form, print};
use serde_json::Value;
use std::collections::BTreeMap;

/// A schema.
#[derive(Clone, Debug)]
pub struct Avro {
    /// The text as Java's library prints it.
    pub text: String,
    /// The normalized schema with its references written out.
    pub identity: String,
    root: Type,
    named: BTreeMap<String, Named>,
}

#[derive(Clone, Debug, PartialEq)]
enum Type {
    Primitive(String, Option<Logical>),
    /// By its full name.
    Named(String),
    Array(Box<Type>),
    Map(Box<Type>),
    Union(Vec<Type>),
}

impl Type {
    /// The name of the type as a union branch.
    fn branch(&self) -> &str {
        match self {
            Type::Primitive(name, _) | Type::Named(name) => name,
            Type::Array(_) => "array",
            Type::Map(_) => "map",
            Type::Union(_) => "union",
        }
    }
}

#[derive(Clone, Debug)]
struct Named {
    aliases: Vec<String>,
    kind: Kind,
    /// Only of a fixed type.
    logical: Option<Logical>,
}

#[derive(Clone, Debug)]
enum Kind {
    Record(Vec<Field>),
    Enum { symbols: Vec<String>, has_default: bool },
    Fixed(u64),
}

#[derive(Clone, Debug)]
struct Field {
    name: String,
    aliases: Vec<String>,
    kind: Type,
    default: Option<Value>,
}

impl Avro {
    /// Parses a schema with its references.
    pub fn read(
        text: &str,
        references: &[Referenced],
        options: CheckOptions,
    ) -> Result<Avro, String> {
        let json = read_json(text)?;
        let others = references.iter().map(|one| read_json(&one.text));
        let others = others.collect::<Result<Vec<_>, _>>()?;
        let mut names = Names::default();
        others.iter().chain([&json]).for_each(|document| names.collect(document, ""));
        let root = names.learn(&json, "")?;
        let named = names
            .defined
            .iter()
            .map(|(name, json)| Ok((name.clone(), names.learn_named(json, name)?)));
        let named = named.collect::<Result<_, String>>()?;
        if !options.lenient {
            names.check_redefinitions()?;
            apache_avro::Schema::parse(&print(&names, &json, "", Form::Bare))
                .map_err(|error| error.to_string())?;
        }
        let (text, identity) = spell(text, references, options)?;
        Ok(Avro { text, identity, root, named })
    }
}

/// The text to store and the identity of a valid schema, with all digits of its integers.
fn spell(
    text: &str,
    references: &[Referenced],
    options: CheckOptions,
) -> Result<(String, String), String> {
    let texts = references.iter().map(|one| &*one.text).chain([text]);
    let big = BigIntegers::new(texts.clone());
    let all = texts.map(|text| big.parse(&without_comments(text)?));
    let all = all.collect::<Result<Vec<_>, _>>()?;
    let mut names = Names::default();
    all.iter().for_each(|document| names.collect(document, ""));
    let form = match options.detail {
        Detail::Early => Form::Early,
        _ if options.normalize => Form::Normalized,
        _ => Form::Stored,
    };
    let spell = |form| big.print(&print(&names, &all[references.len()], "", form));
    Ok((spell(form), spell(if form == Form::Early { Form::Loose } else { Form::Identity })))
}

/// The full name of the outermost type, if it has one. This needs no references.
pub fn root_name(text: &str) -> Result<Option<String>, String> {
    let json = read_json(text)?;
    Ok(json["name"].is_string().then(|| name_of(&json, "")))
}

/// The definitions of named types in a schema and its references, by full name.
#[derive(Default)]
struct Names<'a> {
    defined: BTreeMap<String, &'a Value>,
    /// Those that a later definition of the same name replaced.
    replaced: Vec<(String, &'a Value)>,
}

impl<'a> Names<'a> {
    fn collect(&mut self, json: &'a Value, space: &str) {
        match (json, json["type"].as_str()) {
            (Value::Array(all), _) => all.iter().for_each(|one| self.collect(one, space)),
            (_, Some("array")) => self.collect(&json["items"], space),
            (_, Some("map")) => self.collect(&json["values"], space),
            (_, Some("record" | "error" | "enum" | "fixed")) => {
                let name = name_of(json, space);
                for field in list(&json["fields"]) {
                    self.collect(&field["type"], space_of(&name));
                }
                let earlier = self.defined.insert(name.clone(), json);
                self.replaced.extend(earlier.map(|earlier| (name, earlier)));
            }
            (Value::Object(_), None) => self.collect(&json["type"], space),
            _ => {}
        }
    }

    /// A type may be defined again, as generated schemas do, but only in the same way.
    fn check_redefinitions(&self) -> Result<(), String> {
        for (name, earlier) in &self.replaced {
            let form = |json| print(self, json, space_of(name), Form::Definition);
            if form(earlier) != form(self.defined[name]) {
                return Err(format!("{name} has two different definitions; rename one"));
            }
        }
        Ok(())
    }

    /// The full name that a name stands for. Like Java, this falls back to the null namespace.
    fn resolve(&self, name: &str, space: &str) -> String {
        let full = full(name, space);
        let is_outside = !self.defined.contains_key(&full) && self.defined.contains_key(name);
        if is_outside { name.to_owned() } else { full }
    }

    fn learn(&self, json: &Value, space: &str) -> Result<Type, String> {
        let inner = |name: &str| {
            let inner = json.get(name);
            self.learn(inner.ok_or_else(|| format!("{json} has no {name:?} attribute"))?, space)
        };
        Ok(match (json, json["type"].as_str()) {
            (Value::String(name), _) if is_primitive(name) => Type::Primitive(name.clone(), None),
            (Value::String(name), _) => {
                let name = self.resolve(name, space);
                if !self.defined.contains_key(&name) {
                    return Err(format!("the type {name} is undefined; define or reference it"));
                }
                Type::Named(name)
            }
            (Value::Array(all), _) => {
                Type::Union(all.iter().map(|one| self.learn(one, space)).collect::<Result<_, _>>()?)
            }
            (_, Some("array")) => Type::Array(inner("items")?.into()),
            (_, Some("map")) => Type::Map(inner("values")?.into()),
            (_, Some("record" | "error" | "enum" | "fixed")) => Type::Named(name_of(json, space)),
            (_, Some(name)) if is_primitive(name) => {
                Type::Primitive(name.to_owned(), Logical::of(json))
            }
            _ => inner("type")?,
        })
    }

    fn learn_named(&self, json: &Value, name: &str) -> Result<Named, String> {
        let (space, lacks) = (space_of(name), |what| format!("the type {name:?} has no {what}"));
        let kind = match json["type"].as_str() {
            Some("enum") => {
                let symbols = texts(&json["symbols"]);
                Kind::Enum { symbols, has_default: json.get("default").is_some() }
            }
            Some("fixed") => Kind::Fixed(json["size"].as_u64().ok_or_else(|| lacks("size"))?),
            _ => {
                let fields = json["fields"].as_array().ok_or_else(|| lacks("list of fields"))?;
                let fields = fields.iter().map(|field| {
                    let kind = field.get("type").ok_or_else(|| lacks("type for a field"))?;
                    Ok(Field {
                        name: field["name"]
                            .as_str()
                            .ok_or_else(|| lacks("name for a field"))?
                            .into(),
                        aliases: texts(&field["aliases"]),
                        kind: self.learn(kind, space)?,
                        default: field.get("default").cloned(),
                    })
                });
                Kind::Record(fields.collect::<Result<_, String>>()?)
            }
        };
        let aliases = texts(&json["aliases"]).iter().map(|alias| full(alias, space)).collect();
        Ok(Named { aliases, kind, logical: Logical::of(json) })
    }
}

/// Parses JSON that may have comments, which Java's parser allows in schemas.
fn read_json(text: &str) -> Result<Value, String> {
    serde_json::from_str(&without_comments(text)?).map_err(|error| error.to_string())
}

fn without_comments(text: &str) -> Result<String, String> {
    let (mut bytes, mut at, mut is_quoted) = (text.as_bytes().to_vec(), 0, false);
    while at < bytes.len() {
        let comment = match bytes[at..] {
            [b'\\', ..] if is_quoted => {
                at += 1;
                None
            }
            [b'"', ..] => {
                is_quoted = !is_quoted;
                None
            }
            [b'/', b'/', ..] if !is_quoted => {
                Some(text[at..].find('\n').unwrap_or(text.len() - at))
            }
            [b'/', b'*', ..] if !is_quoted => {
                Some(text[at + 2..].find("*/").ok_or("a comment is not closed")? + 4)
            }
            _ => None,
        };
        // Blanks keep the lines and columns of errors right.
        let blanked = bytes.iter_mut().skip(at).take(comment.unwrap_or(0));
        blanked.filter(|byte| **byte != b'\n').for_each(|byte| *byte = b' ');
        at += comment.unwrap_or(1);
    }
    String::from_utf8(bytes).map_err(|error| error.to_string())
}

fn list(json: &Value) -> &[Value] {
    json.as_array().map_or(&[], Vec::as_slice)
}

fn texts(json: &Value) -> Vec<String> {
    list(json).iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

fn is_primitive(name: &str) -> bool {
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string"].contains(&name)
}

/// A name with its namespace.
fn full(name: &str, space: &str) -> String {
    match space {
        "" => name.trim_start_matches('.').to_owned(),
        _ if name.contains('.') => name.trim_start_matches('.').to_owned(),
        _ => format!("{space}.{name}"),
    }
}

fn name_of(json: &Value, space: &str) -> String {
    let space = json["namespace"].as_str().unwrap_or(space);
    full(json["name"].as_str().unwrap_or_default(), space)
}

fn space_of(name: &str) -> &str {
    name.rsplit_once('.').map_or("", |(space, _)| space)
}

fn short(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(_, short)| short)
}

fn shown(kind: &Type) -> &str {
    match kind {
        Type::Primitive(name, _) | Type::Named(name) => name,
        Type::Array(_) => "an array",
        Type::Map(_) => "a map",
        Type::Union(_) => "a union",
    }
}
