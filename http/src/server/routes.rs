//! Admits requests, reads their bodies, and passes them to a service.

use super::access::Access;
use super::connections::{Admission, Peer};
use super::probes::{self, SCRAPES_MAX, Scraper};
use crate::auth;
use crate::caller::{CLUSTER, Kind, Operation};
use crate::console::{self, Console};
use crate::context::{Context, await_start};
use crate::error::ApiError;
use crate::lane::Lane;
use crate::registry::{self, Registry};
use crate::request::{ApiRequest, ApiResponse};
use crate::rest::{self, Proxy};
use crate::warnings::WarningLog;
use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::{Extension, Request, State};
use axum::http::Method;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use bytes::Bytes;
use http_body_util::BodyExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The largest request body, and the most for all requests in progress.
const BODY_BYTES_MAX: usize = 4 << 20;
const BODIES_BYTES_MAX: usize = 256 << 20;
/// The time for a body, and for each pause within it.
const BODY_TIMEOUT: Duration = Duration::from_secs(120);
const BODY_PAUSE_MAX: Duration = Duration::from_secs(20);
/// Connections that requests in progress leave to probes and scrapes.
const RESERVED_CONNECTIONS: usize = 2 * SCRAPES_MAX;
/// Those of them in which a scraping user is checked. Wrong passwords cannot take the others.
const SCRAPE_LOGINS_MAX: usize = SCRAPES_MAX / 2;

/// What the handlers share.
struct App {
    context: Context,
    access: Arc<Access>,
    requests: Arc<Semaphore>,
    scrapes: Arc<Semaphore>,
    scrape_logins: Arc<Semaphore>,
    body_bytes: Arc<Semaphore>,
    scraper: Scraper,
    /// Checks the ACLs of users who scrape.
    checks: Lane,
    console: Arc<Console>,
    registry: Arc<Registry>,
    /// `None` unless it is enabled.
    rest: Option<Arc<Proxy>>,
    warning_log: WarningLog,
}

type Shared = State<Arc<App>>;

/// All routes. Must be called on the server's runtime.
pub fn router(context: Context, access: Arc<Access>) -> Router {
    let registry = Registry::new(&context);
    let app = App {
        access,
        requests: Arc::new(Semaphore::new(context.connections_max - RESERVED_CONNECTIONS)),
        scrapes: Arc::new(Semaphore::new(SCRAPES_MAX)),
        scrape_logins: Arc::new(Semaphore::new(SCRAPE_LOGINS_MAX)),
        body_bytes: Arc::new(Semaphore::new(BODIES_BYTES_MAX)),
        scraper: Scraper::new(context.monitor.clone()),
        checks: Lane::new("scrapes", 1, Arc::default()),
        console: Console::new(&context, registry.store()),
        rest: context.rest.then(|| Proxy::new(&context, registry.store())),
        warning_log: WarningLog::default(),
        registry,
        context,
    };
    // Probes need no credentials, since they reveal nothing but node IDs.
    Router::new()
        .route("/health", get(health))
        .route("/ready", get(ready))
        .route("/metrics", get(metrics))
        .fallback(dispatch)
        .with_state(Arc::new(app))
}

async fn health(State(app): Shared) -> Response {
    probes::health(&app.context.monitor.reports).await
}

async fn ready(State(app): Shared) -> Response {
    probes::ready(&app.context.monitor.reports, &app.context.monitor.status).await
}

async fn metrics(
    State(app): Shared,
    Extension(peer): Extension<Peer>,
    request: Request,
) -> Result<Response, ApiError> {
    let (head, _) = request.into_parts();
    auth::check_site(&head, "metrics")?;
    // Scrapes beyond the reserve count as other requests.
    let admit = |reserve: &Arc<Semaphore>| {
        Admission::to(reserve).or_else(|| Admission::to(&app.requests)).ok_or_else(overloaded)
    };
    if !app.access.may_scrape(&head.headers) {
        let _admission = admit(&app.scrape_logins)?;
        let caller = app.access.caller(&head.headers, peer.ip).await?;
        if caller.name().is_none() {
            return Err(app.access.challenge());
        }
        app.checks.run(move || caller.require(Operation::Describe, Kind::Cluster, CLUSTER)).await?;
    }
    let admission = admit(&app.scrapes)?;
    Ok((Extension(admission), app.scraper.scrape().await?).into_response())
}

