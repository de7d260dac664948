//! The `--http` options of `sordini serve`.

use anyhow::{Result, ensure};
use clap::Args;
use sordini_broker::resolve;
use sordini_client::Address;
use sordini_http::{HttpConfig, HttpServer};

/// The variables that hold the tokens, which a command line would show to other users.
const TOKEN_VARIABLE: &str = "SORDINI_HTTP_TOKEN";
const METRICS_TOKEN_VARIABLE: &str = "SORDINI_HTTP_METRICS_TOKEN";

/// The HTTP options of `sordini serve`.
#[derive(Args, Clone, Debug)]
pub struct HttpArgs {
    /// Address for the web console, Prometheus metrics, health checks and the schema registry;
    /// off by default
    #[arg(long, value_name = "HOST:PORT")]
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

    /// Binds the port, if one is requested.
    pub fn bind(&self, has_users: bool) -> Result<Option<HttpServer>> {
        let Some(address) = &self.http else { return Ok(None) };
        let token =
            |given: &Option<String>, name| given.clone().or_else(|| std::env::var(name).ok());
        let config = HttpConfig {
            token: token(&self.http_token, TOKEN_VARIABLE),
            metrics_token: token(&self.http_metrics_token, METRICS_TOKEN_VARIABLE),
            has_users,
            messages: self.http_messages,
            writes: self.http_writes,
            rest: self.http_rest,
        };
        HttpServer::bind(resolve(address)?, config).map(Some)
    }
}

/// Binds a port that offers everything, for `sordini dev`.
pub fn bind_for_development(address: &Address) -> Result<HttpServer> {
    let token = std::env::var(TOKEN_VARIABLE).ok().filter(|token| !token.is_empty());
    let address = resolve(address)?;
    ensure!(
        address.ip().is_loopback() || token.is_some(),
        "--http {address} can be reached from other machines, and anyone there could read and \
         write all records; set {TOKEN_VARIABLE}, or listen on 127.0.0.1"
    );
    HttpServer::bind(address, HttpConfig::everything(token))
}
