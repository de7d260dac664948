//! The web console: a static page, and its JSON API under `/console/`.
//!
//! | module | contents |
//! |---|---|
//! | [`assets`] | the files of the page |
//! | [`session`] | who the caller is, and which views to offer |
//! | [`survey`] | Kafka calls to all nodes as the caller, with notes on what is missing |
//! | [`partitions`], [`log_dirs`], [`position`], [`listing`], [`mod@format`] | what views share |
//! | [`cluster`], [`broker`], [`reassignments`], [`rates`] | the views of the cluster |
//! | [`balance`] | the nodes' load, and the controller's plan |
//! | [`mirrors`] | the copies of other clusters' topics |
//! | [`topics`], [`records`], [`groups`], [`transactions`], [`configs`], [`acls`] | the others |
//! | [`writes`] | creating topics and producing |
//! | [`admin`] | the changes that need `--http-admin`, and the views of users and quotas |
//! | [`status`], [`messages`] | `/state` and `/messages`, which show this node's view |

mod acls;
mod admin;
mod assets;
mod balance;
mod broker;
mod cluster;
mod configs;
mod format;
mod groups;
mod listing;
mod log_dirs;
mod messages;
mod mirrors;
mod partitions;
mod position;
mod rates;
mod reassignments;
mod records;
mod session;
mod status;
mod survey;
mod topics;
mod transactions;
mod writes;

use crate::caller::{CLUSTER, Kind, Operation};
use crate::context::{Context, await_start};
use crate::error::ApiError;
use crate::lag;
use crate::lane::Lane;
use crate::registry::Registry;
use crate::request::{ApiRequest, ApiResponse};
use axum::http::Method;
use axum::http::request::Parts;
use groups::history::History;
use rates::Rates;
use serde_json::{Value, json};
use sordini_core::report::Row;
use std::sync::Arc;
use survey::Survey;

/// The first segments of its paths.
pub const ROOTS: [&str; 4] = ["", "console", "state", "messages"];
/// The content type of its responses.
pub const KIND: &str = "application/json";
/// The most JSON values in an administrative change; a partition takes three.
const VALUES_MAX: usize = 100_000;

/// The state of the console.
pub struct Console {
    context: Context,
    registry: Arc<Registry>,
    history: Arc<History>,
    rates: Arc<Rates>,
    /// Searches and changes take long, and must not delay the views.
    lane: Lane,
    scans: Lane,
    changes: Lane,
    /// Lets one report at a time wait for the event loop, so that a scrape is never far behind.
    reporting: tokio::sync::Mutex<()>,
}

impl Console {
    /// A console that decodes records with `registry`. Must be called on the server's runtime.
    pub fn new(context: &Context, registry: &Arc<Registry>) -> Arc<Console> {
        Arc::new(Console {
            context: context.clone(),
            registry: registry.clone(),
            history: History::start(context),
            rates: Rates::start(context),
            lane: context.lane("console requests", 4),
            scans: context.lane("record queries", 2),
            changes: context.lane("console changes", 2),
            reporting: Default::default(),
        })
    }

