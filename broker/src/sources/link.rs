//! One connection to a broker of a source, which is opened again whenever it has become unusable.

use anyhow::{Context, Error, Result, anyhow};
use sordini_client::admin::mirror::SourceProperties;
use sordini_client::connection::{RawConnection, TimedOut};
use sordini_client::{Address, AuthenticationFailed, Security, error_chain, is_disconnected};
use sordini_core::seam::Hidden;
use sordini_core::seam::source::{SourceCall, SourceResult};
use std::io::{self, ErrorKind};
use std::time::Duration;

/// An error may quote the source, and is passed on in reports.
const ERROR_CHARS_MAX: usize = 1000;
const UPDATE: &str = "`sordini mirror update --source-config`";

/// See the module.
#[derive(Default)]
pub(super) struct Link {
    /// See [`super::token_endpoints`].
    token_endpoints: String,
    credentials: Option<Hidden>,
    security: Security,
    connection: Option<RawConnection>,
    /// Whether the connection has returned a response.
    has_responded: bool,
}

impl Link {
    pub fn new(token_endpoints: String) -> Link {
        Link { token_endpoints, ..Link::default() }
    }

    pub fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// Sends a request at most once.
    pub fn call(&mut self, call: &SourceCall) -> SourceResult {
        let wait = Duration::from_millis(call.timeout_ms);
        let connection = match self.connect(call, wait) {
            Ok(connection) => connection,
            Err(error) if is_disconnected(&error) => {
                return SourceResult::Failed(text(&explain(error, &call.address, wait)));
            }
            Err(error) => {
                return SourceResult::Rejected(text(&explain(error, &call.address, wait)));
            }
        };
        let (min, max) = connection.versions(call.key).map_or((0, -1), |all| all.into_inner());
        if !(min..=max).contains(&call.version) {
            return SourceResult::Unsupported { min, max };
        }
        let bytes_max = usize::try_from(call.response_bytes_max).unwrap_or(usize::MAX);
        let response = connection.call((call.key, call.version), &call.body, wait, bytes_max);
        let is_first = !std::mem::replace(&mut self.has_responded, true);
        let error = match response {
            Ok(body) => return SourceResult::Response { body, is_first },
            Err(error) => error,
        };
        self.connection = None;
        // A SASL listener serves ApiVersions to anyone, and then closes the connection.
        if is_first && self.security.mechanism().is_none() && is_disconnected(&error) {
            let why = format!("{}; if it requires SASL, give a login with {UPDATE}", text(&error));
            return if error.is::<TimedOut>() {
                SourceResult::Failed(why)
            } else {
                SourceResult::Rejected(why)
            };
        }
        SourceResult::Failed(text(&error))
    }

    fn connect(&mut self, call: &SourceCall, wait: Duration) -> Result<&mut RawConnection> {
        if call.credentials != self.credentials {
            self.connection = None;
            let read = |bytes: &Hidden| {
                let properties = SourceProperties::decode(&bytes.0)?;
                properties.check_token_endpoint(&self.token_endpoints)?;
                properties.security()
            };
            let security = call.credentials.as_ref().map(read).transpose().with_context(|| {
                format!("the source's properties are unusable; replace them with {UPDATE}")
            })?;
            self.security = security.unwrap_or_default();
            self.credentials.clone_from(&call.credentials);
        }
        let connection = match self.connection.take().filter(RawConnection::is_usable) {
            Some(connection) => connection,
            None => {
                self.has_responded = false;
                let address: Address = call.address.parse()?;
                RawConnection::open(&address, &self.security, wait)?
            }
        };
        Ok(self.connection.insert(connection))
    }
}

fn text(error: &Error) -> String {
    error_chain(error).chars().take(ERROR_CHARS_MAX).collect()
}

/// The client's own remedies name the options of commands.
fn explain(error: Error, address: &str, wait: Duration) -> Error {
    if error.is::<AuthenticationFailed>() {
        return anyhow!("{}; give other credentials with {UPDATE}", error_chain(&error));
    }
    match error.downcast_ref::<io::Error>().map(io::Error::kind) {
        Some(kind @ (ErrorKind::ConnectionRefused | ErrorKind::TimedOut)) => anyhow!(
            "cannot connect to {address}: {kind}; check that the source runs, and that this \
             cluster's nodes can reach its advertised listeners"
        ),
        None if error.is::<TimedOut>() => anyhow!(
            "{address} accepts connections, but has not responded for {} s; check that it runs",
            wait.as_secs()
        ),
        _ => error,
    }
}
