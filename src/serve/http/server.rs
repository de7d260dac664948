//! Binds the HTTP server.

use super::TOKEN_VARIABLE;
use anyhow::{Result, anyhow, ensure};
use sordini_broker::config::HttpSettings;
use sordini_broker::resolve;
use sordini_client::Address;
use sordini_http::HttpConfig;
pub use sordini_http::HttpServer;
use std::net::SocketAddr;

/// The address and the options of the port of `sordini serve`, unless it would refuse them.
pub fn check(settings: &HttpSettings) -> Result<(SocketAddr, HttpConfig)> {
    let address = resolve(&settings.address).map_err(|_| {
        anyhow!(
            "cannot resolve the host of the HTTP port {}; use an IP address such as 127.0.0.1, or \
             0.0.0.0 for all interfaces",
            settings.address
        )
    })?;
    let config = HttpConfig {
        token: settings.token.clone(),
        metrics_token: settings.metrics_token.clone(),
        has_users: settings.has_users,
        messages: settings.messages,
        writes: settings.writes || settings.admin,
        rest: settings.rest,
    };
    config.check(address, settings.is_secured)?;
    Ok((address, config))
}

/// Binds the port of `sordini serve`.
pub fn bind(settings: &HttpSettings) -> Result<HttpServer> {
    let (address, config) = check(settings)?;
    let mut server = HttpServer::bind(address, config)?;
    if let Some(oidc) = &settings.oidc {
        server = server.with_oidc(oidc.clone());
    }
    if let Some(path) = std::env::var_os("SORDINI_COMMAND_CONFIG") {
        server = server.with_client_file(path.into());
    }
    Ok(if settings.admin { server.allow_admin() } else { server })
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
