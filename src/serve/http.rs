//! The `--http` options of `sordini serve`.

use anyhow::Result;
use clap::Args;
use sordini_broker::resolve;
use sordini_client::Address;
use sordini_http::{HttpConfig, HttpServer};

/// The environment's variable that holds the token, where a command line would show it to others.
const TOKEN_VARIABLE: &str = "SORDINI_HTTP_TOKEN";

/// The HTTP options of `sordini serve`.
#[derive(Args, Clone, Debug)]
pub struct HttpArgs {
    /// Address for the status page, Prometheus metrics, health checks and the schema registry;
    /// off by default
    #[arg(long, value_name = "HOST:PORT")]
    http: Option<Address>,
    /// Let the status page show the records of all topics
    #[arg(long, requires = "http")]
    http_messages: bool,
    /// Enable the REST proxy (Confluent's API), which reads and writes all topics
    #[arg(long, requires = "http")]
    http_rest: bool,
    /// Token that HTTP requests must carry; required unless the address is loopback
    /// [default: $SORDINI_HTTP_TOKEN]
    #[arg(long, value_name = "TEXT", requires = "http")]
    http_token: Option<String>,
}

impl HttpArgs {
    /// Binds the port, if one is requested.
    pub fn bind(&self) -> Result<Option<HttpServer>> {
        let Some(address) = &self.http else { return Ok(None) };
        let token = self.http_token.clone().or_else(|| std::env::var(TOKEN_VARIABLE).ok());
        let config = HttpConfig { token, messages: self.http_messages, rest: self.http_rest };
        HttpServer::bind(resolve(address)?, config).map(Some)
    }
}
