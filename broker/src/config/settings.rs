//! Combines properties and overrides into listeners, cluster membership and a data directory.

use super::http::{self, HttpSettings};
use super::listeners::{self, Listener};
use super::membership::{self, JOIN, Join, Membership, SERVERS, VOTERS, list};
use super::ports::{self, Port};
use super::properties::{Blame, ConfigError, Keys, Overrides};
use super::{oidc, protocols};
use crate::certificates::{Certificates, HTTP, PEERS, PeerTls};
use crate::store;
use crate::{network_threads, resolve, users};
use anyhow::{Context, Result, anyhow, ensure};
use rustls::pki_types::ServerName;
use sordini_client::{Address, error_chain};
use sordini_core::auth::accounts::Mechanism;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::listener::{Protocol, own_key};
use sordini_core::config::table;
use sordini_core::metadata::members::nodes::CORDONED;
use sordini_core::metadata::topics::NEW_PARTITIONS_MAX;
use sordini_core::seam::NodeId;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, RwLock};

/// The default listen address.
const LISTEN: &str = "127.0.0.1:9092";
/// The default data directory.
const DATA: &str = "sordini-data";

const STAYS_ALONE: &str = "It has no effect: the data directory belongs to a single broker, \
    which stays standalone and replicates nothing.";

/// A configuration whose keys are consistent with each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    given: Keys,
    /// The configured advertised listeners; a host may be empty.
    advertised: Vec<Listener>,
    /// The listener whose TLS keys secure the peer port.
    peer_tls: Option<String>,
    http: Option<Address>,
    https: bool,
    /// The client listeners; port 0 selects a free port.
    pub listen: Vec<Listener>,
    /// The data directory.
    pub data: PathBuf,
    /// This node's ID.
    pub node: NodeId,
    /// How it finds the other nodes.
    pub membership: Membership,
    /// Keys that other settings keep from taking full effect, each with the reason.
    pub warnings: Vec<(String, String)>,
}

