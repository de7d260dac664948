//! Compatibility, by the "Schema Resolution" rules of the specification. `apache-avro` does not
//! follow named types that are reused or referenced.

use super::super::assumed::{Assumed, EXHAUSTED};
use super::{Avro, Field, Kind, Type, short, shown};

impl Avro {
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
