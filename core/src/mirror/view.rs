//! A source's brokers, topics and leaders, from its Metadata response.

use super::port::{Lane, Line, Port, Source, error_text};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;
use sordini_mutant::mutant;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::list_offsets::{ListOffsetsPartition, ListOffsetsResponse};
use sordini_wire::message::list_offsets::{ListOffsetsRequest, ListOffsetsTopic};
use sordini_wire::message::metadata::MetadataResponse;

/// The timestamps of ListOffsets for the ends of a log.
pub(super) const LATEST: i64 = -1;
pub(super) const EARLIEST: i64 = -2;
/// The ID of a topic on a source without topic IDs.
pub(super) const NO_ID: [u8; 16] = [0; 16];

/// What the brokers of the source knew.
#[derive(Clone, Debug, Default)]
pub(super) struct View {
    pub cluster_id: String,
    /// Their addresses.
    pub brokers: BTreeMap<i32, String>,
    pub topics: BTreeMap<String, SourceTopic>,
    /// When it was asked for.
    pub asked: Mono,
    /// The `brokers` that have responded.
    responders: BTreeSet<i32>,
    /// Whether those are most of the ones that were asked.
    pub is_confirmed: bool,
}

/// A partition of the source.
#[derive(Clone, Debug)]
pub(super) struct Leadership {
    leader: i32,
    epoch: i32,
    replicas: Vec<i32>,
}

impl Leadership {
    fn recency(&self) -> (i32, bool) {
        (self.epoch, self.leader >= 0)
    }
}

/// Proof that other brokers knew of no later leader of a partition, at this time or after it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Confirmed(Mono);

impl Confirmed {
    #[cfg(test)]
    pub fn at(time: Mono) -> Confirmed {
        Confirmed(time)
    }

    pub fn is_since(self, at: Mono) -> bool {
        self.0 >= at
    }

    /// The latest time up to `at` for which the leader is confirmed.
    pub fn limit(self, at: Mono) -> Mono {
        self.0.min(at)
    }
}

/// A topic of the source.
#[derive(Clone, Debug)]
pub(super) struct SourceTopic {
    pub error: i16,
    pub id: [u8; 16],
    pub is_internal: bool,
    /// Each partition's leader and its epoch.
    pub leaders: BTreeMap<i32, Leadership>,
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
    pub fn of(response: MetadataResponse) -> View {
        let brokers = response.brokers.iter().map(|b| (b.node_id, address(&b.host, b.port)));
        let topics = response.topics.iter().filter_map(|topic| {
            let partitions = topic.partitions.iter();
            let leaders = partitions.map(|p| {
                let replicas = p.replica_nodes.to_vec();
                (
                    p.partition_index,
                    Leadership { leader: p.leader_id, epoch: p.leader_epoch, replicas },
                )
            });
            let (error, id, is_internal) = (topic.error_code, topic.topic_id.0, topic.is_internal);
            let found = SourceTopic { error, id, is_internal, leaders: leaders.collect() };
            Some((topic.name.as_ref()?.to_string(), found))
        });
        let cluster_id = response.cluster_id.as_deref().unwrap_or_default().to_owned();
        View { cluster_id, brokers: brokers.collect(), topics: topics.collect(), ..View::default() }
    }

    /// The address and view of the best informed broker, with the latest leaders that any knows.
    /// The `witnesses` were asked, but may not have responded.
    pub fn merge(mut views: Vec<(String, View)>, witnesses: &[String]) -> (String, View) {
        let mut newest = views[0].1.clone();
        views[1..].iter().for_each(|(_, view)| newest.learn(view));
        // A broker that has lost its controller is missing from the others' lists.
        let staleness = |(address, view): &(String, View)| {
            let unlisted = views.iter().filter(|(_, other)| !other.lists(address)).count();
            (view.brokers.is_empty(), view.news_in(&newest).count(), unlisted)
        };
        let best = (0..views.len()).min_by_key(|at| staleness(&views[*at])).expect("one responded");
        let (address, mut view) = views.swap_remove(best);
        views.iter().for_each(|(_, other)| view.learn(other));
        let mut silent = 0;
        for (id, listed) in &view.brokers {
            if *listed == address || views.iter().any(|(other, _)| other == listed) {
                view.responders.insert(*id);
            } else if witnesses.contains(listed) {
                silent += 1;
            }
        }
        view.is_confirmed = view.responders.len() > silent;
        (address, view)
    }