impl Settings {
    /// Applies the overrides to properties that were validated individually.
    pub fn new(given: &Keys, overrides: &Overrides) -> Result<Settings, ConfigError> {
        let dir = given.get("log.dirs").or(given.get("log.dir"));
        let data = overrides.data.clone().or(dir.map(PathBuf::from)).unwrap_or(DATA.into());
        let id = |key: &str| given.get(key)?.parse().ok().filter(|id| *id >= 0);
        let node = NodeId(id("node.id").or(id("broker.id")).unwrap_or(1));
        let mut warnings = Vec::new();
        let via = Join::servers(given, overrides)?;
        let mut membership = match Membership::read(given, node, overrides.peers.as_ref()) {
            // Decided below, once the listeners are known.
            _ if !via.is_empty() => Membership::Alone,
            // Older releases ignored these keys, and their data must stay reachable.
            Err(ConfigError { key, error })
                if overrides.peers.is_none() && membership::is_single_node(&data) =>
            {
                warnings.push((key, format!("{STAYS_ALONE} Otherwise: {}", error_chain(&error))));
                Membership::Alone
            }
            Ok(Membership::Listed(_)) if membership::is_single_node(&data) => {
                let remedy = format!("To grow it into a cluster, name the nodes in {VOTERS}.");
                warnings.push((SERVERS.into(), format!("{STAYS_ALONE} {remedy}")));
                Membership::Alone
            }
            membership => membership?,
        };
        let mapped = protocols::read_map(given)?;
        let mut listen = listeners::listen(given, overrides.listen.as_ref()).blame("listeners")?;
        if listen.is_empty() {
            let default = || LISTEN.parse().expect("an address");
            let mut listener = Listener::plain(overrides.listen.clone().unwrap_or_else(default));
            listener.protocol = mapped.get(&listener.name).copied().unwrap_or_default();
            listen.push(listener);
        }
        listeners::reject_unknown_listeners(given, &listen)?;
        let advertised = match &overrides.advertise {
            Some(address) => {
                let announced = listeners::check_reachable(address).and_then(|()| {
                    ensure!(
                        listen.len() == 1,
                        "there are {} listeners; set advertised.listeners, which has an address \
                         for each",
                        listen.len()
                    );
                    Ok(vec![Listener { address: address.clone(), ..listen[0].clone() }])
                });
                let announced = announced.with_context(|| format!("--advertise {address}"));
                let announced = announced.blame("")?;
                protocols::check_overridden(given, &listen[0])?;
                announced
            }
            None => listeners::advertised(given, &listen).blame("advertised.listeners")?,
        };
        if !via.is_empty() {
            let mut announced = advertised.iter().filter(|l| !l.address.host.is_empty());
            let client = (&listen[0].address, announced.next().map(|l| l.address.host.as_str()));
            let join = Join::read(given, node, (via, overrides.peers.as_ref()), client);
            let source = if overrides.join.is_empty() { JOIN } else { "" };
            membership = Membership::Joining(join.blame(source)?);
        }
        let peer_tls = if membership == Membership::Alone { None } else { ports::peer_tls(given)? };
        let http = http::address(given)?;
        if http.is_none() {
            warnings.extend(http::without_port(given));
        }
        let https = overrides.https || http.is_some() && http::is_on(given, HttpSettings::TLS);
        let given = given.clone();
        let has_other_tls = peer_tls.is_some() || https;
        let mut settings = Settings {
            given,
            advertised,
            peer_tls,
            http,
            https,
            listen,
            data,
            node,
            membership,
            warnings,
        };
        let overridden = settings.overridden(overrides);
        let more = [
            overridden,
            settings.inapplicable(),
            protocols::unused(&settings.given, &settings.listen, has_other_tls),
            settings.unreplicated(),
            settings.cancelled(),
            settings.unusable(),
            settings.capped(),
        ];
        settings.warnings.extend(more.concat());
        Ok(settings)
    }

    /// Membership keys that another setting overrides.
    fn overridden(&self, overrides: &Overrides) -> Vec<(String, String)> {
        let is_set = |key: &&str| !list(&self.given, key).is_empty();
        let named = [JOIN, VOTERS, SERVERS].into_iter().filter(is_set);
        let option = overrides.join.first().map(|_| "--join");
        // For a node that joins, `--peers` gives only its own address.
        let peers = overrides.peers.as_ref().filter(|_| !is_set(&JOIN));
        let option = option.or(peers.map(|_| "--peers"));
        let mut named = option.into_iter().chain(named);
        let winner = named.next().unwrap_or_default();
        named.map(|key| (key.into(), format!("It has no effect: {winner} wins."))).collect()
    }

