//! The address and the client properties with which one cluster reaches another.

use super::session::Session;
use crate::connect::{Bootstrap, set_protocol};
use crate::output::{story, visible};
use anyhow::{Context, Result, bail, ensure};
use sordini_client::admin::mirror::{MirrorStatus, SourceProperties};
use sordini_client::client_properties::{self, Properties};
use sordini_client::host::Instant;
use sordini_client::tls::CertificateProblem;
use sordini_client::{Address, AuthenticationFailed, Brokers, Connection, Security};
use std::path::Path;
use std::time::Duration;

/// How long this command tries each address of a source.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a problem must last, for each address. The controller tries them in turn.
const PROBLEM_TIME: Duration = Duration::from_millis(1500);

/// What the options say of a cluster.
pub struct Source {
    pub brokers: Option<Brokers>,
    /// `bootstrap.servers` in its file.
    pub in_file: Option<Brokers>,
    pub properties: Option<SourceProperties>,
}

impl Source {
    pub fn read(address: Option<&Bootstrap>, file: Option<&Path>) -> Result<Source> {
        let brokers = address.map(|address| address.brokers.clone());
        let protocol = address.and_then(|address| address.protocol);
        let Some(file) = file else {
            let mut all = Properties::new();
            set_protocol(&mut all, protocol)?;
            let properties = protocol.map(|_| SourceProperties::inline(&all)).transpose()?;
            return Ok(Source { brokers, in_file: None, properties });
        };
        let mut all = client_properties::read(file)?;
        let read = || {
            let named = client_properties::brokers(&all).filter(|_| address.is_none());
            let named: Option<Bootstrap> = named.map(str::parse).transpose()?;
            set_protocol(&mut all, protocol.or(named.as_ref().and_then(|named| named.protocol)))?;
            let properties = SourceProperties::inline(&all)?;
            check_keys(&all, &properties.security()?, file)?;
            let in_file = named.map(|named| named.brokers);
            anyhow::Ok(Source { brokers, in_file, properties: Some(properties) })
        };
        read().with_context(|| format!("in {}", file.display()))
    }

    pub fn security(&self) -> Result<Security> {
        self.properties.as_ref().map_or_else(|| Ok(Security::default()), SourceProperties::security)
    }

    /// Fails if the source rejects the properties. The nodes may reach one that this machine cannot.
    pub fn probe(&self, brokers: &Brokers) -> Result<()> {
        let (security, mut last) = (self.security()?, String::new());
        let has_truststore = self.properties.as_ref().is_some_and(SourceProperties::has_truststore);
        for address in brokers.iter() {
            let Err(error) = Connection::open(address, &security, PROBE_TIMEOUT) else {
                return Ok(());
            };
            let is_untrusted =
                has_truststore && error.chain().any(|e| e.is::<CertificateProblem>());
            if is_untrusted || error.is::<AuthenticationFailed>() {
                bail!(
                    "nothing was changed, because the source cannot be used: {}. If the nodes reach \
                     another broker at this address, add --no-probe",
                    story(&error)
                );
            }
            last = visible(&format!("{address}: {}", error.root_cause()));
        }
        eprintln!("sordini: this machine cannot use the source ({last}); the nodes will try");
        Ok(())
    }
}

/// Refuses the security settings that a mirror would not obey, and names those that it ignores.
fn check_keys(all: &Properties, security: &Security, file: &Path) -> Result<()> {
    let (mut refused, mut unused) = (Vec::new(), Vec::new());
    for key in all.keys().map(String::as_str) {
        let is_used = match key.split('.').next().unwrap_or_default() {
            // In Java this is only an upper bound, so ignoring it weakens nothing.
            _ if key == "ssl.protocol" => false,
            "ssl" | "sasl" | "security" | "config" if !client_properties::is_supported(key) => {
                refused.push(key);
                continue;
            }
            "ssl" => security.tls().is_some(),
            "sasl" => security.mechanism().is_some(),
            _ => client_properties::is_supported(key),
        };
        unused.extend((!is_used).then_some(key));
    }
    ensure!(refused.is_empty(), "a mirror cannot obey {}; remove that", refused.join(", "));
    if !unused.is_empty() {
        let (file, keys) = (file.display(), visible(&unused.join(", ")));
        eprintln!("sordini: warning: in {file}, these have no effect: {keys}");
    }
    Ok(())
}

/// As a command carries them.
pub fn addresses(brokers: &Brokers) -> String {
    Vec::from_iter(brokers.iter().map(Address::to_string)).join(",")
}

/// Waits until the controller has looked at the source, and all running nodes have the credentials.
pub fn await_source(session: &mut Session, name: &str) -> Result<MirrorStatus> {
    let is_reached = |status: &MirrorStatus| {
        // A paused mirror does not say what keeps it from its source.
        let has_looked = status.survey_age_ms.is_some() || status.is_paused;
        has_looked && status.cluster_id.is_some() && status.problem.is_empty()
    };
    let mut failing_since = None;
    let status = session.until(name, session.timeout, |status| {
        let since = failing_since.unwrap_or_else(Instant::now);
        failing_since = (!status.problem.is_empty()).then_some(since);
        is_reached(status) && status.lacking_credentials.is_empty()
            || since.elapsed() >= PROBLEM_TIME * status.source.split(',').count() as u32
    })?;
    let (seconds, nodes) = (session.timeout.as_secs(), &status.lacking_credentials);
    ensure!(status.problem.is_empty(), "{}", visible(&status.problem));
    ensure!(is_reached(&status), "it has not responded within {seconds} s (--timeout)");
    ensure!(
        nodes.is_empty(),
        "the nodes {nodes:?} have not stored the credentials; see their logs"
    );
    Ok(status)
}
