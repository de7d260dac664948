//! The registry's HTTP API.
//!
//! A request is first tried from memory. Only if it needs a worker, and then only if it must write,
//! does it move on to the next lane. So no read waits behind schema work, and no lookup behind a
//! write.

mod accept;
mod read;
mod route;
mod submit;
mod write;

pub use accept::negotiate;

use super::operations::{DEFERRED, Languages, NoWorkers};
use super::state::State;
use super::store::{Patience, Snapshot};
use super::{INVALID_SCHEMA, Session, Store};
use crate::context::Context;
use crate::error::ApiError;
use crate::lane::Lane;
use crate::request::{ApiRequest, ApiResponse};
use route::{Call, Route};
use std::sync::Arc;

/// The first segments of its paths.
pub const ROOTS: [&str; 6] = ["subjects", "schemas", "config", "mode", "compatibility", "contexts"];
/// The default content type of its responses.
pub const KIND: &str = "application/vnd.schemaregistry.v1+json";

/// The registry's HTTP API.
pub struct Registry {
    store: Arc<Store>,
    reads: Lane,
    schema_work: Lane,
    writes: Lane,
}

/// What a request is answered from.
struct Scene<'a> {
    call: &'a Call,
    languages: &'a dyn Languages,
    state: &'a State,
    is_current: bool,
}

/// A response, or `None` if the request must write.
type Answer = Result<Option<ApiResponse>, ApiError>;

impl Registry {
    /// A registry that starts to read its topic.
    pub fn new(context: &Context) -> Arc<Registry> {
        Arc::new(Registry {
            store: Arc::new(Store::new(context.operator.clone())),
            reads: context.lane("registry reads", 4),
            schema_work: context.lane("schema checks", 8),
            writes: context.lane("registry changes", 4),
        })
    }

    /// Its state, for the REST proxy and the console.
    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    /// Handles a request.
    pub async fn handle(&self, request: ApiRequest) -> Result<ApiResponse, ApiError> {
        let kind = negotiate(request.header("accept")).unwrap_or_else(|| {
            request.disregard_accept();
            KIND
        });
        let call = self.reads.run(move || Call::authorize(request).map(Arc::new)).await?;
        Ok(match self.serve(call).await.map_err(with_phrase)? {
            ApiResponse::Json(value) => ApiResponse::Kind(kind, value.to_string()),
            ApiResponse::Text(text) => ApiResponse::Kind(kind, text),
            other => other,
        })
    }

    async fn serve(&self, call: Arc<Call>) -> Result<ApiResponse, ApiError> {
        if !matches!(call.route, Route::Change(_))
            && let Some(response) = self.query(&call).await?
        {
            return Ok(response);
        }
        let store = self.store.clone();
        self.writes.run(move || write::serve(&store, &call)).await
    }

    /// Like [`Store::read`], without holding a thread while it waits.
    async fn query(&self, call: &Arc<Call>) -> Answer {
        let snapshot = self.store.snapshot(Patience::Known).await;
        if snapshot.state().is_some() {
            match self.attempt(call, &snapshot).await {
                Err(error) if !snapshot.is_current() && error.status().is_client_error() => {}
                answer => return answer,
            }
        }
        let snapshot = self.store.snapshot(Patience::Unknown).await;
        snapshot.clone().current()?;
        self.attempt(call, &snapshot).await
    }

    async fn attempt(&self, call: &Arc<Call>, snapshot: &Snapshot) -> Answer {
        let (state, is_current) =
            (snapshot.state().cloned().unwrap_or_default(), snapshot.is_current());
        let (call, caller) = (call.clone(), call.request.caller.clone());
        let answer = move |languages: &dyn Languages| {
            let scene = Scene { call: &call, languages, state: &state, is_current };
            match &call.route {
                Route::Read(read) => scene.read(read).map(Some),
                Route::Submit(subject, purpose) => scene.submit(subject, purpose),
                Route::Change(_) => Ok(None),
            }
        };
        let (from_memory, store) = (answer.clone(), self.store.clone());
        match self.reads.run(move || from_memory(&NoWorkers)).await {
            Err(error) if error.code == DEFERRED => {
                self.schema_work.run(move || answer(&Session::new(&store, &caller))).await
            }
            answer => answer,
        }
    }
}

/// Begins the message for an invalid schema with the phrase that clients look for.
fn with_phrase(error: ApiError) -> ApiError {
    if error.code != INVALID_SCHEMA || error.message.starts_with("Invalid schema") {
        return error;
    }
    let why = error.message.strip_prefix("invalid schema: ").unwrap_or(&error.message);
    ApiError::new(INVALID_SCHEMA, format!("Invalid schema: {why}"))
}
