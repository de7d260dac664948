//! Compatibility, by the "Schema Resolution" rules of the specification. `apache-avro` does not
//! follow named types that are reused or referenced.

use super::super::assumed::Assumed;
use super::{Avro, Field, Kind, Type, short, shown};

impl Avro {
    /// Why this schema cannot read data of `writer`; empty if it can.
    pub fn reads(&self, writer: &Avro) -> Vec<String> {
        if self.identity == writer.identity {
            return Vec::new();
        }
        let mut check = Check { reader: self, writer, assumed: Assumed::new() };
        check.reads(&self.root, &writer.root, "");
        check.assumed.into_reasons()
    }
}

/// A comparison in progress.
struct Check<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
    /// Pairs of named types.
    assumed: Assumed<(&'a str, &'a str)>,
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
                // The namesake comes first, or a union would cost the square of its branches.
                let namesake = readers.iter().find(|reader| reader.branch() == writer.branch());
                let mut readers = namesake.into_iter().chain(readers);
                if !readers.any(|reader| self.would_read(reader, writer, at)) {
                    self.assumed
                        .fail(format!("{at}/: no branch of the union reads {}", shown(writer)));
                }
            }
            (Type::Array(reader), Type::Array(writer)) => {
                self.reads(reader, writer, &format!("{at}/items"));
            }
            (Type::Map(reader), Type::Map(writer)) => {
                self.reads(reader, writer, &format!("{at}/values"));
            }
            (Type::Primitive(reader, _), Type::Primitive(writer, _))
                if promotes(writer, reader) => {}
            (Type::Named(reader), Type::Named(writer)) => {
                if self.assumed.begin((reader, writer)) {
                    self.reads_named(reader, writer, at);
                    self.assumed.end();
                }
            }
            _ => {
                let (reader, writer) = (shown(reader), shown(writer));
                self.assumed.fail(format!("{at}/: {reader} cannot read {writer}"));
            }
        }
    }

    /// Tests compatibility without recording reasons.
    fn would_read(&mut self, reader: &'a Type, writer: &'a Type, at: &str) -> bool {
        let trial = self.assumed.begin_trial();
        self.reads(reader, writer, at);
        self.assumed.end_trial(trial)
    }

    fn reads_named(&mut self, reader: &'a str, writer: &'a str, at: &str) {
        let read = self.reader.named.get_key_value(reader);
        let written = self.writer.named.get_key_value(writer);
        let (Some((name, read)), Some((other, written))) = (read, written) else {
            return self.assumed.fail(format!("{at}/: {reader} or {writer} is undefined"));
        };
        if short(name) != short(other) && !read.aliases.contains(other) {
            self.assumed
                .fail(format!("{at}/: {name} cannot read {other}, because the names differ"));
        }
        match (&read.kind, &written.kind) {
            (Kind::Record(read), Kind::Record(written)) => self.reads_fields(read, written, at),
            (Kind::Enum { symbols, has_default }, Kind::Enum { symbols: written, .. }) => {
                let missing = written.iter().filter(|symbol| !symbols.contains(symbol));
                for symbol in missing.filter(|_| !has_default) {
                    self.assumed
                        .fail(format!("{at}/: {name} has no symbol {symbol}, and no default"));
                }
            }
            (Kind::Fixed(read), Kind::Fixed(written)) if read == written => {}
            _ => self.assumed.fail(format!("{at}/: {name} has a different type or size")),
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
                None if field.default.is_some() => {}
                None => {
                    let why = "the field is new and has no default";
                    self.assumed.fail(format!("{at}/{}: {why}", field.name));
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
