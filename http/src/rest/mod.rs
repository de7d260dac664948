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

use crate::error::ApiError;
use crate::registry::Store;
use crate::request::{ApiRequest, ApiResponse};
use anyhow::Result;
use consumer::Consumers;
use sordini_client::error_chain;
use sordini_client::is_disconnected;
use sordini_client::{BrokerError, Cluster, LocalBroker, Security};
use sordini_wire::error::ErrorCode;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The first segments of its paths.
pub const ROOTS: [&str; 4] = ["topics", "brokers", "consumers", "v3"];

/// The content type of responses without records.
pub const KIND: &str = "application/vnd.kafka.v2+json";

/// The size of the connection pool and its idle time; the broker closes idle connections.
const POOL_SIZE: usize = 4;
const POOL_IDLE_MAX: Duration = Duration::from_secs(30);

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
    local: LocalBroker,
    security: Security,
    schemas: Arc<Store>,
    pool: Mutex<Vec<(Instant, Cluster)>>,
    consumers: Consumers,
    /// Serializes conversions of keys and values, which can take many times their size in memory.
    converting: Mutex<()>,
}

impl Proxy {
    /// A proxy without connections or consumers.
    pub fn new(local: LocalBroker, security: Security, schemas: Arc<Store>) -> Arc<Proxy> {
        let (pool, consumers, converting) = Default::default();
        Arc::new(Proxy { local, security, schemas, pool, consumers, converting })
    }

    /// Handles a request.
    pub fn handle(self: &Arc<Proxy>, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
        let path: Vec<&str> = request.path.iter().map(String::as_str).collect();
        match *path {
            ["v3", ref path @ ..] => v3::handle(self, request, path),
            ["consumers", ref path @ ..] => consumer::handle(self, request, path),
            _ => v2::handle(self, request, &path),
        }
    }

    /// Runs `work` with a pooled client.
    fn with_cluster<T>(&self, work: impl FnOnce(&mut Cluster) -> Result<T>) -> Result<T, ApiError> {
        let pool = {
            let mut pool = lock(&self.pool);
            pool.retain(|(since, _)| since.elapsed() < POOL_IDLE_MAX);
            pool.pop()
        };
        let mut cluster = match pool {
            Some((_, cluster)) => cluster,
            None => Cluster::local(&self.local, self.security.clone())?,
        };
        let done = work(&mut cluster);
        let is_reusable = done.as_ref().err().is_none_or(|error| !is_disconnected(error));
        let mut pool = lock(&self.pool);
        if is_reusable && pool.len() < POOL_SIZE {
            pool.push((Instant::now(), cluster));
        }
        done.map_err(|error| to_api_error(&error))
    }
}

/// Maps a client error to Confluent's codes.
fn to_api_error(error: &anyhow::Error) -> ApiError {
    let code = match error.downcast_ref::<BrokerError>().map(|error| error.code) {
        Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::INVALID_TOPIC_EXCEPTION) => {
            TOPIC_UNKNOWN
        }
        Some(ErrorCode::TOPIC_ALREADY_EXISTS | ErrorCode::INVALID_CONFIG) => 40002,
        Some(code) if !code.is_retriable() => 40002,
        _ => KAFKA_FAILED,
    };
    ApiError::new(code, error_chain(error))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
