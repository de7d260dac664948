//! Every shared decision of a shard: which partitions there are, what waits, what is read.
//!
//! This file holds the state and routes what the storage reports; what is decided about it lies in the
//! files below `node/`, `partition/`, `fetch/` and `api/`.

mod aborted;
mod admin;
mod admission;
mod age;
mod boot;
mod caps;
mod catch_up;
pub mod cluster;
mod compaction;
mod confirming;
mod congestion;
mod context;
pub mod coordinators;
pub mod damage;
mod dynamic;
mod elections;
mod epochs;
pub mod fencing;
mod fetch;
mod fetch_response;
mod forwarding;
mod gaps;
pub mod groups;
mod health;
mod leaders;
mod log_reader;
mod members;
mod notes;
mod offsets;
mod orphans;
pub mod owner;
pub mod parts;
mod post;
mod queries;
mod rebuild;
mod repair;
mod replication;
mod resting;
mod scrub;
pub mod transactions;
mod transfer;
mod upkeep;
pub mod work;

use crate::auth::accounts::Accounts;
use crate::auth::confidence::Confidence;
use crate::base::{Call, ConnId, Need, Needs, RequestId};
use crate::config::broker::BrokerConfig;
use crate::counts::Traffic;
use crate::fetch::ReadError;
use crate::fetch::session::FetchSessions;
use crate::group::Groups;
use crate::limits::Limits;
use crate::metadata::{Committed, Metadata};
use crate::partition::{Partition, Saved};
use crate::peers::Peers;
use crate::peers::listeners::Listeners;
use crate::quota::{Meters, Quotas};
pub use crate::response::Reply;
use crate::seam::{Completion, DiskOp, DiskResult, Done};
use crate::txn::Transactions;
use crate::waits::{Served, Wait, Waits};
use aborted::AbortedFiles;
use admission::Admission;
use cluster::Cluster;
use compaction::Compactor;
pub use context::TurnContext;
use damage::Suspicion;
use epochs::Scope;
use groups::GroupCoordinators;
use post::Post;
use queries::Queries;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use repair::Repairs;
use scrub::Scrubber;
use sordini_log::{GroupSeq, LogId, Mono, Note, Offset, Room, Storage, StorageConfig};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_raft::consensus::ReplicaId;
use std::collections::BTreeMap;
use transactions::TransactionCoordinators;
use work::Work;

/// Where the node is in its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Recovery reads the disk; nobody is listened to.
    Booting,
    /// Recovery is over; this boot's first group must be durable before anybody is answered.
    Starting(GroupSeq),
    /// The node looks for the others of its cluster; no client is listened to.
    Joining,
    /// Open.
    Serving,
    /// Nothing new is taken; what is under way is finished.
    Draining,
}

/// What a disk read was for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Ticket {
    /// Slot `slot` of a request that waits.
    Request { id: RequestId, slot: usize },
    /// A second look at what could not be read.
    Damage(Suspicion),
    /// The cleaning with this number.
    Compaction(u64),
    /// The file of a log that says what was aborted, or records that do.
    Aborted(LogId),
    /// A piece of the log of this partition of `__consumer_offsets`.
    Groups(i32, LogId),
    /// A piece of the log of this partition of `__transaction_state`.
    Transactions(i32, LogId),
    /// Old records of a log, for this follower.
    Follower(LogId, ReplicaId),
    /// A segment that is written anew, in this attempt.
    Repair(u64),
    /// A piece of a segment that is looked at now and then.
    Scrub(Suspicion),
}

