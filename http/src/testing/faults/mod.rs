//! The routes that inject, show and remove faults.

mod applications;

use super::{Brokers, HandlerResult, TestApiError, bad_request, json_response, read};
use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::get;
use serde_json::{Value, json};
use sordini_broker::testing::{Fault, parse_duration};
use std::time::Duration;

/// How long a request may wait for a hit or a restart.
const WAIT_MAX: Duration = Duration::from_secs(600);

pub(super) fn routes() -> Router<Brokers> {
    Router::new()
        .route("/v1/brokers/{name}/faults", get(faults).post(fault).delete(delete_faults))
        .route("/v1/brokers/{name}/faults/{number}", get(hits).delete(delete_fault))
        .merge(applications::routes())
}

fn described(number: u64, fault: &Fault, hits: u64) -> Value {
    json!({ "number": number, "fault": fault, "hits": hits })
}

async fn faults(State(brokers): State<Brokers>, Path(name): Path<String>) -> HandlerResult {
    let all = brokers.find(&name)?.broker.faults().faults();
    let all = all.iter().map(|(number, fault, hits)| described(*number, fault, *hits));
    Ok(json_response(StatusCode::OK, &json!({ "faults": all.collect::<Vec<_>>() })))
}

async fn fault(
    State(brokers): State<Brokers>,
    Path(name): Path<String>,
    body: Bytes,
) -> HandlerResult {
    let number = brokers.find(&name)?.broker.faults().inject(read(&body)?).map_err(bad_request)?;
    let url = brokers.url(&format!("{name}/faults/{number}"));
    Ok(json_response(StatusCode::CREATED, &json!({ "url": url })))
}

async fn delete_faults(State(brokers): State<Brokers>, Path(name): Path<String>) -> HandlerResult {
    brokers.find(&name)?.broker.faults().cancel(None);
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn no_fault(number: u64) -> TestApiError {
    TestApiError(StatusCode::NOT_FOUND, format!("unknown fault {number}"))
}

async fn delete_fault(
    State(brokers): State<Brokers>,
    Path((name, number)): Path<(String, u64)>,
) -> HandlerResult {
    match brokers.find(&name)?.broker.faults().cancel(Some(number)) {
        true => Ok(StatusCode::NO_CONTENT.into_response()),
        false => Err(no_fault(number)),
    }
}

#[derive(serde::Deserialize)]
struct Wait {
    wait: Option<String>,
}

impl Wait {
    fn duration(&self) -> Result<Duration, TestApiError> {
        let wait = self.wait.as_deref().map(parse_duration).transpose().map_err(bad_request)?;
        Ok(wait.unwrap_or_default().min(WAIT_MAX))
    }
}

/// A fault and its hit count. With `?wait=10s`, waits that long for the first hit.
async fn hits(
    State(brokers): State<Brokers>,
    Path((name, number)): Path<(String, u64)>,
    Query(wait): Query<Wait>,
) -> HandlerResult {
    let wait = wait.duration()?;
    // The broker may be deleted during the wait.
    let registry = brokers.find(&name)?.broker.faults().clone();
    let mut changes = registry.watch();
    let hit = changes.wait_for(|_| registry.fault(number).is_none_or(|(_, hits)| hits > 0));
    let _ = tokio::time::timeout(wait, hit).await;
    let (fault, hits) = registry.fault(number).ok_or_else(|| no_fault(number))?;
    Ok(json_response(StatusCode::OK, &described(number, &fault, hits)))
}
