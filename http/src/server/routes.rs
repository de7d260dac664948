//! Admits requests, reads their bodies, and passes them to a service.

use super::access::Access;
use super::body::Bodies;
use super::connections::{Admission, Peer};
use super::probes::{self, SCRAPES_MAX, Scraper};
use super::sign_in::SignIn;
use crate::audit::Trace;
use crate::auth;
use crate::caller::{CLUSTER, Caller, Kind, Operation};
use crate::console::{self, Console};
use crate::context::{Context, await_start};
use crate::error::ApiError;
use crate::lane::Lane;
use crate::registry::{self, Registry};
use crate::request::{ApiRequest, ApiResponse};
use crate::rest::{self, Proxy};
use crate::warnings::WarningLog;
use axum::Router;
use axum::extract::{Extension, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Connections that requests in progress leave to probes and scrapes.
const RESERVED_CONNECTIONS: usize = 2 * SCRAPES_MAX;
/// Those of them in which a scraping user is checked. Wrong passwords cannot take the others.
const SCRAPE_LOGINS_MAX: usize = SCRAPES_MAX / 2;

/// What the handlers share.
struct App {
    context: Context,
    access: Arc<Access>,
    sign_in: Arc<SignIn>,
    requests: Arc<Semaphore>,
    scrapes: Arc<Semaphore>,
    scrape_logins: Arc<Semaphore>,
    bodies: Bodies,
    scraper: Scraper,
    /// Checks the ACLs of users who scrape.
    checks: Lane,
    console: Arc<Console>,
    registry: Arc<Registry>,
    /// `None` unless it is enabled.
    rest: Option<Arc<Proxy>>,
    warning_log: WarningLog,
}

impl App {
    fn trace(&self, head: &Parts, peer: Peer) -> Arc<Trace> {
        let operation = format!("{} {}", head.method, head.uri.path());
        Arc::new(Trace::new(self.context.monitor.audit().clone(), peer.ip, operation))
    }
}

type Shared = State<Arc<App>>;

/// All routes, and the REST proxy if it is enabled. Must be called on the server's runtime.
pub fn router(
    context: Context,
    access: Arc<Access>,
    sign_in: Arc<SignIn>,
) -> (Router, Option<Arc<Proxy>>) {
    let registry = Registry::new(&context);
    let proxy = context.rest.then(|| Proxy::new(&context, registry.store()));
    let app = App {
        access,
        sign_in,
        requests: Arc::new(Semaphore::new(context.connections_max - RESERVED_CONNECTIONS)),
        scrapes: Arc::new(Semaphore::new(SCRAPES_MAX)),
        scrape_logins: Arc::new(Semaphore::new(SCRAPE_LOGINS_MAX)),
        bodies: Bodies::new(&context),
        scraper: Scraper::new(context.monitor.clone()),
        checks: Lane::new("scrapes", 1, Arc::default()),
        console: Console::new(&context, &registry),
        rest: proxy.clone(),
        warning_log: WarningLog::default(),
        registry,
        context,
    };
    // Probes need no credentials, since they reveal nothing but node IDs.
    let router = Router::new()
        .route("/health", get(health))
        .route("/ready", get(ready))
        .route("/metrics", get(metrics))
        .fallback(dispatch)
        .with_state(Arc::new(app));
    (router, proxy)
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
    let trace = app.trace(&head, peer);
    let refuse = |error: &ApiError| trace.report_error(String::new(), error);
    auth::check_site(&head, "metrics").inspect_err(refuse)?;
    // Scrapes beyond the reserve count as other requests.
    let admit = |reserve: &Arc<Semaphore>| {
        Admission::to(reserve).or_else(|| Admission::to(&app.requests)).ok_or_else(overloaded)
    };
    if !app.access.may_scrape(&head.headers) {
        let _admission = admit(&app.scrape_logins)?;
        let caller = app.access.caller(&head.headers, peer.ip).await.inspect_err(refuse)?;
        let (principal, caller) = (caller.principal(), caller.traced(trace.clone()));
        if caller.name().is_none() {
            return Err(app.access.challenge());
        }
        let check = move || caller.require(Operation::Describe, Kind::Cluster, CLUSTER);
        app.checks.run(check).await.inspect_err(|error| trace.report_error(principal, error))?;
    }
    let admission = admit(&app.scrapes)?;
    Ok((Extension(admission), app.scraper.scrape().await?).into_response())
}

async fn dispatch(
    State(app): Shared,
    Extension(peer): Extension<Peer>,
    request: Request,
) -> Result<Response, ApiError> {
    let path = ApiRequest::segments(request.uri())?;
    let accept = request.headers().get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let error_kind = match registry::ROOTS.contains(&&*path[0]) {
        true => registry::negotiate(accept.unwrap_or_default()).unwrap_or(registry::KIND),
        false => "application/json",
    };
    let is_from_page = request.headers().contains_key(auth::PAGE_HEADER);
    let mut response = serve(&app, peer, path, request)
        .await
        .unwrap_or_else(|error| ([(header::CONTENT_TYPE, error_kind)], error).into_response());
    if is_from_page && response.status() == StatusCode::UNAUTHORIZED {
        // A Basic challenge would open the browser's password box over the sign-in page.
        let scheme = HeaderValue::from_static("Bearer realm=\"sordini\"");
        response.headers_mut().insert(header::WWW_AUTHENTICATE, scheme);
    }
    Ok(response)
}

async fn serve(
    app: &App,
    peer: Peer,
    path: Vec<String>,
    request: Request,
) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let root = path[0].clone();
    let trace = app.trace(&head, peer);
    let refuse = |error: &ApiError| trace.report_error(String::new(), error);
    auth::check_site(&head, &root).inspect_err(refuse)?;
    let admission = Admission::to(&app.requests).ok_or_else(overloaded)?;
    if let Some(file) = console::public_file(&head, &path) {
        // It holds no admission, which anonymous slow readers could otherwise use up.
        return Ok(file.into_http(console::KIND, &app.context.unsent));
    }
    if root == "console"
        && let [_, name] = &path[..]
        && let Some(response) =
            app.sign_in.handle(&head, name, peer, &trace).await.inspect_err(refuse)?
    {
        return Ok((Extension(admission), response).into_response());
    }
    let caller = app.sign_in.caller(&head, &root, peer).await.inspect_err(refuse)?;
    let (principal, caller) = (caller.principal(), caller.traced(trace.clone()));
    let response = route(app, peer, path, (head, body), caller).await;
    let response = response.inspect_err(|error| trace.report_error(principal, error))?;
    Ok((Extension(admission), response).into_response())
}

async fn route(
    app: &App,
    peer: Peer,
    path: Vec<String>,
    (head, body): (Parts, axum::body::Body),
    caller: Caller,
) -> Result<Response, ApiError> {
    let root = path[0].clone();
    if path == ["login"] && head.method == Method::GET {
        // Makes a browser ask for credentials where it could go on without.
        let home = Redirect::to("./").into_response();
        return if caller.is_guest() { Err(app.access.challenge()) } else { Ok(home) };
    }
    let (body, _bytes) = app.bodies.read(&head.headers, body).await?;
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
    Ok(response)
}

fn overloaded() -> ApiError {
    let why = "too many requests are in progress; retry later, or raise the broker's open-file \
               limit (ulimit -Hn)";
    ApiError::new(503, why)
}
