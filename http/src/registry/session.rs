//! The schema work of one HTTP request: it is handed to workers, within one time budget.

use super::cache::Cache;
use super::content::{Content, Format};
use super::resolved::Source;
use super::state::State;
use super::values::Style;
use super::worker::pool::{Lease, Pool, WAIT_MAX};
use super::worker::protocol::{Digest, Direction, Job, OUTPUT_BYTES_MAX, Reply, frame};
use super::worker::{Failure, JOB_TIME_MAX, MEMORY_BYTES_MAX, STACK_BYTES};
use super::{BUSY, INVALID_SCHEMA, Store, TOO_LARGE, WORKER_FAILED};
use crate::caller::Caller;
use crate::error::ApiError;
use sha2::{Digest as _, Sha256};
use std::borrow::Cow::Borrowed;
use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Time for all jobs of a request, which may involve every version of a subject.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(30);

/// A conversion that takes longer is started again among the other slow jobs.
const QUICK_TIME_MAX: Duration = Duration::from_secs(2);
/// For how long the conversions of that schema then go there directly.
const SLOW_PERIOD: Duration = Duration::from_secs(300);

/// What all sessions share.
pub struct Shared {
    pool: Pool,
    /// Only for quick conversions, so that records never wait long behind a slow schema.
    converters: Pool,
    /// When a conversion with a schema was last too slow for them.
    slow: Cache<Digest, Instant>,
    /// Replies by the hash of their job. A registration is decided again inside its transaction,
    /// which must not wait for the same work twice.
    replies: Cache<Digest, (Reply, Vec<u8>)>,
}

impl Shared {
    /// Starts nothing yet.
    pub fn new() -> Shared {
        Shared {
            pool: Pool::new(),
            converters: Pool::new(),
            slow: Cache::new(),
            replies: Cache::new(),
        }
    }
}

/// How a schema is checked.
#[derive(Clone, Copy, Debug, Default, serde::Deserialize, serde::Serialize)]
pub struct CheckOptions {
    /// Return the normalized text.
    pub normalize: bool,
    /// Skip the checks that only new schemas must pass, such as that of Avro's defaults.
    pub lenient: bool,
    /// What the text and the identity may omit.
    pub detail: Detail,
}

impl CheckOptions {
    /// For a new schema that is not normalized.
    pub const STRICT: CheckOptions =
        CheckOptions { normalize: false, lenient: false, detail: Detail::Exact };
}

/// What the result of a check may omit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
pub enum Detail {
    /// Nothing.
    #[default]
    Exact,
    /// The map entries that a Protobuf text declares. Java's serializer does not count them if it
    /// asks for normalization itself.
    NoEntries,
    /// The text omits what early releases did not store, and the identity omits message indexes
    /// and the names of primitive types.
    Early,
}

/// A valid schema.
pub struct Checked {
    /// With the text that is stored.
    pub content: Content,
    /// The same for all spellings of the schema.
    pub identity: Digest,
    source: Source,
}

/// The result of a conversion, or why the value does not match its schema.
pub type Converted<T> = Result<Result<T, String>, ApiError>;

/// The schema work of one request.
pub struct Session<'a> {
    store: &'a Store,
    /// Whose ACLs decide which schema IDs it may use.
    caller: Caller,
    time_left: Cell<Duration>,
    /// Schemas by id, with the hash under which workers keep them. This does not outlive the
    /// request, because an import or a new `_schemas` can give an id another meaning.
    sources: Cache<i32, (Digest, Source)>,
}

