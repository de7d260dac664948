//! A source's brokers, topics and leaders, from its Metadata response.

use super::Env;
use super::port::{Lane, Line, Port, Source, error_text};
use sordini_btree::BTreeMap;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::list_offsets::{ListOffsetsPartition, ListOffsetsResponse};
use sordini_wire::message::list_offsets::{ListOffsetsRequest, ListOffsetsTopic};
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};

/// The timestamps of ListOffsets for the ends of a log.
pub(super) const LATEST: i64 = -1;
pub(super) const EARLIEST: i64 = -2;

/// What one broker of the source knew.
#[derive(Clone, Debug, Default)]
pub(super) struct View {
    pub cluster_id: String,
    /// Their addresses.
    pub brokers: BTreeMap<i32, String>,
    pub topics: BTreeMap<String, SourceTopic>,
}

/// A topic of the source.
#[derive(Clone, Debug)]
pub(super) struct SourceTopic {
    pub error: i16,
    pub id: [u8; 16],
    pub is_internal: bool,
    /// Each partition's leader and its epoch.
    pub leaders: BTreeMap<i32, (i32, i32)>,
}

/// Why the topic that a copy was made of is not to be seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Absence {
    Deleted,
    Recreated,
    /// Another error.
    Error(i16),
    /// The request did not name it.
    Unasked,
}

impl std::fmt::Display for Absence {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match *self {
            Absence::Deleted | Absence::Unasked => {
                f.write_str("the source does not list the topic")
            }
            Absence::Recreated => f.write_str("the source's topic has another ID"),
            Absence::Error(code) if code == ErrorCode::TOPIC_AUTHORIZATION_FAILED.0 => {
                f.write_str("the mirror's principal needs Read on the source's topic")
            }
            Absence::Error(code) => write!(f, "the source says: {}", error_text(code)),
        }
    }
}

impl View {
    fn of(response: MetadataResponse) -> View {
        let brokers = response.brokers.iter().map(|b| (b.node_id, address(&b.host, b.port)));
        let topics = response.topics.iter().filter_map(|topic| {
            let partitions = topic.partitions.iter();
            let leaders = partitions.map(|p| (p.partition_index, (p.leader_id, p.leader_epoch)));
            let (error, id, is_internal) = (topic.error_code, topic.topic_id.0, topic.is_internal);
            let found = SourceTopic { error, id, is_internal, leaders: leaders.collect() };
            Some((topic.name.as_ref()?.to_string(), found))
        });
        let cluster_id = response.cluster_id.as_deref().unwrap_or_default().to_owned();
        View { cluster_id, brokers: brokers.collect(), topics: topics.collect() }
    }

    /// The topic with this name and ID.
    pub fn topic(&self, name: &str, id: [u8; 16]) -> Result<&SourceTopic, Absence> {
        let topic = self.topics.get(name).ok_or(Absence::Unasked)?;
        match ErrorCode(topic.error) {
            ErrorCode::NONE if topic.id == id => Ok(topic),
            ErrorCode::NONE => Err(Absence::Recreated),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Err(Absence::Deleted),
            _ => Err(Absence::Error(topic.error)),
        }
    }

    /// The address of a partition's leader, and its epoch.
    pub fn leader(&self, topic: &SourceTopic, index: i32) -> Option<(&str, i32)> {
        let (leader, epoch) = topic.leaders.get(&index)?;
        Some((self.brokers.get(leader)?, *epoch))
    }
}

/// `HOST:PORT`.
pub(super) fn address(host: &str, port: i32) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Asks for views, and keeps to one broker until that fails.
#[derive(Clone, Debug, Default)]
pub(super) struct Locator {
    line: Line,
    /// The bootstrap addresses, and the brokers that they have led to.
    known: (String, Vec<String>),
    turn: usize,
}

impl Locator {
    pub fn is_idle(&self) -> bool {
        self.line.is_idle()
    }

    /// The broker for requests that any can serve.
    pub fn address(&self, source: &Source) -> String {
        let bootstrap = source.mirror.source.split(',');
        let learned = self.known.1.iter().filter(|_| self.known.0 == source.mirror.source);
        let all: Vec<&str> = bootstrap.chain(learned.map(String::as_str)).collect();
        all[self.turn % all.len()].to_owned()
    }

