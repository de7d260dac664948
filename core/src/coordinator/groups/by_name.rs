//! Responses about the offsets of topics that a request names without their ids.
//!
//! A coordinator resolves a name in its own metadata. If these lag, the topic may have been deleted
//! and created again: a commit would be deleted with the old topic, and a fetch would return the
//! old topic's offset. Nothing in the request shows this, so the response waits for a quorum read.
//!
//! A round begins after the request arrived, and asks the voters of the metadata log where their
//! logs end. Every quorum has a voter with all that was committed by then. So once this node has
//! applied as much as each voter of a quorum had, it knows every earlier deletion. A change of the
//! voters is such a record too, and the quorum is counted among the current ones.
//!
//! The round runs beside the replication of the commit, serves all requests that wait, and involves
//! neither a disk nor the controller.

use crate::base::{Backoff, Call, Needs};
use crate::context::{Local, TurnContext};
use crate::coordinator::Coordinators;
use crate::metadata::TopicId;
use crate::peers::Peers;
use crate::peers::frame::Frame;
use crate::replicas::Replicas;
use crate::response::Response;
use crate::waits::{Served, Wait, Waits};
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono, Offset};
use sordini_raft::NodeId;
use sordini_raft::consensus::ReplicaId;

/// How often a round is repeated. A message may be lost, or a log's tail truncated.
const REPEAT: Backoff = Backoff::fixed(100);
/// How long a response waits at most, ms: Kafka's `offsets.commit.timeout.ms`.
const WAIT_MS: u64 = 5000;

/// The responses that wait.
#[derive(Clone, Debug, Default)]
pub(super) struct ByName {
    round: Option<Round>,
    /// Those whose requests arrived after that round began.
    next: Vec<Held>,
}

#[derive(Clone, Debug)]
struct Round {
    number: u64,
    held: Vec<Held>,
    /// Where the metadata log of each replica ended, at some time since the round began.
    ends: BTreeMap<ReplicaId, Offset>,
    repeat: Backoff,
}

#[derive(Clone, Debug)]
struct Held {
    call: Call,
    answer: Response,
    needs: Needs,
    /// What the names were resolved to.
    topics: Vec<TopicId>,
    due: Mono,
}

impl ByName {
    /// When `by_name_flush` is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        self.round.as_ref().map(|round| round.repeat.due())
    }
}

impl Coordinators {
    /// A coordinator's response that is right only if the names in its request still mean `topics`.
    pub(crate) fn respond_by_name(
        &mut self,
        replicas: &mut Replicas,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        call: Call,
        topics: Vec<TopicId>,
        (mut needs, answer): (Needs, Response),
    ) -> Served {
        if topics.is_empty() || !replicas.partitions.is_clustered() {
            return Served::after(needs, answer);
        }
        replicas.read_index.confirm_reads(&mut replicas.partitions, peers, ctx, &mut needs);
        let due = ctx.now.mono.after_ms(WAIT_MS);
        self.groups.by_name.next.push(Held { call, answer, needs, topics, due });
        Served::Waits(Wait::Members)
    }

    /// End of a turn: completes the round if it has a quorum, and begins or repeats one.
    pub(super) fn by_name_flush(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        waits: &mut Waits,
        now: Mono,
    ) {
        while let Some(mut round) = self.groups.by_name.round.take().or_else(|| self.begin_round())
        {
            if round.repeat.is_due(now) {
                self.ask_voters(replicas, local, peers, waits, now, &mut round);
            }
            let applied = replicas.metadata.end();
            let is_applied = |id| round.ends.get(&id).is_some_and(|end| *end <= applied);
            if !round.held.is_empty()
                && !replicas.partitions.metadata_replicas().is_quorum(is_applied)
            {
                self.groups.by_name.round = Some(round);
                return;
            }
            for held in round.held {
                let exists = |id: &TopicId| replicas.metadata.topic_by_id(*id).is_some();
                match held.topics.iter().all(exists) {
                    true => {
                        release(replicas, waits, held.call, Served::after(held.needs, held.answer))
                    }
                    false => self.abandon(
                        replicas,
                        waits,
                        held,
                        "a topic was deleted during the request",
                    ),
                }
            }
        }
    }

    fn begin_round(&mut self) -> Option<Round> {
        let held = std::mem::take(&mut self.groups.by_name.next);
        (!held.is_empty()).then(|| Round {
            number: self.barriers.next_number(),
            held,
            ends: BTreeMap::new(),
            repeat: REPEAT,
        })
    }

    fn ask_voters(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        waits: &mut Waits,
        now: Mono,
        round: &mut Round,
    ) {
        let mut next = std::mem::take(&mut self.groups.by_name.next);
        for all in [&mut round.held, &mut next] {
            let is_over =
                |held: &mut Held| held.due <= now || replicas.partitions.is_void(&held.needs);
            for held in all.extract_if(.., is_over).collect::<Vec<_>>() {
                self.abandon(
                    replicas,
                    waits,
                    held,
                    "the coordinator cannot confirm that its metadata are current",
                );
            }
        }
        self.groups.by_name.next = next;
        round.repeat.schedule(now);
        let frame = Frame::WantMetadataEnd { round: round.number };
        for id in replicas.partitions.metadata_replicas().members() {
            if id == replicas.partitions.directory_id().first_replica(local.me()) {
                round.ends.insert(id, replicas.partition(LogId::METADATA).end());
            } else if peers.predates_queries(id.node) {
                // It would never respond, and commits must go on during a rolling upgrade.
                round.ends.insert(id, Offset(0));
            } else {
                peers.say(id.node, &frame, &[]);
            }
        }
    }

    /// No error code says that the outcome of a commit is unknown. Clients reconnect and retry.
    fn abandon(&self, replicas: &Replicas, waits: &mut Waits, held: Held, why: &str) {
        release(replicas, waits, held.call, Served::Close(why.into()));
    }

    /// A peer asks where the metadata log ends here.
    pub(crate) fn on_metadata_end_request(
        &self,
        replicas: &Replicas,
        peers: &mut Peers,
        from: NodeId,
        round: u64,
    ) {
        let end = replicas.partition(LogId::METADATA).end();
        peers.say(from, &Frame::MetadataEnd { round, end }, &[]);
    }

    /// A peer says where the metadata log ends there.
    pub(crate) fn on_metadata_end(
        &mut self,
        peers: &Peers,
        from: NodeId,
        number: u64,
        end: Offset,
    ) {
        if let Some(round) = self.groups.by_name.round.as_mut().filter(|r| r.number == number)
            && let Some(hello) = peers.hello(from)
        {
            round.ends.insert(hello.directory().first_replica(from), end);
        }
    }
}

fn release(replicas: &Replicas, waits: &mut Waits, call: Call, served: Served) {
    // The request may have gone with its connection.
    if waits.take(call.id).is_some() {
        replicas.partitions.complete_request(waits, call, served);
    }
}
