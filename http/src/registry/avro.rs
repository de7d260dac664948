//! Avro: parsing, normalization and compatibility.
//!
//! `apache-avro` validates schemas. Compatibility is decided here, by the "Schema Resolution" rules
//! of the specification, because the library does not follow named types that are reused or
//! referenced.

mod data;

use super::assumed::{Assumed, EXHAUSTED};
use super::json::{Json, quoted};
use super::resolved::Referenced;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// The attributes of a type that are not custom properties.
const RESERVED: [&str; 11] = [
    "type",
    "name",
    "namespace",
    "doc",
    "fields",
    "symbols",
    "size",
    "items",
    "values",
    "aliases",
    "default",
];

/// A schema.
#[derive(Clone, Debug)]
pub struct Avro {
    /// The text as Java's library prints it, so that equivalent spellings are equal.
    pub text: String,
    root: Type,
    named: BTreeMap<String, Named>,
}

#[derive(Clone, Debug, PartialEq)]
enum Type {
    Primitive(String),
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
            Type::Primitive(name) | Type::Named(name) => name,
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
    has_default: bool,
}

impl Avro {
    /// Parses a schema with its references.
    pub fn read(text: &str, references: &[Referenced]) -> Result<Avro, String> {
        let others: BTreeSet<&str> = references.iter().map(|one| one.text.as_str()).collect();
        apache_avro::Schema::parse_str_with_list(text, others).map_err(|e| e.to_string())?;
        let mut schema =
            Avro { text: String::new(), root: Type::Union(Vec::new()), named: BTreeMap::new() };
        for one in references {
            schema.learn(&read_json(&one.text)?, "")?;
        }
        let json = read_json(text)?;
        schema.root = schema.learn(&json, "")?;
        spell(&json, "", &mut schema.text);
        Ok(schema)
    }

    /// Converts a type and registers the named types in it.
    fn learn(&mut self, json: &Json, space: &str) -> Result<Type, String> {
        let kind = match json {
            Json::Text(name) if is_primitive(name) => return Ok(Type::Primitive(name.clone())),
            Json::Text(name) => return Ok(Type::Named(full(name, space))),
            Json::List(all) => {
                let all = all.iter().map(|one| self.learn(one, space));
                return Ok(Type::Union(all.collect::<Result<_, _>>()?));
            }
            _ => json.get("type").ok_or("a type has no \"type\" attribute")?,
        };
        let inner =
            |name: &str| json.get(name).ok_or_else(|| format!("a type has no {name} attribute"));
        match kind.as_text() {
            Some("array") => Ok(Type::Array(self.learn(inner("items")?, space)?.into())),
            Some("map") => Ok(Type::Map(self.learn(inner("values")?, space)?.into())),
            Some("record" | "error" | "enum" | "fixed") => {
                let name = name_of(json, space);
                let known = self.learn_named(json, &name)?;
                self.named.insert(name.clone(), known);
                Ok(Type::Named(name))
            }
            _ => self.learn(kind, space),
        }
    }

    fn learn_named(&mut self, json: &Json, name: &str) -> Result<Named, String> {
        let space = space_of(name);
        let kind = match json.text("type") {
            Some("enum") => {
                let symbols = texts(json, "symbols");
                Kind::Enum { symbols, has_default: json.get("default").is_some() }
            }
            Some("fixed") => match json.get("size") {
                Some(Json::Number(size)) => Kind::Fixed(size.as_u64().unwrap_or_default()),
                _ => return Err(format!("{name} has no size")),
            },
            _ => {
                let fields = json.get("fields").map_or(&[][..], Json::list).iter().map(|field| {
                    let kind = field.get("type").ok_or("a field has no type")?;
                    Ok(Field {
                        name: field.text("name").unwrap_or_default().to_owned(),
                        aliases: texts(field, "aliases"),
                        kind: self.learn(kind, space)?,
                        has_default: field.get("default").is_some(),
                    })
                });
                Kind::Record(fields.collect::<Result<_, String>>()?)
            }
        };
        let aliases = texts(json, "aliases").iter().map(|alias| full(alias, space)).collect();
        Ok(Named { aliases, kind })
    }

    /// Why this schema cannot read data of `writer`; empty if it can.
    pub fn reads(&self, writer: &Avro) -> Vec<String> {
        let (assumed, why) = (Assumed::new(), Vec::new());
        let mut check = Check { reader: self, writer, assumed, why };
        check.reads(&self.root, &writer.root, "");
        match check.assumed.is_exhausted() {
            true => vec![EXHAUSTED.to_owned()],
            false => check.why,
        }
    }
}

