//! The broker's own configuration: what it was started with, typed.

use super::connections::{self, ConnectionLimits, OVERRIDES};
use super::consumer_groups::ConsumerSettings;
use super::fate::{self, RACK_SELECTOR, Verdict};
use super::group_coordinator::GroupSettings;
use super::listener::Secret;
use super::listener::{ListenerConfig, SaslConfig};
use super::mirror::MirrorSettings;
use super::remote::RemoteSettings;
use super::share::ShareSettings;
use super::streams::StreamsSettings;
use super::table::{self, Value, ValueError};
use super::transaction_coordinator::TransactionSettings;
use crate::acl::Authorizer;
use crate::auth::delegation::TokenSettings;
use crate::base::ListenerId;
use crate::caps::Caps;
use crate::metadata::NodeId;
use crate::metadata::members::nodes::{CORDONED, DECOMMISSION};
use crate::metadata::settings::elements;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;

const REBALANCE_INTERVAL: &str = "leader.imbalance.check.interval.seconds";
const PRODUCER_CHECK: &str = "producer.id.expiration.check.interval.ms";
const MEMORY_BUDGET: &str = "memory.budget.bytes";
const TRANSACTIONAL_ID_CHECK: &str = "transaction.remove.expired.transaction.cleanup.interval.ms";

/// What the node was started with. What is set while it runs lives in the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerConfig {
    /// What was given, as it was given, by key.
    pub given: BTreeMap<String, String>,
    /// Defaults that replace the table's on this node: see [`table::DERIVED_DEFAULTS`]. The
    /// program adds those that depend on the machine.
    pub derived_defaults: BTreeMap<String, String>,
    /// `node.id`.
    pub node_id: NodeId,
    /// All nodes of the cluster, this one among them; empty for one that is alone. The program says
    /// so, and where they are.
    pub members: Vec<NodeId>,
    /// The peer addresses of those nodes.
    pub addresses: BTreeMap<NodeId, String>,
    /// Whether the node joins a running cluster, from which it has learnt the other nodes.
    pub joins: bool,
    /// Whether `cordoned.log.dirs` names the data directory.
    pub is_cordoned: bool,
    /// The program's description of those nodes, for a starting node that asks for it.
    pub roster: Bytes,
    /// `cluster.id`, a key of ours: the id that a new data directory gets; none draws one.
    pub cluster_id: Option<String>,
    /// Where clients are told to connect, by the number of the listener that they came through; one
    /// at least.
    pub endpoints: Vec<Endpoint>,
    /// The listeners by number: as many as endpoints.
    pub listeners: Vec<ListenerConfig>,
    /// What somebody may catch up on who has a quota.
    pub quota_windows: QuotaWindows,
    /// `connection.failed.authentication.delay.ms`.
    pub failed_authentication_ms: u64,
    /// `audit.topic.enable`.
    pub has_audit_topic: bool,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Whether consumers read from replicas in their own rack, as `replica.selector.class` says.
    pub reads_nearby: bool,
    /// `broker.session.timeout.ms`.
    pub session_ms: u64,
    /// `replica.lag.time.max.ms`.
    pub replica_lag_ms: u64,
    /// `auto.leader.rebalance.enable`.
    pub rebalances_leaders: bool,
    /// `leader.imbalance.check.interval.seconds` in ms.
    pub rebalance_interval_ms: Option<u64>,
    /// `controlled.shutdown.enable`.
    pub controlled_shutdown: bool,
    /// `controlled.shutdown.wait.ms`.
    pub shutdown_wait_ms: u64,
    /// `log.dirs`: the data directory, as it is shown to people.
    pub log_dir: String,
    /// Size of the data directory's file system in bytes, if the program could find out; shown to people.
    pub disk_bytes: Option<u64>,
    /// How rights are looked at; none if everybody may do everything.
    pub authorizer: Option<Authorizer>,
    /// `auto.create.topics.enable`: a client's mere mention creates a topic.
    pub auto_create_topics: bool,
    /// `delete.topic.enable`.
    pub delete_topic: bool,
    /// `num.partitions`: of a topic whose creator left it open.
    pub num_partitions: i32,
    /// `default.replication.factor`, likewise.
    pub replication_factor: i16,
    /// `socket.request.max.bytes`: largest request frame.
    pub request_bytes_max: u32,
    /// `fetch.max.bytes`: largest answer to a fetch that has more to give.
    pub fetch_bytes_max: u32,
    /// `fetch.pace.us`.
    pub fetch_pace_us: u32,
    /// `max.incremental.fetch.session.cache.slots`: fetch sessions kept.
    pub fetch_sessions_max: u32,
    /// The limits on connections, until dynamic settings change them.
    pub connections: ConnectionLimits,
    /// `connections.max.idle.ms`; none is for ever.
    pub connections_idle_ms_max: Option<u64>,
    /// `num.network.threads`; none leaves the choice to the program.
    pub network_threads: Option<u32>,
    /// `num.disk.read.threads`; none leaves the choice to the program.
    pub read_threads: Option<u32>,
    /// `machine.nodes`.
    pub machine_nodes: u32,
    /// `mirror.*`.
    pub mirror: MirrorSettings,
    /// `memory.budget.bytes`; none leaves the choice to the program.
    pub memory_budget_bytes: Option<u64>,
    /// `log.retention.check.interval.ms`: how often old segments are looked for.
    pub retention_check_ms: u64,
    /// `producer.id.expiration.check.interval.ms`; that of retention if it is not given.
    pub producer_check_ms: u64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub transactional_id_check_ms: u64,
    /// What holds for transactions.
    pub transactions: TransactionSettings,
    /// `max.request.partition.size.limit`: partitions in one answer of DescribeTopicPartitions.
    pub describe_partitions_max: u32,
    /// Caps on the memory that clients leave behind.
    pub caps: Caps,
    /// What holds for groups.
    pub groups: GroupSettings,
    /// What holds for delegation tokens.
    pub tokens: TokenSettings,
    /// What holds for tiered storage.
    pub remote: RemoteSettings,
    /// `telemetry.max.bytes`.
    pub telemetry_bytes_max: usize,
    /// `feature.level.max`.
    pub feature_level_max: u16,
    /// `log.recycle.bytes`.
    pub recycle_bytes: u64,
    /// `log.recycle.ms`.
    pub recycle_ms: u64,
    /// `journal.bypass.bytes`.
    pub journal_bypass_bytes: u64,
    /// `journal.bytes`.
    pub journal_bytes: u64,
    /// `journal.file.bytes`.
    pub journal_file_bytes: u32,
}

