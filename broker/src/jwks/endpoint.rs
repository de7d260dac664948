//! Reads the document at `sasl.oauthbearer.jwks.endpoint.url`, bounded in size and time.

use anyhow::{Context, Result, bail, ensure};
use sordini_client::oauth::{Http, proxy_for};
use sordini_client::text;
use std::collections::BTreeMap;
use std::fmt;
use std::io::Read;
use std::net::IpAddr;
use std::path::PathBuf;
use ureq::http::{StatusCode, Uri};

const BYTES_MAX: u64 = 1 << 20;
const REDIRECTS_MAX: u32 = 5;
const EXPECTED: &str = "expected https://HOST/PATH, http://HOST/PATH or file:///PATH";

/// Where a key set is read from.
pub enum Endpoint {
    /// A local file.
    File(PathBuf),
    /// An HTTP or HTTPS server.
    Server {
        /// May contain credentials, so it is never logged whole.
        uri: Uri,
        /// Has the truststore of the listener's JAAS line.
        http: Http,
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
        proxy_for(&uri)?;
        Ok(Endpoint::Server { uri, http: Http::new(options) })
    }

    /// Whether it is a local file.
    pub fn is_file(&self) -> bool {
        matches!(self, Endpoint::File(_))
    }

    /// The current document.
    pub fn get(&self) -> Result<Vec<u8>> {
        let (uri, http) = match self {
            Endpoint::File(path) => return read(std::fs::File::open(path)?),
            Endpoint::Server { uri, http } => (uri, http),
        };
        let request = http.agent(uri, REDIRECTS_MAX)?.get(uri);
        let request = request.header("Accept", "application/jwk-set+json, application/json");
        let response = match request.call() {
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
}
