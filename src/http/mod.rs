//! `sordini serve --http`: what a broker shows its operator, programs that watch it, and clients that
//! need schemas.
//!
//! | module | what |
//! |---|---|
//! | [`metrics`] | a report as Prometheus reads it |
//! | [`view`], `page/` | a report as the page reads it, and the page |
//! | [`messages`] | records to look through |
//! | [`guard`] | who may ask |
//! | [`door`] | how many may ask at once |
//! | [`request`], [`refused`] | questions and answers of the services behind it |
//!
//! It has threads of its own. Only the [schema registry](crate::schemas) and the [REST
//! proxy](crate::rest) change anything, as clients of the broker.

mod door;
pub mod guard;
mod messages;
mod metrics;
pub mod refused;
pub mod request;
mod view;

use crate::output::story;
use crate::rest::{self, Proxy};
use crate::schemas::{self, worker::WORKERS_MAX};
use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::extract::{DefaultBodyLimit, Query, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use bytes::Bytes;
use clap::Args;
use door::Door;
use messages::Wanted;
use metrics::Memory;
use refused::Refused;
use request::{Answer, Asked};
use serde_json::Value;
use sordini_broker::Certificates;
use sordini_broker::report::{Report, ReportChannel};
use sordini_broker::{Monitor, resolve};
use sordini_client::{Address, LocalBroker, Security};
use sordini_core::report::Row;
use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;

/// The environment's variable that holds the token, where a command line would show it to others.
const TOKEN_VARIABLE: &str = "SORDINI_HTTP_TOKEN";
/// A loop that does not turn for so long has a problem.
const TURN_MAX: Duration = Duration::from_secs(5);
/// How far its threads stand back behind the loop.
const NICENESS: i32 = 5;
/// Bytes of a request.
const BODY_BYTES_MAX: usize = 4 << 20;
/// Requests for schemas, and for records, that may wait for the broker at once. Others wait for
/// them, and leave places at the door to those who ask whether it is healthy.
const SCHEMAS_MAX: usize = 8;
const RECORDS_MAX: usize = 24;
/// Files that all this may open: connections of others, both ends of those to the broker, and
/// what starting a schema worker takes.
pub const DESCRIPTORS: u64 =
    (door::CONNECTIONS_MAX + 2 * (SCHEMAS_MAX + RECORDS_MAX) + 4 * WORKERS_MAX) as u64;

/// Options of `sordini serve` about it.
#[derive(Args, Clone, Debug)]
pub struct HttpArgs {
    /// Where to show a page for browsers, metrics for Prometheus, and whether the broker is ready, and
    /// where clients find the schema registry; nowhere if left out
    #[arg(long, value_name = "HOST:PORT")]
    http: Option<Address>,
    /// Whoever may see the page may also read all records there
    #[arg(long, requires = "http")]
    http_messages: bool,
    /// Whoever may ask over HTTP may also write and read records there, as with Confluent's REST
    /// proxy
    #[arg(long, requires = "http")]
    http_rest: bool,
    /// Who asks over HTTP must send this; needed where others reach it
    /// [default: $SORDINI_HTTP_TOKEN]
    #[arg(long, value_name = "TEXT", requires = "http")]
    http_token: Option<String>,
}

/// A port that is bound, and nobody answers yet.
pub struct Bound {
    listener: TcpListener,
    /// Where it listens.
    pub addr: SocketAddr,
    token: Option<String>,
    messages: bool,
    rest: bool,
}

impl HttpArgs {
    /// Takes the port, if one is wanted.
    pub fn bind(&self) -> Result<Option<Bound>> {
        let Some(http) = &self.http else { return Ok(None) };
        let token = self.http_token.clone().or_else(|| std::env::var(TOKEN_VARIABLE).ok());
        let token = token.filter(|token| !token.is_empty());
        let wanted = resolve(http)?;
        let remedy = "say --http-token TEXT";
        let harm = match (self.http_rest, self.http_messages) {
            (true, _) => "reads and writes everything",
            (_, true) => "reads all records and changes schemas",
            _ => "sees all topics and groups and changes schemas",
        };
        guard::check(wanted, token.as_deref(), harm, remedy)?;
        let listener = TcpListener::bind(wanted);
        let listener = listener.with_context(|| format!("cannot listen on {wanted} for --http"))?;
        listener.set_nonblocking(true)?;
        let (addr, messages, rest) = (listener.local_addr()?, self.http_messages, self.http_rest);
        Ok(Some(Bound { listener, addr, token, messages, rest }))
    }
}

/// What the handlers share.
struct Window {
    reports: Arc<ReportChannel>,
    /// Whether topics that were ordered are made, and all who wait for the broker were told.
    is_ready: Arc<AtomicBool>,
    token: Option<String>,
    certificates: Arc<Certificates>,
    memory: Mutex<Memory>,
    /// The broker that is asked for records, if they may be looked through.
    messages: Option<LocalBroker>,
    schemas: Arc<schemas::Store>,
    schemas_turns: Arc<Semaphore>,
    /// Records over HTTP, if that is switched on.
    rest: Option<Arc<Proxy>>,
    records_turns: Arc<Semaphore>,
}

type Shared = State<Arc<Window>>;

impl Bound {
    /// Answers from now on, until the process ends.
    pub fn serve(self, monitor: Monitor, security: Security) -> Result<()> {
        let Bound { listener, token, messages, rest, .. } = self;
        let Monitor { local: own, is_secured: is_guarded, reports, is_ready, certificates } =
            monitor;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_name("http-worker")
            .build()?;
        ensure!(
            !rest || token.is_some() || !is_guarded,
            "this broker asks its clients who they are, and --http-rest would let everybody on \
             this machine read and write everything; say --http-token TEXT"
        );
        ensure!(
            !messages || token.is_some() || !is_guarded,
            "this broker authenticates or authorizes its clients, and --http-messages would show \
             all records to every user of this machine; set {TOKEN_VARIABLE} or --http-token"
        );
        let messages = messages.then(|| own.clone());
        // Where clients must say who they are, so must those who write schemas.
        let may_write = token.is_some() || !is_guarded;
        let schemas = schemas::Store::new(own.clone(), security.clone(), may_write);
        let schemas = Arc::new(schemas);
        let rest = rest.then(|| Proxy::new(own, security, schemas.clone()));
        let window = Arc::new(Window {
            reports,
            is_ready,
            token,
            certificates,
            memory: Mutex::default(),
            messages,
            schemas,
            schemas_turns: Arc::new(Semaphore::new(SCHEMAS_MAX)),
            rest,
            records_turns: Arc::new(Semaphore::new(RECORDS_MAX)),
        });
        let work = move || {
            let _ = rustix::process::nice(NICENESS); // no more than a wish
            let served = runtime.block_on(async {
                let door = Door::new(tokio::net::TcpListener::from_std(listener)?);
                axum::serve(door, router(window)).await
            });
            if let Err(error) = served {
                tracing::error!("--http has ended: {error}");
            }
        };
        std::thread::Builder::new()
            .name("http".into())
            .spawn(work)
            .context("cannot begin a thread")?;
        Ok(())
    }
}

fn router(window: Arc<Window>) -> Router {
    let mut guarded = Router::new()
        .route("/", get(|| file("text/html", include_str!("page/index.html"))))
        .route("/page.css", get(|| file("text/css", include_str!("page/page.css"))))
        .route("/page.js", get(|| file("text/javascript", include_str!("page/page.js"))))
        .route("/state", get(show_state))
        .route("/messages", get(show_messages))
        .route("/metrics", get(show_metrics));
    for root in schemas::api::ROOTS {
        let (all, one) = (format!("/{root}"), format!("/{root}/{{*rest}}"));
        guarded = guarded.route(&all, any(ask_schemas)).route(&one, any(ask_schemas));
    }
    for root in rest::ROOTS {
        let (all, one) = (format!("/{root}"), format!("/{root}/{{*rest}}"));
        guarded = guarded.route(&all, any(ask_rest)).route(&one, any(ask_rest));
    }
    let guarded = guarded
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(middleware::from_fn_with_state(window.clone(), admit));
    // Load balancers and containers ask these two, and learn nothing else.
    let open = Router::new().route("/health", get(health)).route("/ready", get(ready));
    open.merge(guarded).with_state(window)
}

/// Lets in who may ask.
async fn admit(State(window): Shared, request: Request, next: Next) -> Response {
    match guard::refuse(request.headers(), window.token.as_deref()) {
        Some((status @ StatusCode::UNAUTHORIZED, why)) => {
            let scheme = [(header::WWW_AUTHENTICATE, "Basic realm=\"sordini\", charset=\"UTF-8\"")];
            (status, scheme, format!("{why}\n")).into_response()
        }
        Some((status, why)) => (status, format!("{why}\n")).into_response(),
        None => next.run(request).await,
    }
}

/// A file of the page. Nothing but these files may run in it, whatever text of users it shows.
async fn file(kind: &'static str, text: &'static str) -> Response {
    const ALONE: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
                         connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; \
                         frame-ancestors 'none'";
    let headers = [
        (header::CONTENT_TYPE, format!("{kind}; charset=utf-8")),
        (header::CONTENT_SECURITY_POLICY, ALONE.to_owned()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
        (header::CACHE_CONTROL, "no-cache".to_owned()),
    ];
    (headers, text).into_response()
}

fn json(value: &Value) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, value.to_string()).into_response()
}