/// What is wrong with what was given.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GivenError {
    /// A key that nobody knows.
    #[error("unknown configuration key {name}{}", suggestion(.near))]
    Unknown {
        /// The key.
        name: String,
        /// A key that looks like it.
        near: Option<&'static str>,
    },
    /// A value that its key does not take.
    #[error(transparent)]
    Value(#[from] ValueError),
    /// A setting that Sordini cannot obey and must not ignore.
    #[error("{name} is not supported: {why}")]
    Refused {
        /// The key.
        name: String,
        /// Cause and remedy.
        why: &'static str,
    },
    /// An address that is none.
    #[error("{name}={value}: expected PLAINTEXT://HOST:PORT")]
    Address {
        /// The key.
        name: &'static str,
        /// What came.
        value: String,
    },
    /// Two data directories.
    #[error("log.dirs={0}: only one data directory is supported")]
    Dirs(String),
}

impl GivenError {
    /// Whether `--skip-unknown` may pass over it: an unknown key that neither looks critical nor
    /// is a slip of the pen for a critical one.
    pub fn is_skippable(&self) -> bool {
        let GivenError::Unknown { name, near } = self else { return false };
        let is_typo = |near: &str| distance(name, near) <= 2 && fate::is_critical(near);
        !fate::is_critical(name) && !near.is_some_and(is_typo)
    }

    /// The key that it is about.
    pub fn key(&self) -> &str {
        match self {
            GivenError::Unknown { name, .. } | GivenError::Refused { name, .. } => name,
            GivenError::Value(error) => &error.name,
            GivenError::Address { name, .. } => name,
            GivenError::Dirs(_) => "log.dirs",
        }
    }
}

fn suggestion(near: &Option<&'static str>) -> String {
    near.map(|near| format!("; did you mean {near}?")).unwrap_or_default()
}

impl Default for BrokerConfig {
    fn default() -> BrokerConfig {
        BrokerConfig::new(BTreeMap::new()).expect("every default fits its row; a test says so")
    }
}

