//! A client of the API server, with the pod's service account.

use crate::connect::variable;
use anyhow::{Context, Result, bail};
use serde_json::Value;
use sordini_broker::TlsConnector;
use sordini_client::Security;
use sordini_client::client_properties::Properties;
use std::time::{Duration, Instant};
use ureq::Agent;
use ureq::http::Request;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{Connector, TcpConnector};

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const RESPONSE_BYTES_MAX: u64 = 64 << 20;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a request is repeated while the server is unavailable.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between two attempts or observations.
pub const POLL: Duration = Duration::from_secs(1);

/// The API server.
pub struct Api {
    agent: Agent,
    url: String,
    namespace: String,
}

fn account(file: &str) -> Result<String> {
    let path = format!("{ACCOUNT}/{file}");
    let text = std::fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
    Ok(text.trim().to_owned())
}

/// A variable that Kubernetes or the chart sets.
pub fn pod_variable(name: &str) -> Result<String> {
    variable(name).with_context(|| format!("{name} is not set; only the Helm chart runs this"))
}

/// `HOST:PORT`, with brackets around an IPv6 address.
pub fn address(host: &str, port: impl std::fmt::Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

impl Api {
    pub fn of_this_pod() -> Result<Api> {
        let host = pod_variable("KUBERNETES_SERVICE_HOST")?;
        let url = format!("https://{}", address(&host, pod_variable("KUBERNETES_SERVICE_PORT")?));
        let security = Security::from_properties(&Properties::from([
            ("security.protocol".to_owned(), "SSL".to_owned()),
            ("ssl.truststore.location".to_owned(), format!("{ACCOUNT}/ca.crt")),
        ]))?;
        let tls = TlsConnector(Ok(security.tls().expect("the protocol is SSL").clone()));
        let connector = ().chain(TcpConnector::default()).chain(tls);
        let config = Agent::config_builder()
            .proxy(None)
            .max_redirects(0)
            .timeout_global(Some(RESPONSE_TIMEOUT))
            .http_status_as_error(false)
            .user_agent(concat!("sordini/", env!("CARGO_PKG_VERSION")));
        let agent = Agent::with_parts(config.build(), connector, DefaultResolver::default());
        Ok(Api { agent, url, namespace: account("namespace")? })
    }

    /// The object at a path such as `pods/NAME`, if it exists.
    pub fn get(&self, path: &str) -> Result<Option<Value>> {
        self.call("GET", path, None)
    }

    /// The objects of a resource that match a label selector.
    pub fn list(&self, resource: &str, selector: &str) -> Result<Vec<Value>> {
        let selector = selector.replace('=', "%3D");
        let list = self.get(&format!("{resource}?labelSelector={selector}"))?;
        let items = list.and_then(|list| list["items"].as_array().cloned());
        items.with_context(|| format!("the API server does not list {resource}"))
    }

    /// Merges fields into an object, which must exist.
    pub fn patch(&self, path: &str, fields: &Value) -> Result<()> {
        let patched = self.call("PATCH", path, Some(("application/merge-patch+json", fields)))?;
        patched.map(drop).with_context(|| format!("{path} does not exist"))
    }

    /// Creates an object. Unlike a POST, this can be repeated, and a Role can limit it to one name.
    pub fn apply(&self, path: &str, object: &Value) -> Result<()> {
        let body = Some(("application/apply-patch+yaml", object));
        let applied = self.call("PATCH", &format!("{path}?fieldManager=sordini"), body)?;
        applied.map(drop).with_context(|| format!("cannot create {path}"))
    }

    /// Starts the deletion of an object, if it exists.
    pub fn delete(&self, path: &str) -> Result<()> {
        self.call("DELETE", path, None).map(drop)
    }

    fn call(
        &self,
        method: &str,
        path: &str,
        body: Option<(&str, &Value)>,
    ) -> Result<Option<Value>> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            let outcome = self.attempt(method, path, body);
            let may_pass = match &outcome {
                // A new RoleBinding takes a moment, and each step begins by reading.
                Ok((403, _)) => method == "GET",
                Ok((status, _)) => *status == 429 || *status >= 500,
                Err(_) => true,
            };
            if may_pass && Instant::now() < deadline {
                std::thread::sleep(POLL);
                continue;
            }
            let unreachable = || format!("no response from the API server at {}", self.url);
            match outcome.with_context(unreachable)? {
                (200..=299, object) => return Ok(Some(object)),
                (404, _) => return Ok(None),
                (status, said) => {
                    bail!("{} (HTTP {status})", said["message"].as_str().unwrap_or(path))
                }
            }
        }
    }

    fn attempt(
        &self,
        method: &str,
        path: &str,
        body: Option<(&str, &Value)>,
    ) -> Result<(u16, Value)> {
        let scope = match path.split(['/', '?']).next() {
            Some("nodes") => "api/v1".to_owned(),
            Some("statefulsets") => format!("apis/apps/v1/namespaces/{}", self.namespace),
            _ => format!("api/v1/namespaces/{}", self.namespace),
        };
        // The kubelet renews the token.
        let request = Request::builder()
            .method(method)
            .uri(format!("{}/{scope}/{path}", self.url))
            .header("Authorization", format!("Bearer {}", account("token")?));
        let mut response = match body {
            Some((kind, body)) => {
                self.agent.run(request.header("Content-Type", kind).body(body.to_string())?)?
            }
            None => self.agent.run(request.body(())?)?,
        };
        let body = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_vec()?;
        Ok((response.status().as_u16(), serde_json::from_slice(&body)?))
    }
}