    /// The partitions of its topics for which `other` has a later state.
    fn news_in<'o>(&self, other: &'o View) -> impl Iterator<Item = (&'o str, i32, &'o Leadership)> {
        let shared = other.topics.iter().filter_map(move |(name, theirs)| {
            Some((name.as_str(), self.topic(name, theirs.id).ok()?, theirs))
        });
        shared.flat_map(|(name, own, theirs)| {
            let all = theirs.leaders.iter().map(move |(index, new)| (name, *index, new));
            all.filter(move |(_, index, new)| {
                own.leaders.get(index).is_none_or(|old| old.recency() < new.recency())
            })
        })
    }

    fn learn(&mut self, other: &View) {
        let news: Vec<_> = self.news_in(other).collect();
        for (name, index, new) in news {
            self.topics.get_mut(name).expect("both have it").leaders.insert(index, new.clone());
            if let Some(address) = other.brokers.get(&new.leader) {
                self.brokers.insert(new.leader, address.clone());
            }
        }
    }

    /// Whether a running broker has this address.
    pub fn lists(&self, address: &str) -> bool {
        self.brokers.values().any(|listed| listed == address)
    }

    /// The address of a running follower that has not responded, and so may be the leader by now.
    pub fn silent_follower(&self, topic: &SourceTopic, index: i32) -> Option<&str> {
        let Leadership { leader, replicas, .. } = topic.leaders.get(&index)?;
        let mut silent =
            replicas.iter().filter(|id| *id != leader && !self.responders.contains(*id));
        silent.find_map(|id| mutant!(W09, self.brokers.get(id), None)).map(String::as_str)
    }

    /// Whether most brokers, or all its running followers, vouch for a partition's leader.
    pub fn confirm(&self, topic: &SourceTopic, index: i32) -> Option<Confirmed> {
        let is_confirmed = self.is_confirmed || self.silent_follower(topic, index).is_none();
        is_confirmed.then_some(Confirmed(self.asked))
    }

    /// The topic with this name and ID. Where either ID is unknown, the name decides.
    pub fn topic(&self, name: &str, id: [u8; 16]) -> Result<&SourceTopic, Absence> {
        let topic = self.topics.get(name).ok_or(Absence::Unasked)?;
        match ErrorCode(topic.error) {
            ErrorCode::NONE if topic.id == id || [topic.id, id].contains(&NO_ID) => Ok(topic),
            ErrorCode::NONE => Err(Absence::Recreated),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Err(Absence::Deleted),
            _ => Err(Absence::Error(topic.error)),
        }
    }

    /// The address of a partition's leader, and its epoch.
    pub fn leader(&self, topic: &SourceTopic, index: i32) -> Option<(&str, i32)> {
        let Leadership { leader, epoch, .. } = topic.leaders.get(&index)?;
        Some((self.brokers.get(leader)?, *epoch))
    }
}

/// `HOST:PORT`.
pub(super) fn address(host: &str, port: i32) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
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
    port: &mut Port,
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
        line.send(port, source, lane, address, &request);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the broker `from` says of a partition with the replicas 1 and 2.
    fn said(from: i32, brokers: &[i32], leader: i32, epoch: i32) -> (String, View) {
        let leaders =
            [(0, Leadership { leader, epoch, replicas: vec![1, 2] })].into_iter().collect();
        let topic = SourceTopic { error: 0, id: [1; 16], is_internal: false, leaders };
        let brokers = brokers.iter().map(|id| (*id, id.to_string())).collect();
        let topics = [("t".to_owned(), topic)].into_iter().collect();
        (from.to_string(), View { brokers, topics, ..View::default() })
    }

    #[test]
    fn a_broker_that_is_cut_off_is_not_believed() {
        for (leader, expected) in [(1, Some(("1", 5))), (-1, None)] {
            let views = vec![said(2, &[1, 2], 2, 4), said(1, &[1], leader, 5)];
            let (best, view) = View::merge(views, &["1".into()]);
            assert_eq!((&*best, view.leader(&view.topics["t"], 0)), ("1", expected));
            assert!(view.is_confirmed && !view.lists("2"));
        }
        let follower = vec![said(2, &[1, 2], 1, 4), said(1, &[1], 1, 4)];
        assert_eq!(View::merge(follower, &["1".into()]).0, "1");
    }

    #[test]
    fn a_leader_cannot_vouch_for_itself_while_a_follower_runs() {
        for (brokers, silent) in [(&[1, 2][..], Some("1")), (&[2], None), (&[2, 3], None)] {
            let (_, view) = View::merge(vec![said(2, brokers, 2, 4)], &["1".into(), "3".into()]);
            assert_eq!(view.silent_follower(&view.topics["t"], 0), silent);
            assert_eq!(view.confirm(&view.topics["t"], 0).is_some(), silent.is_none());
        }
    }
}