/// An address that clients connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Name or number of the machine.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// How long ago something may be that somebody did not use of his quota, to be used now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaWindows {
    /// Of bytes, time and connections.
    pub requests: Duration,
    /// Of partitions that are created and deleted.
    pub mutations: Duration,
    /// One window: longer than that nobody is held back for the time that his requests took.
    pub one: Duration,
}

impl QuotaWindows {
    /// Of so many windows with so many seconds, and for mutations with so many in all.
    fn new(windows: i64, seconds: i64, mutations: i64) -> QuotaWindows {
        let time = |seconds: i64| Duration::from_secs(seconds.max(1) as u64);
        let requests = time(windows.saturating_mul(seconds));
        QuotaWindows { requests, mutations: time(mutations), one: time(seconds) }
    }
}

impl BrokerConfig {
    /// The fate of one setting, apart from all others. A refusal is an error.
    pub fn judge(name: &str, value: &str) -> Result<Verdict, GivenError> {
        if name == CLUSTER_ID {
            return Ok(Verdict::Obeyed);
        }
        let row = table::given(name).ok_or_else(|| unknown(name))?;
        let parsed = row.parse(value).map_err(|error| ValueError { name: name.into(), ..error })?;
        if name == OVERRIDES {
            connections::overrides(value)?;
        }
        match fate::verdict(name, row, &parsed) {
            Verdict::Refused(why) => Err(GivenError::Refused { name: name.into(), why }),
            verdict => Ok(verdict),
        }
    }

    /// How clients of a listener say who they are; none if nobody asks.
    pub fn sasl(&self, listener: ListenerId) -> Option<&SaslConfig> {
        self.listeners.get(usize::from(listener.0))?.sasl.as_ref()
    }

    /// What was given, with every secret replaced.
    pub fn without_secrets(&self) -> BTreeMap<String, String> {
        let shown = |(key, value): (&String, &String)| {
            let is_secret = table::given(key).is_some_and(table::Row::sensitive);
            (key.clone(), if is_secret { HIDDEN.into() } else { value.clone() })
        };
        self.given.iter().map(shown).collect()
    }

    /// What clients are told who came through this listener.
    pub fn endpoint(&self, listener: ListenerId) -> &Endpoint {
        self.endpoints.get(usize::from(listener.0)).unwrap_or(&self.endpoints[0])
    }

