//! The HTTP server of a broker: routes, limits and health checks.
//!
//! It runs on its own threads. Only the schema registry and the REST proxy change anything, and
//! they do so as clients of the broker.

use crate::error::ApiError;
use crate::limited_listener::{self, LimitedListener};
use crate::messages::{self, MessageQuery};
use crate::metrics::{self, ScrapeState};
use crate::registry::{self, worker::WORKERS_MAX};
use crate::request::{ApiRequest, ApiResponse};
use crate::rest::{self, Proxy};
use crate::{auth, lag, status};
use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::extract::{DefaultBodyLimit, Query, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use bytes::Bytes;
use serde_json::Value;
use sordini_broker::Certificates;
use sordini_broker::Monitor;
use sordini_broker::readiness::StatusCell;
use sordini_broker::report::{Report, ReportChannel};
use sordini_client::error_chain;
use sordini_client::{LocalBroker, Security};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};

/// A broker whose event loop stalls this long is unhealthy.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);
/// The server's threads yield to the event loop.
const NICENESS: i32 = 5;
/// The largest request body.
const BODY_BYTES_MAX: usize = 4 << 20;
/// Concurrent registry and REST requests. The limits leave connections for health checks.
const SCHEMAS_MAX: usize = 8;
const RECORDS_MAX: usize = 24;
/// The file descriptors that the server may use: its connections, both ends of those to the broker,
/// and those of schema workers. Pass it to `Bound::open_reserving`.
pub const DESCRIPTORS: u64 =
    (limited_listener::CONNECTIONS_MAX + 2 * (SCHEMAS_MAX + RECORDS_MAX) + 4 * WORKERS_MAX) as u64;

/// Options of an [`HttpServer`].
#[derive(Clone, Default)]
pub struct HttpConfig {
    /// The token that requests must carry. Required on an address other than loopback.
    pub token: Option<String>,
    /// Whether the status page may show records.
    pub messages: bool,
    /// Whether the REST proxy is enabled.
    pub rest: bool,
}

/// An HTTP server that is bound, and not serving yet.
pub struct HttpServer {
    listener: TcpListener,
    address: SocketAddr,
    config: HttpConfig,
}

/// Keeps an [`HttpServer`] serving until it is dropped.
#[must_use = "the server stops when this is dropped"]
pub struct Serving {
    _stop: oneshot::Sender<()>,
}

/// What the handlers share.
struct AppState {
    reports: Arc<ReportChannel>,
    status: StatusCell,
    /// The broker, through which leaders are asked for their end offsets, one report at a time.
    local: Mutex<LocalBroker>,
    token: Option<String>,
    certificates: Arc<Certificates>,
    scrapes: Mutex<ScrapeState>,
    /// The broker to read records from, if the record browser is enabled.
    messages: Option<(LocalBroker, Security)>,
    schemas: Arc<registry::Store>,
    registry_permits: Arc<Semaphore>,
    /// The REST proxy, if it is enabled.
    rest: Option<Arc<Proxy>>,
    rest_permits: Arc<Semaphore>,
}

type Shared = State<Arc<AppState>>;

impl HttpServer {
    /// Binds the port.
    pub fn bind(address: SocketAddr, mut config: HttpConfig) -> Result<HttpServer> {
        config.token = config.token.filter(|token| !token.is_empty());
        let harm = match (config.rest, config.messages) {
            (true, _) => "read and write all records",
            (_, true) => "read all records and change schemas",
            _ => "see all topics and groups and change schemas",
        };
        auth::check(address, config.token.as_deref(), harm, "set --http-token TEXT")?;
        let listener = TcpListener::bind(address);
        let listener =
            listener.with_context(|| format!("cannot listen on {address} for --http"))?;
        listener.set_nonblocking(true)?;
        Ok(HttpServer { address: listener.local_addr()?, listener, config })
    }

