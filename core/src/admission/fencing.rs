//! Data directories that cannot be part of the same cluster, and which side stops.
//!
//! A stale copy stops as soon as one peer proves it stale. For any other [`Conflict`], two nodes
//! alone cannot tell which of them is wrong. They reject each other's messages, and a node stops
//! only when the majority is against it, so a single wrong directory stops no healthy node.

use super::Admission;
use crate::base::ConnId;
use crate::context::{Local, TurnContext};
use crate::metadata::{RecordError, TopicId};
use crate::peers::Peers;
use crate::peers::frame::{Directory, Frame, Handshake, Hello};
use crate::peers::memory::OLDER_COPY;
use crate::replicas::Replicas;
use crate::seam::Fact;
use sordini_log::LogId;
use sordini_raft::NodeId;
use sordini_raft::consensus::Configuration;

/// Part of every warning about a conflict.
pub const CONFLICT: &str = "conflicting data directories";

/// Ticks after which a conflict that was not seen again is forgotten.
const CONFLICT_TICKS: u16 = 50;

const REMEDY: &str = "Start this node with its current directory, or move this one away and start \
    with an empty one to copy its replicas from the other nodes";

/// How a peer's directory conflicts with this node's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Conflict {
    #[error("belongs to cluster {other}, this one to {own}")]
    ClusterId { own: String, other: String },
    #[error("belongs to a cluster that was founded separately, regardless of its cluster ID")]
    Lineage,
    #[error("has committed different metadata, so the two have diverged")]
    Metadata,
    #[error(
        "was restored to an earlier state and has served clients since, so the two have diverged"
    )]
    Restored,
    #[error("has diverged from this node in {partition}: {how}")]
    Log { partition: String, how: &'static str },
}

/// A leader's metadata record does not apply to the metadata here.
pub(crate) fn diverged_metadata(why: &RecordError) -> Fact {
    Fact::Fatal(format!("the metadata have diverged from those of the cluster: {why}. {REMEDY}"))
}

impl Admission {
    /// Decides whether to accept a connection, and rejects it otherwise.
    pub(super) fn check_peer(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        conn: ConnId,
        (hello, directory): (&Hello, &Directory),
    ) -> bool {
        let Hello { node, began, .. } = *hello;
        let current = peers.hello(node).filter(|_| peers.is_alive(node));
        let known = peers.memory.of_directory(node, hello.directory());
        let lost = known.iter().find(|position| position.is_lost_in(&directory.runs)).copied();
        let is_known_process = known.iter().any(|position| position.process == began.process);
        let why = if !peers.nodes().any(|peer| peer == node) {
            format!("node {} is not among the other nodes in --peers, and has not joined", node.0)
        } else if current.is_some_and(|current| current.directory() != hello.directory()) {
            format!("node {} is already connected, with a different data directory", node.0)
        } else if let Some(conflict) = self.foreign(replicas, local, hello, directory) {
            if current.is_none() {
                self.record_conflict(peers, ctx, node, conflict);
            }
            peers.close(conn);
            return false;
        } else if let Some(lost) = lost {
            let frame = Frame::Forgotten { process: began.process, groups: lost.groups };
            peers.send_handshake(node, &frame);
            if is_known_process {
                // Most likely the delayed greeting of a process that has ended.
                peers.close(conn);
                return false;
            }
            format!("node {} has restarted with a stale copy of its data directory", node.0)
        } else {
            return self.check_restored(peers, ctx, conn, hello, directory);
        };
        peers.refuse(conn, why);
        false
    }

    pub(super) fn foreign(
        &self,
        replicas: &Replicas,
        local: &Local,
        hello: &Hello,
        directory: &Directory,
    ) -> Option<Conflict> {
        if let (Some(own), Some(other)) = (replicas.metadata.cluster_id(), &hello.cluster)
            && own != other
        {
            return Some(Conflict::ClusterId { own: own.to_owned(), other: other.clone() });
        }
        // Log ids are assigned in order and topic ids at random.
        let own = replicas.metadata.first_logs();
        let differs = |(log, id): &(LogId, TopicId)| own.get(log).is_some_and(|own| own != id);
        let topics = directory.topics.iter().any(differs).then_some(Conflict::Metadata);
        lineage(replicas, local, hello, &directory.members).or(topics)
    }

    /// Whether a connected peer with this metadata replica set may stay connected.
    pub(crate) fn check_lineage(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        node: NodeId,
        members: &Configuration,
    ) -> bool {
        let conflict = peers.hello(node).and_then(|hello| lineage(replicas, local, hello, members));
        let Some(conflict) = conflict else { return true };
        peers.disconnect(node);
        self.record_conflict(peers, ctx, node, conflict);
        false
    }

    /// Compares a peer with the position that this directory stores of it. No running node knows
    /// that the peer is stale, so a loss means a restore while the whole cluster was down.
    fn check_restored(
        &mut self,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        conn: ConnId,
        hello: &Hello,
        directory: &Directory,
    ) -> bool {
        let node = hello.node;
        let stored = self
            .history
            .peers
            .iter()
            .find(|p| (p.node, p.directory()) == (node, hello.directory()));
        if let Some(stored) = stored {
            let is_intact = !stored.is_lost_in(&directory.runs);
            let intact = self.is_intact.iter().filter(|(peer, is)| **is && **peer != node);
            let is_majority_intact = intact.count() + 1 > peers.nodes().count().div_ceil(2);
            if !is_intact && directory.missed_receiver && !is_majority_intact {
                peers.close(conn);
                self.record_conflict(peers, ctx, node, Conflict::Restored);
                return false;
            }
            let was_intact = self.is_intact.entry(node).or_insert(true);
            if !is_intact && std::mem::take(was_intact) {
                ctx.facts.push(Fact::Warning(format!(
                    "node {} was restored from an older copy while the cluster was down, and has \
                     lost what it acknowledged since. Start the nodes with newer directories now",
                    node.0
                )));
            }
        }
        self.conflicts.remove(&node);
        true
    }