    /// Security keys that do not apply to the listener they seem to protect.
    fn inapplicable(&self) -> Vec<(String, String)> {
        const AUTH: &str = "ssl.client.auth";
        let mut all = Vec::new();
        let is_cluster = self.membership != Membership::Alone;
        let peers = Protocol { tls: self.peer_tls.is_some(), sasl: false };
        let is_source = |name: &str| {
            let source = self.peer_tls.as_deref();
            source.is_none_or(|source| [source, PEERS].contains(&name.to_uppercase().as_str()))
        };
        for name in self.given.keys() {
            let Some(table::Key { listener: Some(of), row, .. }) = table::split(name) else {
                continue;
            };
            let listener = self.listen.iter().find(|l| l.name.eq_ignore_ascii_case(of));
            let protocol = listener.map_or(peers, |listener| listener.protocol);
            let lacks_protocol = row.name.starts_with("ssl.") && !protocol.tls
                || row.name.starts_with("sasl.") && !protocol.sasl;
            let why = match listener {
                Some(_) if lacks_protocol => format!("that listener uses {protocol}"),
                None if of.eq_ignore_ascii_case(HTTP) => match row.name.starts_with("ssl.") {
                    true if self.https => continue,
                    true => "the HTTP port uses TLS only with http.tls.enable=true".into(),
                    false => "the HTTP port takes only ssl.* keys".into(),
                },
                None if is_cluster && lacks_protocol => format!("the peer port uses {protocol}"),
                None if row.name.starts_with("ssl.") && !is_source(of) => {
                    "the peer port takes its TLS settings from another listener".into()
                }
                None if row.name.starts_with("max.") => "the peer port has no limits".into(),
                _ => continue,
            };
            all.push((name.clone(), format!("It has no effect: {why}.")));
        }
        let asks = self.given.get(AUTH).is_some_and(|value| value != "none");
        let sasl_ssl = self.listen.iter().filter(|l| asks && l.protocol.tls && l.protocol.sasl);
        let missing = sasl_ssl.map(|listener| own_key(&listener.name, AUTH));
        let missing: Vec<String> = missing.filter(|key| !self.given.contains_key(key)).collect();
        if !missing.is_empty() {
            let why = "It does not apply to SASL_SSL listeners; to ask for certificates there, set";
            all.push((AUTH.into(), format!("{why} {}.", missing.join(" and "))));
        }
        all
    }

    /// Keys that ask for more replicas of the internal topics than there are nodes.
    fn unreplicated(&self) -> Vec<(String, String)> {
        if matches!(self.membership, Membership::Joining(_)) {
            return Vec::new();
        }
        let nodes = 1 + self.membership.others(self.node).len();
        let keys = [
            "offsets.topic.replication.factor",
            "transaction.state.log.min.isr",
            "transaction.state.log.replication.factor",
        ];
        let asks_more = |key: &&str| {
            self.given.get(*key).and_then(|n| n.parse().ok()).is_some_and(|n: usize| n > nodes)
        };
        let why = format!("The topic has only {nodes} until more nodes join the cluster.");
        let why = format!("It asks for more replicas than there are nodes. {why}");
        keys.into_iter().filter(asks_more).map(|key| (key.into(), why.clone())).collect()
    }

