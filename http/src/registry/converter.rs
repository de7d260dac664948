//! Converts records for a client of any schema registry, in the same limited worker processes.

use super::content::{Content, Format};
use super::resolved::{REFERENCED_BYTES_MAX, REFERENCES_MAX, Referenced, Source};
use super::session::converted;
use super::values::Style;
use super::worker::JOB_TIME_MAX;
use super::worker::pool::Pool;
use super::worker::protocol::{Digest, Direction, Job, Reply, frame};
use crate::error::ApiError;
use anyhow::{Context, Error, Result, anyhow, ensure};
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use std::borrow::Cow::Borrowed;
use std::collections::BTreeSet;

/// The magic byte and the schema ID of Confluent's wire format.
pub const HEADER_BYTES: usize = 5;

/// An Avro, Protobuf or JSON schema with the texts of its references. Only a worker parses it.
#[derive(Clone, Debug)]
pub struct Schema {
    key: Digest,
    source: Source,
}

impl Schema {
    /// A schema from a registry's response to `GET /schemas/ids/ID` or
    /// `GET /subjects/SUBJECT/versions/VERSION`. `fetch` returns the latter response for the
    /// subject and the version of each direct and indirect reference; -1 is the latest version.
    pub fn resolve(
        response: &Value,
        mut fetch: impl FnMut(&str, i32) -> Result<Value>,
    ) -> Result<Schema> {
        let content = content(response)?;
        let mut resolver = Resolver { fetch: &mut fetch, seen: BTreeSet::new(), found: Vec::new() };
        resolver.add(&content, &mut 0)?;
        let source = Source::new(&content, resolver.found).map_err(message)?;
        Ok(Schema { key: Sha256::digest(frame(&source, &[])).into(), source })
    }

    /// Whether it is a Protobuf schema, which can have several messages.
    pub fn has_messages(&self) -> bool {
        self.source.format == Format::Protobuf
    }

    /// The schema ID of a key or value, if it looks like Confluent's wire format.
    pub fn id_of(bytes: &[u8]) -> Option<i32> {
        let [0, id @ ..] = *bytes.first_chunk::<HEADER_BYTES>()? else { return None };
        Some(i32::from_be_bytes(id)).filter(|id| *id > 0)
    }
}

fn content(response: &Value) -> Result<Content> {
    ensure!(response["schema"].is_string(), "the registry's response has no schema");
    let mut content =
        Content::deserialize(response).context("the registry's schema is malformed")?;
    // Unqualified references of the subject `:.CONTEXT:NAME` are in its context.
    let qualified = response["subject"].as_str().and_then(|subject| subject.strip_prefix(":."));
    if let Some((context, _)) = qualified.and_then(|rest| rest.split_once(':')) {
        for reference in content.references.iter_mut().filter(|one| !one.subject.starts_with(":."))
        {
            reference.subject = format!(":.{context}:{}", reference.subject);
        }
    }
    Ok(content)
}

struct Resolver<'a> {
    fetch: &'a mut dyn FnMut(&str, i32) -> Result<Value>,
    seen: BTreeSet<(String, String, Option<i32>)>,
    /// Dependencies first.
    found: Vec<Referenced>,
}

impl Resolver<'_> {
    fn add(&mut self, importer: &Content, bytes: &mut usize) -> Result<()> {
        for reference in &importer.references {
            let (name, subject, version) = (&reference.name, &reference.subject, reference.version);
            // Avro can define a type only once, so the first version under a name counts.
            let distinct = (importer.schema_type != Format::Avro).then_some(version);
            if !self.seen.insert((name.clone(), subject.clone(), distinct)) {
                continue;
            }
            let imported = (self.fetch)(subject, version).and_then(|response| content(&response));
            let imported = imported.with_context(|| {
                format!("cannot read the referenced version {version} of the subject {subject:?}")
            })?;
            *bytes += name.len() + imported.schema.len();
            ensure!(
                self.seen.len() <= REFERENCES_MAX && *bytes <= REFERENCED_BYTES_MAX,
                "the schema references more than {REFERENCES_MAX} schemas or \
                 {REFERENCED_BYTES_MAX} bytes"
            );
            self.add(&imported, bytes)?;
            self.found.push(Referenced { name: name.clone(), text: imported.schema });
        }
        Ok(())
    }
}