fn read_json(text: &str) -> Result<Json, String> {
    serde_json::from_str(text).map_err(|error| error.to_string())
}

fn texts(json: &Json, name: &str) -> Vec<String> {
    let all = json.get(name).map_or(&[][..], Json::list);
    all.iter().filter_map(Json::as_text).map(str::to_owned).collect()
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

fn name_of(json: &Json, space: &str) -> String {
    let space = json.text("namespace").unwrap_or(space);
    full(json.text("name").unwrap_or_default(), space)
}

fn space_of(name: &str) -> &str {
    name.rsplit_once('.').map_or("", |(space, _)| space)
}

fn short(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(_, short)| short)
}

/// Prints a type in the attribute order of Java's library, with the shortest names.
fn spell(json: &Json, space: &str, out: &mut String) {
    let push = |out: &mut String, name: &str, value: &dyn std::fmt::Display| {
        let comma = if out.ends_with('{') { "" } else { "," };
        write!(out, "{comma}{}:{value}", quoted(name)).expect("a string takes everything");
    };
    let local = |json: &Json, reserved: &[&str], out: &mut String| {
        for (name, value) in json.members().iter().filter(|(n, _)| !reserved.contains(&&**n)) {
            push(out, name, value);
        }
    };
    let kind = match json {
        Json::Text(name) if !is_primitive(name) => {
            let name = full(name, space);
            let is_near = space_of(&name) == space;
            return out.push_str(&quoted(if is_near { short(&name) } else { &name }));
        }
        Json::List(all) => {
            out.push('[');
            for (n, one) in all.iter().enumerate() {
                out.push_str(if n > 0 { "," } else { "" });
                spell(one, space, out);
            }
            return out.push(']');
        }
        Json::Object(_) => json.get("type").unwrap_or(&Json::Null),
        _ => return out.push_str(&json.to_string()),
    };
    let Some(named) = kind.as_text() else { return spell(kind, space, out) };
    let begun = out.len();
    write!(out, "{{\"type\":{kind}").expect("as above");
    match named {
        "array" | "map" => {
            let inner = if named == "array" { "items" } else { "values" };
            write!(out, ",\"{inner}\":").expect("as above");
            spell(json.get(inner).unwrap_or(&Json::Null), space, out);
            local(json, &["type", inner], out);
        }
        "record" | "error" | "enum" | "fixed" => {
            let name = name_of(json, space);
            push(out, "name", &quoted(short(&name)));
            if space_of(&name) != space {
                push(out, "namespace", &quoted(space_of(&name)));
            }
            for member in ["doc", "symbols", "size"] {
                if let Some(value) = json.get(member) {
                    push(out, member, value);
                }
            }
            if let Some(fields) = json.get("fields") {
                out.push_str(",\"fields\":[");
                for (n, field) in fields.list().iter().enumerate() {
                    out.push_str(if n > 0 { "," } else { "" });
                    spell_field(field, space_of(&name), out);
                }
                out.push(']');
            }
            if let Some(value) = json.get("default") {
                push(out, "default", value);
            }
            local(json, &RESERVED, out);
            if let Some(aliases) = json.get("aliases") {
                push(out, "aliases", aliases);
            }
        }
        _ if json.members().len() == 1 => {
            // A bare type name needs no object.
            out.truncate(begun);
            return spell(kind, space, out);
        }
        _ => local(json, &["type"], out),
    }
    out.push('}');
}

fn spell_field(field: &Json, space: &str, out: &mut String) {
    const OWN: [&str; 6] = ["name", "type", "doc", "default", "order", "aliases"];
    write!(out, "{{\"name\":{},\"type\":", field.get("name").unwrap_or(&Json::Null))
        .expect("a string takes everything");
    spell(field.get("type").unwrap_or(&Json::Null), space, out);
    let known = ["doc", "default", "order", "aliases"].into_iter();
    let known = known.filter_map(|name| Some((name, field.get(name)?)));
    let known =
        known.filter(|(name, value)| *name != "order" || value.as_text() != Some("ascending"));
    let others = field.members().iter().map(|(name, value)| (name.as_str(), value));
    for (name, value) in known.chain(others.filter(|(name, _)| !OWN.contains(name))) {
        write!(out, ",{}:{value}", quoted(name)).expect("as above");
    }
    out.push('}');
}