impl Session<'_> {
    /// For one request.
    pub fn new<'a>(store: &'a Store, caller: &Caller) -> Session<'a> {
        let (time_left, sources) = (Cell::new(REQUEST_TIME_MAX), Cache::new());
        Session { store, caller: caller.clone(), time_left, sources }
    }

    /// Validates a schema.
    pub(super) fn check(
        &self,
        state: &State,
        content: &Content,
        options: CheckOptions,
    ) -> Result<Checked, ApiError> {
        let source = Source::gather(state, content)?;
        match &*self.cached(&Job::Parse(Borrowed(&source), options))? {
            (Reply::Parsed { identity }, text) => {
                let schema = String::from_utf8_lossy(text).into_owned();
                Ok(Checked {
                    content: Content { schema, ..content.clone() },
                    identity: *identity,
                    source,
                })
            }
            (other, _) => Err(to_api_error(other)),
        }
    }

    /// The identity of a stored schema; none if it cannot be parsed.
    pub(super) fn identity(
        &self,
        state: &State,
        content: &Content,
    ) -> Result<Option<Digest>, ApiError> {
        let Ok(source) = Source::gather(state, content) else { return Ok(None) };
        match self.cached(&Job::Identify(Borrowed(&source))).map(|reply| reply.0.clone()) {
            Ok(Reply::Parsed { identity }) => Ok(Some(identity)),
            Ok(_) | Err(Failure::Memory | Failure::Panic) => Ok(None),
            // Guessing could register a second version of the same schema.
            Err(failure) => Err(failure.into()),
        }
    }

    /// Why `new` cannot read data of `old`, and the reverse; each only if it is asked for.
    pub(super) fn compare(
        &self,
        state: &State,
        (new, old): (&Checked, &Content),
        (backward, forward): (bool, bool),
    ) -> Result<(Vec<String>, Vec<String>), ApiError> {
        let old = Source::gather(state, old)?;
        let (new, old) = (Borrowed(&new.source), Borrowed(&old));
        match &self.cached(&Job::Compare { new, old, backward, forward })?.0 {
            Reply::Compared { backward, forward } => Ok((backward.clone(), forward.clone())),
            other => Err(to_api_error(other)),
        }
    }

    /// The descriptor of a Protobuf schema, in base64.
    pub(super) fn compile(&self, state: &State, content: &Content) -> Result<String, ApiError> {
        match &*self.cached(&Job::Compile(Borrowed(&Source::gather(state, content)?)))? {
            (Reply::Done, text) => Ok(String::from_utf8_lossy(text).into_owned()),
            (other, _) => Err(to_api_error(other)),
        }
    }

    /// The name of a schema's record, for subject name strategies.
    pub fn record_name(&self, format: Format, text: &str) -> Result<String, ApiError> {
        match &*self.cached(&Job::Name(format, Borrowed(text)))? {
            (Reply::Done, name) => Ok(String::from_utf8_lossy(name).into_owned()),
            (other, _) => Err(to_api_error(other)),
        }
    }

    /// The same for the schema with this id.
    pub fn record_name_of(&self, id: i32) -> Result<String, ApiError> {
        let (_, source) = &*self.source(id)?;
        self.record_name(source.format, &source.text)
    }

    /// Registers a schema, unless the subject has it already, and returns its id.
    pub fn register(&self, subject: &str, format: Format, text: &str) -> Result<i32, ApiError> {
        self.store.register(self, &self.caller, subject, format, text)
    }

    /// The id, number and type of a version of a subject, by default the latest.
    pub fn version(
        &self,
        subject: &str,
        version: Option<i32>,
    ) -> Result<(i32, i32, Format), ApiError> {
        self.store.version(&self.caller, subject, version)
    }

    /// The type of the schema with this id.
    pub fn format(&self, id: i32) -> Result<Format, ApiError> {
        Ok(self.source(id)?.1.format)
    }

    /// Encodes JSON text with the schema of this id. The result follows the 5-byte header of a
    /// record, and includes Protobuf's message indexes.
    pub fn encode(&self, id: i32, json: &str) -> Converted<Vec<u8>> {
        self.convert(id, Direction::Encode, json.as_bytes())
    }

    /// Decodes a value to JSON text, which takes far less memory than a tree would.
    pub fn decode(&self, id: i32, data: &[u8]) -> Converted<String> {
        self.convert_to_text(id, Direction::Decode, data)
    }

    /// Like [`Session::decode`] for people: decimals and times are values.
    pub fn show(&self, id: i32, data: &[u8], style: Style) -> Converted<String> {
        self.convert_to_text(id, Direction::Show(style), data)
    }

    /// Like [`Session::encode`], for the text of [`Session::show`].
    pub fn accept(&self, id: i32, json: &str) -> Converted<Vec<u8>> {
        self.convert(id, Direction::Accept, json.as_bytes())
    }

    fn convert_to_text(&self, id: i32, direction: Direction, data: &[u8]) -> Converted<String> {
        let text = self.convert(id, direction, data)?;
        Ok(text.and_then(|text| String::from_utf8(text).map_err(|error| error.to_string())))
    }

    fn convert(&self, id: i32, direction: Direction, input: &[u8]) -> Converted<Vec<u8>> {
        let (key, source) = &*self.source(id)?;
        let run = |source| {
            let job = frame(&Job::Convert { direction, key: *key, source }, input);
            self.run_quickly(key, &job)?.map_or_else(|| self.run(&job), Ok)
        };
        let reply = match run(None)? {
            (Reply::NotLoaded, _) => run(Some(Borrowed(source)))?,
            reply => reply,
        };
        converted(reply)
    }

    fn source(&self, id: i32) -> Result<Arc<(Digest, Source)>, ApiError> {
        if let Some(known) = self.sources.get(&id) {
            return Ok(known);
        }
        let (state, content) = self.store.schema(&self.caller, id)?;
        let source = Source::gather(&state, &content)?;
        let bytes = frame(&source, &[]);
        Ok(self.sources.insert(id, (Sha256::digest(&bytes).into(), source), bytes.len()))
    }

    fn cached(&self, job: &Job<'_>) -> Result<Arc<(Reply, Vec<u8>)>, Failure> {
        let began = Instant::now();
        let (replies, job) = (&self.store.shared.replies, frame(job, &[]));
        let key = Sha256::digest(&job).into();
        self.charge(began.elapsed());
        if self.time_left.get().is_zero() {
            return Err(Failure::Time);
        }
        if let Some(known) = replies.get(&key) {
            return Ok(known);
        }
        let reply = self.run(&job)?;
        let bytes = frame(&reply.0, &[]).len() + reply.1.capacity();
        Ok(replies.insert(key, reply, bytes))
    }

    fn run(&self, job: &[u8]) -> Result<(Reply, Vec<u8>), Failure> {
        let time = self.time(JOB_TIME_MAX)?;
        self.run_on(self.store.shared.pool.lease()?, job, time)
    }

    /// Runs a conversion with the schema `key`, unless that is or turns out to be slow.
    fn run_quickly(&self, key: &Digest, job: &[u8]) -> Result<Option<(Reply, Vec<u8>)>, Failure> {
        let Shared { converters, slow, .. } = &self.store.shared;
        let (time, lease) = (self.time(QUICK_TIME_MAX)?, converters.lease()?);
        // Checked after the wait, during which another request may have found out.
        if slow.get(key).is_some_and(|since| since.elapsed() < SLOW_PERIOD) {
            return Ok(None);
        }
        match self.run_on(lease, job, time) {
            Err(Failure::Time | Failure::Memory) if time == QUICK_TIME_MAX => {
                slow.insert(*key, Instant::now(), 0);
                Ok(None)
            }
            reply => reply.map(Some),
        }
    }

    fn run_on(
        &self,
        lease: Lease<'_>,
        job: &[u8],
        time: Duration,
    ) -> Result<(Reply, Vec<u8>), Failure> {
        let began = Instant::now();
        let reply = lease.run(job, time);
        // Anything beyond that time was a pause of the broker or the start of a worker.
        self.charge(began.elapsed().min(time));
        reply
    }

    /// The time for the next job.
    fn time(&self, max: Duration) -> Result<Duration, Failure> {
        Some(self.time_left.get().min(max)).filter(|time| !time.is_zero()).ok_or(Failure::Time)
    }

    fn charge(&self, time: Duration) {
        self.time_left.set(self.time_left.get().saturating_sub(time));
    }
}

