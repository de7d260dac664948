//! Stands in for the HTTP server in a build without it. No `HttpServer` can exist.

use super::HttpArgs;
use anyhow::Result;
use sordini_broker::Monitor;
use sordini_client::{Address, Security};
use std::net::SocketAddr;

pub fn bind(address: &Address, _: &HttpArgs, _: bool) -> Result<HttpServer> {
    bind_for_development(address)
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