    /// Checks what was given and types it. Where a key comes twice the caller has decided already.
    pub fn new(given: BTreeMap<String, String>) -> Result<BrokerConfig, GivenError> {
        for (name, value) in &given {
            BrokerConfig::judge(name, value)?;
        }
        let value = |key: &str| {
            let row =
                table::broker(key).expect("keys here are in the table; the default takes them all");
            let text = given.get(key).map(String::as_str).or(row.default);
            text.map(|text| row.parse(text).expect("checked above, or a default"))
        };
        let number = |key: &str| match value(key) {
            Some(Value::Number(n)) => n,
            other => panic!("{key} has a number in the table, not {other:?}"),
        };
        let flag = |key: &str| value(key) == Some(Value::Boolean(true));
        let text = |key: &str| value(key).map(|v| v.to_string()).filter(|t| !t.is_empty());
        let small = |key: &str| u32::try_from(number(key)).unwrap_or(0);
        let mut derived_defaults = BTreeMap::new();
        let mut derived = |key: &str, source: &str| {
            let default = Some(number(source)).filter(|n| *n >= 0 && !given.contains_key(key));
            derived_defaults.extend(default.map(|n| (key.to_owned(), n.to_string())));
            default.unwrap_or_else(|| number(key))
        };
        let node = derived("node.id", "broker.id");
        let producer_check_ms = derived(PRODUCER_CHECK, "log.retention.check.interval.ms") as u64;
        let rebalance_ms = number(REBALANCE_INTERVAL).min(i32::MAX.into()) as u64 * 1000;
        let endpoints = endpoints(text("advertised.listeners"), text("listeners"))?;
        let names = addresses("listeners", &text("listeners").unwrap_or_default())?;
        let listeners = names.iter().map(|(name, _)| ListenerConfig::new(name, &given));
        let listeners = listeners.collect::<Result<Vec<_>, _>>()?;
        let connections = ConnectionLimits::read(&listeners, |key| Some(given.get(key)?.as_str()));
        connections.check(listeners.len())?;
        let log_dir = dir(text("log.dirs").or(text("log.dir")))?;
        let cordoned = text(CORDONED).unwrap_or_default();
        if flag(super::balance::DEMOTED) {
            let why = "It can only be set dynamically; run `sordini cluster demote`.";
            return Err(GivenError::Refused { name: super::balance::DEMOTED.into(), why });
        }
        if flag(DECOMMISSION) {
            let why = "It can only be set dynamically; run `sordini cluster decommission`.";
            return Err(GivenError::Refused { name: DECOMMISSION.into(), why });
        }
        Ok(BrokerConfig {
            node_id: NodeId(i32::try_from(node).expect("the row is an INT")),
            members: Vec::new(),
            addresses: BTreeMap::new(),
            joins: false,
            is_cordoned: elements(&cordoned).any(|dir| dir == "*" || dir == log_dir),
            roster: Bytes::new(),
            cluster_id: cluster_id(&given)?,
            endpoints,
            listeners,
            quota_windows: QuotaWindows::new(
                number("quota.window.num") - 1,
                number("quota.window.size.seconds"),
                number("controller.quota.window.num")
                    .saturating_mul(number("controller.quota.window.size.seconds")),
            ),
            has_audit_topic: flag("audit.topic.enable"),
            failed_authentication_ms: number("connection.failed.authentication.delay.ms") as u64,
            rack: text("broker.rack"),
            session_ms: number("broker.session.timeout.ms").max(0) as u64,
            replica_lag_ms: number("replica.lag.time.max.ms").max(0) as u64,
            rebalances_leaders: flag("auto.leader.rebalance.enable"),
            rebalance_interval_ms: Some(rebalance_ms),
            controlled_shutdown: flag("controlled.shutdown.enable"),
            shutdown_wait_ms: number("controlled.shutdown.wait.ms") as u64,
            reads_nearby: text("replica.selector.class").as_deref() == Some(RACK_SELECTOR),
            log_dir,
            disk_bytes: None,
            authorizer: authorizer(
                text("authorizer.class.name"),
                text("super.users"),
                flag("allow.everyone.if.no.acl.found"),
            )?,
            auto_create_topics: flag("auto.create.topics.enable"),
            delete_topic: flag("delete.topic.enable"),
            num_partitions: number("num.partitions") as i32,
            replication_factor: i16::try_from(number("default.replication.factor"))
                .unwrap_or(i16::MAX),
            request_bytes_max: small("socket.request.max.bytes"),
            fetch_bytes_max: small("fetch.max.bytes"),
            fetch_pace_us: small("fetch.pace.us"),
            fetch_sessions_max: small("max.incremental.fetch.session.cache.slots"),
            connections,
            connections_idle_ms_max: u64::try_from(number("connections.max.idle.ms")).ok(),
            network_threads: value("num.network.threads").map(|_| small("num.network.threads")),
            read_threads: value("num.disk.read.threads").map(|_| small("num.disk.read.threads")),
            machine_nodes: small("machine.nodes"),
            mirror: MirrorSettings::read(number),
            memory_budget_bytes: value(MEMORY_BUDGET).map(|_| number(MEMORY_BUDGET) as u64),
            retention_check_ms: number("log.retention.check.interval.ms") as u64,
            producer_check_ms,
            transactional_id_check_ms: number(TRANSACTIONAL_ID_CHECK) as u64,
            transactions: TransactionSettings {
                timeout_ms_max: number("transaction.max.timeout.ms") as i32,
                id_ms: number("transactional.id.expiration.ms"),
                partitions: number("transaction.state.log.num.partitions") as i32,
                segment_bytes: number("transaction.state.log.segment.bytes"),
            },
            describe_partitions_max: small("max.request.partition.size.limit"),
            caps: Caps {
                share_bytes: number("max.share.state.bytes") as u64,
                group_bytes: number("max.group.state.bytes") as u64,
                transaction_bytes: number("max.transaction.state.bytes") as u64,
                producer_states: number("max.producer.states") as u64,
                session_partitions: small("max.incremental.fetch.session.cache.partitions")
                    as usize,
            },
            groups: GroupSettings {
                initial_delay_ms: number("group.initial.rebalance.delay.ms").max(0) as u64,
                session_ms_min: number("group.min.session.timeout.ms") as i32,
                session_ms_max: number("group.max.session.timeout.ms") as i32,
                members_max: small("group.max.size") as usize,
                metadata_bytes_max: small("offset.metadata.max.bytes") as usize,
                retention_ms: number("offsets.retention.minutes") * 60_000,
                retention_check_ms: number("offsets.retention.check.interval.ms") as u64,
                partitions: number("offsets.topic.num.partitions") as i32,
                segment_bytes: number("offsets.topic.segment.bytes"),
                consumer: ConsumerSettings::read(value),
                share: ShareSettings::read(&value),
                streams: StreamsSettings::read(&value),
            },
            tokens: TokenSettings {
                key: text("delegation.token.secret.key").map(Secret),
                renewal_ms: number("delegation.token.expiry.time.ms"),
                lifetime_ms: number("delegation.token.max.lifetime.ms"),
            },
            remote: RemoteSettings::read(&value),
            telemetry_bytes_max: small("telemetry.max.bytes") as usize,
            feature_level_max: number("feature.level.max") as u16,
            recycle_bytes: number("log.recycle.bytes") as u64,
            recycle_ms: number("log.recycle.ms") as u64,
            journal_bypass_bytes: number("journal.bypass.bytes") as u64,
            journal_bytes: number("journal.bytes") as u64,
            journal_file_bytes: small("journal.file.bytes"),
            derived_defaults,
            given,
        })
    }
}