async fn dispatch(
    State(app): Shared,
    Extension(peer): Extension<Peer>,
    request: Request,
) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let path = ApiRequest::segments(&head.uri)?;
    let root = path[0].clone();
    auth::check_site(&head, &root)?;
    let admission = Admission::to(&app.requests).ok_or_else(overloaded)?;
    let caller = app.access.caller(&head.headers, peer.ip).await?;
    if path == ["login"] && head.method == Method::GET {
        // Makes a browser ask for credentials where it could go on without.
        let home = Redirect::to("./").into_response();
        return if caller.is_guest() { Err(app.access.challenge()) } else { Ok(home) };
    }
    let (body, _bytes) = read(body, &app.body_bytes).await?;
    let request = ApiRequest::new(head, path, body, caller, peer.is_tls)?;
    let warnings = request.warnings.clone();
    let (response, kind): (ApiResponse, _) = if registry::ROOTS.contains(&&*root) {
        await_start(&app.context.monitor.status).await?;
        (app.registry.handle(request).await?, registry::KIND)
    } else if rest::ROOTS.contains(&&*root) {
        let disabled = || ApiError::new(403, "records are read and written only with --http-rest");
        let proxy = app.rest.as_ref().ok_or_else(disabled)?;
        request.caller.require_login("use the REST proxy").map_err(|_| app.access.challenge())?;
        await_start(&app.context.monitor.status).await?;
        (proxy.handle(request).await?, rest::KIND)
    } else if console::ROOTS.contains(&&*root) {
        (app.console.handle(request).await?, console::KIND)
    } else {
        return Err(request.unknown());
    };
    let mut response = response.into_http(kind, &app.context.unsent);
    warnings.report(response.headers_mut(), &app.warning_log);
    Ok((Extension(admission), response).into_response())
}

fn overloaded() -> ApiError {
    let why = "too many requests are in progress; retry later, or raise the broker's open-file \
               limit (ulimit -Hn)";
    ApiError::new(503, why)
}

/// A request's body, and its share of `budget`, which is taken as the bytes arrive.
async fn read(
    mut body: Body,
    budget: &Arc<Semaphore>,
) -> Result<(Bytes, OwnedSemaphorePermit), ApiError> {
    let take = |bytes: usize| {
        let why = "too many large requests are in progress; retry later";
        budget.clone().try_acquire_many_owned(bytes as u32).map_err(|_| ApiError::new(503, why))
    };
    let (mut all, mut share) = (Vec::new(), take(0)?);
    let (deadline, mut size) = (tokio::time::Instant::now() + BODY_TIMEOUT, 0);
    // Somewhat too large a body is read to its end: a client that is still sending would see a
    // reset instead of the error.
    while !body.is_end_stream() && size + (body.size_hint().lower() as usize) < 8 * BODY_BYTES_MAX {
        let pause = tokio::time::Instant::now() + BODY_PAUSE_MAX;
        let frame = tokio::time::timeout_at(deadline.min(pause), body.frame()).await;
        let frame =
            frame.map_err(|_| ApiError::new(408, "the request's body arrives too slowly"))?;
        let Some(frame) = frame else { break };
        let frame = frame.map_err(|error| ApiError::new(400, format!("invalid body: {error}")))?;
        let data = frame.into_data().unwrap_or_default();
        size += data.len();
        if size <= BODY_BYTES_MAX {
            share.merge(take(data.len())?);
            all.extend_from_slice(&data);
        }
    }
    if size as u64 + body.size_hint().lower() > BODY_BYTES_MAX as u64 {
        let why = format!("the request is larger than {} MiB; split it", BODY_BYTES_MAX >> 20);
        return Err(ApiError::new(413, why));
    }
    Ok((all.into(), share))
}
