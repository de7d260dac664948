//! The web console: a static page, and its JSON API under `/console/`.
//!
//! | module | contents |
//! |---|---|
//! | [`assets`] | the files of the page |
//! | [`survey`] | Kafka calls to all nodes as the caller, with notes on what is missing |
//! | [`partitions`], [`position`], [`listing`] | what the views share |
//! | [`cluster`], [`topics`], [`groups`], [`acls`], [`records`] | the views |
//! | [`writes`] | creating topics and producing |
//! | [`status`], [`messages`] | `/state` and `/messages`, which show this node's view |

mod acls;
mod assets;
mod cluster;
mod groups;
mod listing;
mod messages;
mod partitions;
mod position;
mod records;
mod status;
mod survey;
mod topics;
mod writes;

use crate::caller::{CLUSTER, Kind, Operation};
use crate::context::{Context, await_start};
use crate::error::ApiError;
use crate::lag;
use crate::lane::Lane;
use crate::registry::Store;
use crate::request::{ApiRequest, ApiResponse};
use axum::http::Method;
use groups::history::History;
use serde_json::{Value, json};
use sordini_core::report::Row;
use std::sync::Arc;
use survey::Survey;

/// The first segments of its paths.
pub const ROOTS: [&str; 4] = ["", "console", "state", "messages"];
/// The content type of its responses.
pub const KIND: &str = "application/json";

/// The state of the console.
pub struct Console {
    context: Context,
    schemas: Arc<Store>,
    history: Arc<History>,
    /// Searches and changes take long, and must not delay the views.
    lane: Lane,
    scans: Lane,
    changes: Lane,
    /// Lets one report at a time wait for the event loop, so that a scrape is never far behind.
    reporting: tokio::sync::Mutex<()>,
}

impl Console {
    /// A console that decodes records with `schemas`. Must be called on the server's runtime.
    pub fn new(context: &Context, schemas: &Arc<Store>) -> Arc<Console> {
        Arc::new(Console {
            context: context.clone(),
            schemas: schemas.clone(),
            history: History::start(context),
            lane: context.lane("console requests", 4),
            scans: context.lane("record queries", 2),
            changes: context.lane("console changes", 2),
            reporting: Default::default(),
        })
    }

    /// Handles a request.
    pub async fn handle(self: &Arc<Console>, request: ApiRequest) -> Result<ApiResponse, ApiError> {
        let asset = |name| assets::find(name).ok_or_else(|| request.unknown());
        match (&request.method, &*request.segments_as_str()) {
            (&Method::GET, [""]) => asset("index.html"),
            (&Method::GET, ["console", "page", name]) => asset(name),
            (&Method::GET, ["console", "session"]) => Ok(self.session(&request).into()),
            (&Method::GET, ["console", "cluster"]) => self.overview(request).await,
            (&Method::GET, ["console", "records"]) => {
                self.require_messages(&request)?;
                self.run(&self.scans, request, |console, survey, request| {
                    records::read(survey, &console.schemas, &request.parameters()?)
                })
                .await
            }
            (&Method::GET, ["console", _]) => self.run(&self.lane, request, Console::view).await,
            (&Method::POST, ["console", _]) => {
                self.require_writes(&request)?;
                await_start(&self.context.monitor.status).await?;
                self.run(&self.changes, request, Console::change).await
            }
            (&Method::GET, ["state"]) => self.state(&request).await,
            (&Method::GET, ["messages"]) => self.messages(&request).await,
            _ => Err(request.unknown()),
        }
    }

    /// Runs a blocking handler, and adds to its response what is missing.
    async fn run(
        self: &Arc<Console>,
        lane: &Lane,
        request: ApiRequest,
        handler: impl FnOnce(&Console, &Survey, &ApiRequest) -> Result<Value, ApiError> + Send + 'static,
    ) -> Result<ApiResponse, ApiError> {
        let console = self.clone();
        lane.run(move || {
            let survey = Survey::new(&console.context, &request.caller);
            let response = handler(&console, &survey, &request)?;
            Ok(ApiResponse::Text(survey.finish(response).to_string()))
        })
        .await
    }

    fn view(&self, survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
        match &*request.path[1] {
            "topics" => topics::list(survey, &request.parameters()?),
            "topic" => topics::detail(survey, &request.parameters()?),
            "topic-rights" => topics::rights(survey, &request.parameters()?),
            "topic-configs" => topics::configs(survey, &request.parameters()?),
            "groups" => groups::list(survey, &request.parameters()?),
            "group" => groups::detail(survey, &request.parameters()?),
            "group-history" => self.history.of(survey, &request.parameters()?),
            "reassignments" => cluster::reassignments(survey, &request.parameters()?),
            "acls" => acls::list(survey, &request.parameters()?),
            "reset-preview" => {
                self.require_writes(request)?;
                groups::reset::preview(survey, &request.parameters()?)
            }
            _ => Err(request.unknown()),
        }
    }

    fn change(&self, survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
        match &*request.path[1] {
            "topics" => writes::create_topic(survey, request.body()?),
            "records" => writes::produce(survey, &self.schemas, request.body()?),
            "reset" => groups::reset::apply(survey, &request.body()?),
            _ => Err(request.unknown()),
        }
    }

    fn require_messages(&self, request: &ApiRequest) -> Result<(), ApiError> {
        if !self.context.messages {
            return Err(ApiError::new(403, "records are shown only with --http-messages"));
        }
        request.caller.require_login("read records")
    }

    fn require_writes(&self, request: &ApiRequest) -> Result<(), ApiError> {
        if !self.context.writes {
            return Err(ApiError::new(403, "the console makes changes only with --http-writes"));
        }
        request.caller.require_login("make changes")
    }

    fn session(&self, request: &ApiRequest) -> Value {
        json!({
            "user": request.caller.name(), "guest": request.caller.is_guest(),
            "messages": self.context.messages, "writes": self.context.writes,
            "node": self.context.monitor.local.node, "version": env!("CARGO_PKG_VERSION"),
        })
    }

    async fn overview(self: &Arc<Console>, request: ApiRequest) -> Result<ApiResponse, ApiError> {
        let turn = self.reporting.lock().await;
        let report = self.context.monitor.reports.request(false).await;
        drop(turn);
        let Some(Row::Broker(own)) = report.and_then(|report| report.rows().next().cloned()) else {
            return Err(ApiError::stopped());
        };
        self.run(&self.lane, request, move |_, survey, request| {
            cluster::overview(survey, &own, &request.parameters()?)
        })
        .await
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
        self.require_messages(request)?;
        let (caller, query) = (request.caller.clone(), request.parameters()?);
        await_start(&self.context.monitor.status).await?;
        let node = self.context.monitor.local.node;
        let records = self.scans.run(move || {
            let records = caller.with_cluster(|cluster| messages::read(cluster, node, &query));
            let records = Value::from(records.map_err(messages::failure)?);
            Ok(ApiResponse::Text(records.to_string()))
        });
        records.await
    }
}
