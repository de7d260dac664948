//! The HTTP API through which tests create brokers, inject faults and run actions.
//!
//! It serves programs, not web pages: a request with an `Origin`, a foreign `Host` or a body that
//! is not JSON is rejected. A non-loopback address requires a token.

mod exploration;
mod faults;
mod history;
mod spec;

pub use spec::BrokerSpec;

use crate::{HttpConfig, HttpServer, Serving, auth};
use anyhow::Context;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sordini_broker::testing::{Action, TestBroker, parse_duration};
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The largest request body.
const BODY_BYTES_MAX: usize = 1 << 20;
/// The most brokers at a time; each has its own thread and memory.
const BROKERS_MAX: usize = 200;

/// The server of the test API, with the brokers that it manages.
pub struct TestServer {
    listener: TcpListener,
    brokers: Brokers,
}

impl TestServer {
    /// Binds the port. A token is required on an address other than loopback.
    pub fn bind(address: SocketAddr, token: Option<String>) -> anyhow::Result<TestServer> {
        let token = token.filter(|token| !token.is_empty());
        auth::check(address, token.as_deref(), "start brokers here", "set --token TEXT")?;
        let listener =
            TcpListener::bind(address).with_context(|| format!("cannot listen on {address}"))?;
        listener.set_nonblocking(true)?;
        // The usual soft limit of 1024 descriptors would do for about ten clusters.
        sordini_broker::process::raise_open_files_limit();
        Ok(TestServer { brokers: Brokers::new(listener.local_addr()?, token), listener })
    }

    /// The bound address.
    pub fn address(&self) -> SocketAddr {
        self.brokers.0.address
    }

    /// Manages a running broker under `name`, and returns the URL of its `console`, if any. A
    /// reset starts it again from `spec`.
    pub fn add(
        &self,
        name: &str,
        (spec, broker): (BrokerSpec, TestBroker),
        console: Option<SocketAddr>,
    ) -> anyhow::Result<Option<String>> {
        let entry = Entry::new(spec, broker, console, &self.brokers.0.token)?;
        let url = entry.console_url();
        self.brokers.add(Some(name), entry);
        Ok(url)
    }

    /// Serves requests on the current tokio runtime, until the future is dropped.
    pub async fn serve(self) -> std::io::Result<()> {
        axum::serve(tokio::net::TcpListener::from_std(self.listener)?, self.brokers.router()).await
    }
}

/// The test brokers of a process, by name.
#[derive(Clone)]
struct Brokers(Arc<Shared>);

struct Shared {
    /// Where this API listens.
    address: SocketAddr,
    token: Option<String>,
    inner: Mutex<Inner>,
    explorations: exploration::Explorations,
}

#[derive(Default)]
struct Inner {
    brokers: BTreeMap<String, Entry>,
    created: u64,
}

#[derive(Clone)]
struct Entry {
    spec: BrokerSpec,
    broker: Arc<TestBroker>,
    console: Option<(SocketAddr, Arc<Serving>)>,
    /// Kept across resets.
    expiry: Option<Arc<Expiry>>,
}

/// The timer of a broker's TTL. Dropping it cancels the timer.
struct Expiry(tokio::task::AbortHandle);

impl Drop for Expiry {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Entry {
    /// Serves the broker's console on `console`, with the token of the test API.
    fn new(
        spec: BrokerSpec,
        broker: TestBroker,
        console: Option<SocketAddr>,
        token: &Option<String>,
    ) -> anyhow::Result<Entry> {
        let serve = |address| {
            let server = HttpServer::bind(address, HttpConfig::everything(token.clone()))?;
            let address = server.address();
            anyhow::Ok((
                address,
                Arc::new(server.allow_admin().serve(broker.monitor(), Default::default())?),
            ))
        };
        let console = console.map(serve).transpose()?;
        Ok(Entry { spec, broker: Arc::new(broker), console, expiry: None })
    }