    /// Handles a request.
    pub async fn handle(self: &Arc<Console>, request: ApiRequest) -> Result<ApiResponse, ApiError> {
        match (&request.method, &*request.segments_as_str()) {
            (&Method::GET, [""]) if wants_json(&request) => Ok(json!({}).into()),
            (&Method::GET, [""]) => assets::find("index.html").ok_or_else(|| request.unknown()),
            (&Method::GET, ["console", "audit"]) => {
                self.run(&self.scans, request, |console, survey, request| {
                    records::audit::events(survey, console.registry.store(), request.parameters()?)
                })
                .await
            }
            (&Method::GET, ["console", "cluster"]) => self.overview(request).await,
            (&Method::GET, ["console", "records"]) => {
                self.require_messages(&request)?;
                self.run(&self.scans, request, |console, survey, request| {
                    records::read(survey, console.registry.store(), &request.parameters()?)
                })
                .await
            }
            (&Method::GET, ["console", "download"]) => {
                self.require_messages(&request)?;
                self.run(&self.scans, request, |_, survey, request| {
                    records::download::read(survey, &request.parameters()?)
                })
                .await
            }
            (&Method::GET, ["console", _]) => self.run(&self.lane, request, Console::view).await,
            (&Method::POST, ["console", _]) => {
                match admin::find(&request.path[1]) {
                    Some(_) => self.require_admin(&request)?,
                    None => self.require_writes(&request)?,
                }
                await_start(&self.context.monitor.status).await?;
                self.run(&self.changes, request, Console::change).await
            }
            (&Method::POST | &Method::PUT | &Method::DELETE, ["console", "registry", _, ..]) => {
                self.change_schemas(request).await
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
            "session" => session::describe(survey),
            "topics" => topics::list(survey, &self.rates, &request.parameters()?),
            "topic" => topics::detail(survey, &request.parameters()?),
            "topic-rights" => topics::rights(survey, &request.parameters()?),
            "topic-configs" => configs::of_topic(survey, &request.parameters()?),
            "topic-transactions" => transactions::of_topic(survey, &request.parameters()?),
            "transactions" => transactions::list(survey, &request.parameters()?),
            "broker" => broker::disk(survey, &request.parameters()?),
            "broker-configs" => configs::of_broker(survey, &request.parameters()?),
            "rates" => self.rates.history(survey, &request.parameters()?),
            "group-configs" => configs::of_group(survey, &request.parameters()?),
            "groups" => groups::list(survey, &request.parameters()?),
            "group" => groups::detail(survey, &request.parameters()?),
            "group-history" => self.history.of(survey, &request.parameters()?),
            "reassignments" => reassignments::list(survey, &request.parameters()?),
            "balance" => balance::view(survey, &request.parameters()?),
            "mirrors" => mirrors::view(survey, &request.parameters()?),
            "acls" => acls::list(survey, &request.parameters()?),
            "topic-acls" => acls::of_topic(survey, request.parameters()?),
            "users" => admin::users::list(survey, &request.parameters()?),
            "quotas" => admin::quotas::list(survey, &request.parameters()?),
            "delete-records-preview" => {
                self.require_admin(request)?;
                admin::records::preview(survey, &request.parameters()?)
            }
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
            "records" => writes::produce(survey, self.registry.store(), request.body()?),
            "reset" => groups::reset::apply(survey, &request.body()?),
            other => {
                let handler = admin::find(other).ok_or_else(|| request.unknown())?;
                request.limit_values(VALUES_MAX)?;
                handler(survey, request)
            }
        }
    }

    /// Passes a request on to the registry, whose own routes refuse changes from browsers.
    async fn change_schemas(&self, mut request: ApiRequest) -> Result<ApiResponse, ApiError> {
        self.require_admin(&request)?;
        await_start(&self.context.monitor.status).await?;
        request.path.drain(..2);
        self.registry.handle(request).await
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

    fn require_admin(&self, request: &ApiRequest) -> Result<(), ApiError> {
        if !self.context.admin {
            return Err(ApiError::new(403, "the console makes this change only with --http-admin"));
        }
        request.caller.require_login("make changes")
    }

    async fn overview(self: &Arc<Console>, request: ApiRequest) -> Result<ApiResponse, ApiError> {
        let turn = self.reporting.lock().await;
        let report = self.context.monitor.reports.request(false).await;
        drop(turn);
        let Some(Row::Broker(own)) = report.and_then(|report| report.rows().next().cloned()) else {
            return Err(ApiError::stopped());
        };
        self.run(&self.lane, request, move |console, survey, request| {
            cluster::overview(survey, &own, &console.rates, &request.parameters()?)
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

/// The file of the page that a request asks for. It needs no credentials, since it holds no data,
/// and has the sign-in form. Programs that probe `/` are still challenged.
pub fn public_file(head: &Parts, path: &[String]) -> Option<ApiResponse> {
    let is_read = [Method::GET, Method::HEAD].contains(&head.method);
    match Vec::from_iter(path.iter().map(String::as_str))[..] {
        [""] if is_read && crate::auth::is_navigation(&head.headers) => assets::find("index.html"),
        ["console", "page", name] if is_read => assets::find(name),
        _ => None,
    }
}

/// Whether a client of the registry or the REST proxy probes the root, and not a browser.
fn wants_json(request: &ApiRequest) -> bool {
    let accept = request.header("accept").to_ascii_lowercase();
    accept.contains("json") && !accept.contains("html")
}
