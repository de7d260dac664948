//! What a worker does with a job. This is the only caller of the schema parsers.

#[cfg(test)]
mod exactness;
#[cfg(test)]
mod recursion;
#[cfg(test)]
mod tests;

use super::protocol::{
    Digest, Direction, Job, OUTPUT_BYTES_MAX, REASONS_MAX, Reply, TEXT_BYTES_MAX,
};
use crate::error::shorten;
use crate::registry::avro::Avro;
use crate::registry::content::Format;
use crate::registry::json_schema::JsonSchema;
use crate::registry::protobuf::Protobuf;
use crate::registry::record_name::record_name;
use crate::registry::resolved::Source;
use crate::registry::session::{CheckOptions, Detail};
use crate::registry::values::Style;
use sha2::{Digest as _, Sha256};
use std::collections::VecDeque;

/// Compiled schemas that are kept for further conversions.
const LOADED_MAX: usize = 200;
/// For schemas that were checked before, or came from another registry.
const STORED: CheckOptions = CheckOptions { lenient: true, ..CheckOptions::STRICT };

/// The state that a worker keeps between jobs.
#[derive(Default)]
pub struct Jobs {
    /// The most recently used one is first.
    loaded: VecDeque<(Digest, Parsed)>,
}

impl Jobs {
    /// The reply to a job and its payload, both bounded.
    pub fn run(&mut self, job: Job<'_>, payload: &[u8]) -> (Reply, Vec<u8>) {
        match self.attempt(job, payload) {
            Ok((_, output)) if output.len() > OUTPUT_BYTES_MAX => (Reply::TooLarge, Vec::new()),
            Ok(done) => done,
            Err(why) => (Reply::Invalid(shorten(why, TEXT_BYTES_MAX)), Vec::new()),
        }
    }

    /// The error says why a schema is invalid.
    fn attempt(&mut self, job: Job<'_>, payload: &[u8]) -> Result<(Reply, Vec<u8>), String> {
        Ok(match job {
            Job::Parse(source, options) => {
                let (identity, text) = printed(source.into_owned(), options)?;
                (Reply::Parsed { identity }, text.into())
            }
            Job::Identify(source) => {
                (Reply::Parsed { identity: Parsed::read(&source, STORED)?.identity() }, Vec::new())
            }
            Job::Name(format, text) => (Reply::Done, record_name(format, &text)?.into()),
            Job::Compile(source) => (
                Reply::Done,
                Protobuf::read(&source.text, &source.references, STORED)?.compiled().into(),
            ),
            Job::Compare { new, old, backward, forward } => {
                let (new, old) = (Parsed::read(&new, STORED)?, Parsed::read(&old, STORED)?);
                let backward = if backward { new.reads(&old) } else { Vec::new() };
                let forward = if forward { old.reads(&new) } else { Vec::new() };
                (Reply::Compared { backward, forward }, Vec::new())
            }
            Job::Convert { direction, key, source } => {
                let known = self.loaded.iter().position(|(known, _)| *known == key);
                let schema = match (known.and_then(|n| self.loaded.remove(n)), source) {
                    (Some((_, schema)), _) => schema,
                    (None, Some(source)) => Parsed::read(&source, STORED)?,
                    (None, None) => return Ok((Reply::NotLoaded, Vec::new())),
                };
                let converted = schema.convert(direction, payload);
                self.loaded.push_front((key, schema));
                self.loaded.truncate(LOADED_MAX);
                match converted {
                    Ok(output) => (Reply::Done, output),
                    Err(why) => (Reply::Mismatch(shorten(why, TEXT_BYTES_MAX)), Vec::new()),
                }
            }
        })
    }
}

