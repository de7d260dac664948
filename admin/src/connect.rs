//! The options that select a cluster: bootstrap brokers, timeout and client properties.
//!
//! Flags override everything, and `--profile` ignores the environment. Other variables override
//! `SORDINI_PROFILE` with a warning, but never take its login to another cluster.

use crate::output::warn;
use crate::topic::pair;
use crate::{confirm, profile, registry, terminal};
use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Args;
use sordini_client::client_properties::{self, Properties};
use sordini_client::{Address, Brokers, ClientConfig, Cluster, Security};
use sordini_client::{error_chain, is_disconnected};
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Once;
use std::time::Duration;

/// The bootstrap broker if none is named.
const BROKER: &str = "127.0.0.1:9092";
/// The environment variable that names brokers for all commands.
pub const BROKER_VARIABLE: &str = "SORDINI_BROKER";
/// The environment variable that names a properties file for all commands.
pub const CONFIG_VARIABLE: &str = "SORDINI_COMMAND_CONFIG";

/// The environment variable that names a profile for all commands.
pub const PROFILE_VARIABLE: &str = "SORDINI_PROFILE";

const PROTOCOL: &str = "security.protocol";
const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// Which cluster to connect to, and how.
#[derive(Args, Clone, Debug)]
pub struct BrokerArg {
    /// Bootstrap brokers, separated by commas; each may begin with a security protocol, such as
    /// PLAINTEXT:// [default: $SORDINI_BROKER, 127.0.0.1:9092]
    #[arg(long, short, value_name = "HOST:PORT")]
    #[arg(visible_aliases = ["bootstrap-server", "brokers"], alias = "bootstrap-servers")]
    broker: Option<Bootstrap>,
    #[command(flatten)]
    pub client: ClientArgs,
}

/// The options that the clients of brokers and of schema registries share.
#[derive(Args, Clone, Debug)]
pub struct ClientArgs {
    /// Take the settings that no other option gives from this profile [default: $SORDINI_PROFILE,
    /// or that of `sordini profile use`]
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// How long to retry connection failures and retriable errors [default: 30]
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    timeout: Option<u32>,
    /// Java or librdkafka client properties file with security.protocol, sasl.* and ssl.*
    /// settings [default: $SORDINI_COMMAND_CONFIG]
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// Set a client property, overriding --command-config: bootstrap.servers, security.protocol,
    /// sasl.* or ssl.*, by its Java or librdkafka name; may be repeated
    #[arg(long = "command-property", short = 'X', value_name = "KEY=VALUE", value_parser = pair)]
    properties: Vec<(String, String)>,
}

/// A number of seconds, or a duration such as `2m`.
fn seconds(text: &str) -> Result<u32> {
    let whole = || sordini_client::time::duration_ms(text).filter(|ms| ms % 1000 == 0);
    let seconds = text.parse().ok().or_else(|| u32::try_from(whole()? / 1000).ok());
    seconds.context("expected whole seconds, such as 30, 30s or 2m")
}

/// Bootstrap brokers, and the security protocol that their addresses begin with.
#[derive(Clone, Debug)]
pub struct Bootstrap {
    pub brokers: Brokers,
    pub protocol: Option<&'static str>,
}

impl FromStr for Bootstrap {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Bootstrap> {
        let (mut protocol, mut addresses) = (None, Vec::new());
        for part in text.split(',') {
            let Some((scheme, address)) = part.trim().split_once("://") else {
                addresses.push(part);
                continue;
            };
            let Some(known) = PROTOCOLS.into_iter().find(|p| p.eq_ignore_ascii_case(scheme)) else {
                bail!("expected one of {} before ://, got {scheme:?}", PROTOCOLS.join(", "));
            };
            let other = protocol.replace(known).unwrap_or(known);
            ensure!(other == known, "expected one security protocol, got {other} and {known}");
            addresses.push(address);
        }
        Ok(Bootstrap { brokers: addresses.join(",").parse()?, protocol })
    }
}