/// The node's state.
#[derive(Clone, Debug)]
pub struct Node {
    /// Settings of the broker.
    pub config: BrokerConfig,
    /// Bounds.
    pub limits: Limits,
    /// All logs of this shard.
    pub storage: Storage,
    /// Topics and configs, as far as they are committed: what holds.
    pub metadata: Committed<Metadata>,
    /// The same with everything that the metadata log has: what the next change is based on. Only
    /// the log's leader keeps it up to date.
    drafted: Metadata,
    /// Partitions by their log.
    pub partitions: BTreeMap<LogId, Partition>,
    /// What recovery knows of logs that no committed record has named yet.
    found: BTreeMap<LogId, Saved>,
    /// What partitions have taken and given that are gone.
    pub deleted_traffic: Traffic,
    /// Incremental fetch sessions.
    pub fetch_sessions: FetchSessions,
    /// Who is known by a password.
    pub accounts: Accounts,
    /// Who learns what came of things said in confidence.
    pub confidence: Confidence,
    /// What clients have used up of their quotas.
    pub meters: Meters,
    caps: caps::CapWatch,
    /// Every request that waits.
    pub waits: Waits,
    /// Groups whose coordinator this node is.
    pub groups: GroupCoordinators,
    /// Transactional ids whose coordinator this node is.
    pub transactions: TransactionCoordinators,
    /// Messages between the machines of transactions.
    post: Post,
    /// Reads of other nodes' state.
    queries: Queries,
    /// Connections to the other nodes.
    pub peers: Peers,
    /// The checks of this data directory and of theirs.
    admission: Admission,
    /// What is known of the others.
    pub cluster: Cluster,
    /// What waits for workers.
    pub work: Work,
    /// What is compacted.
    compactor: Compactor,
    /// What comes back from other replicas.
    repairs: Repairs,
    /// What is looked through.
    scrubber: Scrubber,
    /// Files that are written or read and say what was aborted.
    aborted_files: AbortedFiles,
    /// Chance, from the seed.
    pub rng: ChaCha8Rng,
    /// See [`Stage`].
    pub stage: Stage,
    /// The next producer id to give out, and the end of the block that the metadata log has set aside.
    pub producer_ids: std::ops::Range<i64>,
    /// End of the metadata log that has that block. In a cluster, blocks arrive committed.
    pub producer_ids_end: Offset,
    /// Answers that may leave.
    replies: Vec<(RequestId, Reply)>,
    /// Connections whose request has waited long enough for room.
    impatient: Vec<ConnId>,
    /// Reads under way.
    tickets: BTreeMap<u64, (Ticket, Scope)>,
    ticket_next: u64,
    /// End of the metadata log as of the last checkpoint that was begun.
    metadata_saved: Offset,
    /// Whether the storage wants a checkpoint.
    checkpoint_wanted: bool,
    /// When periodic work is due, and which dynamic settings are in effect.
    upkeep: upkeep::Upkeep,
    /// Notes of the storage: lent per step, kept for its memory.
    notes: Vec<Note>,
}

impl Node {
    /// A node that has not booted. All its chance comes from `seed`.
    pub fn new(
        config: BrokerConfig,
        limits: Limits,
        storage: StorageConfig,
        seed: [u8; 32],
    ) -> Node {
        let storage = match config.members.is_empty() {
            true => Storage::new(storage),
            false => Storage::new(storage).replicated(),
        };
        let others = config.members.iter().copied().filter(|node| *node != config.node_id);
        let peers = Peers::new(config.node_id, others).with_roster(config.roster.clone());
        Node {
            peers: peers.with_listeners(Listeners::of(&config)),
            admission: Admission::default(),
            cluster: Cluster::default(),
            accounts: Accounts::new(&config, seed),
            confidence: Confidence::default(),
            config,
            limits,
            storage,
            metadata: Committed::new(Metadata::new()),
            drafted: Metadata::new(),
            partitions: BTreeMap::new(),
            found: BTreeMap::new(),
            deleted_traffic: Traffic::default(),
            fetch_sessions: FetchSessions::default(),
            meters: Meters::default(),
            caps: caps::CapWatch::default(),
            waits: Waits::default(),
            groups: GroupCoordinators::default(),
            transactions: TransactionCoordinators::default(),
            post: Post::default(),
            queries: Queries::default(),
            work: Work::default(),
            compactor: Compactor::default(),
            repairs: Repairs::default(),
            scrubber: Scrubber::default(),
            aborted_files: AbortedFiles::default(),
            rng: ChaCha8Rng::from_seed(seed),
            stage: Stage::Booting,
            producer_ids: 0..0,
            producer_ids_end: Offset(0),
            metadata_saved: Offset(0),
            replies: Vec::new(),
            impatient: Vec::new(),
            tickets: BTreeMap::new(),
            ticket_next: 0,
            checkpoint_wanted: false,
            upkeep: upkeep::Upkeep::default(),
            notes: Vec::new(),
        }
    }