    /// Keys that another key, or the lack of one, cancels.
    fn cancelled(&self) -> Vec<(String, String)> {
        const AUTHORIZER: &str = "authorizer.class.name";
        const ALLOW: &str = "allow.everyone.if.no.acl.found";
        let mut all = Vec::new();
        if list(&self.given, AUTHORIZER).is_empty() {
            let why =
                format!("It has no effect: without {AUTHORIZER}, all operations are allowed.");
            if !list(&self.given, "super.users").is_empty() {
                all.push(("super.users".into(), why.clone()));
            }
            if self.given.get(ALLOW).is_some_and(|value| value.eq_ignore_ascii_case("false")) {
                all.push((ALLOW.into(), why));
            }
        }
        if !self.given.get(store::ENABLE).is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            let why = format!("It has no effect without {}=true.", store::ENABLE);
            let set = store::KEYS.into_iter().filter(|key| self.given.contains_key(*key));
            all.extend(set.map(|key| (key.into(), why.clone())));
        }
        if self.number("broker.id").is_some_and(|id| id >= 0 && id != i64::from(self.node.0)) {
            let why = format!("It has no effect: node.id wins, and this is node {}.", self.node.0);
            all.push(("broker.id".into(), why));
        }
        let (cordoned, data) = (list(&self.given, CORDONED), self.data.display().to_string());
        if !cordoned.is_empty() && !cordoned.iter().any(|dir| *dir == "*" || *dir == data) {
            let why =
                format!("It has no effect: it names neither * nor the data directory {data}.");
            all.push((CORDONED.into(), why));
        }
        let controller = listeners::of_controller(&self.given, "listeners");
        if let Some((asked, bound)) = controller.zip(self.peer_port())
            && asked.port != bound.port
        {
            let why = format!(
                "The controller listener's port {} is not opened: the peer port is {bound}, this \
                 node's address in the list of nodes. Use the same port in both, or add that \
                 address to advertised.listeners if it is forwarded to the listener.",
                asked.port
            );
            all.push(("listeners".into(), why));
        }
        all
    }

    /// Defaults with which no topic can be created. Existing topics work, so the broker starts.
    fn unusable(&self) -> Vec<(String, String)> {
        const PARTITIONS: i64 = NEW_PARTITIONS_MAX as i64;
        let keys = [
            ("default.replication.factor", i64::from(i16::MAX), "A topic with this default"),
            ("num.partitions", PARTITIONS, "A topic with this default"),
            ("offsets.topic.num.partitions", PARTITIONS, "__consumer_offsets"),
            ("transaction.state.log.num.partitions", PARTITIONS, "__transaction_state"),
        ];
        let wrong = keys.into_iter().filter(|(key, max, _)| {
            self.number(key).is_some_and(|value| !(1..=*max).contains(&value))
        });
        let warning = |(key, max, topic): (&str, i64, &str)| {
            (key.into(), format!("{topic} cannot be created: use a value from 1 to {max}."))
        };
        wrong.map(warning).collect()
    }

    /// Keys whose value is reduced.
    fn capped(&self) -> Vec<(String, String)> {
        let (key, max) = (network_threads::KEY, network_threads::MAX);
        let excess = self.number(key).filter(|threads| *threads > max as i64);
        Vec::from_iter(excess.map(|_| (key.into(), format!("Only {max} threads are started."))))
    }

    fn number(&self, key: &str) -> Option<i64> {
        self.given.get(key)?.parse().ok()
    }

    /// Performs every check that needs no bound port, and loads the certificates.
    pub fn verify(&self) -> Result<(BrokerConfig, Certificates), ConfigError> {
        let addresses = self.listen.iter().map(|listener| resolve(&listener.address));
        let config = self.config(&addresses.collect::<Result<Vec<_>>>().blame("listeners")?)?;
        ports::distinct(&self.ports()).blame("listeners")?;
        require_passwords(&config)?;
        let others = self.membership.others(self.node).into_iter();
        let hosts: Vec<String> = others.map(|address| address.host.clone()).collect();
        for host in hosts.iter().filter(|_| self.peer_tls.is_some()) {
            ServerName::try_from(host.as_str())
                .context("invalid host name in --peers")
                .blame("")?;
        }
        let hosts = Arc::new(RwLock::new(hosts));
        let peers = self.peer_tls.clone().map(|listener| PeerTls { listener, hosts });
        let certificates = Certificates::read(&self.given, &self.listen, peers, self.https);
        let certificates = certificates.blame("")?;
        if let Some(http) = self.http(&config, &certificates) {
            ports::distinct(&[self.ports(), vec![http.port()]].concat())
                .blame(HttpSettings::ADDRESS)?;
            let methods = users::methods(&config, &certificates);
            oidc::check(&self.given, methods.iter().any(|(_, one)| *one == Mechanism::Bearer))?;
        }
        Ok((config, certificates))
    }

    /// The HTTP port, if there is one.
    pub fn http(&self, config: &BrokerConfig, certificates: &Certificates) -> Option<HttpSettings> {
        let has_users = !users::methods(config, certificates).is_empty();
        Some(HttpSettings::new(self.http.clone()?, &self.given, has_users, self.is_secured(config)))
    }

    /// Whether there is an authorizer, or every client listener authenticates.
    pub fn is_secured(&self, config: &BrokerConfig) -> bool {
        let is_open = |listener: &Listener| Port::of_clients(listener, &self.given).is_open;
        config.authorizer.is_some() || !self.listen.iter().any(is_open)
    }

    /// The core's configuration, given the bound address of each listener.
    pub fn config(&self, bound: &[SocketAddr]) -> Result<BrokerConfig, ConfigError> {
        let (mut all, mut announced) = (Vec::new(), Vec::new());
        for (Listener { name, .. }, bound) in self.listen.iter().zip(bound) {
            // The bound port differs from the configured one if that was 0.
            all.push(format!("{name}://{bound}"));
            if let Some(listener) = self.advertised.iter().find(|l| l.name == *name) {
                let mut address = listener.address.clone();
                if address.host.is_empty() {
                    address.host = bound.ip().to_string();
                }
                announced.push(format!("{name}://{address}"));
            }
        }
        let mut given = self.given.clone();
        given.insert("listeners".into(), all.join(","));
        if !announced.is_empty() {
            given.insert("advertised.listeners".into(), announced.join(","));
        }
        given.remove("log.dir");
        given.insert("log.dirs".into(), self.data.display().to_string());
        Ok(BrokerConfig::new(given)?)
    }

    /// The client listeners in their order, then the peer port.
    pub fn ports(&self) -> Vec<Port> {
        let clients = self.listen.iter().map(|listener| Port::of_clients(listener, &self.given));
        let peers = self.peer_port();
        clients.chain(peers.map(|at| Port::of_peers(&at, self.peer_tls.is_some()))).collect()
    }

    /// The address that the peer port binds.
    pub fn peer_port(&self) -> Option<Address> {
        self.membership.port(&self.given, self.node)
    }

    /// Whether a listener has an explicitly advertised host.
    pub fn is_advertised(&self, listener: usize) -> bool {
        let name = &self.listen[listener].name;
        self.advertised.iter().any(|l| l.name == *name && !l.address.host.is_empty())
    }
}