/// Interprets the reply to a conversion.
pub(super) fn converted(reply: (Reply, Vec<u8>)) -> Converted<Vec<u8>> {
    match reply {
        (Reply::Done, output) => Ok(Ok(output)),
        (Reply::Mismatch(why), _) => Ok(Err(why)),
        (Reply::TooLarge, _) => {
            Ok(Err(format!("the converted value exceeds {OUTPUT_BYTES_MAX} bytes")))
        }
        (other, _) => Err(to_api_error(&other)),
    }
}

fn to_api_error(reply: &Reply) -> ApiError {
    match reply {
        Reply::Invalid(why) => ApiError::new(INVALID_SCHEMA, format!("invalid schema: {why}")),
        Reply::TooLarge => {
            let why = format!("the normalized schema exceeds {OUTPUT_BYTES_MAX} bytes");
            ApiError::new(TOO_LARGE, why)
        }
        other => ApiError::new(WORKER_FAILED, format!("the schema worker replied {other:?}")),
    }
}

impl From<Failure> for ApiError {
    fn from(failure: Failure) -> ApiError {
        let exceeded = |what: String| {
            let why = format!("processing the schema {what}; simplify the schema or split it");
            ApiError::new(INVALID_SCHEMA, why)
        };
        match failure {
            Failure::Memory => exceeded(format!(
                "exceeds the memory limit ({} MiB, including {} MiB of stack)",
                MEMORY_BYTES_MAX >> 20,
                STACK_BYTES >> 20
            )),
            Failure::Time => exceeded(format!(
                "exceeds the time limit ({JOB_TIME_MAX:?} a step, {REQUEST_TIME_MAX:?} a request)"
            )),
            Failure::Panic => exceeded("crashes the parser".to_owned()),
            Failure::Busy => {
                ApiError::new(BUSY, format!("all schema workers were busy for {WAIT_MAX:?}; retry"))
            }
            Failure::Unavailable(why) => {
                let remedy = "retry, and check the broker's limits on memory and processes";
                ApiError::new(WORKER_FAILED, format!("the schema worker failed: {why}; {remedy}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::caller::Clients;

    #[test]
    fn a_request_that_has_used_its_time_starts_no_further_job() {
        let broker = sordini_broker::Builder::ephemeral().start().expect("it starts");
        let clients = Clients::new(&broker.monitor(), Default::default(), 4);
        let operator = Caller::operator(&Arc::new(clients));
        let store = Store::new(operator.clone());
        let session = Session::new(&store, &operator);
        session.time_left.set(Duration::ZERO);
        assert!(matches!(session.run(&[]), Err(Failure::Time)));
        let content = Content { schema: "\"int\"".into(), ..Content::default() };
        let error = session.identity(&State::default(), &content).unwrap_err();
        assert!(error.code == INVALID_SCHEMA && error.message.contains("time limit"));
    }
}
