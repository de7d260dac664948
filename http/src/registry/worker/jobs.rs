//! What a worker does with a job. This is the only caller of the schema parsers.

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
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;

/// Avro schemas that are kept for further conversions.
const LOADED_MAX: usize = 100;

/// The state that a worker keeps between jobs.
#[derive(Default)]
pub struct Jobs {
    loaded: BTreeMap<Digest, Avro>,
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
            Job::Parse(source, _) => {
                let parsed = Parsed::read(&source)?;
                (Reply::Parsed { identity: parsed.identity() }, parsed.text().into())
            }
            Job::Identify(source) => {
                (Reply::Parsed { identity: Parsed::read(&source)?.identity() }, Vec::new())
            }
            Job::Compile(source) => {
                (Reply::Done, Protobuf::read(&source.text, &source.references)?.compiled().into())
            }
            Job::Name(format, text) => (Reply::Done, record_name(format, &text)?.into()),
            Job::Compare { new, old, backward, forward } => {
                let (new, old) = (Parsed::read(&new)?, Parsed::read(&old)?);
                let backward = if backward { new.reads(&old) } else { Vec::new() };
                let forward = if forward { old.reads(&new) } else { Vec::new() };
                (Reply::Compared { backward, forward }, Vec::new())
            }
            Job::Convert { direction, key, source } => {
                if let Some(source) = source {
                    if self.loaded.len() >= LOADED_MAX {
                        self.loaded.clear();
                    }
                    self.loaded.insert(key, Avro::read(&source.text, &source.references)?);
                }
                match self.loaded.get(&key).map(|schema| convert(schema, direction, payload)) {
                    None => (Reply::NotLoaded, Vec::new()),
                    Some(Ok(output)) => (Reply::Done, output),
                    Some(Err(why)) => (Reply::Mismatch(shorten(why, TEXT_BYTES_MAX)), Vec::new()),
                }
            }
        })
    }
}

fn convert(schema: &Avro, direction: Direction, input: &[u8]) -> Result<Vec<u8>, String> {
    match direction {
        Direction::Encode => {
            let value = serde_json::from_slice(input).map_err(|error| error.to_string())?;
            schema.encode(&value)
        }
        Direction::Decode => Ok(schema.decode(input)?.to_string().into()),
    }
}

enum Parsed {
    Avro(Avro),
    Json(JsonSchema),
    Protobuf(Protobuf),
}

impl Parsed {
    fn read(Source { format, text, references }: &Source) -> Result<Parsed, String> {
        match format {
            Format::Avro => Avro::read(text, references).map(Parsed::Avro),
            Format::Json => JsonSchema::read(text, references).map(Parsed::Json),
            Format::Protobuf => Protobuf::read(text, references).map(Parsed::Protobuf),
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
            _ => Sha256::digest(self.text()).into(),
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