/// Rejects a user with an empty password, which is what an empty variable or file resolves to.
pub fn require_passwords(config: &BrokerConfig) -> Result<(), ConfigError> {
    for listener in &config.listeners {
        let mut users = listener.sasl.iter().flat_map(|sasl| &sasl.users);
        if let Some(((mechanism, user), _)) = users.find(|(_, secret)| secret.reveal().is_empty()) {
            let key = format!("{}.sasl.jaas.config", mechanism.name().to_lowercase());
            let key = own_key(&listener.name, &key);
            let why = anyhow!(
                "{key}: the password of user {user} is empty; set one, or remove the user. If a \
                 config provider supplies it, check its variable or file"
            );
            return Err(why).blame(&key);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::properties::Properties;
    use std::path::Path;

    /// The settings of `sordini serve` with these arguments.
    fn gathered(words: &[&str]) -> Result<Settings> {
        let (mut overrides, mut words) = (Overrides::default(), words.iter());
        while let Some(option) = words.next() {
            let mut value = || *words.next().unwrap();
            match *option {
                "--skip-unknown" => overrides.skip_unknown = true,
                "--listen" => overrides.listen = Some(value().parse()?),
                "--advertise" => overrides.advertise = Some(value().parse()?),
                "--data" => overrides.data = Some(value().into()),
                _ => {
                    overrides.set.extend(value().split_once('=').map(|(k, v)| (k.into(), v.into())))
                }
            }
        }
        let mut given = Properties::read(None, &overrides, &Default::default())?;
        given.enforce()?;
        Settings::new(&given.keys, &overrides).map_err(|invalid| invalid.error)
    }

    #[test]
    fn options_win_over_keys_and_keys_over_defaults() {
        let plain = gathered(&[]).unwrap();
        assert_eq!(
            (plain.listen[0].address.to_string().as_str(), plain.data.as_path()),
            (LISTEN, Path::new(DATA))
        );
        let keys = ["--set", "listeners=PLAINTEXT://:7000", "--set", "log.dirs=/d"];
        let set = gathered(&keys).unwrap();
        assert_eq!(set.listen[0].address.to_string(), "0.0.0.0:7000");
        assert_eq!(set.data, Path::new("/d"));
        let both = gathered(&[&keys[..], &["--listen", "h:1", "--data", "/e"]].concat()).unwrap();
        assert_eq!(both.listen[0].address.to_string(), "h:1");
        assert_eq!(both.data, Path::new("/e"));
    }

    #[test]
    fn clients_are_told_what_is_advertised_else_what_is_bound() {
        let announced = |words: &[&str]| {
            let bound = ["127.0.0.1:4711".parse().unwrap(), "127.0.0.1:4712".parse().unwrap()];
            let config = gathered(words).unwrap().config(&bound).unwrap();
            let all = config.endpoints.iter().map(|e| format!("{}:{}", e.host, e.port));
            all.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(announced(&["--listen", "127.0.0.1:0"]), "127.0.0.1:4711");
        assert_eq!(announced(&["--advertise", "broker.example:1"]), "broker.example:1");
        assert_eq!(announced(&["--set", "advertised.listeners=PLAINTEXT://b:2"]), "b:2");
        assert_eq!(announced(&["--set", "advertised.listeners=PLAINTEXT://:2"]), "127.0.0.1:2");
        let map = "listener.security.protocol.map=IN:PLAINTEXT,OUT:PLAINTEXT";
        let several = ["--set", map, "--set", "listeners=IN://:0,OUT://:0"];
        assert_eq!(announced(&several), "127.0.0.1:4711 127.0.0.1:4712");
        let out = ["--set", "advertised.listeners=OUT://h:443"];
        assert_eq!(
            announced(&[several, [out, out].concat().try_into().unwrap()].concat()),
            "127.0.0.1:4711 h:443"
        );
        assert!(gathered(&[&several[..], &["--advertise", "h:1"]].concat()).is_err());
    }

    #[test]
    fn an_unknown_key_is_skipped_on_request_unless_it_looks_critical() {
        let error = gathered(&["--set", "num.partition=3"]).unwrap_err();
        assert!(error.to_string().contains("did you mean num.partitions?"), "{error}");
        let skips = |key: &str| gathered(&["--skip-unknown", "--set", &format!("{key}=1")]).is_ok();
        for key in [
            "num.partition",
            "service.host",
            "confluent.license.topic.replication.factor",
            "confluent.metrics.reporter.security.protocol",
        ] {
            assert!(skips(key), "{key}");
        }
        for key in [
            "ssl.clientauth",
            "authoriser.class.name",
            "supr.users",
            "min.insync.replica",
            "default.replication.facter",
            "cfg.controller.quorum.voters",
            "config.providers.env.klass",
            "listener.name.plaintext.num.partitions",
            "principal.builder.class",
        ] {
            assert!(!skips(key), "{key}");
        }
    }

    #[test]
    fn keys_that_others_keep_from_working_are_named() {
        let warned = |keys: &[&str]| {
            let words: Vec<&str> = keys.iter().flat_map(|key| ["--set", key]).collect();
            let warnings = gathered(&words).unwrap().warnings;
            warnings.into_iter().map(|(key, _)| key).collect::<Vec<_>>().join(" ")
        };
        let (auth, voters) = ("ssl.client.auth=required", format!("{VOTERS}=1@a:1,2@b:1"));
        assert_eq!(warned(&["listeners=SSL://:1", auth]), "");
        assert_eq!(warned(&["listeners=SASL_SSL://:1", auth]), "ssl.client.auth");
        let own = "listener.name.plaintext.ssl.client.auth";
        assert_eq!(warned(&[&format!("{own}=required")]), own);
        let peers = "listener.name.peers.ssl.keystore.location";
        assert_eq!(warned(&[&voters, &format!("{peers}=a.pem")]), peers);
        assert_eq!(warned(&[&voters, &format!("{SERVERS}=a:1")]), SERVERS);
        let factor = "offsets.topic.replication.factor";
        assert_eq!(warned(&[&voters, &format!("{factor}=2")]), "");
        assert_eq!(warned(&[&voters, &format!("{factor}=3")]), factor);
    }
}
