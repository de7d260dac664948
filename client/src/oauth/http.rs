//! HTTP requests to an identity provider, bounded in size and time.

use super::TlsConnector;
use crate::client_properties::Properties;
use crate::error_chain;
use crate::tls::{self, CertificateProblem};
use anyhow::{Context, Result};
use oauth2::{HttpRequest, HttpResponse, SyncHttpClient};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use ureq::http::{Method, StatusCode, Uri};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{ConnectProxyConnector, Connector, TcpConnector};
use ureq::{Agent, Proxy, ProxyProtocol};

const BYTES_MAX: u64 = 1 << 20;
/// For a whole request: name resolution, redirects and body.
const TIMEOUT: Duration = Duration::from_secs(10);

/// An HTTP client with our TLS rules and the environment's proxies.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Http {
    pub(crate) trust: Properties,
}

/// Omits the truststore's password.
impl fmt::Debug for Http {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Http").finish_non_exhaustive()
    }
}

impl Http {
    /// Trusts the `ssl.truststore.*` among `options`, or else the system's CAs.
    pub fn new(mut options: Properties) -> Http {
        options.retain(|key, _| key.starts_with("ssl.truststore."));
        Http { trust: options }
    }

    /// An agent for one request. The truststore is read anew, so that renewing it needs no restart.
    pub fn agent(&self, uri: &Uri, redirects_max: u32) -> Result<Agent> {
        let is_https = uri.scheme_str() == Some("https");
        // An http:// URL needs a truststore only if it redirects.
        let tls = match tls::client(&|key| self.trust.get(key).map(String::as_str)) {
            Err(error) if !is_https => Err(error_chain(&error)),
            config => Ok(Arc::new(config?)),
        };
        let connector = ().chain(ConnectProxyConnector::default()).chain(TcpConnector::default());
        let connector = connector.chain(TlsConnector(tls));
        let config = Agent::config_builder()
            .proxy(proxy_for(uri)?)
            .https_only(is_https)
            .max_redirects(redirects_max)
            .timeout_global(Some(TIMEOUT))
            .http_status_as_error(false)
            .user_agent(concat!("sordini/", env!("CARGO_PKG_VERSION")));
        Ok(Agent::with_parts(config.build(), connector, DefaultResolver::default()))
    }
}

/// Follows no redirect, which could take credentials elsewhere. An error that no retry can cure has
/// the kind `InvalidData`.
impl SyncHttpClient for Http {
    type Error = io::Error;

    fn call(&self, request: HttpRequest) -> io::Result<HttpResponse> {
        let agent = self.agent(request.uri(), 0).map_err(|error| permanent(error_chain(&error)))?;
        let response = match request.method() == Method::GET {
            true => agent.run(request.map(drop)),
            false => agent.run(request),
        };
        let (head, mut body) = response.map_err(classify)?.into_parts();
        if head.status.is_server_error() || head.status == StatusCode::TOO_MANY_REQUESTS {
            return Err(unavailable(&head.status));
        }
        let body = body.with_config().limit(BYTES_MAX).read_to_vec().map_err(classify)?;
        Ok(HttpResponse::from_parts(head, body))
    }
}

fn classify(error: ureq::Error) -> io::Error {
    match &error {
        ureq::Error::Io(cause) if cause.get_ref().is_some_and(|e| e.is::<CertificateProblem>()) => {
            permanent(cause.to_string())
        }
        ureq::Error::BodyExceedsLimit(_) => permanent(error.to_string()),
        _ => unavailable(&error),
    }
}

fn permanent(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

fn unavailable(why: &dyn fmt::Display) -> io::Error {
    io::Error::other(format!("the identity provider is unavailable ({why})"))
}

/// The proxy that the environment names for a URL. Loopback addresses have none.
pub fn proxy_for(uri: &Uri) -> Result<Option<Proxy>> {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    // Checked first, so that a proxy which is not used cannot cause an error.
    if is_local || Proxy::try_from_env().is_some_and(|any| any.is_no_proxy(uri)) {
        return Ok(None);
    }
    proxy(uri.scheme_str().unwrap_or_default(), |name| std::env::var(name).ok())
}

/// The proxy for a scheme. `Proxy::try_from_env` ignores the scheme, and skips invalid values.
fn proxy(scheme: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Option<Proxy>> {
    let find = |name: &str| {
        let mut names = [name.to_owned(), name.to_uppercase()].into_iter();
        names.find_map(|name| variable(&name).filter(|v| !v.is_empty()).map(|v| (name, v)))
    };
    let Some((name, url)) = find(&format!("{scheme}_proxy")).or_else(|| find("all_proxy")) else {
        return Ok(None);
    };
    let is_http = |p: &Proxy| matches!(p.protocol(), ProxyProtocol::Http | ProxyProtocol::Https);
    let named = Proxy::new(&url).ok().filter(is_http);
    let named = named.with_context(|| format!("{name}: expected http://HOST:PORT or https://"))?;
    let mut proxy = Proxy::builder(named.protocol()).host(named.host()).port(named.port());
    if let Some(user) = named.username() {
        proxy = proxy.username(user).password(named.password().unwrap_or_default());
    }
    let (_, exempt) = find("no_proxy").unwrap_or_default();
    for host in exempt.split(',').map(str::trim).filter(|host| !host.is_empty()) {
        proxy = proxy.no_proxy(host);
    }
    Ok(Some(proxy.build()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn the_proxy_depends_on_the_scheme() {
        let find = |scheme: &str, variables: &[(&str, &str)]| {
            let variables = BTreeMap::from_iter(variables.iter().copied());
            proxy(scheme, |name| variables.get(name).map(|value| (*value).to_owned()))
        };
        let both = [
            ("HTTPS_PROXY", "http://me:p%40ss@secure.invalid:3128"),
            ("http_proxy", "plain.invalid:8080"),
            ("NO_PROXY", "a.invalid, .b.invalid"),
        ];
        let secure = find("https", &both).unwrap().unwrap();
        assert_eq!((secure.host(), secure.port()), ("secure.invalid", 3128));
        assert_eq!((secure.username(), secure.password()), (Some("me"), Some("p@ss")));
        let is_exempt = |url: &str| secure.is_no_proxy(&url.parse().unwrap());
        assert!(is_exempt("https://a.invalid/") && is_exempt("https://id.b.invalid/"));
        assert!(!is_exempt("https://c.invalid/"));
        assert_eq!(find("http", &both).unwrap().unwrap().host(), "plain.invalid");
        assert!(find("https", &both[1..]).unwrap().is_none());
        let refused = find("https", &[("ALL_PROXY", "socks5://me:secret@a.invalid")]).unwrap_err();
        assert_eq!(refused.to_string(), "ALL_PROXY: expected http://HOST:PORT or https://");
    }
}