    /// Uses another broker from now on.
    pub fn distrust(&mut self) {
        self.turn += 1;
    }

    pub fn abandon(&mut self, port: &mut Port) {
        self.line.abandon(port);
    }

    /// Asks about these topics, or about all.
    pub fn ask(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        lane: Lane,
        topics: Option<Vec<String>>,
    ) {
        let topic =
            |name: String| MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
        let request = MetadataRequest {
            topics: topics.map(|names| names.into_iter().map(topic).collect()),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let address = self.address(source);
        self.line.send(env, source, lane, &address, &request);
    }

    /// The view, if it is one of the mirror's source cluster.
    pub fn poll(&mut self, env: &mut Env<'_, '_>, source: &Source) -> Option<Result<View, String>> {
        let view = self.line.poll_one(env)?.map(View::of).and_then(|view| {
            let (found, address) = (view.cluster_id.as_str(), self.address(source));
            match source.mirror.cluster_id.as_deref() {
                _ if found.is_empty() => Err(format!("{address} has no cluster ID yet")),
                _ if env.replicas.metadata.cluster_id() == Some(found) => Err(format!(
                    "{address} has this cluster's own ID. Correct the address with `sordini mirror \
                     update --source`"
                )),
                Some(known) if known != found => Err(format!(
                    "{address} belongs to the cluster {found}, but the source is {known}. Correct \
                     the address with `sordini mirror update --source`, or create another mirror"
                )),
                _ => Ok(view),
            }
        });
        match &view {
            Ok(view) => {
                let bootstrap = &source.mirror.source;
                let is_new = |address: &&String| bootstrap.split(',').all(|one| one != *address);
                let learned = view.brokers.values().filter(is_new).cloned().collect();
                self.known = (bootstrap.clone(), learned);
            }
            Err(_) => self.distrust(),
        }
        Some(view)
    }
}

/// A ListOffsets request for these partitions, each with its leader's epoch. With `is_uncommitted`,
/// Kafka gives the log's end in place of the high watermark.
pub(super) fn list_offsets<'a>(
    partitions: impl Iterator<Item = (&'a str, i32, i32)>,
    timestamp: i64,
    is_uncommitted: bool,
) -> ListOffsetsRequest {
    let mut topics: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for (topic, partition_index, current_leader_epoch) in partitions {
        let partition = ListOffsetsPartition {
            partition_index,
            current_leader_epoch,
            timestamp,
            ..Default::default()
        };
        topics.entry(topic).or_default().push(partition);
    }
    let topic = |(name, partitions): (&str, _)| ListOffsetsTopic {
        name: name.into(),
        partitions,
        ..Default::default()
    };
    ListOffsetsRequest {
        replica_id: if is_uncommitted { -2 } else { -1 },
        topics: topics.into_iter().map(topic).collect(),
        ..Default::default()
    }
}

/// The offsets by topic and partition, without those that have an error.
pub(super) type Listed = BTreeMap<(String, i32), u64>;

/// See [`Listed`].
pub(super) fn listed(responses: impl IntoIterator<Item = ListOffsetsResponse>) -> Listed {
    let mut all = Listed::new();
    for topic in responses.into_iter().flat_map(|response| response.topics) {
        for partition in topic.partitions.iter().filter(|partition| partition.error_code == 0) {
            let key = (topic.name.to_string(), partition.partition_index);
            all.extend(u64::try_from(partition.offset).ok().map(|offset| (key, offset)));
        }
    }
    all
}

/// Asks each leader for the ends of its partitions of these topics.
pub(super) fn ask_for_ends<'a>(
    env: &mut Env<'_, '_>,
    (source, lane, line): (&Source, Lane, &mut Line),
    view: &'a View,
    topics: impl Iterator<Item = (&'a str, &'a SourceTopic)>,
    is_uncommitted: bool,
) {
    let mut by_leader: BTreeMap<&str, Vec<(&str, i32, i32)>> = BTreeMap::new();
    for (name, topic) in topics {
        for index in topic.leaders.keys().copied() {
            if let Some((address, epoch)) = view.leader(topic, index) {
                by_leader.entry(address).or_default().push((name, index, epoch));
            }
        }
    }
    for (address, partitions) in by_leader {
        let request = list_offsets(partitions.into_iter(), LATEST, is_uncommitted);
        line.send(env, source, lane, address, &request);
    }
}
