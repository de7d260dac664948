//! A schema registry with Confluent's API.
//!
//! | module | contents |
//! |---|---|
//! | [`api`] | routes, parameters and responses |
//! | [`subject`], [`access`] | subject names with their contexts, and the ACLs that apply to them |
//! | [`operations`] | lookups and changes, as functions of the state |
//! | [`resolved`] | a schema with its references, and their limits |
//! | [`session`], [`cache`] | the schema work of one request, and cached results |
//! | [`worker`] | the child processes that do that work |
//! | [`avro`], [`json_schema`], [`protobuf`] | compatibility checks; run only in workers |
//! | [`values`] | decimals, times and UUIDs as people write them |
//! | [`converter`] | conversions of records for clients of any registry |
//! | [`assumed`] | comparison of recursive types |
//! | [`content`] | a schema as it was registered |
//! | [`record`], [`state`] | the records of `_schemas`, and the state they produce |
//! | [`store`] | reading and writing that topic |

mod access;
mod api;
mod assumed;
mod audit;
mod avro;
mod cache;
mod content;
pub mod converter;
mod early_floats;
mod json_schema;
mod numbers;
mod operations;
mod protobuf;
mod record;
mod record_name;
mod resolved;
mod session;
mod state;
mod store;
mod subject;
pub mod values;
pub mod worker;

pub use api::{KIND, ROOTS, Registry, negotiate};
pub use content::Format;
pub use session::Session;
pub use store::Store;

/// Confluent's error codes.
const SUBJECT_UNKNOWN: u32 = 40401;
const VERSION_UNKNOWN: u32 = 40402;
const SCHEMA_UNKNOWN: u32 = 40403;
const SUBJECT_DELETED: u32 = 40404;
const SUBJECT_NOT_DELETED: u32 = 40405;
const VERSION_DELETED: u32 = 40406;
const NOT_DELETED: u32 = 40407;
const LEVEL_UNSET: u32 = 40408;
const MODE_UNSET: u32 = 40409;
const INCOMPATIBLE: u32 = 409;
const INVALID_SCHEMA: u32 = 42201;
const INVALID_VERSION: u32 = 42202;
const INVALID_LEVEL: u32 = 42203;
const INVALID_MODE: u32 = 42204;
const NOT_PERMITTED: u32 = 42205;
const IN_USE: u32 = 42206;
const INVALID_SUBJECT: u32 = 42208;
const TOO_LARGE: u32 = 42209;
const INVALID_RULES: u32 = 42210;
const WORKER_FAILED: u32 = 50001;
/// Confluent has no code for this.
const BUSY: u32 = 503;