    fn console_url(&self) -> Option<String> {
        self.console.as_ref().map(|(address, _)| format!("http://{address}"))
    }
}

/// An error response.
struct TestApiError(StatusCode, String);

impl IntoResponse for TestApiError {
    fn into_response(self) -> Response {
        json_response(self.0, &json!({ "error": self.1 }))
    }
}

type HandlerResult = Result<Response, TestApiError>;

fn json_response(status: StatusCode, value: &Value) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], format!("{value}\n")).into_response()
}

fn bad_request(why: impl ToString) -> TestApiError {
    TestApiError(StatusCode::BAD_REQUEST, why.to_string())
}

fn read<T: DeserializeOwned>(body: &Bytes) -> Result<T, TestApiError> {
    let text = if body.is_empty() { b"{}" } else { &body[..] };
    serde_json::from_slice(text).map_err(bad_request)
}

impl Brokers {
    /// An empty set for the API at `address`.
    fn new(address: SocketAddr, token: Option<String>) -> Brokers {
        let (inner, explorations) = Default::default();
        Brokers(Arc::new(Shared { address, token, inner, explorations }))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a broker under `name`, or under the next number, and returns the name.
    fn add(&self, name: Option<&str>, entry: Entry) -> String {
        let mut inner = self.inner();
        inner.created += 1;
        let name = name.map_or_else(|| inner.created.to_string(), str::to_owned);
        inner.brokers.insert(name.clone(), entry);
        name
    }

    fn find(&self, name: &str) -> Result<Entry, TestApiError> {
        let missing = || TestApiError(StatusCode::NOT_FOUND, format!("unknown broker {name}"));
        self.inner().brokers.get(name).cloned().ok_or_else(missing)
    }

    /// Removes a broker.
    fn remove(&self, name: &str) {
        // Drop it outside the lock: dropping the last reference stops the broker, which takes a
        // moment.
        let gone = self.inner().brokers.remove(name);
        drop(gone);
    }

    /// Deletes a broker after its TTL.
    async fn expire(self, name: String, ttl: Duration) {
        tokio::time::sleep(ttl).await;
        // In a task of its own, since the deletion cancels this one.
        tokio::spawn(delete(State(self), Path(name)));
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}/v1/brokers/{path}", self.0.address)
    }

    fn show(&self, name: &str, entry: &Entry) -> Value {
        let (bootstrap, nodes) = (entry.broker.bootstrap_servers(), entry.broker.nodes());
        let mut shown = json!({ "bootstrap": bootstrap, "nodes": nodes, "url": self.url(name) });
        if let Some(url) = entry.console_url() {
            shown["console"] = url.into();
        }
        shown
    }

    /// The API.
    fn router(self) -> Router {
        let broker = "/v1/brokers/{name}";
        let at = |path: &str| format!("{broker}{path}");
        Router::new()
            .route("/v1/brokers", get(list).post(create))
            .route(broker, get(show).delete(delete))
            .route(&at("/reset"), post(reset))
            .route(&at("/actions"), post(perform))
            .merge(exploration::routes())
            .merge(faults::routes())
            .merge(history::routes())
            .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
            .layer(middleware::from_fn_with_state(self.clone(), authorize))
            .layer(middleware::from_fn(history::challenge))
            .with_state(self)
    }
}

/// Rejects requests that are not authorized or not JSON.
async fn authorize(State(brokers): State<Brokers>, request: Request, next: Next) -> Response {
    let headers = request.headers();
    if let Some((status, why)) = auth::reject(headers, &brokers.0.token) {
        return TestApiError(status, why.into()).into_response();
    }
    let kind = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let is_json =
        |kind: &str| kind.split(';').next().is_some_and(|k| k.trim() == "application/json");
    let has_body = headers.get(header::CONTENT_LENGTH).is_some_and(|length| length != "0")
        || headers.contains_key(header::TRANSFER_ENCODING);
    if has_body && !kind.is_some_and(is_json) {
        let why = "a body must be application/json".to_owned();
        return TestApiError(StatusCode::UNSUPPORTED_MEDIA_TYPE, why).into_response();
    }
    next.run(request).await
}