impl BrokerArg {
    /// Connects through the first bootstrap broker that responds in time.
    pub fn connect(&self) -> Result<Cluster> {
        let (cluster, doubt) = self.open()?;
        doubt.inspect(|doubt| warn_once(doubt));
        Ok(cluster)
    }

    /// The same for an irreversible `action` that has no confirmation of its own. A terminal is
    /// told the cluster, and asked if the user may have meant another.
    pub fn connect_for(&self, action: &str) -> Result<Cluster> {
        let (cluster, doubt) = self.open()?;
        match doubt {
            Some(doubt) => confirm::despite(&doubt, action)?,
            None => confirm::announce(),
        }
        Ok(cluster)
    }

    /// The cluster, and why it may not be the one that the user has chosen.
    fn open(&self) -> Result<(Cluster, Option<String>)> {
        let (brokers, all, security) = self.resolve()?;
        let cluster = self.connect_to(&brokers, security)?;
        let address = cluster.bootstrap_address().to_string();
        let client = &self.client;
        let doubt = match client.profile(self.names_brokers()) {
            _ if self.broker.is_some() => None,
            Some(name) if client_properties::brokers(&all).is_none() => {
                Some(format!("the profile {name} has no brokers"))
            }
            Some(name) => client.overridden_profile(&name, Some(&brokers))?,
            None => client.overridden_default(&[BROKER_VARIABLE, CONFIG_VARIABLE]),
        };
        let doubt = doubt.map(|why| format!("{why}, so this command uses {address}"));
        confirm::name_server(address);
        Ok((cluster, doubt))
    }

    /// Connects to another cluster, with the same timeout.
    pub fn connect_to(&self, brokers: &Brokers, security: Security) -> Result<Cluster> {
        let config = ClientConfig {
            security,
            timeout: self.timeout(),
            on_retry: |error, timeout| {
                let (why, seconds) = (crate::output::story(error), timeout.as_secs());
                eprintln!("sordini: {why}; trying again for {seconds} s (--timeout)");
            },
            is_cancelled: || crate::interrupt::came().is_some(),
        };
        Cluster::connect(brokers, config)
    }

    /// Whether the command line names brokers or client properties.
    pub fn is_given(&self) -> bool {
        let ClientArgs { profile, command_config, properties, .. } = &self.client;
        let has_file = profile.is_some() || command_config.is_some();
        self.broker.is_some() || has_file || !properties.is_empty()
    }

    /// How long to retry.
    pub fn timeout(&self) -> Duration {
        self.client.timeout()
    }

    /// `--timeout`, if the command line has it.
    pub fn given_timeout(&self) -> Option<Duration> {
        self.client.timeout.map(|_| self.timeout())
    }

    /// The same options with a timeout that ends within `left`, rounded up to whole seconds.
    pub(crate) fn within(&self, left: Duration) -> BrokerArg {
        let seconds = left.as_millis().div_ceil(1000).max(1).min(self.timeout().as_secs().into());
        let timeout = Some(seconds as u32);
        BrokerArg { client: ClientArgs { timeout, ..self.client.clone() }, ..self.clone() }
    }

    /// Removes a `-X` property that the command itself obeys, under any of its `names`.
    /// [`BrokerArg::connect`] rejects those that no command has taken.
    pub fn take<T: FromStr<Err: Display>>(&mut self, names: &[&str]) -> Result<Option<T>> {
        let properties = &mut self.client.properties;
        let taken = properties.extract_if(.., |(key, _)| names.contains(&key.as_str())).last();
        let parse = |(key, value): (String, String)| {
            value.parse().map_err(|error| anyhow!("-X {key}={value}: {error}"))
        };
        taken.map(parse).transpose()
    }

    /// Whether a flag or the environment names the brokers.
    pub fn names_brokers(&self) -> bool {
        self.broker.is_some() || variable(BROKER_VARIABLE).is_some()
    }

