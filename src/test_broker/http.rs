//! The HTTP API through which tests create brokers, inject faults and run actions.
//!
//! It serves programs, not web pages: a request with an `Origin`, a foreign `Host` or a body that
//! is not JSON is rejected. A non-loopback address requires a token.

use crate::http::guard;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, Query, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sordini_broker::testing::{Action, Fault, TestBroker, parse_duration};
use sordini_broker::{Builder, parse_topic};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The largest request body.
const BODY_BYTES_MAX: usize = 1 << 20;
/// The most brokers at a time; each has its own thread and memory.
const BROKERS_MAX: usize = 200;
/// How long a request may wait for a hit.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// The body of a request to create a broker.
#[derive(Clone, Debug, Default, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BrokerSpec {
    /// Initial topics, each as `NAME[:PARTITIONS[:REPLICAS[:POLICY]]]`.
    pub topics: Vec<String>,
    /// The seed of all random choices.
    pub seed: u64,
    /// The broker is deleted after this time, such as `5m`.
    pub ttl: Option<String>,
    /// Broker properties.
    pub config: BTreeMap<String, String>,
}

impl BrokerSpec {
    /// Starts such a broker.
    pub fn start(&self, listen: SocketAddr) -> anyhow::Result<TestBroker> {
        let topics = self.topics.iter().map(|topic| parse_topic(topic));
        let builder = Builder::ephemeral().topics(topics.collect::<Result<Vec<_>, _>>()?);
        let builder =
            self.config.iter().fold(builder, |builder, (key, value)| builder.set(key, value));
        builder.listen(listen.to_string().parse()?).start_in_memory(self.seed)
    }
}

/// The test brokers of a process, by name.
#[derive(Clone)]
pub struct Brokers(Arc<Shared>);

struct Shared {
    /// Where this API listens.
    address: SocketAddr,
    token: Option<String>,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    brokers: BTreeMap<String, Entry>,
    ordered: u64,
}

#[derive(Clone)]
struct Entry {
    order: BrokerSpec,
    broker: Arc<TestBroker>,
}

/// An error response.
struct Refused(StatusCode, String);

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        answer(self.0, &json!({ "error": self.1 }))
    }
}

type Answer = Result<Response, Refused>;

fn answer(status: StatusCode, value: &Value) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], format!("{value}\n")).into_response()
}

fn wrong(why: impl ToString) -> Refused {
    Refused(StatusCode::BAD_REQUEST, why.to_string())
}

fn read<T: DeserializeOwned>(body: &Bytes) -> Result<T, Refused> {
    let text = if body.is_empty() { b"{}" } else { &body[..] };
    serde_json::from_slice(text).map_err(wrong)
}

impl Brokers {
    /// An empty set for the API at `address`.
    pub fn new(address: SocketAddr, token: Option<String>) -> Brokers {
        Brokers(Arc::new(Shared { address, token, inner: Mutex::default() }))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a broker under `name`, or under the next number, and returns the name.
    pub fn add(&self, name: Option<&str>, order: BrokerSpec, broker: TestBroker) -> String {
        let mut inner = self.inner();
        inner.ordered += 1;
        let name = name.map_or_else(|| inner.ordered.to_string(), str::to_owned);
        inner.brokers.insert(name.clone(), Entry { order, broker: Arc::new(broker) });
        name
    }

    fn find(&self, name: &str) -> Result<Entry, Refused> {
        let missing = || Refused(StatusCode::NOT_FOUND, format!("there is no broker {name}"));
        self.inner().brokers.get(name).cloned().ok_or_else(missing)
    }

    /// Removes a broker.
    fn remove(&self, name: &str) {
        // Drop it outside the lock: dropping the last reference stops the broker, which takes a
        // moment.
        let gone = self.inner().brokers.remove(name);
        drop(gone);
    }

    /// Stops a broker after its TTL, and removes it unless the name now belongs to another.
    async fn expire(self, name: String, broker: Arc<TestBroker>, ttl: Duration) {
        tokio::time::sleep(ttl).await;
        if self.find(&name).is_ok_and(|entry| Arc::ptr_eq(&entry.broker, &broker)) {
            self.remove(&name);
        }
        let _ = tokio::task::spawn_blocking(move || broker.stop()).await;
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}/v1/brokers/{path}", self.0.address)
    }