    /// The bound address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves a broker on background threads. The registry, the REST proxy and the record browser
    /// use `security` to connect to the other nodes of its cluster.
    pub fn serve(self, monitor: Monitor, security: Security) -> Result<Serving> {
        let HttpServer { listener, config: HttpConfig { token, messages, rest }, .. } = self;
        let Monitor { local, is_secured, reports, status, certificates } = monitor;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_name("http-worker")
            .build()?;
        ensure!(
            !rest || token.is_some() || !is_secured,
            "this broker authenticates or authorizes its clients, and --http-rest would let every \
             user of this machine read and write all records; set SORDINI_HTTP_TOKEN or \
             --http-token"
        );
        ensure!(
            !messages || token.is_some() || !is_secured,
            "this broker authenticates or authorizes its clients, and --http-messages would show \
             all records to every user of this machine; set SORDINI_HTTP_TOKEN or --http-token"
        );
        let messages = messages.then(|| (local.clone(), security.clone()));
        // If Kafka clients must authenticate, so must those who change schemas.
        let may_write = token.is_some() || !is_secured;
        let schemas = registry::Store::new(local.clone(), security.clone(), may_write);
        let schemas = Arc::new(schemas);
        let rest = rest.then(|| Proxy::new(local.clone(), security, schemas.clone()));
        let app = Arc::new(AppState {
            reports,
            status,
            local: Mutex::new(local),
            token,
            certificates,
            scrapes: Mutex::default(),
            messages,
            schemas,
            registry_permits: Arc::new(Semaphore::new(SCHEMAS_MAX)),
            rest,
            rest_permits: Arc::new(Semaphore::new(RECORDS_MAX)),
        });
        let (stop, stopped) = oneshot::channel();
        let work = move || {
            let _ = rustix::process::nice(NICENESS); // best effort
            let served = runtime.block_on(async {
                let listener = LimitedListener::new(tokio::net::TcpListener::from_std(listener)?);
                tokio::select! {
                served = axum::serve(listener, router(app)).into_future() => served,
                _ = stopped => Ok(()),
                }
            });
            if let Err(error) = served {
                tracing::error!("the HTTP server failed: {error}");
            }
        };
        std::thread::Builder::new()
            .name("http".into())
            .spawn(work)
            .context("cannot start a thread")?;
        Ok(Serving { _stop: stop })
    }
}

fn router(app: Arc<AppState>) -> Router {
    let mut guarded = Router::new()
        .route("/", get(|| file("text/html", include_str!("page/index.html"))))
        .route("/page.css", get(|| file("text/css", include_str!("page/page.css"))))
        .route("/page.js", get(|| file("text/javascript", include_str!("page/page.js"))))
        .route("/state", get(show_state))
        .route("/messages", get(show_messages))
        .route("/metrics", get(show_metrics));
    for root in registry::api::ROOTS {
        let (all, one) = (format!("/{root}"), format!("/{root}/{{*rest}}"));
        guarded = guarded.route(&all, any(handle_registry)).route(&one, any(handle_registry));
    }
    for root in rest::ROOTS {
        let (all, one) = (format!("/{root}"), format!("/{root}/{{*rest}}"));
        guarded = guarded.route(&all, any(handle_rest)).route(&one, any(handle_rest));
    }
    let guarded = guarded
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(middleware::from_fn_with_state(app.clone(), authorize));
    // Probes need no token, since they reveal nothing but node IDs.
    let open = Router::new().route("/health", get(health)).route("/ready", get(ready));
    open.merge(guarded).with_state(app)
}

/// Rejects requests that are not authorized.
async fn authorize(State(app): Shared, request: Request, next: Next) -> Response {
    match auth::reject(request.headers(), app.token.as_deref()) {
        Some((status @ StatusCode::UNAUTHORIZED, why)) => {
            let scheme = [(header::WWW_AUTHENTICATE, "Basic realm=\"sordini\", charset=\"UTF-8\"")];
            (status, scheme, format!("{why}\n")).into_response()
        }
        Some((status, why)) => (status, format!("{why}\n")).into_response(),
        None => next.run(request).await,
    }
}