    /// The bootstrap brokers, the client properties, and the settings that those give.
    pub fn resolve(&self) -> Result<(Brokers, Properties, Security)> {
        let file = self.client.file();
        let given: Properties = self.client.properties.iter().cloned().collect();
        let mut all = self.client.merged(self.names_brokers()).map_err(not_retriable)?;
        all.retain(|key, value| !value.is_empty() || key != PROTOCOL);
        let profile = self.client.chosen_profile();
        let ambient = variable(BROKER_VARIABLE);
        let ambient = ambient.filter(|_| client_properties::brokers(&given).is_none());
        let own = client_properties::brokers(&all);
        let Bootstrap { brokers, protocol } = match (&self.broker, ambient, profile) {
            (Some(bootstrap), ..) => bootstrap.clone(),
            (None, Some(text), None) => text.parse().context(BROKER_VARIABLE)?,
            (None, Some(_), Some(name)) if self.client.has_profile() => {
                own.with_context(|| no_brokers(&name))?.parse()?
            }
            (None, Some(text), Some(name)) => {
                let named: Bootstrap = text.parse().context(BROKER_VARIABLE)?;
                self.check_login(&name, &named.brokers, &all).with_context(|| {
                    format!(
                        "{BROKER_VARIABLE} differs from the profile of {PROFILE_VARIABLE}={name}, \
                         and must not get its login; unset one of them, or add --broker"
                    )
                })?;
                named
            }
            (None, None, _) => own.unwrap_or(BROKER).parse()?,
        };
        set_protocol(&mut all, protocol)?;
        let security = Security::from_properties(&all).with_context(|| match &file {
            Some(file) if given.is_empty() => format!("in {}", file.display()),
            _ => "in the client properties (-X, --command-config, --profile)".into(),
        });
        Ok((brokers, all, security.map_err(not_retriable)?))
    }

    /// Fails if `all` has the login of a profile whose cluster does not list these brokers.
    fn check_login(&self, name: &str, named: &Brokers, all: &Properties) -> Result<()> {
        let mut saved = profile::load(name)?;
        let Some(own) = bootstrap(&saved) else { return Ok(()) };
        let login = self.client.inherited_login(name, all)?;
        let has_login = login.iter().any(|key| client_properties::is_supported(key));
        if !has_login || named.iter().all(|one| own.has(one)) {
            return Ok(());
        }
        set_protocol(&mut saved, own.protocol)?;
        let mut cluster = self.connect_to(&own.brokers, Security::from_properties(&saved)?)?;
        let mut nodes = Vec::from_iter(cluster.nodes()?.values().cloned());
        // Newer clusters also list the brokers that are down.
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        for node in cluster.call(&request).map(|all| all.brokers).unwrap_or_default() {
            nodes.push(Address { host: node.host.to_string(), port: node.port as u16 });
        }
        for one in named.iter() {
            let is_member = own.has(one) || nodes.contains(one);
            ensure!(is_member, "the profile's cluster lists no broker {one}");
        }
        Ok(())
    }
}

impl Bootstrap {
    fn has(&self, address: &Address) -> bool {
        self.brokers.iter().any(|known| known == address)
    }
}

/// Keeps a file that cannot be read from passing for a lost connection, which is retried.
fn not_retriable(error: anyhow::Error) -> anyhow::Error {
    if is_disconnected(&error) { anyhow!(error_chain(&error)) } else { error }
}

/// The brokers that these properties name.
pub fn bootstrap(all: &Properties) -> Option<Bootstrap> {
    client_properties::brokers(all)?.parse().ok()
}

/// Whether a property says who the client is.
fn is_login(key: &str) -> bool {
    let has = |words: &[&str]| words.iter().any(|word| key.contains(word));
    let names =
        ["sasl.username", "sasl.oauthbearer.", "ssl.key", "ssl.certificate.", "basic.auth."];
    (profile::is_secret(key) || has(&names)) && !has(&["ssl.ca.", "ssl.truststore."])
}

fn no_brokers(name: &str) -> String {
    format!(
        "the profile {name} has no brokers, and the environment never completes --profile; add \
         --broker, here or to `sordini profile set {name}`"
    )
}

