//! Broker configuration: files, overrides, config providers, listeners and cluster membership.

mod client_keys;
mod http;
mod jaas_file;
pub(crate) mod listeners;
pub(crate) mod membership;
mod oidc;
pub(crate) mod peers;
mod plugin_keys;
mod ports;
mod properties;
mod protocols;
mod providers;
pub(crate) mod renewable;
mod settings;
mod spelling;

pub use http::HttpSettings;
pub(crate) use membership::Membership;
pub use oidc::OidcSettings;
pub use peers::Peers;
pub use ports::Port;
pub(crate) use properties::Properties;
pub use properties::{ConfigError, Overrides};
pub(crate) use settings::{Settings, require_passwords};

use crate::builder::Layout;
use crate::jwks;
use crate::memory::MemoryBudget;
use crate::store::StoreChoice;
use anyhow::Result;
use properties::Blame;
use sordini_core::config::batch_size::BatchBounds;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::fate::Verdict;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const MESSAGE_BYTES: &str = "message.max.bytes";

/// What a broker would make of a configuration.
#[derive(Debug)]
pub struct ConfigReport {
    /// The outcome of each valid key (`obeyed`, `irrelevant`, `warning`, `refused` or `skipped`)
    /// and the reason for it.
    pub keys: BTreeMap<String, (&'static str, String)>,
    /// The errors that would prevent the start.
    pub errors: Vec<ConfigError>,
    /// The ports that the broker would open; `None` if an error leaves them undetermined.
    pub ports: Option<Vec<Port>>,
}

/// Validates a configuration file without binding a port or changing a file.
pub fn check(file: &Path, overrides: &Overrides) -> Result<ConfigReport> {
    Ok(validate(file, overrides)?.0)
}

/// The data directory that a configuration file names, if any. Other keys may be invalid.
pub fn data_dir(file: &Path) -> Result<Option<PathBuf>> {
    let entries = sordini_client::properties::read(file)?;
    let keys: properties::Keys = entries.into_iter().map(|one| (one.key, one.value)).collect();
    let Some((key, value)) = keys.get_key_value("log.dirs").or(keys.get_key_value("log.dir"))
    else {
        return Ok(None);
    };
    let value = providers::resolve(key, value, &keys)?;
    Ok((!value.is_empty()).then(|| PathBuf::from(value)))
}

fn validate(
    file: &Path,
    overrides: &Overrides,
) -> Result<(ConfigReport, Option<StoreChoice>, Option<HttpSettings>)> {
    let layout = Layout { serves_http: true, ..Layout::default() };
    let mut given = Properties::read(Some(file), overrides, &layout)?;
    let mut outcomes: BTreeMap<String, (&str, String)> = BTreeMap::new();
    for (key, verdict) in &given.verdicts {
        let (outcome, why) = match *verdict {
            Verdict::Obeyed => ("obeyed", ""),
            Verdict::Satisfied(why) => ("obeyed", why),
            Verdict::Irrelevant(why) => ("irrelevant", why),
            Verdict::Warned(why) => ("warning", why),
            Verdict::Refused(why) => ("refused", why),
        };
        outcomes.insert(key.clone(), (outcome, why.to_owned()));
    }
    for key in &given.skipped {
        outcomes.insert(key.clone(), ("skipped", "Unknown key.".into()));
    }
    for (key, why) in &given.warnings {
        outcomes.insert(key.clone(), ("warning", why.clone()));
    }
    let mut errors = std::mem::take(&mut given.invalid);
    let (mut ports, mut store, mut http) = (None, None::<StoreChoice>, None);
    match Settings::new(&given.keys, overrides) {
        Err(invalid) => errors.push(invalid),
        Ok(settings) => {
            let verified = settings.verify().and_then(|(config, certificates)| {
                http = settings.http(&config, &certificates);
                if let Some(why) = batch_size_warning(&config) {
                    outcomes.insert(MESSAGE_BYTES.into(), ("warning", why));
                }
                jwks::check(&config).blame("")?;
                StoreChoice::new(&given, &settings, &config, &Default::default())
            });
            errors.extend(verified.map(|choice| store = choice).err());
            let of_store = store.iter().flat_map(|store| &store.warnings);
            for (key, why) in settings.warnings.iter().chain(of_store) {
                outcomes.insert(key.clone(), ("warning", why.clone()));
            }
            ports = Some(settings.ports());
        }
    }
    Ok((ConfigReport { keys: outcomes, errors, ports }, store, http))
}

/// What the running broker would log about `message.max.bytes` at the latest feature level.
fn batch_size_warning(config: &BrokerConfig) -> Option<String> {
    let bytes = config.given.get(MESSAGE_BYTES)?.trim().parse().ok()?;
    BatchBounds::new(config.request_bytes_max.into(), Some(MemoryBudget::of(config).0))
        .warning(bytes)
}

/// The result of testing an object store.
#[derive(Debug)]
pub struct StoreReport {
    /// The store.
    pub url: String,
    /// What has worked and whether the prefix is claimed, or the cause of the first failure.
    pub outcome: Result<String>,
}

/// Like [`check`]. If the configuration is valid and enables tiered storage, it also lists the
/// object store and, unless that is read-only, puts, gets and deletes small objects.
pub fn check_with_store(
    file: &Path,
    overrides: &Overrides,
) -> Result<(ConfigReport, Option<StoreReport>)> {
    check_with_http(file, overrides, |_, _| {})
}

/// Like [`check_with_store`]. If the configuration has an HTTP port, `judge` adds to the report
/// what the program that serves the port would make of it.
pub fn check_with_http(
    file: &Path,
    overrides: &Overrides,
    judge: impl FnOnce(HttpSettings, &mut ConfigReport),
) -> Result<(ConfigReport, Option<StoreReport>)> {
    let (mut report, store, http) = validate(file, overrides)?;
    if let Some(http) = http {
        judge(http, &mut report);
    }
    let store = store.filter(|_| report.errors.is_empty());
    Ok((report, store.map(StoreChoice::probe)))
}
