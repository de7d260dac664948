//! Validates the addresses of stores and of credential services.

use super::variables::Variables;
use anyhow::{Context, Result, ensure};
use reqwest::Url;
use std::net::IpAddr;

/// No error repeats the URL, since a wrong one may contain a password.
pub(crate) fn parse(name: &str, url: &str) -> Result<Url> {
    let is_valid = |url: &Url| {
        matches!(url.scheme(), "http" | "https") && !url.as_str().contains(['@', '?', '#'])
    };
    let parsed = Url::parse(url).ok().filter(|parsed| is_valid(parsed) && !url.contains(' '));
    parsed.with_context(|| format!("{name} must be https://HOST[:PORT], without credentials"))
}

/// Whether a request stays on this machine, or with its hypervisor.
pub(crate) fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    match host.trim_matches(['[', ']']).parse() {
        Ok(IpAddr::V4(address)) => address.is_loopback() || address.is_link_local(),
        Ok(IpAddr::V6(address)) => address.is_loopback() || host.starts_with("[fd00:ec2:"),
        Err(_) => host == "localhost",
    }
}

/// The address of a store, which needs TLS unless the user has waived that.
pub(crate) fn parse_endpoint(name: &str, url: &str, variables: &Variables) -> Result<Url> {
    let (url, waiver) = (parse(name, url)?, variables.service.variable("ALLOW_HTTP"));
    ensure!(
        variables.flag(&waiver)?.unwrap_or_default() || url.scheme() == "https",
        "the endpoint is not encrypted: use https://, or set {waiver}=true"
    );
    Ok(url)
}

/// The address of a service that receives secrets.
pub(crate) fn parse_confidential(name: &str, url: &str) -> Result<Url> {
    let url = parse(name, url)?;
    ensure!(url.scheme() == "https" || is_local(&url), "{name} must begin with https://");
    Ok(url)
}

pub(crate) fn warn_if_plain(name: &str, url: &Url, variables: &Variables) {
    if url.scheme() != "https" && !is_local(url) {
        variables.warn(name, "Tokens and keys cross the network unencrypted; use https://.");
    }
}