/// Converts keys and values between Confluent's wire format and the JSON that the console shows:
/// decimals are exact numbers, and dates and times are text in the notation of ISO 8601.
///
/// It starts worker processes on demand, so `main` must call
/// [`run_schema_worker`](crate::run_schema_worker).
pub struct SchemaConverter {
    pool: Pool,
}

impl Default for SchemaConverter {
    fn default() -> SchemaConverter {
        SchemaConverter::new()
    }
}

impl SchemaConverter {
    /// Starts nothing yet.
    pub fn new() -> SchemaConverter {
        SchemaConverter { pool: Pool::new() }
    }

    /// One line of JSON for bytes that begin with the wire format's header. Parsing the result
    /// into a `serde_json::Value` could round its numbers.
    pub fn decode(&self, schema: &Schema, bytes: &[u8]) -> Result<String> {
        Schema::id_of(bytes).context("it does not begin with a zero byte and a schema ID")?;
        let json =
            self.convert(schema, Direction::Show(Style::Readable), &bytes[HEADER_BYTES..])?;
        Ok(String::from_utf8(json)?)
    }

    /// The bytes for JSON text, with the header that names the schema as `id`. A Protobuf record is
    /// the first message of its file.
    pub fn encode(&self, schema: &Schema, id: i32, json: &str) -> Result<Vec<u8>> {
        let data = self.convert(schema, Direction::Accept, json.as_bytes())?;
        Ok([&[0][..], &id.to_be_bytes(), &data].concat())
    }

    /// The same as the Protobuf message of this name, whose package may be omitted.
    pub fn encode_as(&self, schema: &Schema, id: i32, name: &str, json: &str) -> Result<Vec<u8>> {
        ensure!(!name.contains('\n'), "expected the name of a message, got {name:?}");
        let input = format!("{name}\n{json}");
        let data = self.convert(schema, Direction::AcceptAs, input.as_bytes())?;
        Ok([&[0][..], &id.to_be_bytes(), &data].concat())
    }

    /// The full name of a record's Protobuf message, unless [`Self::encode`] chooses that one.
    pub fn message_name(&self, schema: &Schema, bytes: &[u8]) -> Result<Option<String>> {
        let data = bytes.get(HEADER_BYTES..).unwrap_or_default();
        // The short and the long form of the first message's indexes.
        if !schema.has_messages() || matches!(data, [0, ..] | [2, 0, ..]) {
            return Ok(None);
        }
        Ok(Some(String::from_utf8(self.convert(schema, Direction::MessageName, data)?)?))
    }

    fn convert(&self, schema: &Schema, direction: Direction, input: &[u8]) -> Result<Vec<u8>> {
        let run = |source| {
            let job = frame(&Job::Convert { direction, key: schema.key, source }, input);
            let reply = self.pool.lease().and_then(|lease| lease.run(&job, JOB_TIME_MAX));
            reply.map_err(|failure| message(failure.into()))
        };
        let reply = match run(None)? {
            (Reply::NotLoaded, _) => run(Some(Borrowed(&schema.source)))?,
            reply => reply,
        };
        converted(reply)
            .map_err(message)?
            .map_err(|why| anyhow!("it does not fit its schema: {why}"))
    }
}

fn message(error: ApiError) -> Error {
    Error::msg(error.message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn response(subject: &str, imports: &[&str]) -> Value {
        let reference = |name| json!({ "name": name, "subject": name, "version": 1 });
        let references: Value = imports.iter().map(reference).collect();
        json!({ "subject": subject, "schema": subject, "references": references })
    }

    #[test]
    fn references_are_fetched_once_in_their_context_and_within_bounds() {
        let cyclic = Schema::resolve(&response(":.c:top", &["a", "b"]), |subject, _| {
            Ok(response(subject, &["a", "b"]))
        });
        let references = cyclic.expect("it ends").source.references;
        assert_eq!(Vec::from_iter(references.iter().map(|one| &*one.text)), [":.c:b", ":.c:a"]);
        let endless = Schema::resolve(&response("top", &["a"]), |subject, _| {
            Ok(response(subject, &[&format!("{subject}a")]))
        });
        assert!(endless.is_err_and(|error| error.to_string().contains("more than 200")));
        assert!(Schema::resolve(&json!({ "error_code": 404 }), |_, _| unreachable!()).is_err());
    }
}