/// A file of the status page. The policy keeps user-supplied text from running as script.
async fn file(kind: &'static str, text: &'static str) -> Response {
    const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
                         connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; \
                         frame-ancestors 'none'";
    let headers = [
        (header::CONTENT_TYPE, format!("{kind}; charset=utf-8")),
        (header::CONTENT_SECURITY_POLICY, POLICY.to_owned()),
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
    (StatusCode::SERVICE_UNAVAILABLE, "the broker has stopped\n").into_response()
}

/// Whether the event loop is responsive.
async fn health(State(app): Shared) -> Response {
    match tokio::time::timeout(HEALTH_TIMEOUT, app.reports.request(false)).await {
        Ok(Some(_)) => "ok\n".into_response(),
        Ok(None) => ended(),
        Err(_) => {
            let why = format!(
                "the broker's event loop has not responded for {} s\n",
                HEALTH_TIMEOUT.as_secs()
            );
            (StatusCode::SERVICE_UNAVAILABLE, why).into_response()
        }
    }
}

/// Whether the broker is ready, and its event loop responsive.
async fn ready(State(app): Shared) -> Response {
    let report = tokio::time::timeout(HEALTH_TIMEOUT, app.reports.request(false)).await;
    let why = match app.status.get() {
        status if !status.is_ready() => status.to_string(),
        _ if matches!(report, Ok(Some(_))) => return "ready\n".into_response(),
        _ => "the event loop does not respond".into(),
    };
    (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {why}\n")).into_response()
}

/// A report with the consumer lag on all partitions. `None` if the broker has stopped.
async fn whole_report(app: &Arc<AppState>) -> Option<Report> {
    let (mut report, app) = (app.reports.request(true).await?, app.clone());
    let complete = move || {
        lag::complete(&mut report, &app.local);
        report
    };
    tokio::task::spawn_blocking(complete).await.ok()
}

async fn show_state(State(app): Shared) -> Response {
    let Some(report) = whole_report(&app).await else { return ended() };
    json(&status::state(&report, &app.status.get(), app.messages.is_some()))
}

async fn show_messages(State(app): Shared, Query(wanted): Query<MessageQuery>) -> Response {
    let Some((broker, security)) = app.messages.clone() else {
        let why = "records are shown only with --http-messages\n";
        return (StatusCode::FORBIDDEN, why).into_response();
    };
    let read =
        tokio::task::spawn_blocking(move || messages::read(&broker, security, &wanted)).await;
    match read.map_err(anyhow::Error::from).flatten() {
        Ok(records) => json(&records.into()),
        Err(error) => {
            (StatusCode::BAD_REQUEST, format!("{}\n", error_chain(&error))).into_response()
        }
    }
}

async fn show_metrics(State(app): Shared) -> Response {
    let Some(report) = whole_report(&app).await else { return ended() };
    let mut scrapes = app.scrapes.lock().unwrap_or_else(PoisonError::into_inner);
    let page = metrics::page(&report, app.status.get().is_ready(), &mut scrapes, &app.certificates);
    ([(header::CONTENT_TYPE, metrics::KIND)], page).into_response()
}

async fn handle_registry(
    State(app): Shared,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let permits = app.registry_permits.clone();
    let handler = move |request: &ApiRequest| registry::api::handle(&app.schemas, request);
    serve(permits, ApiRequest::new(method, &uri, headers, body), registry::api::KIND, handler).await
}

async fn handle_rest(
    State(app): Shared,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let permits = app.rest_permits.clone();
    let handler = move |request: &ApiRequest| match &app.rest {
        Some(proxy) => proxy.handle(request),
        None => Err(ApiError::new(403, "records are read and written only with --http-rest")),
    };
    serve(permits, ApiRequest::new(method, &uri, headers, body), rest::KIND, handler).await
}

/// Runs a handler on a thread that may block on the broker.
async fn serve(
    permits: Arc<Semaphore>,
    request: Result<ApiRequest, ApiError>,
    kind: &'static str,
    handler: impl FnOnce(&ApiRequest) -> Result<ApiResponse, ApiError> + Send + 'static,
) -> Response {
    let permit = permits.acquire_owned().await.expect("nobody closes it");
    let work = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        handler(&request?)
    });
    let response = work.await.unwrap_or_else(|_| {
        Err(ApiError::new(500, "internal error: the request handler panicked"))
    });
    let mut response =
        response.map_or_else(ApiError::into_response, |response| response.into_http(kind));
    // Clients call rarely, and an idle connection would hold one of the few slots.
    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_that_does_nothing_is_neither_healthy_nor_ready() {
        // No event loop serves this channel.
        let broker = sordini_net::LoopWaker::new();
        let local = LocalBroker {
            connector: Arc::new(|| Err(std::io::ErrorKind::NotConnected.into())),
            node: 1,
        };
        let app = Arc::new(AppState {
            reports: Arc::new(ReportChannel::new(broker)),
            status: StatusCell::default(),
            local: Mutex::new(local.clone()),
            token: None,
            certificates: Arc::default(),
            scrapes: Mutex::default(),
            messages: None,
            schemas: Arc::new(registry::Store::new(local, Security::default(), true)),
            registry_permits: Arc::new(Semaphore::new(1)),
            rest: None,
            rest_permits: Arc::new(Semaphore::new(1)),
        });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let (health, ready) = runtime
            .expect("a runtime")
            .block_on(async { (health(State(app.clone())).await, ready(State(app)).await) });
        let unavailable = StatusCode::SERVICE_UNAVAILABLE;
        assert_eq!((health.status(), ready.status()), (unavailable, unavailable));
    }
}