const CLUSTER_ID: &str = "cluster.id";

/// What is shown in place of a secret.
const HIDDEN: &str = "[hidden]";

fn cluster_id(given: &BTreeMap<String, String>) -> Result<Option<String>, ValueError> {
    let Some(id) = given.get(CLUSTER_ID) else { return Ok(None) };
    if (1..=255).contains(&id.len()) {
        return Ok(Some(id.clone()));
    }
    let why = "expected 1 to 255 bytes of text".into();
    Err(ValueError { name: CLUSTER_ID.into(), value: id.clone(), why })
}

/// Without a class nobody is asked, whatever the others say: as in Kafka.
fn authorizer(
    class: Option<String>,
    super_users: Option<String>,
    allows_without_acl: bool,
) -> Result<Option<Authorizer>, ValueError> {
    let list = super_users.unwrap_or_default();
    let super_users = Authorizer::super_users(&list).map_err(|value| ValueError {
        name: "super.users".into(),
        value,
        why: "expected User:NAME entries separated by semicolons".into(),
    })?;
    Ok(class.map(|_| Authorizer { super_users, allows_without_acl }))
}

fn unknown(name: &str) -> GivenError {
    if name.starts_with("listener.name.") {
        let why = "This setting cannot be overridden per listener or SASL mechanism. Check the spelling \
             (the prefix is lower case), or set the key without its prefix.";
        return GivenError::Refused { name: name.to_owned(), why };
    }
    let known = table::BROKER.iter().chain(table::FIXED).map(|row| row.name).chain([CLUSTER_ID]);
    let near = known.min_by_key(|known| distance(name, known));
    let near = near.filter(|known| distance(name, known) <= name.len() / 3);
    GivenError::Unknown { name: name.to_owned(), near }
}

/// Levenshtein's distance, in bytes.
fn distance(a: &str, b: &str) -> usize {
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.bytes().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], i + 1);
        for (j, y) in b.bytes().enumerate() {
            let cost = if x == y { diagonal } else { diagonal + 1 };
            diagonal = row[j + 1];
            row[j + 1] = cost.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
}

/// What clients are told: the address that is advertised under the listener's name, else its own, else
/// this machine's.
fn endpoints(
    advertised: Option<String>,
    listeners: Option<String>,
) -> Result<Vec<Endpoint>, GivenError> {
    let told = addresses("advertised.listeners", advertised.as_deref().unwrap_or_default())?;
    let mut bound = addresses("listeners", listeners.as_deref().unwrap_or_default())?;
    if bound.len() <= 1 && told.len() == 1 {
        bound = told;
    } else {
        for (name, own) in &mut bound {
            if let Some((_, address)) = told.iter().find(|(of, _)| of == name) {
                own.clone_from(address);
            }
        }
    }
    if bound.is_empty() {
        bound = vec![(String::new(), Endpoint { host: LOCAL.into(), port: PORT })];
    }
    Ok(bound.into_iter().map(|(_, endpoint)| endpoint).collect())
}

const LOCAL: &str = "127.0.0.1";
const PORT: u16 = 9092;

