//! A client of a schema registry with Confluent's HTTP API, configured as Confluent's clients are.

#[cfg_attr(not(feature = "http"), path = "registry/absent.rs")]
mod convert;
mod settings;

use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
pub use convert::Converter;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use sordini_admin::registry::{PREFIX, SOURCE, TOKEN, USER_INFO};
pub use sordini_admin::registry::{URL, URL_VARIABLE, urls};
use sordini_broker::TlsConnector;
use sordini_client::client_properties::{self, Properties};
use sordini_client::{Credentials, RETRY_BACKOFF, Security};
use std::net::IpAddr;
use std::time::{Duration, Instant};
use ureq::Agent;
use ureq::http::{Request, Uri};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{Connector, TcpConnector};

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const RESPONSE_BYTES_MAX: u64 = 64 << 20;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The registry retries a change for 20 s, and may wait for a worker before.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(90);

/// Which registry to use.
#[derive(Args, Clone, Debug)]
pub struct RegistryArg {
    /// URLs of the schema registry, separated by commas; `sordini schema --help` has its
    /// credentials [default: $SORDINI_REGISTRY, -X schema.registry.url]
    #[arg(long, value_name = "URL")]
    pub registry: Option<String>,
}

/// A response with an error status.
#[derive(Debug, thiserror::Error)]
#[error("{message} (HTTP {status})")]
pub struct Refused {
    pub status: u16,
    message: String,
}

/// A registry, on one or several nodes.
pub struct Registry {
    agent: Agent,
    /// The one that responded last is first.
    urls: Vec<String>,
    authorization: Authorization,
    timeout: Duration,
}

/// Where the `Authorization` header comes from.
enum Authorization {
    Fixed(Option<String>),
    /// The brokers' OAuth tokens, which expire.
    Tokens(Security),
}

impl Authorization {
    fn header(&self) -> Result<Option<String>> {
        Ok(match self {
            Authorization::Fixed(header) => header.clone(),
            Authorization::Tokens(source) => source.access_token()?.map(|t| format!("Bearer {t}")),
        })
    }
}

/// A key or value as JSON text.
#[cfg_attr(not(feature = "http"), allow(dead_code))]
pub struct Decoded {
    pub schema_id: i32,
    /// Its Protobuf message, unless that is the schema's first.
    pub message: Option<String>,
    pub json: String,
}

impl Registry {
    /// A client for these URLs, with the credentials and TLS settings among `all`.
    pub fn new(text: &str, all: &Properties, timeout: Duration) -> Result<Registry> {
        let uris = urls(text)?;
        let tls = match uris.iter().any(|uri| uri.scheme_str() == Some("https")) {
            true => Ok(tls_settings(all)?.tls().expect("the protocol is SSL").clone()),
            false => Err("the URL has no TLS".to_owned()),
        };
        let connector = ().chain(TcpConnector::default()).chain(TlsConnector(tls));
        // A redirect could take the credentials elsewhere.
        let config = Agent::config_builder()
            .proxy(None)
            .max_redirects(0)
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_global(Some(RESPONSE_TIMEOUT))
            .http_status_as_error(false)
            .user_agent(concat!("sordini/", env!("CARGO_PKG_VERSION")));
        Ok(Registry {
            agent: Agent::with_parts(config.build(), connector, DefaultResolver::default()),
            authorization: authorization(all, &uris)?,
            urls: uris.iter().map(|uri| uri.to_string().trim_end_matches('/').into()).collect(),
            timeout,
        })
    }

    /// The JSON at a path.
    pub fn get(&mut self, path: &str) -> Result<Value> {
        self.call("GET", path, None)
    }

    /// Sends a request, and parses the response.
    pub fn call(&mut self, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let response = serde_json::from_slice(&self.exchange(method, path, body)?);
        response.with_context(|| format!("{} is not a schema registry", self.urls[0]))
    }

