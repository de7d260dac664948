//! The routes through which a test restarts its application when a `restart` fault hits.

use super::Wait;
use crate::testing::{Brokers, HandlerResult, TestApiError, bad_request, json_response, read};
use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::{delete, get, post};
use serde_json::json;
use sordini_broker::testing::parse_duration;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How often a waiting request checks that its broker still exists.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

pub(super) fn routes() -> Router<Brokers> {
    let at = |path: &str| format!("/v1/brokers/{{name}}/applications{path}");
    Router::new()
        .route(&at(""), post(register))
        .route(&at("/{application}"), delete(remove))
        .route(&at("/{application}/restart"), get(next_restart))
        .route(&at("/{application}/restarts/{number}"), delete(confirm))
}

#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct Registration {
    /// The pattern of its client IDs; all by default.
    client: Option<String>,
    /// How long a restart may take.
    timeout: Option<String>,
}

fn not_found(what: &str, number: u64) -> TestApiError {
    TestApiError(StatusCode::NOT_FOUND, format!("unknown {what} {number}"))
}

async fn register(
    State(brokers): State<Brokers>,
    Path(name): Path<String>,
    body: Bytes,
) -> HandlerResult {
    let Registration { client, timeout } = read(&body)?;
    let timeout = timeout.as_deref().map(parse_duration).transpose().map_err(bad_request)?;
    let registry = brokers.find(&name)?.broker.faults().clone();
    let number = registry.applications().register(client.as_deref().unwrap_or("*"), timeout);
    let url = brokers.url(&format!("{name}/applications/{}", number.map_err(bad_request)?));
    Ok(json_response(StatusCode::CREATED, &json!({ "url": url })))
}

async fn remove(
    State(brokers): State<Brokers>,
    Path((name, application)): Path<(String, u64)>,
) -> HandlerResult {
    match brokers.find(&name)?.broker.faults().applications().remove(application) {
        true => Ok(StatusCode::NO_CONTENT.into_response()),
        false => Err(not_found("application", application)),
    }
}

/// The restart that is due. With `?wait=10s`, waits that long for one.
async fn next_restart(
    State(brokers): State<Brokers>,
    Path((name, application)): Path<(String, u64)>,
    Query(wait): Query<Wait>,
) -> HandlerResult {
    let deadline = Instant::now() + wait.duration()?;
    loop {
        // The broker may have been deleted or reset meanwhile.
        let registry = brokers.find(&name)?.broker.faults().clone();
        let applications = registry.applications();
        let mut changes = applications.watch();
        if let Some(restart) = applications.pending(application) {
            let path = format!("{name}/applications/{application}/restarts/{}", restart.number);
            let mut shown = json!(restart);
            shown["url"] = brokers.url(&path).into();
            return Ok(json_response(StatusCode::OK, &shown));
        }
        if !applications.contains(application) {
            return Err(not_found("application", application));
        }
        if Instant::now() >= deadline {
            return Ok(StatusCode::NO_CONTENT.into_response());
        }
        let _ = timeout_at(deadline.min(Instant::now() + CHECK_INTERVAL), changes.changed()).await;
    }
}

async fn confirm(
    State(brokers): State<Brokers>,
    Path((name, application, number)): Path<(String, u64, u64)>,
) -> HandlerResult {
    match brokers.find(&name)?.broker.faults().applications().confirm(application, number) {
        true => Ok(StatusCode::NO_CONTENT.into_response()),
        false => Err(not_found("restart", number)),
    }
}