/// The parts of `NAME://host:port,...`, each host without the brackets of an IPv6 address. One that
/// stands for all addresses becomes that of this machine.
fn addresses(name: &'static str, list: &str) -> Result<Vec<(String, Endpoint)>, GivenError> {
    let parts = list.split(',').map(str::trim).filter(|part| !part.is_empty());
    parts.map(|part| address(part).ok_or_else(|| wrong(name, list))).collect()
}

fn wrong(name: &'static str, value: &str) -> GivenError {
    GivenError::Address { name, value: value.to_owned() }
}

fn address(part: &str) -> Option<(String, Endpoint)> {
    let (name, rest) = part.split_once("://").filter(|(name, _)| !name.is_empty())?;
    let (host, port) = rest.rsplit_once(':')?;
    let port = port.parse().ok()?;
    let host = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
    let host = if matches!(host, "" | "0.0.0.0" | "::") { LOCAL } else { host };
    let is_host = !host.contains(['/', ' ']);
    is_host.then(|| (name.to_uppercase(), Endpoint { host: host.to_owned(), port }))
}

fn dir(dirs: Option<String>) -> Result<String, GivenError> {
    let dirs = dirs.unwrap_or_else(|| "sordini-data".into());
    if dirs.contains(',') { Err(GivenError::Dirs(dirs)) } else { Ok(dirs) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(pairs: &[(&str, &str)]) -> Result<BrokerConfig, GivenError> {
        let pair = |(key, value): &(&str, &str)| (key.to_string(), value.to_string());
        BrokerConfig::new(pairs.iter().map(pair).collect())
    }

    #[track_caller]
    fn refused(pairs: &[(&str, &str)], words: &str) {
        assert_eq!(config(pairs).unwrap_err().to_string(), words);
    }

    #[test]
    fn a_misspelt_key_is_told_which_one_was_meant() {
        refused(
            &[("num.partition", "3")],
            "unknown configuration key num.partition; did you mean num.partitions?",
        );
        refused(&[("xyzzy", "3")], "unknown configuration key xyzzy");
    }

    #[test]
    fn a_wrong_value_is_refused_before_anything_starts() {
        refused(
            &[("num.partitions", "0")],
            "Invalid value 0 for configuration num.partitions: Value must be at least 1",
        );
        refused(
            &[("advertised.listeners", "localhost:9092")],
            "advertised.listeners=localhost:9092: expected PLAINTEXT://HOST:PORT",
        );
        refused(&[("log.dirs", "/a,/b")], "log.dirs=/a,/b: only one data directory is supported");
    }

    #[test]
    fn clients_are_told_an_address_that_they_can_reach() {
        let told = |pairs: &[(&str, &str)]| {
            let config = config(pairs).unwrap();
            config.endpoints.into_iter().map(|e| (e.host, e.port)).collect::<Vec<_>>()
        };
        let at = |host: &str, port| vec![(host.to_owned(), port)];
        assert_eq!(told(&[]), at("127.0.0.1", 9092));
        assert_eq!(told(&[("listeners", "PLAINTEXT://0.0.0.0:7000")]), at("127.0.0.1", 7000));
        assert_eq!(told(&[("listeners", "PLAINTEXT://[::1]:7000")]), at("::1", 7000));
        let both = [
            ("listeners", "PLAINTEXT://:7000"),
            ("advertised.listeners", "PLAINTEXT://kafka.example:9999"),
        ];
        assert_eq!(told(&both), at("kafka.example", 9999));
        let several = [
            ("listeners", "IN://:7000,OUT://:7001,HOST://:7002"),
            ("advertised.listeners", "OUT://kafka.example:443,IN://broker:7000"),
        ];
        let all = [at("broker", 7000), at("kafka.example", 443), at("127.0.0.1", 7002)];
        assert_eq!(told(&several), all.concat());
    }

    #[test]
    fn secrets_stay_here() {
        let pairs = [("listener.name.a.ssl.key.password", "xyzzy"), ("num.partitions", "2")];
        let config = config(&pairs).unwrap();
        let shown: Vec<String> = config.without_secrets().into_values().collect();
        assert_eq!(shown, [HIDDEN, "2"]);
    }

    #[test]
    fn the_old_name_of_the_node_counts_where_the_new_one_is_not_given() {
        let node = |pairs: &[(&str, &str)]| config(pairs).unwrap().node_id.0;
        assert_eq!(node(&[]), 1);
        assert_eq!(node(&[("broker.id", "7")]), 7);
        assert_eq!(node(&[("broker.id", "7"), ("node.id", "8")]), 8);
    }
}
