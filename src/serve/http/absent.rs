//! Stands in for the HTTP server in a build without it. No `HttpServer` can exist.

use anyhow::Result;
use sordini_broker::Monitor;
use sordini_broker::config::HttpSettings;
use sordini_client::{Address, Security};
use std::net::SocketAddr;

pub fn check(settings: &HttpSettings) -> Result<()> {
    bind(settings).map(drop)
}

pub fn bind(settings: &HttpSettings) -> Result<HttpServer> {
    bind_for_development(&settings.address)
}

pub fn bind_for_development(_: &Address) -> Result<HttpServer> {
    Err(crate::missing::error("HTTP services", "http"))
}

pub enum HttpServer {}

impl HttpServer {
    pub fn descriptors(&self) -> u64 {
        match *self {}
    }

    pub fn address(&self) -> SocketAddr {
        match *self {}
    }

    pub fn url(&self) -> String {
        match *self {}
    }

    pub fn close_consumers(&self) {
        match *self {}
    }

    pub fn serve(self, _: Monitor, _: Security) -> Result<HttpServer> {
        match self {}
    }
}
