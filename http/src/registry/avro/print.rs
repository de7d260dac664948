//! Prints a schema in the attribute order of Java's library, with the shortest names.

use super::{Names, full, is_primitive, list, name_of, short, space_of, texts};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// The attributes of a named type, and of a field, that are not custom properties.
const OF_TYPE: [&str; 9] =
    ["type", "name", "namespace", "doc", "fields", "symbols", "size", "aliases", "default"];
const OF_FIELD: [&str; 6] = ["name", "type", "doc", "default", "order", "aliases"];
/// The properties that come first in the normalized form.
const LOGICAL: [&str; 3] = ["logicalType", "precision", "scale"];

/// What a schema is printed for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// The text to store. Equal texts share an id, so this form must not change.
    Stored,
    /// As early releases stored it: without the properties beside a nested type, and without a
    /// named type's `items` and `values`.
    Early,
    /// With sorted properties and aliases.
    Normalized,
    /// Normalized, with each named type defined where it is first used.
    Identity,
    /// Like the identity, but without a name beside a primitive type, which Java's library drops.
    Loose,
    /// Like the identity, but without what `apache-avro` judges differently from Java: logical
    /// types and the type `error`.
    Bare,
    /// One normalized definition, with only the names of the types in it.
    Definition,
}

/// Prints a type that appears in the namespace `space`.
pub(super) fn print(names: &Names<'_>, json: &Value, space: &str, form: Form) -> Value {
    Printer { names, form, printed: BTreeSet::new() }.kind(json, space)
}

struct Printer<'a> {
    names: &'a Names<'a>,
    form: Form,
    printed: BTreeSet<String>,
}