/// Some commands connect many times.
fn warn_once(text: &str) {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| warn(text));
}

/// The variables that are set, and that take precedence over the default profile.
pub fn overriding_variables() -> Vec<&'static str> {
    let all = [PROFILE_VARIABLE, BROKER_VARIABLE, CONFIG_VARIABLE, registry::URL_VARIABLE];
    all.into_iter().filter(|name| variable(name).is_some()).collect()
}

/// Adds the security protocol that an address begins with.
pub fn set_protocol(all: &mut Properties, protocol: Option<&str>) -> Result<()> {
    let Some(protocol) = protocol else { return Ok(()) };
    // Ignoring SASL_SSL:// could send a password in the clear.
    let set = all.entry(PROTOCOL.into()).or_insert_with(|| protocol.into());
    ensure!(
        set.eq_ignore_ascii_case(protocol),
        "the broker address begins with {protocol}://, but {PROTOCOL}={set}; change one"
    );
    Ok(())
}

impl ClientArgs {
    /// How long to retry.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout.unwrap_or(30).into())
    }

    /// Whether the command line names a profile.
    pub fn has_profile(&self) -> bool {
        self.profile.is_some()
    }

    /// The profile of `--profile` or `SORDINI_PROFILE`.
    pub fn chosen_profile(&self) -> Option<String> {
        self.profile.clone().or_else(|| variable(PROFILE_VARIABLE))
    }

    /// The profile in use. The default one is left out if anything else names a server, which must
    /// not get its credentials.
    pub fn profile(&self, is_server_named: bool) -> Option<String> {
        let is_named = is_server_named || self.file().is_some() || self.names_cluster();
        self.chosen_profile().or_else(|| profile::default_name().filter(|_| !is_named))
    }

    /// Whether these options say which cluster is meant.
    fn names_cluster(&self) -> bool {
        let given: Properties = self.properties.iter().cloned().collect();
        self.command_config.is_some() || client_properties::brokers(&given).is_some()
    }

    /// Says so if one of these variables, and no option, is why the default profile is not in use.
    pub fn overridden_default(&self, variables: &[&str]) -> Option<String> {
        let name = profile::default_name().filter(|_| !self.names_cluster())?;
        let set = variables.iter().find(|name| variable(name).is_some())?;
        Some(format!("{set} overrides the default profile {name}"))
    }

    /// Says so if a variable has changed the brokers or other settings of the profile in use.
    pub fn overridden_profile(
        &self,
        name: &str,
        brokers: Option<&Brokers>,
    ) -> Result<Option<String>> {
        if self.has_profile() || self.names_cluster() {
            return Ok(None);
        }
        let saved = profile::load(name)?;
        let is_own = |one: &Address| bootstrap(&saved).is_some_and(|own| own.has(one));
        let is_moved = brokers.is_some_and(|brokers| !brokers.iter().all(is_own));
        let set = if is_moved && variable(BROKER_VARIABLE).is_some() {
            Some(BROKER_VARIABLE)
        } else {
            let differs = self.file_settings()?.iter().any(|(k, v)| saved.get(k) != Some(v));
            differs.then_some(CONFIG_VARIABLE)
        };
        Ok(set.map(|set| format!("{set} overrides the profile {name}")))
    }

    /// The keys of a login that `all` has from this profile alone.
    pub fn inherited_login(&self, name: &str, all: &Properties) -> Result<Vec<String>> {
        let (mut saved, file) = (profile::load(name)?, self.file_settings()?);
        saved.retain(|key, _| is_login(key) && all.contains_key(key));
        saved.retain(|key, _| !file.contains_key(key) && self.given(key).is_none());
        Ok(saved.into_keys().collect())
    }

    fn file_settings(&self) -> Result<Properties> {
        profile::settings(self.file().as_deref().map(read).transpose()?.unwrap_or_default())
    }

    fn file(&self) -> Option<PathBuf> {
        let given = self.command_config.clone();
        if self.has_profile() { given } else { config_file(given) }
    }

    /// The value of a `-X` property.
    pub fn given(&self, key: &str) -> Option<String> {
        self.properties.iter().rfind(|(name, _)| name == key).map(|(_, value)| value.clone())
    }

    /// The properties of the profile, the file and the command line.
    pub fn merged(&self, is_server_named: bool) -> Result<Properties> {
        let file = self.file();
        let given: Properties = self.properties.iter().cloned().collect();
        if let Some(key) = given.keys().find(|key| !is_supported(key)) {
            bail!("-X {key}: this command does not support that property; see its --help");
        }
        let name = self.profile(is_server_named);
        let mut all = name.as_deref().map(profile::load).transpose()?.unwrap_or_default();
        if let Some(file) = file {
            let found = read(&file)?;
            // A login without an address belongs to the brokers of the environment.
            let ambient = variable(BROKER_VARIABLE).filter(|_| found.keys().any(|k| is_login(k)));
            let both = bootstrap(&all).zip(bootstrap(&found).or_else(|| ambient?.parse().ok()));
            let is_elsewhere =
                both.is_some_and(|(own, new)| !new.brokers.iter().any(|b| own.has(b)));
            if is_elsewhere && self.command_config.is_none() {
                // Neither cluster may get the other's login.
                let servers = [registry::URL, "bootstrap.servers", "metadata.broker.list"];
                all.retain(|key, _| !is_login(key) && !servers.contains(&key.as_str()));
            }
            client_properties::merge(&mut all, &found);
        }
        client_properties::merge(&mut all, &given);
        Ok(all)
    }
}

