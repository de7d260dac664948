//! Reads the document at `sasl.oauthbearer.jwks.endpoint.url`, bounded in size and time.

use super::tls::TlsConnector;
use anyhow::{Context, Result, bail, ensure};
use sordini_client::{error_chain, text, tls};
use std::collections::BTreeMap;
use std::fmt;
use std::io::Read;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use ureq::http::{StatusCode, Uri};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{ConnectProxyConnector, Connector, TcpConnector};
use ureq::{Agent, Proxy, ProxyProtocol};

const BYTES_MAX: u64 = 1 << 20;
const REDIRECTS_MAX: u32 = 5;
/// For a whole fetch: name resolution, redirects and body.
const TIMEOUT: Duration = Duration::from_secs(10);
const EXPECTED: &str = "expected https://HOST/PATH, http://HOST/PATH or file:///PATH";

/// Where a key set is read from.
pub enum Endpoint {
    /// A local file.
    File(PathBuf),
    /// An HTTP or HTTPS server.
    Server {
        /// May contain credentials, so it is never logged whole.
        uri: Uri,
        /// The proxy that the environment names for it.
        proxy: Option<Proxy>,
        /// The options of the listener's JAAS line.
        options: BTreeMap<String, String>,
    },
}

impl Endpoint {
    /// Checks the URL and the proxy settings. Nothing is fetched yet.
    pub fn new(url: &str, options: BTreeMap<String, String>) -> Result<Endpoint> {
        if let Some(rest) = url.strip_prefix("file:") {
            let path = rest.strip_prefix("//").unwrap_or(rest);
            ensure!(path.starts_with('/'), EXPECTED);
            return Ok(Endpoint::File(path.into()));
        }
        let uri: Uri = url.parse().context(EXPECTED)?;
        let host = uri.host().filter(|host| !host.is_empty()).context(EXPECTED)?;
        let scheme = uri.scheme_str().filter(|name| ["http", "https"].contains(name));
        let scheme = scheme.context(EXPECTED)?;
        let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
        let is_local = host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback());
        if scheme == "http" && !is_local {
            tracing::warn!(
                "the key set is fetched from {host} without TLS: anyone who can alter that \
                 traffic can forge tokens; use an https:// URL"
            );
        }
        for name in options.keys().filter(|name| name.starts_with("ssl.")) {
            if !name.starts_with("ssl.truststore.") {
                tracing::warn!("the JAAS option {name} has no effect on fetching the key set");
            }
        }
        // Checked first, so that a proxy which is not used cannot prevent the start.
        let is_exempt = is_local || Proxy::try_from_env().is_some_and(|any| any.is_no_proxy(&uri));
        let proxy = if is_exempt { None } else { proxy(scheme, |name| std::env::var(name).ok())? };
        Ok(Endpoint::Server { uri, proxy, options })
    }

    /// Whether it is a local file.
    pub fn is_file(&self) -> bool {
        matches!(self, Endpoint::File(_))
    }

    /// The current document.
    pub fn get(&self) -> Result<Vec<u8>> {
        let (uri, proxy, options) = match self {
            Endpoint::File(path) => return read(std::fs::File::open(path)?),
            Endpoint::Server { uri, proxy, options } => (uri, proxy, options),
        };
        let is_https = uri.scheme_str() == Some("https");
        // Read for every fetch, so that a renewed truststore needs no restart. An http:// URL
        // needs one only if it redirects.
        let trust = |key: &str| options.get(key).filter(|_| key.starts_with("ssl.truststore."));
        let tls = match tls::client(&|key| trust(key).map(String::as_str)) {
            Err(error) if !is_https => Err(error_chain(&error)),
            config => Ok(Arc::new(config?)),
        };
        let connector = ().chain(ConnectProxyConnector::default()).chain(TcpConnector::default());
        let connector = connector.chain(TlsConnector(tls));
        let config = Agent::config_builder()
            .proxy(proxy.clone())
            .https_only(is_https)
            .max_redirects(REDIRECTS_MAX)
            .timeout_global(Some(TIMEOUT))
            .http_status_as_error(false)
            .user_agent(concat!("sordini/", env!("CARGO_PKG_VERSION")))
            .accept("application/jwk-set+json, application/json");
        let agent = Agent::with_parts(config.build(), connector, DefaultResolver::default());
        let response = match agent.get(uri).call() {
            Err(ureq::Error::RequireHttpsOnly(_)) => bail!("it redirects to a URL without TLS"),
            response => response?,
        };
        let status = response.status();
        ensure!(status == StatusCode::OK, "expected status 200, got {status}");
        read(response.into_body().into_reader())
    }
}

/// Leaves out user, password and query.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Endpoint::File(path) => path.display().fmt(f),
            Endpoint::Server { uri, .. } => {
                let authority = uri.authority().map_or("", |authority| authority.as_str());
                let host = authority.rsplit('@').next().unwrap_or_default();
                write!(f, "{}://{host}{}", uri.scheme_str().unwrap_or_default(), uri.path())
            }
        }
    }
}

fn read(from: impl Read) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= BYTES_MAX, "it is larger than {BYTES_MAX} bytes");
    Ok(text::decode(&bytes)?.as_bytes().to_vec())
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

    #[test]
    fn urls_are_checked_and_shown_without_secrets() {
        let shown = |url: &str| Endpoint::new(url, BTreeMap::new()).ok().map(|e| e.to_string());
        for (url, expected) in [
            ("file:/etc/keys.json", "/etc/keys.json"),
            ("file:///etc/keys.json", "/etc/keys.json"),
            ("http://[::1]/keys", "http://[::1]/keys"),
            ("https://me:secret@localhost:8443/keys?key=secret", "https://localhost:8443/keys"),
        ] {
            assert_eq!(shown(url).as_deref(), Some(expected));
        }
        for url in ["", "keys.json", "/keys", "file://host/keys", "ftp://localhost/a", "https://"] {
            assert_eq!(shown(url), None, "{url}");
        }
    }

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