    fn show(&self, name: &str, entry: &Entry) -> Value {
        json!({ "url": self.url(name), "bootstrap": entry.broker.bootstrap_servers() })
    }

    /// The API.
    pub fn router(self) -> Router {
        let broker = "/v1/brokers/{name}";
        let at = |path: &str| format!("{broker}{path}");
        Router::new()
            .route("/v1/brokers", get(list).post(order))
            .route(broker, get(show).delete(end))
            .route(&at("/reset"), post(reset))
            .route(&at("/faults"), get(faults).post(fault).delete(mend_all))
            .route(&at("/faults/{number}"), get(hits).delete(mend))
            .route(&at("/actions"), post(act))
            .route(&at("/log"), get(log))
            .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
            .layer(middleware::from_fn_with_state(self.clone(), admit))
            .with_state(self)
    }
}

/// Rejects requests that are not authorized or not JSON.
async fn admit(State(brokers): State<Brokers>, request: Request, next: Next) -> Response {
    let headers = request.headers();
    if let Some((status, why)) = guard::refuse(headers, brokers.0.token.as_deref()) {
        return Refused(status, why.into()).into_response();
    }
    let kind = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let is_json =
        |kind: &str| kind.split(';').next().is_some_and(|k| k.trim() == "application/json");
    let has_body = headers.get(header::CONTENT_LENGTH).is_some_and(|length| length != "0")
        || headers.contains_key(header::TRANSFER_ENCODING);
    if has_body && !kind.is_some_and(is_json) {
        let why = "a body must be application/json".to_owned();
        return Refused(StatusCode::UNSUPPORTED_MEDIA_TYPE, why).into_response();
    }
    next.run(request).await
}

/// Runs blocking work off the server's thread.
async fn beside<T: Send + 'static>(
    work: impl FnOnce() -> anyhow::Result<T> + Send + 'static,
) -> Result<T, Refused> {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done.map_err(|error| wrong(crate::output::story(&error))),
        Err(error) => Err(Refused(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())),
    }
}

async fn list(State(brokers): State<Brokers>) -> Response {
    let inner = brokers.inner();
    let all = inner.brokers.iter().map(|(name, entry)| brokers.show(name, entry));
    answer(StatusCode::OK, &json!({ "brokers": all.collect::<Vec<_>>() }))
}

async fn order(State(brokers): State<Brokers>, body: Bytes) -> Answer {
    let order: BrokerSpec = read(&body)?;
    let ttl = order.ttl.as_deref().map(parse_duration).transpose().map_err(wrong)?;
    if brokers.inner().brokers.len() >= BROKERS_MAX {
        let why = format!("there are {BROKERS_MAX} brokers already; delete some");
        return Err(Refused(StatusCode::TOO_MANY_REQUESTS, why));
    }
    let wish = order.clone();
    let broker = beside(move || wish.start(SocketAddr::from(([127, 0, 0, 1], 0)))).await?;
    let name = brokers.add(None, order, broker);
    let entry = brokers.find(&name)?;
    if let Some(ttl) = ttl {
        tokio::spawn(brokers.clone().expire(name.clone(), entry.broker.clone(), ttl));
    }
    Ok(answer(StatusCode::CREATED, &brokers.show(&name, &entry)))
}

async fn show(State(brokers): State<Brokers>, Path(name): Path<String>) -> Answer {
    let entry = brokers.find(&name)?;
    Ok(answer(StatusCode::OK, &brokers.show(&name, &entry)))
}