fn ended() -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, "the broker has ended\n").into_response()
}

/// Whether the loop turns.
async fn health(State(window): Shared) -> Response {
    match tokio::time::timeout(TURN_MAX, window.reports.request(false)).await {
        Ok(Some(_)) => "ok\n".into_response(),
        Ok(None) => ended(),
        Err(_) => {
            let why = format!("the broker has done nothing for {} s\n", TURN_MAX.as_secs());
            (StatusCode::SERVICE_UNAVAILABLE, why).into_response()
        }
    }
}

/// Whether clients are served, and all topics that were ordered are there.
async fn ready(State(window): Shared) -> Response {
    let report = tokio::time::timeout(TURN_MAX, window.reports.request(false)).await.ok().flatten();
    let is_serving = |report: &Report| {
        report.rows().any(|row| matches!(row, Row::Broker(broker) if broker.is_serving))
    };
    match report.is_some_and(|report| is_serving(&report))
        && window.is_ready.load(Ordering::Acquire)
    {
        true => "ready\n".into_response(),
        false => (StatusCode::SERVICE_UNAVAILABLE, "not ready\n").into_response(),
    }
}

async fn show_state(State(window): Shared) -> Response {
    let Some(report) = window.reports.request(true).await else { return ended() };
    json(&view::state(&report, window.messages.is_some()))
}