    /// Starts recovery.
    pub fn boot(&mut self, ctx: &mut TurnContext<'_>) {
        self.storage.boot(ctx.now, ctx.disk);
    }

    /// A disk operation was answered.
    pub fn disk(&mut self, ctx: &mut TurnContext<'_>, completion: Completion) {
        if let Done::Ticket(number) = completion.done {
            if let Err(error) = &completion.result {
                self.cluster.health.read_failed(error);
            }
            let live = self.tickets.remove(&number).filter(|(_, scope)| self.is_live(*scope));
            match live.map(|(ticket, _)| ticket) {
                Some(Ticket::Request { id, slot }) => {
                    self.request_read(ctx, id, slot, completion.result);
                }
                Some(Ticket::Damage(suspicion)) => {
                    self.damage_read(ctx, suspicion, completion.result);
                }
                Some(Ticket::Compaction(number)) => {
                    self.compaction_disk(ctx, number, completion.result);
                }
                Some(Ticket::Aborted(log)) => self.aborted_disk(ctx, log, completion.result),
                Some(Ticket::Groups(index, log)) => {
                    self.own_log_read::<Groups>(ctx, (index, log), completion.result);
                }
                Some(Ticket::Transactions(index, log)) => {
                    self.own_log_read::<Transactions>(ctx, (index, log), completion.result);
                }
                Some(Ticket::Follower(log, to)) => {
                    self.follower_read(ctx, (log, to), completion.result);
                }
                Some(Ticket::Scrub(piece)) => self.scrub_placed(ctx, piece, completion.result),
                Some(Ticket::Repair(number)) => self.repair_disk(ctx, number, completion.result),
                None => {}
            }
            return;
        }
        let mut notes = std::mem::take(&mut self.notes);
        self.storage.done(ctx.now, completion, ctx.disk, &mut notes);
        self.handle_notes(ctx, &mut notes);
        self.notes = notes;
    }

    /// Takes a checkpoint soon. Before recovery is over there is nothing that could be saved.
    pub fn want_checkpoint(&mut self) {
        self.checkpoint_wanted |= self.stage == Stage::Serving;
    }

    /// Timers.
    pub fn tick(&mut self, ctx: &mut TurnContext<'_>) {
        let mut notes = std::mem::take(&mut self.notes);
        self.storage.tick(ctx.now, ctx.disk, &mut notes);
        self.handle_notes(ctx, &mut notes);
        self.notes = notes;
        self.expire(ctx);
        self.cluster_tick(ctx);
        self.groups_tick(ctx);
        self.transactions_tick(ctx);
        self.scrub(ctx);
        if self.stage == Stage::Serving {
            self.upkeep(ctx);
        }
    }

    /// End of a turn: answers what became true, takes a checkpoint if one is due, closes the group.
    pub fn flush(&mut self, ctx: &mut TurnContext<'_>) {
        self.take_deferred(ctx);
        self.look_again_at_fetches(ctx);
        self.groups_flush(ctx);
        self.transactions_flush(ctx);
        self.deliver_messages(ctx);
        self.compact(ctx);
        self.replicate(ctx);
        self.advance_transfers(ctx);
        if self.checkpoint_wanted && !self.storage.is_checkpointing() {
            self.checkpoint_wanted = false;
            self.checkpoint(ctx);
        }
        // What nobody waits for must be on disk soon all the same.
        let awaited = mutant!(B22, true, {
            // A leader waits for what its followers have.
            let is_alone = self.stage == Stage::Serving && !self.is_clustered();
            !is_alone || self.waits.has_answers()
        });
        if awaited {
            self.storage.flush(ctx.now, ctx.disk);
        }
    }

    /// When the node wants a tick.
    pub fn deadline(&self) -> Option<Mono> {
        let upkeep = (self.stage == Stage::Serving).then_some(self.upkeep.deadline());
        let groups = self.groups.deadline();
        let transactions = self.transactions.deadline();
        let compactor = self.compactor.deadline().filter(|_| self.stage == Stage::Serving);
        let (waits, post) = (self.waits.deadline(), self.post.deadline());
        let cluster = self.cluster_deadline();
        let scrubber = self.scrubber.deadline().filter(|_| self.stage == Stage::Serving);
        let waits = [self.storage.deadline(), waits, post, upkeep, groups, transactions, cluster];
        waits.into_iter().chain([compactor, scrubber]).flatten().min()
    }

