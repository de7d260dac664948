//! The `--http` options of `sordini serve`.

#[cfg_attr(not(feature = "http"), path = "http/absent.rs")]
mod server;

use anyhow::Result;
use clap::Args;
pub use server::{HttpServer, bind_for_development};
use sordini_client::Address;

/// The variables that hold the tokens, which a command line would show to other users.
pub const TOKEN_VARIABLE: &str = "SORDINI_HTTP_TOKEN";
const METRICS_TOKEN_VARIABLE: &str = "SORDINI_HTTP_METRICS_TOKEN";

/// The HTTP options of `sordini serve`.
#[derive(Args, Clone, Debug)]
#[cfg_attr(not(feature = "http"), allow(dead_code))]
pub struct HttpArgs {
    /// Address for the web console, Prometheus metrics, health checks and the schema registry;
    /// off by default
    #[arg(long, value_name = "HOST:PORT")]
    #[cfg_attr(not(feature = "http"), arg(help = crate::missing::HELP))]
    http: Option<Address>,
    /// Use HTTPS, with the broker's certificate or that of listener.name.http.ssl.*
    #[arg(long, requires = "http")]
    http_tls: bool,
    /// Let the console show records
    #[arg(long, requires = "http")]
    http_messages: bool,
    /// Let the console create topics, produce records and reset offsets
    #[arg(long, requires = "http")]
    http_writes: bool,
    /// Like --http-writes, and let the console configure and delete topics, delete groups and
    /// records, and edit ACLs, users, quotas and schemas; without either it is read-only
    #[arg(long, requires = "http")]
    http_admin: bool,
    /// Enable the REST proxy (Confluent's API)
    #[arg(long, requires = "http")]
    http_rest: bool,
    /// Token that grants every HTTP request, regardless of ACLs; SASL users can log in without it
    /// [default: $SORDINI_HTTP_TOKEN]
    #[arg(long, value_name = "TEXT", requires = "http")]
    http_token: Option<String>,
    /// Token that grants only /metrics [default: $SORDINI_HTTP_METRICS_TOKEN]
    #[arg(long, value_name = "TEXT", requires = "http")]
    http_metrics_token: Option<String>,
}

impl HttpArgs {
    /// Whether the port uses TLS.
    pub fn is_tls(&self) -> bool {
        self.http_tls
    }

    /// Fails if a port is requested from a build without HTTP, before other errors can hide that.
    pub fn check_build(&self) -> Result<()> {
        #[cfg(not(feature = "http"))]
        self.bind(false)?;
        Ok(())
    }

    /// Warns of the `SORDINI_HTTP_*` variables that `serve` does not read.
    pub fn warn_of_unused_variables(&self) {
        warn_of_unused_variables(self.http.is_some(), &[TOKEN_VARIABLE, METRICS_TOKEN_VARIABLE]);
    }

    /// Binds the port, if one is requested.
    pub fn bind(&self, has_users: bool) -> Result<Option<HttpServer>> {
        self.http.as_ref().map(|address| server::bind(address, self, has_users)).transpose()
    }
}

/// Warns of each `SORDINI_HTTP_*` variable, unless there is an HTTP port and it is one of `read`.
pub fn warn_of_unused_variables(has_port: bool, read: &[&str]) {
    for (name, _) in std::env::vars_os().filter(|(_, value)| !value.is_empty()) {
        let Some(name) = name.to_str().filter(|name| name.starts_with("SORDINI_HTTP_")) else {
            continue;
        };
        // Kubernetes sets these for a service called sordini-http.
        if name.contains("_PORT") || name.ends_with("_SERVICE_HOST") {
            continue;
        }
        if cfg!(not(feature = "http")) {
            tracing::warn!("{name} has no effect: this build lacks the Cargo feature http");
        } else if !read.contains(&name) {
            tracing::warn!("{name} has no effect: this command reads only {}", read.join(" and "));
        } else if !has_port {
            tracing::warn!("{name} has no effect without --http");
        }
    }
}