async fn show_messages(State(window): Shared, Query(wanted): Query<Wanted>) -> Response {
    let Some(broker) = window.messages.clone() else {
        let why = "records are shown only with --http-messages\n";
        return (StatusCode::FORBIDDEN, why).into_response();
    };
    let read = tokio::task::spawn_blocking(move || messages::read(&broker, &wanted)).await;
    match read.map_err(anyhow::Error::from).flatten() {
        Ok(records) => json(&records.into()),
        Err(error) => (StatusCode::BAD_REQUEST, format!("{}\n", story(&error))).into_response(),
    }
}

async fn show_metrics(State(window): Shared) -> Response {
    let Some(report) = window.reports.request(true).await else { return ended() };
    let mut memory = window.memory.lock().unwrap_or_else(PoisonError::into_inner);
    let page = metrics::page(&report, &mut memory, &window.certificates);
    ([(header::CONTENT_TYPE, metrics::KIND)], page).into_response()
}

async fn ask_schemas(
    State(window): Shared,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let turns = window.schemas_turns.clone();
    let ask = move |asked: &Asked| schemas::api::answer(&window.schemas, asked);
    serve(turns, Asked::new(method, &uri, headers, body), schemas::api::KIND, ask).await
}

async fn ask_rest(
    State(window): Shared,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let turns = window.records_turns.clone();
    let ask = move |asked: &Asked| match &window.rest {
        Some(proxy) => proxy.answer(asked),
        None => Err(Refused::new(403, "records are read and written only with --http-rest")),
    };
    serve(turns, Asked::new(method, &uri, headers, body), rest::KIND, ask).await
}

/// Answers on a thread that may wait for the broker.
async fn serve(
    turns: Arc<Semaphore>,
    asked: Result<Asked, Refused>,
    kind: &'static str,
    ask: impl FnOnce(&Asked) -> Result<Answer, Refused> + Send + 'static,
) -> Response {
    let turn = turns.acquire_owned().await.expect("nobody closes it");
    let work = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        ask(&asked?)
    });
    let answer = work.await.unwrap_or_else(|_| Err(Refused::new(500, "the answer has failed")));
    let mut response = answer.map_or_else(Refused::into_response, |answer| answer.sent(kind));
    // Clients ask seldom, and a connection that is kept open takes one of few places.
    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_that_does_nothing_is_neither_healthy_nor_ready() {
        // Nobody turns the loop that this hatch belongs to.
        let broker = sordini_net::LoopWaker::new();
        let own = LocalBroker {
            connector: Arc::new(|| Err(std::io::ErrorKind::NotConnected.into())),
            node: 1,
        };
        let window = Arc::new(Window {
            reports: Arc::new(ReportChannel::new(broker)),
            is_ready: Arc::new(AtomicBool::new(true)),
            token: None,
            certificates: Arc::default(),
            memory: Mutex::default(),
            messages: None,
            schemas: Arc::new(schemas::Store::new(own, Security::default(), true)),
            schemas_turns: Arc::new(Semaphore::new(1)),
            rest: None,
            records_turns: Arc::new(Semaphore::new(1)),
        });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let (health, ready) = runtime
            .expect("a runtime")
            .block_on(async { (health(State(window.clone())).await, ready(State(window)).await) });
        let unavailable = StatusCode::SERVICE_UNAVAILABLE;
        assert_eq!((health.status(), ready.status()), (unavailable, unavailable));
    }
}
