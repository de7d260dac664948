//! Binds the HTTP server.

use super::{HttpArgs, METRICS_TOKEN_VARIABLE, TOKEN_VARIABLE};
use anyhow::{Result, ensure};
use sordini_broker::resolve;
use sordini_client::Address;
use sordini_http::HttpConfig;
pub use sordini_http::HttpServer;

/// Binds the port of `sordini serve`.
pub fn bind(address: &Address, args: &HttpArgs, has_users: bool) -> Result<HttpServer> {
    let token = |given: &Option<String>, name| given.clone().or_else(|| std::env::var(name).ok());
    let config = HttpConfig {
        token: token(&args.http_token, TOKEN_VARIABLE),
        metrics_token: token(&args.http_metrics_token, METRICS_TOKEN_VARIABLE),
        has_users,
        messages: args.http_messages,
        writes: args.http_writes || args.http_admin,
        rest: args.http_rest,
    };
    let server = HttpServer::bind(resolve(address)?, config)?;
    Ok(if args.http_admin { server.allow_admin() } else { server })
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
    HttpServer::bind(address, HttpConfig::everything(token)).map(HttpServer::allow_admin)
}
