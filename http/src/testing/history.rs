//! The routes that show what happened on a broker.

mod records;

use super::{Brokers, HandlerResult};
use axum::Router;
use axum::extract::{Path, Query, Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use serde_json::json;

pub(super) fn routes() -> Router<Brokers> {
    Router::new().route("/v1/brokers/{name}/log", get(log)).merge(records::routes())
}

/// Makes a browser ask for the token, as a password, when it opens a timeline without one.
pub(super) async fn challenge(request: Request, next: Next) -> Response {
    let is_page = request.method() == Method::GET && request.uri().path().ends_with("/timeline");
    let mut response = next.run(request).await;
    if is_page && response.status() == StatusCode::UNAUTHORIZED {
        let basic = HeaderValue::from_static(r#"Basic realm="sordini test", charset="UTF-8""#);
        response.headers_mut().insert(header::WWW_AUTHENTICATE, basic);
    }
    response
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