/// A comparison in progress.
struct Check<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
    /// Pairs of named types.
    assumed: Assumed<(&'a str, &'a str)>,
    why: Vec<String>,
}

impl<'a> Check<'a> {
    fn reads(&mut self, reader: &'a Type, writer: &'a Type, at: &str) {
        if self.assumed.enter() {
            self.reads_kind(reader, writer, at);
        }
        self.assumed.leave();
    }

    fn reads_kind(&mut self, reader: &'a Type, writer: &'a Type, at: &str) {
        match (reader, writer) {
            (_, Type::Union(writers)) => {
                writers.iter().for_each(|writer| self.reads(reader, writer, at));
            }
            (Type::Union(readers), _) => {
                if !readers.iter().any(|reader| self.would_read(reader, writer, at)) {
                    self.why.push(format!("{at}/: no branch of the union reads {}", shown(writer)));
                }
            }
            (Type::Array(reader), Type::Array(writer)) => {
                self.reads(reader, writer, &format!("{at}/items"));
            }
            (Type::Map(reader), Type::Map(writer)) => {
                self.reads(reader, writer, &format!("{at}/values"));
            }
            (Type::Primitive(reader), Type::Primitive(writer)) if promotes(writer, reader) => {}
            (Type::Named(reader), Type::Named(writer)) => self.reads_named(reader, writer, at),
            _ => {
                let (reader, writer) = (shown(reader), shown(writer));
                self.why.push(format!("{at}/: {reader} cannot read {writer}"));
            }
        }
    }

    /// Tests compatibility without recording reasons.
    fn would_read(&mut self, reader: &'a Type, writer: &'a Type, at: &str) -> bool {
        let said = self.why.len();
        self.reads(reader, writer, at);
        let reads = self.why.len() == said;
        self.why.truncate(said);
        reads
    }

    fn reads_named(&mut self, reader: &'a str, writer: &'a str, at: &str) {
        let Some(begun) = self.assumed.begin((reader, writer)) else { return };
        let said = self.why.len();
        let read = self.reader.named.get_key_value(reader);
        let written = self.writer.named.get_key_value(writer);
        let (Some((name, read)), Some((other, written))) = (read, written) else {
            return self.why.push(format!("{at}/: {reader} or {writer} is undefined"));
        };
        if short(name) != short(other) && !read.aliases.contains(other) {
            self.why.push(format!("{at}/: {name} cannot read {other}, because the names differ"));
        }
        match (&read.kind, &written.kind) {
            (Kind::Record(read), Kind::Record(written)) => self.reads_fields(read, written, at),
            (Kind::Enum { symbols, has_default }, Kind::Enum { symbols: written, .. }) => {
                let missing = written.iter().filter(|symbol| !symbols.contains(symbol));
                for symbol in missing.filter(|_| !has_default) {
                    self.why.push(format!("{at}/: {name} has no symbol {symbol}, and no default"));
                }
            }
            (Kind::Fixed(read), Kind::Fixed(written)) if read == written => {}
            _ => self.why.push(format!("{at}/: {name} has a different type or size")),
        }
        if self.why.len() > said {
            self.assumed.refute(begun);
        }
    }

    fn reads_fields(&mut self, read: &'a [Field], written: &'a [Field], at: &str) {
        for field in read {
            let names = [&field.name].into_iter().chain(&field.aliases);
            let found = names.filter_map(|name| written.iter().find(|other| other.name == *name));
            match found.into_iter().next() {
                Some(other) => {
                    self.reads(&field.kind, &other.kind, &format!("{at}/{}", field.name));
                }
                None if field.has_default => {}
                None => {
                    let why = "the field is new and has no default";
                    self.why.push(format!("{at}/{}: {why}", field.name));
                }
            }
        }
    }
}

/// Whether a value of one primitive type can be read as another.
fn promotes(from: &str, to: &str) -> bool {
    from == to
        || match from {
            "int" => ["long", "float", "double"].contains(&to),
            "long" => ["float", "double"].contains(&to),
            "float" => to == "double",
            "string" => to == "bytes",
            "bytes" => to == "string",
            _ => false,
        }
}

