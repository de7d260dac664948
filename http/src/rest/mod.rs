//! A REST proxy with Confluent's API.
//!
//! | module | contents |
//! |---|---|
//! | [`v2`] | topics and producing |
//! | [`consumer`] | the consumer instances of v2 |
//! | [`v3`] | clusters, topics, configs and producing |
//! | [`records`] | partitioning and writing records |
//! | [`embedded`] | keys and values as JSON |

mod consumer;
mod embedded;
mod records;
mod v2;
mod v3;

use crate::caller::{Caller, FORBIDDEN, TooManyClients};
use crate::context::Context;
use crate::error::ApiError;
use crate::lane::Lane;
use crate::registry::Store;
use crate::request::{ApiRequest, ApiResponse};
use anyhow::Result;
use axum::http::Method;
use consumer::Consumers;
use sordini_client::error_chain;
use sordini_client::{BrokerError, Cluster};
use sordini_wire::error::ErrorCode;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The first segments of its paths.
pub const ROOTS: [&str; 4] = ["topics", "brokers", "consumers", "v3"];

/// The content type of responses without records.
pub const KIND: &str = "application/vnd.kafka.v2+json";

/// Confluent's error codes.
const TOPIC_UNKNOWN: u32 = 40401;
const PARTITION_UNKNOWN: u32 = 40402;
const INSTANCE_UNKNOWN: u32 = 40403;
const FORMAT_MISMATCH: u32 = 40601;
const ALREADY_SUBSCRIBED: u32 = 40901;
const INSTANCE_EXISTS: u32 = 40902;
const ILLEGAL_STATE: u32 = 40903;
const KEY_SCHEMA_MISSING: u32 = 42201;
const VALUE_SCHEMA_MISSING: u32 = 42202;
const CONVERSION_FAILED: u32 = 42203;
const INVALID_SETTING: u32 = 42204;
const KAFKA_FAILED: u32 = 50002;

/// The state of the REST proxy.
pub struct Proxy {
    context: Context,
    schemas: Arc<Store>,
    consumers: Consumers,
    producers: records::Producers,
    /// Producers may wait long for a leader, and must not delay the other requests.
    produce_lane: Lane,
    admin_lane: Lane,
    /// Serializes conversions of keys and values, which can take many times their size in memory.
    converting: Mutex<()>,
}

impl Proxy {
    /// A proxy without consumers. Must be called on the server's runtime.
    pub fn new(context: &Context, schemas: &Arc<Store>) -> Arc<Proxy> {
        Arc::new(Proxy {
            context: context.clone(),
            schemas: schemas.clone(),
            consumers: Consumers::new(context),
            producers: records::Producers::default(),
            produce_lane: context.lane("produce requests", 24),
            admin_lane: context.lane("REST requests", 8),
            converting: Mutex::default(),
        })
    }

    /// Deletes all consumer instances for good, as the node stops.
    pub async fn close_consumers(&self) {
        self.consumers.close().await;
    }

    /// Handles a request.
    pub async fn handle(self: &Arc<Proxy>, request: ApiRequest) -> Result<ApiResponse, ApiError> {
        if request.path[0] == "consumers" {
            return consumer::handle(self, request).await;
        }
        let produces = match *request.segments_as_str() {
            ["topics", ..] => request.method == Method::POST,
            ["v3", .., "records" | "records:batch"] => true,
            _ => false,
        };
        let lane = if produces { &self.produce_lane } else { &self.admin_lane };
        let proxy = self.clone();
        let response = lane.run(move || match &*request.segments_as_str() {
            ["v3", path @ ..] => v3::handle(&proxy, &request, path),
            path => v2::handle(&proxy, &request, path),
        });
        response.await
    }
}

/// Runs `work` once with a Kafka client of the caller.
fn with_cluster<T>(
    caller: &Caller,
    work: impl FnOnce(&mut Cluster) -> Result<T>,
) -> Result<T, ApiError> {
    caller.with_cluster(work).map_err(|error| to_api_error(&error))
}

/// Maps a client error to Confluent's codes.
fn to_api_error(error: &anyhow::Error) -> ApiError {
    let code = match error.downcast_ref::<BrokerError>().map(|error| error.code) {
        Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::INVALID_TOPIC_EXCEPTION) => {
            TOPIC_UNKNOWN
        }
        Some(
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::GROUP_AUTHORIZATION_FAILED
            | ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ) => FORBIDDEN,
        None if error.is::<TooManyClients>() => 503,
        Some(ErrorCode::TOPIC_ALREADY_EXISTS | ErrorCode::INVALID_CONFIG) => 40002,
        Some(code) if !code.is_retriable() => 40002,
        _ => KAFKA_FAILED,
    };
    ApiError::new(code, error_chain(error))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