    /// A peer has rejected this process because it knows of journal sequence number `groups`.
    pub(super) fn stop_if_stale(&self, ctx: &mut TurnContext<'_>, by: NodeId, groups: u64) {
        if self.history.runs.first().is_some_and(|run| run.groups < groups) {
            ctx.facts.push(self.stale(by, groups));
        }
    }

    /// Stops this node, because a peer knows of journal sequence number `groups`.
    pub(super) fn stale(&self, by: NodeId, groups: u64) -> Fact {
        Fact::Fatal(format!(
            "{OLDER_COPY}: node {} knows of journal sequence {groups}, which this stale copy \
             lacks, along with the votes and records acknowledged up to there. {REMEDY}",
            by.0
        ))
    }

    /// A peer's message contradicts the local replica, and was dropped.
    pub(crate) fn contradicted(
        &mut self,
        replicas: &Replicas,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        from: NodeId,
        log: LogId,
        how: &'static str,
    ) {
        let Some(partition) = replicas.partitions.get(&log) else { return };
        let has_quorum = partition.replicated.replica.has_quorum_without(from);
        let partition = format!("{}-{}", partition.name, partition.index);
        self.record_conflict(peers, ctx, from, Conflict::Log { partition, how });
        if let Some(process) = peers.hello(from).map(|hello| hello.began.process) {
            let frame = Frame::Handshake(Handshake::Conflict { process, log, has_quorum });
            peers.say(from, &frame, &[]);
        }
    }

    /// A peer has dropped a message of this node as contradictory.
    pub(super) fn conflict_reported(
        &mut self,
        replicas: &Replicas,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        from: NodeId,
        log: LogId,
        has_quorum: bool,
    ) {
        const HOW: &str = "its log contradicts this one";
        let Some(partition) = replicas.partitions.get(&log) else { return };
        let is_backed = partition.replicated.replica.has_quorum_without(from);
        let partition = format!("{}-{}", partition.name, partition.index);
        match (has_quorum, is_backed) {
            (true, false) => ctx.facts.push(Fact::Fatal(format!(
                "the data directory has diverged from the cluster: {partition} contradicts the log \
                 of node {} and a majority of its replicas. {REMEDY}",
                from.0
            ))),
            (false, true) => self.contradicted(replicas, peers, ctx, from, log, HOW),
            _ => self.record_conflict(peers, ctx, from, Conflict::Log { partition, how: HOW }),
        }
    }

    fn record_conflict(
        &mut self,
        peers: &Peers,
        ctx: &mut TurnContext<'_>,
        node: NodeId,
        conflict: Conflict,
    ) {
        let what = format!("node {} {conflict}", node.0);
        let conflicts = &mut self.conflicts;
        if conflicts.insert(node, (conflict, 0)).is_some() {
            return;
        }
        // Two restored nodes may be a quorum of some partition.
        let restored = conflicts.values().filter(|(c, _)| *c == Conflict::Restored).count();
        ctx.facts.push(if conflicts.len() > peers.nodes().count().div_ceil(2) || restored > 1 {
            self.fenced()
        } else {
            Fact::Warning(format!(
                "{CONFLICT}: {what}. Its messages are rejected. Start whichever node has the wrong \
                 directory with the right one, or with an empty one"
            ))
        });
    }

    /// Stops this node because of its conflicts.
    pub(super) fn fenced(&self) -> Fact {
        let all = self.conflicts.iter();
        let all: Vec<String> =
            all.map(|(node, (how, _))| format!("node {} {how}", node.0)).collect();
        Fact::Fatal(format!(
            "the data directory conflicts with those of its peers: {}. {REMEDY}. If this directory \
             is the right one, stop those nodes and correct theirs",
            all.join("; ")
        ))
    }

    /// Forgets the conflicts that were not seen again.
    pub(super) fn age_conflicts(&mut self) {
        self.conflicts.retain(|_, (_, age)| {
            *age += 1;
            *age < CONFLICT_TICKS
        });
    }
}

/// Directory ids are random, so separately founded clusters have none in common.
fn lineage(
    replicas: &Replicas,
    local: &Local,
    hello: &Hello,
    theirs: &Configuration,
) -> Option<Conflict> {
    let ours = replicas.partitions.metadata_replicas();
    if ours.version == 0 || theirs.version == 0 {
        return None;
    }
    let me = replicas.partitions.directory_id().first_replica(local.me());
    let peer = hello.directory().first_replica(hello.node);
    let is_related = ours.members().contains(&peer)
        || theirs.members().contains(&me)
        || ours.voters.iter().any(|id| theirs.is_voter(*id));
    // All single brokers have directory id 0, but no cluster grows from one without it knowing.
    let grew_elsewhere = ours.members() == [me] && theirs.version > ours.version;
    if !is_related || grew_elsewhere {
        return Some(Conflict::Lineage);
    }
    let has_forked = ours.version > 1 && ours.version == theirs.version && ours != theirs;
    has_forked.then_some(Conflict::Metadata)
}
