//! The routes that show what happened on a broker.

use super::{Brokers, HandlerResult};
use axum::Router;
use axum::extract::{Path, Query, State};
use axum::http::header;
use axum::response::IntoResponse;
use axum::routing::get;
use serde_json::json;

pub(super) fn routes() -> Router<Brokers> {
    Router::new().route("/v1/brokers/{name}/log", get(log))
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
) -> HandlerResult {
    let lines = brokers.find(&name)?.broker.history().log(after.unwrap_or(0));
    let lines = lines.iter().map(|line| json!(line).to_string() + "\n").collect::<String>();
    Ok(([(header::CONTENT_TYPE, "application/x-ndjson")], lines).into_response())
}