    /// Tries each URL in turn, until the timeout. A deletion is repeated only if it was not sent.
    pub fn exchange(&mut self, method: &str, path: &str, body: Option<&Value>) -> Result<Vec<u8>> {
        let (deadline, mut attempts) = (Instant::now() + self.timeout, 0);
        loop {
            let error = match self.attempt(method, path, body) {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            let may_pass = match (error.downcast_ref::<ureq::Error>(), error.downcast_ref()) {
                (Some(ureq::Error::Io(cause)), _) => {
                    use std::io::ErrorKind::{ConnectionRefused, InvalidData, Other};
                    // The last two are failures of TLS.
                    let is_repeatable = method != "DELETE" || cause.kind() == ConnectionRefused;
                    is_repeatable && ![InvalidData, Other].contains(&cause.kind())
                }
                (Some(ureq::Error::Timeout(ureq::Timeout::Connect)), _) => true,
                (Some(ureq::Error::ConnectionFailed | ureq::Error::HostNotFound), _) => true,
                (_, Some(Refused { status: 503, .. })) => true,
                // The identity provider may be unavailable.
                (None, None) => sordini_client::is_disconnected(&error),
                _ => false,
            };
            attempts += 1;
            if !may_pass || attempts >= self.urls.len() && Instant::now() >= deadline {
                return Err(error);
            }
            if attempts == self.urls.len() {
                let (why, seconds) = (crate::output::story(&error), self.timeout.as_secs());
                eprintln!("sordini: {why}; trying again for {seconds} s (--timeout)");
            }
            self.urls.rotate_left(1);
            std::thread::sleep(RETRY_BACKOFF);
        }
    }

    fn attempt(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Vec<u8>> {
        let url = &self.urls[0];
        let mut request = Request::builder().method(method).uri(format!("{url}{path}"));
        if let Some(authorization) = self.authorization.header()? {
            request = request.header("Authorization", authorization);
        }
        let response = match body.map(Value::to_string) {
            Some(body) => self.agent.run(request.header("Content-Type", MEDIA_TYPE).body(body)?),
            None => self.agent.run(request.body(())?),
        };
        let failed = || format!("no response from {url}; is that the --http address of a node?");
        let mut response = response.with_context(failed)?;
        let body = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_vec();
        let (status, body) = (response.status(), body.with_context(failed)?);
        if status.is_success() {
            return Ok(body);
        }
        let said = serde_json::from_slice::<Value>(&body).unwrap_or_default();
        let mut message = said["message"].as_str().unwrap_or("it refuses the request").to_owned();
        if status == 401 {
            message += &format!("; set -X {SOURCE}=SASL_INHERIT, or -X {USER_INFO}=NAME:PASSWORD");
        }
        bail!(Refused { status: status.as_u16(), message: format!("{url}: {message}") })
    }
}

/// The brokers' `ssl.*` settings, under those of the registry.
fn tls_settings(all: &Properties) -> Result<Security> {
    let own = all
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?.into(), value.clone())));
    let own: Properties = own.collect();
    let mut merged = all.clone();
    client_properties::merge(&mut merged, &own);
    merged.insert("security.protocol".into(), "SSL".into());
    Security::from_properties(&merged).context("in the TLS settings for the registry")
}

fn authorization(all: &Properties, uris: &[Uri]) -> Result<Authorization> {
    let get =
        |key: &str| all.get(&format!("{PREFIX}{key}")).or(all.get(key)).filter(|v| !v.is_empty());
    let basic = |login: &str| format!("Basic {}", STANDARD.encode(login));
    match get(SOURCE).map(String::as_str) {
        Some("SASL_INHERIT") => {}
        None | Some("USER_INFO") => {
            let bearer = get(TOKEN).map(|token| format!("Bearer {token}"));
            let header = bearer.or_else(|| get(USER_INFO).map(|login| basic(login)));
            return Ok(Authorization::Fixed(header));
        }
        Some(other) => bail!("{SOURCE}={other}: expected USER_INFO or SASL_INHERIT"),
    }
    let is_protected = |uri: &Uri| {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        is_local || uri.scheme_str() == Some("https")
    };
    let security = Security::from_properties(all)?;
    ensure!(
        security.tls().is_none() || uris.iter().all(is_protected),
        "{SOURCE}=SASL_INHERIT would send a SASL_SSL password without TLS; use an https:// URL"
    );
    match security.credentials() {
        Some(Credentials::Password { user, password }) => {
            Ok(Authorization::Fixed(Some(basic(&format!("{user}:{password}")))))
        }
        None if security.mechanism().is_some() => Ok(Authorization::Tokens(security.clone())),
        _ => bail!("{SOURCE}=SASL_INHERIT needs security.protocol=SASL_... and a password"),
    }
}

/// A subject as a segment of a path.
pub fn segment(subject: &str) -> String {
    utf8_percent_encode(subject, NON_ALPHANUMERIC).to_string()
}

/// The path of `SUBJECT@VERSION`, or of the latest version of `SUBJECT`.
pub fn version_path(text: &str) -> String {
    let (subject, version) = split_version(text);
    format!("/subjects/{}/versions/{}", segment(subject), version.unwrap_or("latest"))
}

/// `SUBJECT` or `SUBJECT@VERSION`. A subject may have an `@` of its own.
pub fn split_version(text: &str) -> (&str, Option<&str>) {
    let is_version = |(_, tail): &(&str, &str)| *tail == "latest" || tail.parse::<u32>().is_ok();
    text.rsplit_once('@').filter(is_version).map_or((text, None), |(s, v)| (s, Some(v)))
}