    /// Takes what a handler made of a request: the one place where an answer leaves, and where a
    /// request begins to wait.
    pub fn settle(&mut self, call: Call, served: Served) {
        match served {
            Served::Answer { answer, needs, .. } if mutant!(R01, self.is_void(&needs), false) => {
                self.replies.push((call.id, epochs::deposed(call, answer)));
            }
            Served::Answer { answer, needs, due } => {
                let needs = needs.into_iter().map(|need| self.lasting(need));
                let missing: Needs = needs.filter(|need| !self.holds(*need)).collect();
                match missing.is_empty() {
                    true => self.replies.push((call.id, answer.reply(call))),
                    false => self.waits.keep_answer(call, answer, missing, due),
                }
            }
            Served::Silence => self.replies.push((call.id, Reply::Silence)),
            Served::Close(why) => self.replies.push((call.id, Reply::Close(why))),
            Served::Waits(wait) => self.waits.keep(call.id, wait.due(), wait),
        }
    }

    /// What an answer needs that was long in the making: a log that it tells of may be deleted by
    /// now, which must be final.
    fn lasting(&self, need: Need) -> Need {
        match self.partitions.contains_key(&need.log()) {
            true => need,
            false => self.partition(LogId::METADATA).all_committed(),
        }
    }

    /// Whether a need is met. One from an earlier step must first pass [`Node::is_void`].
    fn holds(&self, need: Need) -> bool {
        if let Need::Spread { end } = need {
            return self.is_spread(end);
        }
        let true_now =
            self.partitions.get(&need.log()).is_none_or(|partition| partition.holds(need));
        mutant!(S01, true_now, true)
    }

    /// A read that a request waits for came back.
    fn request_read(
        &mut self,
        ctx: &mut TurnContext<'_>,
        id: RequestId,
        slot: usize,
        result: DiskResult,
    ) {
        // Once its time is up, a request has its answer without what the disk has not said yet.
        let reads = |wait: &mut Wait| matches!(wait, Wait::Fetch(_) | Wait::Lookup(_));
        if !self.waits.get_mut(id).is_some_and(reads) {
            return;
        }
        let (call, served) = match self.waits.take(id).expect("just seen") {
            Wait::Fetch(mut fetch) => match self.fetch_read(ctx, &mut fetch, slot, result) {
                true => (fetch.call, self.fetch_located(ctx, *fetch)),
                false => (fetch.call, Served::Waits(Wait::Fetch(fetch))),
            },
            Wait::Lookup(mut lookup) => match self.offsets_read(ctx, &mut lookup, slot, result) {
                true => (lookup.answers.call, self.lookup_response(*lookup)),
                false => (lookup.answers.call, Served::Waits(Wait::Lookup(lookup))),
            },
            wait => unreachable!("nothing is read for {wait:?}"),
        };
        self.settle(call, served);
    }

    /// Looks again at the fetches whose logs have moved.
    fn look_again_at_fetches(&mut self, ctx: &mut TurnContext<'_>) {
        for id in self.waits.moved() {
            self.look_again_at_fetch(ctx, id);
        }
    }

    fn look_again_at_fetch(&mut self, ctx: &mut TurnContext<'_>, id: RequestId) {
        if let Some(Wait::Fetch(fetch)) = self.waits.take(id) {
            let call = fetch.call;
            let served = self.fetch(ctx, *fetch);
            self.settle(call, served);
        }
    }

