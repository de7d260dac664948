//! The routes that show what happened on a broker.

mod records;

use super::{Brokers, HandlerResult, bad_request, blocking, json_response};
use axum::Router;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use serde::Deserialize;
use serde_json::json;

pub(super) fn routes() -> Router<Brokers> {
    Router::new()
        .route("/v1/brokers/{name}/log", get(log))
        .route("/v1/brokers/{name}/report", get(report))
        .route("/v1/brokers/{name}/timeline", get(timeline))
        .merge(records::routes())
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

#[derive(Deserialize)]
struct Position {
    after: Option<u64>,
    completed_after: Option<u64>,
}

/// The request log, one JSON object per line.
async fn log(
    State(brokers): State<Brokers>,
    Path(name): Path<String>,
    position: Result<Query<Position>, QueryRejection>,
) -> HandlerResult {
    let Query(position) = position.map_err(|why| bad_request(why.body_text()))?;
    let broker = brokers.find(&name)?.broker;
    blocking(move || {
        let entries = match (position.after, position.completed_after) {
            (Some(_), Some(_)) => anyhow::bail!("give after or completed_after, not both"),
            (None, Some(completion)) => broker.completed_log(completion),
            (line, None) => broker.log(line.unwrap_or(0)),
        };
        let mut lines = Vec::new();
        for entry in entries {
            serde_json::to_writer(&mut lines, &entry)?;
            lines.push(b'\n');
        }
        Ok(([(header::CONTENT_TYPE, "application/x-ndjson")], lines).into_response())
    })
    .await
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    Json,
    Text,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReportQuery {
    format: Option<Format>,
}

async fn report(
    State(brokers): State<Brokers>,
    Path(name): Path<String>,
    query: Result<Query<ReportQuery>, QueryRejection>,
) -> HandlerResult {
    let Query(ReportQuery { format }) = query.map_err(|why| bad_request(why.body_text()))?;
    let broker = brokers.find(&name)?.broker;
    let report = blocking(move || Ok(broker.report())).await?;
    Ok(match format {
        Some(Format::Text) => {
            ([(header::X_CONTENT_TYPE_OPTIONS, "nosniff")], report.text).into_response()
        }
        Some(Format::Json) | None => json_response(StatusCode::OK, &json!(report)),
    })
}

async fn timeline(State(brokers): State<Brokers>, Path(name): Path<String>) -> HandlerResult {
    let broker = brokers.find(&name)?.broker;
    let page = blocking(move || Ok(broker.timeline())).await?;
    // The page has the rest of its policy inside, since it is also saved as a file.
    let headers = [
        (header::CONTENT_SECURITY_POLICY, "frame-ancestors 'none'"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    Ok((headers, Html(page)).into_response())
}
