//! `--http-rest`: records over HTTP, for those who have no client of Kafka's. It speaks the API of
//! Confluent's REST proxy.
//!
//! | module | what |
//! |---|---|
//! | [`v2`] | topics, records, and consumers that are remembered between requests |
//! | [`v3`] | clusters, topics, their settings, and records |
//! | [`consumer`] | such a consumer |
//! | [`records`] | records on their way into a topic |
//! | [`embedded`] | keys and values as JSON |

mod consumer;
mod embedded;
mod records;
mod v2;
mod v3;

use crate::http::refused::Refused;
use crate::http::request::{Answer, Asked};
use crate::output::story;
use crate::schemas::Store;
use anyhow::Result;
use consumer::Consumers;
use sordini_client::is_disconnected;
use sordini_client::{BrokerError, Cluster, LocalBroker, Security};
use sordini_wire::error::ErrorCode;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// What its paths begin with.
pub const ROOTS: [&str; 4] = ["topics", "brokers", "consumers", "v3"];

/// What its answers are, unless they hold records.
pub const KIND: &str = "application/vnd.kafka.v2+json";

/// Connections that are kept for the next request, and for how long: the broker closes idle ones.
const SPARE_MAX: usize = 4;
const SPARE_FOR: Duration = Duration::from_secs(30);

/// Confluent's numbers for why something is refused.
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

/// See the module.
pub struct Proxy {
    own: LocalBroker,
    security: Security,
    schemas: Arc<Store>,
    spare: Mutex<Vec<(Instant, Cluster)>>,
    consumers: Consumers,
    /// One at a time turns keys and values into JSON or back, which can take many times their bytes.
    converting: Mutex<()>,
}

impl Proxy {
    /// Nobody has asked yet.
    pub fn new(own: LocalBroker, security: Security, schemas: Arc<Store>) -> Arc<Proxy> {
        let (spare, consumers, converting) = Default::default();
        Arc::new(Proxy { own, security, schemas, spare, consumers, converting })
    }

    /// Answers a request.
    pub fn answer(self: &Arc<Proxy>, asked: &Asked) -> Result<Answer, Refused> {
        let path: Vec<&str> = asked.path.iter().map(String::as_str).collect();
        match *path {
            ["v3", ref path @ ..] => v3::answer(self, asked, path),
            ["consumers", ref path @ ..] => consumer::answer(self, asked, path),
            _ => v2::answer(self, asked, &path),
        }
    }

    /// Does something with the cluster.
    fn ask<T>(&self, work: impl FnOnce(&mut Cluster) -> Result<T>) -> Result<T, Refused> {
        let spare = {
            let mut spare = lock(&self.spare);
            spare.retain(|(since, _)| since.elapsed() < SPARE_FOR);
            spare.pop()
        };
        let mut cluster = match spare {
            Some((_, cluster)) => cluster,
            None => Cluster::local(&self.own, self.security.clone())?,
        };
        let done = work(&mut cluster);
        let is_whole = done.as_ref().err().is_none_or(|error| !is_disconnected(error));
        let mut spare = lock(&self.spare);
        if is_whole && spare.len() < SPARE_MAX {
            spare.push((Instant::now(), cluster));
        }
        done.map_err(|error| refusal(&error))
    }
}

/// What the broker refuses, in Confluent's numbers.
fn refusal(error: &anyhow::Error) -> Refused {
    let code = match error.downcast_ref::<BrokerError>().map(|refusal| refusal.code) {
        Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::INVALID_TOPIC_EXCEPTION) => {
            TOPIC_UNKNOWN
        }
        Some(ErrorCode::TOPIC_ALREADY_EXISTS | ErrorCode::INVALID_CONFIG) => 40002,
        Some(code) if !code.is_retriable() => 40002,
        _ => KAFKA_FAILED,
    };
    Refused::new(code, story(error))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