    /// Ends the waiting of those whose time is up. What an answer waits for may still become true.
    fn expire(&mut self, ctx: &mut TurnContext<'_>) {
        while let Some(id) = self.waits.next_due(ctx.now.mono) {
            let (call, served) = match self.waits.take(id).expect("it is due") {
                Wait::Answer { call, mut answer, .. } => {
                    self.storage.marks.mark(Mark::AnswerExpired);
                    answer.time_out();
                    (call, Served::now(answer))
                }
                Wait::Fetch(fetch) => {
                    self.storage.marks.mark(Mark::FetchExpired);
                    (fetch.call, self.fetch(ctx, *fetch))
                }
                Wait::Lookup(mut lookup) => {
                    lookup.answers.fill_rest(&Err(ReadError::TimedOut));
                    (lookup.answers.call, self.lookup_response(*lookup))
                }
                Wait::Produce(produce) => {
                    self.storage.marks.mark(Mark::AnswerExpired);
                    (produce.call(), produce.time_out())
                }
                Wait::Members => unreachable!("the group says when its time is up"),
                Wait::Stalled(_) | Wait::Held(_) => {
                    self.impatient.push(id.conn);
                    continue;
                }
            };
            self.settle(call, served);
        }
    }

    /// Takes the connections whose request has waited long enough for room: it is served all the same,
    /// and told so.
    pub fn impatient(&mut self) -> Vec<ConnId> {
        std::mem::take(&mut self.impatient)
    }

    /// What an answer needs that shows where a log starts, or that something lies below its start; nothing if that is durable.
    pub fn started(&self, log: Option<LogId>) -> Option<Need> {
        // Elsewhere it is said that this node does not lead, which is true at once.
        let partition =
            self.partitions.get(&log?).filter(|partition| partition.leads().is_some())?;
        Some(partition.started()).filter(|need| !self.holds(*need))
    }

    /// How many reads of the disk are under way for somebody.
    pub fn reads(&self) -> usize {
        let is_for_nobody =
            |ticket: &Ticket| matches!(ticket, Ticket::Scrub(_) | Ticket::Damage(_));
        self.tickets.values().filter(|(ticket, _)| !is_for_nobody(ticket)).count()
    }

    /// Takes the answers that may leave.
    pub fn replies(&mut self) -> std::vec::Drain<'_, (RequestId, Reply)> {
        let () = mutant!(N01, (), sordini_mutant::shuffle(&mut self.replies));
        self.replies.drain(..)
    }

    /// Answers that may leave, with what it takes to charge those who asked for them.
    pub fn bills(&mut self) -> (&mut [(RequestId, Reply)], &mut Meters, &Quotas) {
        (&mut self.replies, &mut self.meters, self.metadata.quotas())
    }

    /// Submits a read whose result comes back under `ticket`.
    pub fn read(
        &mut self,
        ctx: &mut TurnContext<'_>,
        kind: sordini_log::disk::OpKind,
        ticket: Ticket,
    ) {
        let number = self.ticket_next;
        self.ticket_next += 1;
        self.tickets.insert(number, (ticket, self.scope_of(ticket)));
        ctx.disk.push(DiskOp { kind, done: Done::Ticket(number) });
    }

    /// A connection is gone, and with it all that waits there.
    pub fn forget(&mut self, conn: ConnId) {
        self.waits.forget(conn);
        self.groups.closed(conn);
    }

    /// Whether a produce would find room; says so for the next one, not for any number.
    pub fn room(&self) -> Room {
        self.storage.room()
    }

    /// Takes nothing new; what waits for data is answered with what there is.
    pub fn drain(&mut self, ctx: &mut TurnContext<'_>) {
        self.want_checkpoint();
        self.stage = Stage::Draining;
        for id in self.waits.idle_fetches() {
            if let Some(Wait::Fetch(fetch)) = self.waits.get_mut(id) {
                fetch.options.deadline = ctx.now.mono;
            }
            self.look_again_at_fetch(ctx, id);
        }
        self.groups_end(ctx);
    }

    /// Whether no answer is owed to anybody, no batch waits to be appended, what was answered
    /// before it was durable is so by now (`flush=relaxed`), and the next start finds a checkpoint
    /// instead of a long journal. On a full disk nobody waits for the checkpoint: the journal says
    /// it all.
    pub fn is_quiet(&self) -> bool {
        let saving = self.checkpoint_wanted || self.storage.is_checkpointing();
        let saved = !saving || self.storage.room() == Room::ReadOnly;
        let answered = !self.waits.has_answers() && self.replies.is_empty();
        saved
            && answered
            && self.work.batches() == 0
            && mutant!(B26, self.storage.is_synced(), true)
    }
}