/// Runs blocking work off the server's thread.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> anyhow::Result<T> + Send + 'static,
) -> Result<T, TestApiError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done.map_err(|error| bad_request(sordini_client::error_chain(&error))),
        Err(error) => Err(TestApiError(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())),
    }
}

async fn list(State(brokers): State<Brokers>) -> Response {
    let inner = brokers.inner();
    let all = inner.brokers.iter().map(|(name, entry)| brokers.show(name, entry));
    json_response(StatusCode::OK, &json!({ "brokers": all.collect::<Vec<_>>() }))
}

async fn create(State(brokers): State<Brokers>, body: Bytes) -> HandlerResult {
    let spec: BrokerSpec = read(&body)?;
    let ttl = spec.ttl.as_deref().map(parse_duration).transpose().map_err(bad_request)?;
    if brokers.inner().brokers.len() >= BROKERS_MAX {
        let why = format!("there are {BROKERS_MAX} brokers already; delete some");
        return Err(TestApiError(StatusCode::TOO_MANY_REQUESTS, why));
    }
    let (free_port, token) = (SocketAddr::from(([127, 0, 0, 1], 0)), brokers.0.token.clone());
    let start = move || {
        let (broker, console) = (spec.start(None)?, spec.console.then_some(free_port));
        Entry::new(spec, broker, console, &token)
    };
    let name = brokers.add(None, brokers.inject_faults(blocking(start).await?).await?);
    let entry = brokers.find(&name)?;
    if let Some(ttl) = ttl {
        let timer = tokio::spawn(brokers.clone().expire(name.clone(), ttl));
        if let Some(entry) = brokers.inner().brokers.get_mut(&name) {
            entry.expiry = Some(Arc::new(Expiry(timer.abort_handle())));
        }
    }
    Ok(json_response(StatusCode::CREATED, &brokers.show(&name, &entry)))
}

async fn show(State(brokers): State<Brokers>, Path(name): Path<String>) -> HandlerResult {
    let entry = brokers.find(&name)?;
    Ok(json_response(StatusCode::OK, &brokers.show(&name, &entry)))
}

async fn delete(State(brokers): State<Brokers>, Path(name): Path<String>) -> HandlerResult {
    brokers.keep_report(&name).await;
    let broker = brokers.find(&name)?.broker;
    brokers.remove(&name);
    // A broker that failed has logged why, and is deleted like any other.
    let _ = blocking(move || broker.stop()).await;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Replaces a broker with a fresh one on the same ports.
async fn reset(State(brokers): State<Brokers>, Path(name): Path<String>) -> HandlerResult {
    brokers.keep_report(&name).await;
    let Entry { spec, broker, console, expiry } = brokers.find(&name)?;
    let token = brokers.0.token.clone();
    brokers.remove(&name);
    // If the TTL has ended meanwhile, its deletion has found no broker.
    let is_expired = |entry: &Entry| entry.expiry.as_ref().is_some_and(|e| e.0.is_finished());
    let again = move || {
        let console = console.map(|(address, _closed_here)| address);
        let broker = spec.replace(&broker)?;
        Ok(Entry { expiry, ..Entry::new(spec, broker, console, &token)? })
    };
    let entry = brokers.inject_faults(blocking(again).await?).await?;
    if !is_expired(&entry) {
        brokers.add(Some(&name), entry);
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn perform(
    State(brokers): State<Brokers>,
    Path(name): Path<String>,
    body: Bytes,
) -> HandlerResult {
    let action: Action = read(&body)?;
    let broker = brokers.find(&name)?.broker;
    let done = blocking(move || broker.perform(&action)).await?;
    Ok(json_response(StatusCode::OK, &done))
}
