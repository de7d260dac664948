//! Signing in to the console and out of it.
//!
//! A session only stores credentials. [`Access`] verifies them for each request as if they were in
//! its header, so a cookie grants no more than they do, and no longer.

mod cookies;
mod oidc;
mod sessions;

use super::access::Access;
use super::connections::Peer;
use crate::audit::Trace;
use crate::auth::{self, Presented};
use crate::caller::Caller;
use crate::error::{ApiError, shorten};
use crate::lane::Lane;
use crate::registry;
use crate::request::ApiResponse;
use axum::extract::Query;
use axum::http::request::Parts;
use axum::http::{Method, header};
use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use cookies::{Cookie, Jar};
use oidc::Oidc;
use serde_json::{Value, json};
use sessions::{Login, Session, Sessions, random_text};
use sordini_broker::Monitor;
use sordini_broker::audit::Outcome;
use sordini_broker::config::OidcSettings;
use sordini_client::error_chain;
use sordini_client::oauth::Refused;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The resource in audit events.
const RESOURCE: &str = "listener:HTTP";
/// Concurrent calls to the provider, for sign-ins and for renewals each.
const PROVIDER_THREADS: usize = 4;
/// The pause after a renewal that the provider has not answered.
const RENEWAL_BACKOFF: Duration = Duration::from_secs(3);
/// Escaped, this much text still fits a cookie.
const ERROR_BYTES_MAX: usize = 1000;

/// The sessions of a server, and the routes that open and close them.
pub struct SignIn {
    access: Arc<Access>,
    sessions: Sessions,
    oidc: Option<Arc<Oidc>>,
    instance: String,
    /// Anybody can start sign-ins, which must not delay renewals.
    exchanges: Lane,
    renewals: Lane,
}

impl SignIn {
    /// Without sessions.
    pub fn new(
        access: Arc<Access>,
        oidc: Option<OidcSettings>,
        monitor: &Monitor,
    ) -> anyhow::Result<SignIn> {
        Ok(SignIn {
            access,
            sessions: Sessions::default(),
            oidc: oidc.map(|it| Oidc::new(it, monitor.clone())).transpose()?.map(Arc::new),
            instance: random_text(6),
            exchanges: Lane::new("sign-ins", PROVIDER_THREADS, Arc::default()),
            renewals: Lane::new("token renewals", PROVIDER_THREADS, Arc::default()),
        })
    }

    /// Forgets expired sessions and logins.
    pub fn sweep(&self) {
        self.sessions.sweep(Instant::now());
        self.access.sweep();
    }

    /// The sender of a request whose path begins with `root`. A cookie counts only for the console
    /// and for reading the registry.
    pub async fn caller(&self, head: &Parts, root: &str, peer: Peer) -> Result<Caller, ApiError> {
        let is_covered =
            root == "console" || head.method == Method::GET && registry::ROOTS.contains(&root);
        let id = self.jar(head, peer).get(Cookie::Session).filter(|_| is_covered);
        let Some(id) = id else { return self.access.caller(&head.headers, peer.ip).await };
        auth::require_own_site(&head.headers)?;
        if let Some(session) = self.sessions.find(&id, Instant::now())
            && let Some(presented) = self.credentials(&session).await?
        {
            match self.access.verify(presented, peer.ip).await {
                Err(error) if error.code == 401 => {}
                verified => return verified.map(Caller::with_session),
            }
        }
        self.sessions.close(&id);
        Err(ApiError::new(401, "your session has ended; sign in again"))
    }

    /// Serves `/console/ROUTE` if it is one of the routes that need no session.
    pub async fn handle(
        &self,
        head: &Parts,
        route: &str,
        peer: Peer,
        trace: &Trace,
    ) -> Result<Option<Response>, ApiError> {
        let jar = self.jar(head, peer);
        let response = match (&head.method, route, &self.oidc) {
            (&Method::GET, "sign-in", _) => {
                let mut offer = self.access.methods(&head.headers);
                offer["oidc"] = json!(self.oidc.as_ref().and_then(|oidc| oidc.start_url()));
                offer["error"] = json!(jar.get(Cookie::Error));
                ([jar.set(Cookie::Error, "")], json_response(offer)).into_response()
            }
            (&Method::POST, "sign-in", _) => {
                // In the header, so that no body is read from a caller who is still unknown.
                let typed = Presented::of(&head.headers).ok_or_else(|| self.access.challenge())?;
                let id = self.open(&jar, Login::typed(typed), peer, trace).await?;
                ([jar.set(Cookie::Session, &id)], json_response(json!({}))).into_response()
            }
            (&Method::POST, "sign-out", _) => {
                self.close(&jar, trace);
                ([jar.set(Cookie::Session, "")], json_response(json!({}))).into_response()
            }
            (&Method::GET, "oidc-start", Some(oidc)) => {
                let (oidc, must_ask) = (oidc.clone(), head.uri.query() == Some("prompt=login"));
                let begin = move || oidc.begin(must_ask).map_err(provider_error);
                match self.exchanges.run(begin).await {
                    Ok((url, flow)) => redirect(&jar, &url, &[(Cookie::Flow, flow.as_str())]),
                    Err(error) => failure(&jar, error),
                }
            }
            (&Method::GET, "oidc-callback", Some(oidc)) => {
                match self.callback(oidc.clone(), head, peer, trace).await {
                    Ok(id) => {
                        redirect(&jar, "../", &[(Cookie::Session, id.as_str()), (Cookie::Flow, "")])
                    }
                    Err(error) => failure(&jar, error),
                }
            }
            _ => return Ok(None),
        };
        Ok(Some(response))
    }

