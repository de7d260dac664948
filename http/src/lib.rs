//! The HTTP services of a Sordini broker: web console, health checks, Prometheus metrics, and a
//! schema registry and REST proxy with Confluent's APIs.
//!
//! ```no_run
//! use sordini_broker::Builder;
//! use sordini_http::{HttpConfig, HttpServer, run_schema_worker};
//! use std::process::ExitCode;
//!
//! fn main() -> sordini_broker::client::Result<ExitCode> {
//!     if let Some(code) = run_schema_worker() {
//!         return Ok(code);
//!     }
//!     let http = HttpServer::bind("127.0.0.1:9080".parse()?, HttpConfig::default())?;
//!     let mut server = Builder::new().handle_signals().bind()?.open_reserving(http.descriptors())?;
//!     let _serving = http.serve(server.monitor(), Default::default())?;
//!     server.run(|ready| println!("ready: {ready:?}"))?;
//!     Ok(ExitCode::SUCCESS)
//! }
//! ```

#![warn(missing_docs)]

mod audit;
mod auth;
mod caller;
mod console;
mod context;
mod error;
mod lag;
mod lane;
mod metrics;
mod os;
mod registry;
mod request;
mod rest;
mod server;
#[cfg(feature = "testing")]
pub mod testing;
mod warnings;

pub use registry::converter::{Schema, SchemaConverter};
pub use registry::worker::child::run_schema_worker;
pub use server::{HttpConfig, HttpServer, Serving};
pub use sordini_broker::process;