/// The identity of a valid schema and the text to store, which is known to parse to it again.
fn printed(source: Source, options: CheckOptions) -> Result<(Digest, String), String> {
    let read = |source: &Source, options| {
        Parsed::read(source, options).map(|parsed| (parsed.identity(), parsed.text().to_owned()))
    };
    let (identity, text) = read(&source, options)?;
    if text == source.text || options.detail == Detail::Early || text.len() > OUTPUT_BYTES_MAX {
        return Ok((identity, text));
    }
    let refuse = |why: &str| format!("the registry could not read its own form of it: {why}");
    let source = Source { text, ..source };
    let options = CheckOptions { lenient: true, detail: Detail::Exact, ..options };
    let again = read(&source, options).map_err(|e| refuse(&e))?;
    // Normalizing may change the identity, but only once.
    match again.1 == source.text && (options.normalize || again.0 == identity) {
        true => Ok(again),
        false => Err(refuse("the meaning would change")),
    }
}

enum Parsed {
    Avro(Avro),
    Json(Box<JsonSchema>),
    Protobuf(Protobuf),
}

impl Parsed {
    fn read(
        Source { format, text, references }: &Source,
        options: CheckOptions,
    ) -> Result<Parsed, String> {
        match format {
            Format::Avro => Avro::read(text, references, options).map(Parsed::Avro),
            Format::Json => {
                JsonSchema::read(text, references, options).map(Box::new).map(Parsed::Json)
            }
            Format::Protobuf => Protobuf::read(text, references, options).map(Parsed::Protobuf),
        }
    }

    /// The text that is stored.
    fn text(&self) -> &str {
        match self {
            Parsed::Avro(schema) => &schema.text,
            Parsed::Json(schema) => &schema.text,
            Parsed::Protobuf(schema) => &schema.text,
        }
    }

    fn identity(&self) -> Digest {
        match self {
            Parsed::Protobuf(schema) => Sha256::digest(&schema.identity).into(),
            Parsed::Avro(schema) => Sha256::digest(&schema.identity).into(),
            Parsed::Json(schema) => Sha256::digest(&schema.text).into(),
        }
    }

    fn convert(&self, direction: Direction, input: &[u8]) -> Result<Vec<u8>, String> {
        match (self, direction) {
            (Parsed::Avro(schema), Direction::Encode) => schema.encode(input),
            (Parsed::Avro(schema), Direction::Decode) => schema.decode(input),
            (Parsed::Avro(schema), Direction::Show(style)) => schema.show(input, style),
            (Parsed::Avro(schema), Direction::Accept) => schema.accept(input),
            (Parsed::Json(schema), Direction::Encode | Direction::Accept) => schema.encode(input),
            (Parsed::Json(_), Direction::Decode | Direction::Show(_)) => JsonSchema::decode(input),
            (Parsed::Protobuf(schema), Direction::Encode) => schema.encode(input),
            (Parsed::Protobuf(schema), Direction::Decode | Direction::Show(Style::Explicit)) => {
                schema.decode(input)
            }
            (Parsed::Protobuf(schema), Direction::Show(Style::Readable)) => schema.show(input),
            (Parsed::Protobuf(schema), Direction::Accept) => schema.accept(input),
            (Parsed::Protobuf(schema), Direction::AcceptAs) => {
                let text = std::str::from_utf8(input).map_err(|error| error.to_string())?;
                let (name, json) = text.split_once('\n').ok_or("no message is named")?;
                schema.accept_as(name, json.as_bytes())
            }
            (Parsed::Protobuf(schema), Direction::MessageName) => {
                schema.message_name(input).map(String::into_bytes)
            }
            (_, Direction::AcceptAs | Direction::MessageName) => {
                Err("only a Protobuf schema has messages".to_owned())
            }
        }
    }

    /// The first reasons why data of `writer` cannot be read with this schema. One more than is
    /// reported shows that the list was cut.
    fn reads(&self, writer: &Parsed) -> Vec<String> {
        let reasons = match (self, writer) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.reads(writer),
            (Parsed::Json(reader), Parsed::Json(writer)) => reader.reads(writer),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => reader.reads(writer),
            _ => vec!["the schema types differ".to_owned()],
        };
        reasons.into_iter().take(REASONS_MAX + 1).map(|why| shorten(why, TEXT_BYTES_MAX)).collect()
    }
}
