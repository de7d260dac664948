//! Rewrites the working copy of a schema, so that the libraries take what is in wide use although
//! the drafts forbid it. The stored text is not affected.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use referencing::Draft;
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// Characters that no URI has.
const INVALID: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}')
    .add(b'[')
    .add(b']');
/// Keywords that constrain nothing, so their values need no check.
const ANNOTATIONS: [&str; 6] =
    ["$schema", "$comment", "examples", "deprecated", "readOnly", "writeOnly"];

/// A name as a URI reference.
pub fn escape(name: &str) -> String {
    utf8_percent_encode(name, INVALID).to_string()
}

/// Escapes what Java takes literally: the hyphen in `[\w-.]`, and text between `\Q` and `\E`.
fn pattern(java: &str) -> String {
    let (mut out, mut rest, mut is_in_class) = (String::new(), java, false);
    while let Some(first) = rest.chars().next() {
        let second = rest.chars().nth(1).filter(|_| first == '\\');
        let token;
        (token, rest) = rest.split_at(first.len_utf8() + second.map_or(0, char::len_utf8));
        if second == Some('Q') {
            let quoted;
            (quoted, rest) = rest.split_once("\\E").unwrap_or((rest, ""));
            out.push_str(&regex::escape(quoted));
            continue;
        }
        out.push_str(token);
        is_in_class = token == "[" || is_in_class && token != "]";
        if is_in_class && second.is_some_and(|c| "dDsSwW".contains(c)) && rest.starts_with('-') {
            out.push('\\');
        }
    }
    out
}

/// Rewrites one document.
pub struct Adapter<'a> {
    /// Its draft.
    pub draft: Draft,
    /// The names and `$id`s of the references, with the URIs under which they are indexed.
    pub names: &'a [(&'a str, String)],
    /// Whether the `$id` of a subschema changes the base of its `$ref`s.
    pub has_scopes: bool,
}

impl Adapter<'_> {
    /// Rewrites a schema, and drops its own `$id` unless `keeps_id`.
    pub fn schema(&self, json: &mut Value, keeps_id: bool) {
        let members = match json {
            Value::Object(members) => members,
            Value::Array(all) => {
                return all.iter_mut().for_each(|one| self.schema(one, self.has_scopes));
            }
            _ => return,
        };
        let id = self.draft.id_keyword();
        members.retain(|name, value| match (name.as_str(), value) {
            // This is a named schema under a keyword that we do not know.
            (name, Value::Object(_)) if name != "examples" => true,
            // Draft 3 marked a property as required in its own schema.
            ("required", Value::Bool(_)) => false,
            ("required", Value::Array(all)) => !all.is_empty(),
            (name, Value::String(uri)) if name == id => keeps_id || uri.starts_with('#'),
            (name, _) => !ANNOTATIONS.contains(&name),
        });
        self.bounds(members, "exclusiveMinimum", "minimum");
        self.bounds(members, "exclusiveMaximum", "maximum");
        if let Some(Value::Object(all)) = members.get_mut("patternProperties") {
            *all = std::mem::take(all).into_iter().map(|(key, one)| (pattern(&key), one)).collect();
        }
        for (name, value) in members {
            match (name.as_str(), value) {
                ("pattern", Value::String(text)) => *text = pattern(text),
                ("$ref", Value::String(to)) => *to = self.target(to),
                (name, Value::String(uri)) if name == id => *uri = escape(uri),
                ("required" | "enum" | "type", Value::Array(all)) => {
                    let mut seen = BTreeSet::new();
                    all.retain(|one| seen.insert(one.to_string()));
                }
                ("const" | "default" | "dependentRequired", _) => {}
                (
                    "properties" | "patternProperties" | "definitions" | "$defs" | "dependencies"
                    | "dependentSchemas",
                    Value::Object(all),
                ) => all.values_mut().for_each(|one| self.schema(one, self.has_scopes)),
                (_, other) => self.schema(other, self.has_scopes),
            }
        }
    }

    /// Draft 4 makes a bound exclusive with a flag; later drafts have a keyword with a number.
    fn bounds(&self, members: &mut Map<String, Value>, exclusive: &str, inclusive: &str) {
        let Some(is_exclusive) = members.get(exclusive).and_then(Value::as_bool) else { return };
        if self.draft == Draft::Draft4 && members.contains_key(inclusive) {
            return;
        }
        members.shift_remove(exclusive);
        if is_exclusive && let Some(bound) = members.shift_remove(inclusive) {
            members.insert(exclusive.to_owned(), bound);
        }
    }

    /// A `$ref` may give the name of a reference, or its end, whatever the base is.
    fn target(&self, to: &str) -> String {
        let (name, fragment) = to.split_at(to.find('#').unwrap_or(to.len()));
        let end = format!("/{name}");
        let exact = self.names.iter().find(|(known, _)| *known == name);
        let found = exact.or_else(|| self.names.iter().find(|(known, _)| known.ends_with(&end)));
        match found.filter(|_| !name.is_empty()) {
            Some((_, uri)) => format!("{uri}{}", escape(fragment)),
            None => escape(to),
        }
    }
}