    /// Completes a sign-in through the provider, and returns the session's ID.
    async fn callback(
        &self,
        oidc: Arc<Oidc>,
        head: &Parts,
        peer: Peer,
        trace: &Trace,
    ) -> Result<String, ApiError> {
        let jar = self.jar(head, peer);
        let report = |error: &ApiError| {
            let why = error.message.clone();
            trace.report(Outcome::LoginFailed, String::new(), RESOURCE.into(), why);
        };
        let query = Query::<BTreeMap<String, String>>::try_from_uri(&head.uri);
        let query = query.map(|Query(query)| query).unwrap_or_default();
        let grant = oidc.accept(&query, jar.get(Cookie::Flow).as_deref());
        let grant = grant.map_err(|why| ApiError::new(403, why.to_string())).inspect_err(report)?;
        let redeem = move || oidc.redeem(grant).map_err(provider_error);
        let tokens = self.exchanges.run(redeem).await.inspect_err(report)?;
        let token = tokens.access.clone();
        match self.open(&jar, Login::issued(tokens), peer, trace).await {
            Err(error) if error.code == 401 => {
                let cause = self.access.token_refusal(token).await?;
                Err(ApiError::new(403, format!("the broker refuses the provider's token: {cause}")))
            }
            opened => opened,
        }
    }

    /// Replaces the browser's session if the credentials are valid, and returns the new ID.
    async fn open(
        &self,
        jar: &Jar<'_>,
        login: Login,
        peer: Peer,
        trace: &Trace,
    ) -> Result<String, ApiError> {
        let principal = self.access.verify(login.presented.clone(), peer.ip).await?.principal();
        self.close(jar, trace);
        trace.report(Outcome::Accepted, principal.clone(), RESOURCE.into(), "signed in".into());
        Ok(self.sessions.open(principal, login, Instant::now()))
    }

    fn close(&self, jar: &Jar<'_>, trace: &Trace) {
        if let Some(session) = jar.get(Cookie::Session).and_then(|id| self.sessions.close(&id)) {
            let principal = session.principal.clone();
            trace.report(Outcome::Accepted, principal, RESOURCE.into(), "signed out".into());
        }
    }

    /// A session's credentials; `None` if they have expired for good. A token is renewed in the
    /// background, so that requests wait for the provider only once it has expired.
    async fn credentials(&self, session: &Arc<Session>) -> Result<Option<Presented>, ApiError> {
        let is_expired = session.login().is_expired();
        if let (Some(oidc), Ok(turn)) =
            (self.oidc.clone(), session.renewing.clone().try_lock_owned())
        {
            let due = session.login().due();
            if let Some(token) = due {
                let (session, lane) = (session.clone(), self.renewals.clone());
                let renew = move || {
                    let _turn = turn;
                    store_renewal(&session, oidc.refresh(token).map(Login::issued));
                    Ok(())
                };
                // A task of its own, or an aborted request would lose the rotated refresh token.
                tokio::spawn(async move { lane.run(renew).await });
            }
        }
        if is_expired {
            drop(session.renewing.lock().await);
        }
        let login = session.login().clone();
        match login.is_expired() && is_expired {
            false => Ok(Some(login.presented)),
            true if login.renewal.is_none() => Ok(None),
            true => {
                let why = "your token has expired, and the identity provider is unavailable; the \
                           session resumes when it is back";
                Err(ApiError::new(503, why))
            }
        }
    }

    fn jar<'a>(&'a self, head: &'a Parts, peer: Peer) -> Jar<'a> {
        let forwarded = head.headers.get("x-forwarded-proto");
        let is_secure = peer.is_tls
            || forwarded.is_some_and(|scheme| scheme.as_bytes().starts_with(b"https"))
            || self.oidc.as_ref().is_some_and(|oidc| oidc.is_secure());
        Jar { headers: &head.headers, instance: &self.instance, is_secure }
    }
}

/// A refusal ends the session at once, since the account may be disabled. An outage does not.
fn store_renewal(session: &Session, renewed: anyhow::Result<Login>) {
    let (mut login, now) = (session.login(), Instant::now());
    match renewed {
        Ok(next) => *login = next,
        Err(error) if error.is::<Refused>() => (login.expires_at, login.renewal) = (now, None),
        Err(error) => {
            tracing::warn!("cannot renew the token of a console session: {}", error_chain(&error));
            login.renewal.iter_mut().for_each(|(at, _)| *at = now + RENEWAL_BACKOFF);
        }
    }
}

fn provider_error(error: anyhow::Error) -> ApiError {
    ApiError::new(if error.is::<Refused>() { 403 } else { 502 }, error_chain(&error))
}

fn json_response(body: Value) -> Response {
    ApiResponse::Json(body).into_http(crate::console::KIND, &Arc::default())
}

fn redirect(jar: &Jar<'_>, url: &str, cookies: &[(Cookie, &str)]) -> Response {
    let cookies = Vec::from_iter(cookies.iter().map(|(cookie, value)| jar.set(*cookie, value)));
    let private = [(header::CACHE_CONTROL, "no-store"), (header::REFERRER_POLICY, "no-referrer")];
    (private, AppendHeaders(cookies), Redirect::to(url)).into_response()
}

/// Sends a browser to the sign-in page, which shows the error.
fn failure(jar: &Jar<'_>, error: ApiError) -> Response {
    if !auth::is_navigation(jar.headers) {
        return error.into_response();
    }
    let text = shorten(error.message, ERROR_BYTES_MAX);
    redirect(jar, "../#/sign-in", &[(Cookie::Error, text.as_str())])
}