fn shown(kind: &Type) -> &str {
    match kind {
        Type::Primitive(name) | Type::Named(name) => name,
        Type::Array(_) => "an array",
        Type::Map(_) => "a map",
        Type::Union(_) => "a union",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Avro {
        Avro::read(text, &[]).unwrap_or_else(|why| panic!("{text}: {why}"))
    }

    fn record(fields: &str) -> Avro {
        read(&format!(r#"{{"type":"record","name":"a.R","fields":[{fields}]}}"#))
    }

    #[test]
    fn a_schema_has_one_spelling() {
        let long = r#"{ "fields": [ {"type": {"type": "string"}, "name": "x", "order": "ascending"},
            {"name": "next", "type": ["null", "a.b.R"], "default": null, "own": 1},
            {"name": "e", "type": {"name": "c.E", "type": "enum", "symbols": ["A"], "z": {}}}],
            "namespace": "a.b", "name": "R", "type": "record", "doc": "it" }"#;
        let short = concat!(
            r#"{"type":"record","name":"R","namespace":"a.b","doc":"it","fields":["#,
            r#"{"name":"x","type":"string"},"#,
            r#"{"name":"next","type":["null","R"],"default":null,"own":1},"#,
            r#"{"name":"e","type":{"type":"enum","name":"E","namespace":"c","symbols":["A"],"#,
            r#""z":{}}}]}"#
        );
        assert_eq!(read(long).text, short);
        assert_eq!(read(short).text, short);
        assert_eq!(read(r#"{"type":"int"}"#).text, r#""int""#);
        let time = r#"{"type":"long","logicalType":"timestamp-millis"}"#;
        assert_eq!(read(time).text, time);
        assert!(Avro::read(r#"{"type":"record","name":"R"}"#, &[]).is_err());
        assert!(Avro::read("\"unknown\"", &[]).is_err());
    }

    #[test]
    fn a_reader_needs_a_default_for_what_was_not_written() {
        let a = record(r#"{"name":"x","type":"int"}"#);
        let b = record(r#"{"name":"x","type":"long"},{"name":"y","type":"int","default":0}"#);
        let c = record(r#"{"name":"x","type":"int"},{"name":"y","type":"int"}"#);
        assert!(b.reads(&a).is_empty());
        assert_eq!(a.reads(&b).len(), 1, "a long is no int");
        assert_eq!(c.reads(&a), ["/y: the field is new and has no default"]);
        assert!(a.reads(&c).is_empty());
        let renamed = record(r#"{"name":"z","type":"int","aliases":["x"]}"#);
        assert!(renamed.reads(&a).is_empty() && !a.reads(&renamed).is_empty());
    }

    #[test]
    fn a_union_reads_what_one_of_its_branches_reads() {
        let (maybe, text) = (read(r#"["null","string"]"#), read("\"string\""));
        assert!(maybe.reads(&text).is_empty() && !text.reads(&maybe).is_empty());
        assert!(maybe.reads(&read("\"bytes\"")).is_empty());
    }

    #[test]
    fn types_are_looked_into_wherever_they_are_named() {
        let inner = |kind: &str| {
            let local = format!(r#"{{"type":"record","name":"I","fields":[{kind}]}}"#);
            Referenced { name: "I".into(), text: local }
        };
        let user = r#"{"type":"record","name":"R","fields":[{"name":"i","type":"I"}]}"#;
        let with = |kind: &str| Avro::read(user, &[inner(kind)]).expect("a schema");
        let (a, b) =
            (with(r#"{"name":"x","type":"int"}"#), with(r#"{"name":"x","type":"string"}"#));
        assert!(!a.reads(&b).is_empty() && a.reads(&a).is_empty());
        // A list of itself, which another version defines at another place.
        let list = record(r#"{"name":"next","type":["null","a.R"],"default":null}"#);
        assert!(list.reads(&list).is_empty());
        let worse = record(
            r#"{"name":"x","type":"int"},{"name":"next","type":["null","a.R"],"default":null}"#,
        );
        assert!(!worse.reads(&list).is_empty());
    }

    #[test]
    fn symbols_may_be_added_where_there_is_a_default() {
        let with = |symbols: &str, default: &str| {
            read(&format!(r#"{{"type":"enum","name":"E","symbols":[{symbols}]{default}}}"#))
        };
        let (a, ab) = (with(r#""A""#, ""), with(r#""A","B""#, ""));
        assert!(ab.reads(&a).is_empty());
        assert_eq!(a.reads(&ab), ["/: E has no symbol B, and no default"]);
        assert!(with(r#""A""#, r#","default":"A""#).reads(&ab).is_empty());
    }
}
