//! The web console.

mod messages;
mod status;

use crate::caller::{CLUSTER, Kind, Operation};
use crate::context::Context;
use crate::error::ApiError;
use crate::lag;
use crate::lane::Lane;
use crate::registry::Store;
use crate::request::{ApiRequest, ApiResponse};
use axum::http::Method;
use serde_json::Value;
use sordini_client::error_chain;
use std::sync::Arc;

/// The first segments of its paths.
pub const ROOTS: [&str; 6] = ["", "page.css", "page.js", "console", "state", "messages"];
/// The content type of its responses.
pub const KIND: &str = "application/json";

/// The state of the console.
pub struct Console {
    context: Context,
    lane: Lane,
    /// Lets one report at a time wait for the event loop, so that a scrape is never far behind.
    reporting: tokio::sync::Mutex<()>,
}

impl Console {
    /// A console that decodes records with `_schemas`.
    pub fn new(context: &Context, _schemas: &Arc<Store>) -> Arc<Console> {
        let lane = context.lane("console requests", 8);
        Arc::new(Console { context: context.clone(), lane, reporting: Default::default() })
    }

    /// Handles a request.
    pub async fn handle(self: &Arc<Console>, request: ApiRequest) -> Result<ApiResponse, ApiError> {
        let file = |kind, text| Ok(ApiResponse::File(kind, text));
        match (&request.method, &*request.segments_as_str()) {
            (&Method::GET, [""]) => file("text/html", include_str!("page/index.html")),
            (&Method::GET, ["page.css"]) => file("text/css", include_str!("page/page.css")),
            (&Method::GET, ["page.js"]) => file("text/javascript", include_str!("page/page.js")),
            (&Method::GET, ["state"]) => self.state(&request).await,
            (&Method::GET, ["messages"]) => self.messages(&request).await,
            _ => Err(request.unknown()),
        }
    }

    async fn state(&self, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
        let (caller, context) = (request.caller.clone(), self.context.clone());
        self.lane.run(move || caller.require(Operation::Describe, Kind::Cluster, CLUSTER)).await?;
        let turn = self.reporting.lock().await;
        let mut report =
            context.monitor.reports.request(true).await.ok_or_else(ApiError::stopped)?;
        drop(turn);
        let state = self.lane.run(move || {
            lag::complete(&mut report, &context.monitor.local);
            Ok(status::state(&report, &context.monitor.status.get(), context.messages).into())
        });
        state.await
    }

    async fn messages(&self, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
        if !self.context.messages {
            return Err(ApiError::new(403, "records are shown only with --http-messages"));
        }
        request.caller.require_login("read records")?;
        let (caller, query) = (request.caller.clone(), request.parameters()?);
        let node = self.context.monitor.local.node;
        let records = self.lane.run(move || {
            let records = caller.with_cluster(|cluster| messages::read(cluster, node, &query));
            records.map_err(|error| ApiError::new(400, error_chain(&error)))
        });
        Ok(Value::from(records.await?).into())
    }
}