async fn end(State(brokers): State<Brokers>, Path(name): Path<String>) -> Answer {
    let broker = brokers.find(&name)?.broker;
    brokers.remove(&name);
    // A broker that failed has logged why, and is deleted like any other.
    let _ = beside(move || broker.stop()).await;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Replaces a broker with a fresh one on the same port.
async fn reset(State(brokers): State<Brokers>, Path(name): Path<String>) -> Answer {
    let Entry { order, broker } = brokers.find(&name)?;
    let address = broker.address();
    brokers.remove(&name);
    let wish = order.clone();
    let again = move || {
        let _ = broker.stop(); // a failed broker is replaced too
        wish.start(address)
    };
    let broker = beside(again).await?;
    brokers.add(Some(&name), order, broker);
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn described(number: u64, fault: &Fault, hits: u64) -> Value {
    json!({ "number": number, "fault": fault, "hits": hits })
}

async fn faults(State(brokers): State<Brokers>, Path(name): Path<String>) -> Answer {
    let all = brokers.find(&name)?.broker.faults().faults();
    let all = all.iter().map(|(number, fault, hits)| described(*number, fault, *hits));
    Ok(answer(StatusCode::OK, &json!({ "faults": all.collect::<Vec<_>>() })))
}

async fn fault(State(brokers): State<Brokers>, Path(name): Path<String>, body: Bytes) -> Answer {
    let number = brokers.find(&name)?.broker.faults().inject(read(&body)?).map_err(wrong)?;
    let url = brokers.url(&format!("{name}/faults/{number}"));
    Ok(answer(StatusCode::CREATED, &json!({ "url": url })))
}

async fn mend_all(State(brokers): State<Brokers>, Path(name): Path<String>) -> Answer {
    brokers.find(&name)?.broker.faults().cancel(None);
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn no_fault(number: u64) -> Refused {
    Refused(StatusCode::NOT_FOUND, format!("there is no fault {number}"))
}

async fn mend(State(brokers): State<Brokers>, Path((name, number)): Path<(String, u64)>) -> Answer {
    match brokers.find(&name)?.broker.faults().cancel(Some(number)) {
        true => Ok(StatusCode::NO_CONTENT.into_response()),
        false => Err(no_fault(number)),
    }
}

#[derive(serde::Deserialize)]
struct Wait {
    wait: Option<String>,
}

/// A fault and its hit count. With `?wait=10s`, waits that long for the first hit.
async fn hits(
    State(brokers): State<Brokers>,
    Path((name, number)): Path<(String, u64)>,
    Query(Wait { wait }): Query<Wait>,
) -> Answer {
    let wait = wait.as_deref().map(parse_duration).transpose().map_err(wrong)?.unwrap_or_default();
    // The broker may be deleted during the wait.
    let registry = brokers.find(&name)?.broker.faults().clone();
    let mut changes = registry.watch();
    let hit = changes.wait_for(|_| registry.fault(number).is_none_or(|(_, hits)| hits > 0));
    let _ = tokio::time::timeout(wait.min(WAIT_MAX), hit).await;
    let (fault, hits) = registry.fault(number).ok_or_else(|| no_fault(number))?;
    Ok(answer(StatusCode::OK, &described(number, &fault, hits)))
}

async fn act(State(brokers): State<Brokers>, Path(name): Path<String>, body: Bytes) -> Answer {
    let action: Action = read(&body)?;
    let broker = brokers.find(&name)?.broker;
    let done = beside(move || broker.perform(&action)).await?;
    Ok(answer(StatusCode::OK, &done))
}

#[derive(serde::Deserialize)]
struct After {
    after: Option<u64>,
}

/// The request log, one JSON object per line.
async fn log(
    State(brokers): State<Brokers>,
    Path(name): Path<String>,
    Query(After { after }): Query<After>,
) -> Answer {
    let lines = brokers.find(&name)?.broker.faults().log(after.unwrap_or(0));
    let lines = lines.iter().map(|line| json!(line).to_string() + "\n").collect::<String>();
    Ok(([(header::CONTENT_TYPE, "application/x-ndjson")], lines).into_response())
}
