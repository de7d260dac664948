//! The schema registry of `sordini serve --http`: the API that Confluent's serializers speak.
//!
//! | module | what |
//! |---|---|
//! | [`api`] | paths, parameters and answers |
//! | [`registry`] | what can be asked and changed |
//! | [`resolved`] | a schema with those that it makes use of, and the bounds of both |
//! | [`session`], [`cache`] | the schema work of one request, and results that are reused |
//! | [`worker`] | the child processes that do that work |
//! | [`avro`], [`json_schema`], [`protobuf`] | who reads whose data; run only in workers |
//! | [`assumed`] | how types that contain themselves are compared |
//! | [`content`], [`json`] | a schema as it was sent |
//! | [`record`], [`state`] | what is in the topic `_schemas`, and what it amounts to |
//! | [`store`] | the topic itself |

pub mod api;
mod assumed;
mod avro;
mod cache;
mod content;
mod json;
mod json_schema;
mod protobuf;
mod record;
mod registry;
mod resolved;
mod session;
mod state;
mod store;
pub mod worker;

pub use session::Session;
pub use store::Store;

/// Confluent's numbers for why something is refused.
const FORBIDDEN: u32 = 40301;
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
const WORKER_FAILED: u32 = 50001;
/// Confluent has no number for this.
const BUSY: u32 = 503;