/// Whether the commands obey a client property.
pub fn is_supported(key: &str) -> bool {
    client_properties::is_supported(key) || registry::is_supported(key)
}

/// An environment variable, unless it is empty.
pub fn variable(name: &str) -> Option<String> {
    raw_variable(name).map(|value| value.to_string_lossy().into_owned())
}

fn raw_variable(name: &str) -> Option<std::ffi::OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty() && !terminal::is_captured())
}

/// The security settings in `file`, or in the file that the environment names.
pub fn security(file: Option<PathBuf>) -> Result<Security> {
    let Some(file) = config_file(file) else { return Ok(Security::default()) };
    Security::from_properties(&read(&file)?).with_context(|| format!("in {}", file.display()))
}

fn config_file(given: Option<PathBuf>) -> Option<PathBuf> {
    given.or(raw_variable(CONFIG_VARIABLE).map(PathBuf::from))
}

/// Reads a client's file. It may have any application's keys, so only the security settings that
/// have no effect get a warning.
pub fn read(file: &Path) -> Result<Properties> {
    static WARNED: Once = Once::new();
    let all = client_properties::read(file)?;
    let is_security = |key: &str| key.split('.').any(|word| word == "ssl" || word == "sasl");
    let keys = all.keys().map(String::as_str).filter(|key| !key.starts_with("schema.registry."));
    let keys = keys.filter(|key| is_security(key) && !client_properties::is_supported(key));
    let keys = crate::output::visible(&keys.collect::<Vec<_>>().join(", "));
    if !keys.is_empty() {
        let file = file.display();
        WARNED.call_once(|| eprintln!("sordini: warning: in {file}, these have no effect: {keys}"));
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_may_begin_with_a_security_protocol() {
        let read: Bootstrap = "sasl_ssl://a:1, SASL_SSL://[::1]:2,c:3".parse().unwrap();
        assert_eq!(read.protocol, Some("SASL_SSL"));
        assert_eq!(read.brokers, "a:1,[::1]:2,c:3".parse().unwrap());
        for wrong in ["http://a:1", "SSL://a:1,PLAINTEXT://b:2", "PLAINTEXT://"] {
            let error = wrong.parse::<Bootstrap>().unwrap_err().to_string();
            assert!(error.starts_with("expected "), "{wrong}: {error}");
        }
    }
}