impl Printer<'_> {
    fn kind(&mut self, json: &Value, space: &str) -> Value {
        let members = match json {
            Value::String(name) if !is_primitive(name) => {
                return self.named(&self.names.resolve(name, space), None, space);
            }
            Value::Array(all) => return all.iter().map(|one| self.kind(one, space)).collect(),
            Value::Object(members) => members,
            _ => return json.clone(),
        };
        let kind = &json["type"];
        let mut out = Map::from_iter([("type".to_owned(), kind.clone())]);
        match kind.as_str() {
            Some("record" | "error" | "enum" | "fixed") => {
                return self.named(&name_of(json, space), Some(json), space);
            }
            Some(container @ ("array" | "map")) => {
                let inner = if container == "array" { "items" } else { "values" };
                out.insert(inner.into(), self.kind(&json[inner], space));
                self.properties(json, &["type", inner], &mut out);
            }
            Some(name) if self.form == Form::Loose && is_primitive(name) => {
                self.properties(json, &["type", "name", "namespace"], &mut out);
                if out.len() == 1 {
                    return kind.clone();
                }
            }
            Some(_) if members.len() > 1 && self.form != Form::Bare => {
                if self.is_sorted() {
                    out.insert("type".into(), self.name_only(kind, space));
                }
                self.properties(json, &["type"], &mut out);
            }
            None if members.len() > 1 && !matches!(self.form, Form::Bare | Form::Early) => {
                // Beside a plain name, the properties would apply to the inner type.
                let inner = match self.kind(kind, space) {
                    name @ Value::String(_) => Value::from_iter([("type", name)]),
                    inner => inner,
                };
                out.insert("type".into(), inner);
                self.properties(json, &["type"], &mut out);
            }
            _ => return self.kind(kind, space),
        }
        out.into()
    }

    /// The type of an object that has properties, where a definition would hide them.
    fn name_only(&mut self, kind: &Value, space: &str) -> Value {
        let is_identity = matches!(self.form, Form::Identity | Form::Loose);
        match kind.as_str().filter(|name| !is_primitive(name) && !is_identity) {
            Some(name) => self.name(&self.names.resolve(name, space), space),
            None => self.kind(kind, space),
        }
    }

    /// A named type, which the text defines here or only mentions.
    fn named(&mut self, name: &str, here: Option<&Value>, space: &str) -> Value {
        let definition = match self.form {
            Form::Stored | Form::Early | Form::Normalized => here,
            Form::Definition => here.filter(|_| self.printed.is_empty()),
            Form::Identity | Form::Loose | Form::Bare if self.printed.contains(name) => None,
            Form::Identity | Form::Loose | Form::Bare => self.names.defined.get(name).copied(),
        };
        let Some(json) = definition else { return self.name(name, space) };
        self.printed.insert(name.to_owned());
        let is_record = self.form == Form::Bare && json["type"] == "error";
        let mut out = Map::new();
        out.insert("type".into(), if is_record { "record".into() } else { json["type"].clone() });
        out.insert("name".into(), short(name).into());
        if space_of(name) != space {
            out.insert("namespace".into(), space_of(name).into());
        }
        self.copy(json, &["doc", "symbols", "size"], &mut out);
        if let Some(fields) = json.get("fields") {
            let fields = list(fields).iter().map(|field| self.field(field, space_of(name)));
            out.insert("fields".into(), fields.collect());
        }
        self.copy(json, &["default"], &mut out);
        self.properties(json, &OF_TYPE, &mut out);
        if self.form == Form::Early {
            out.retain(|name, _| name != "items" && name != "values");
        }
        self.aliases(json, space_of(name), &mut out);
        out.into()
    }

    /// The shortest name that means this type in `space`.
    fn name(&self, name: &str, space: &str) -> Value {
        let is_shadowed = || self.form == Form::Bare || self.names.resolve(name, space) != name;
        match space_of(name) {
            own if own == space && !is_primitive(short(name)) => short(name).into(),
            "" if is_shadowed() => format!(".{name}").into(),
            _ => name.into(),
        }
    }

    fn field(&mut self, field: &Value, space: &str) -> Value {
        let mut out = Map::new();
        out.insert("name".into(), field["name"].clone());
        out.insert("type".into(), self.kind(&field["type"], space));
        self.copy(field, &["doc", "default"], &mut out);
        if field["order"] != "ascending" {
            self.copy(field, &["order"], &mut out);
        }
        self.aliases(field, "", &mut out);
        self.properties(field, &OF_FIELD, &mut out);
        out.into()
    }

    fn is_sorted(&self) -> bool {
        !matches!(self.form, Form::Stored | Form::Early | Form::Bare)
    }

    fn copy(&self, json: &Value, names: &[&str], out: &mut Map<String, Value>) {
        for name in names {
            let Some(mut value) = json.get(name).cloned() else { continue };
            if self.is_sorted() {
                if *name == "doc" && (value.is_null() || value == "") {
                    continue;
                }
                value.sort_all_objects();
            }
            out.insert((*name).to_owned(), value);
        }
    }

    fn aliases(&self, json: &Value, space: &str, out: &mut Map<String, Value>) {
        if !self.is_sorted() {
            return self.copy(json, &["aliases"], out);
        }
        let all: BTreeSet<_> = texts(&json["aliases"]).iter().map(|one| full(one, space)).collect();
        let shortest = |alias: &String| match space_of(alias) {
            own if own == space => short(alias).to_owned(),
            "" => format!(".{alias}"),
            _ => alias.clone(),
        };
        if !all.is_empty() {
            out.insert("aliases".into(), all.iter().map(shortest).collect());
        }
    }

    fn properties(&self, json: &Value, reserved: &[&str], out: &mut Map<String, Value>) {
        let names = json.as_object().into_iter().flat_map(Map::keys).map(String::as_str);
        let mut names: Vec<&str> = names.filter(|name| !reserved.contains(name)).collect();
        if self.is_sorted() {
            names.sort_by_key(|name| (!LOGICAL.contains(name), *name));
        }
        if self.form != Form::Bare {
            self.copy(json, &names, out);
        }
    }
}
