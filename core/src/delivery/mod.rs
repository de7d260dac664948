//! Delivers the records of this node's partitions to share groups.
//!
//! A [`SharePartition`] exists while a share session uses it or it has unwritten changes, and ends
//! with the leadership. Nothing visits one unless a request, a message, its log or its timer wakes
//! it. Woken partitions are attended to once in each turn, so its changes share one write.

mod acknowledge;
mod acquire;
mod dead_letters;
mod drain;
mod invariants;
mod letters;
mod partition;
mod pieces;
mod position;
mod reader;
mod receipts;
mod requests;
mod response;
mod sessions;
mod status;

pub(crate) use acknowledge::parse_acks;
pub(crate) use requests::{FetchLimits, ShareRequest};
pub(crate) use response::Failure;
pub(crate) use sessions::{SessionError, SessionKey};

use crate::base::{ConnId, Needs};
use crate::context::{CapWarning, Context};
use crate::counts::ShareCounts;
use crate::replicas::Replicas;
use crate::share::messages::Message;
use partition::SharePartition;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono};
use sordini_raft::NodeId;
use sordini_wire::primitive::Str;

/// Work for other components, which the node passes on.
#[derive(Clone, Debug)]
pub(crate) enum Output {
    Send(NodeId, Message),
    /// Sends a response once its needs are met.
    Respond(Needs, NodeId, Message),
    /// Creates a dead letter queue.
    CreateQueue(Str),
}

/// What is due at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    Partition(i64),
    Request(i64),
    Statuses,
}

/// What the share partitions have in common.
#[derive(Clone, Debug, Default)]
struct Common {
    /// The first of this process's numbers; 0 until one is needed.
    owner: i64,
    number: i64,
    output: Vec<Output>,
    pieces: pieces::Pieces,
    counts: ShareCounts,
    /// What sessions and partitions count towards `max.share.state.bytes`.
    memory: u64,
    cap_warning: CapWarning,
}

impl Common {
    fn next_number(&mut self, rng: &mut ChaCha8Rng) -> i64 {
        if self.owner == 0 {
            self.owner = (rng.next_u64() >> 2) as i64 + 1;
            self.number = self.owner;
        }
        self.number += 1;
        self.number
    }

    /// Updates one share of the memory.
    fn charge(&mut self, share: &mut u64, bytes: u64) {
        self.memory = self.memory + bytes - std::mem::replace(share, bytes);
    }
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deliveries {
    common: Common,
    sessions: sessions::Sessions,
    /// By their numbers, which are never reused.
    shares: BTreeMap<i64, SharePartition>,
    by_log: BTreeMap<LogId, BTreeMap<Str, i64>>,
    /// The requests that wait, in the order of their arrival.
    requests: BTreeMap<i64, requests::Pending>,
    statuses: status::Statuses,
    receipts: receipts::Receipts,
    timers: BTreeSet<(Mono, Due)>,
    woken: BTreeSet<i64>,
    woken_requests: BTreeSet<i64>,
    closed: Vec<ConnId>,
}

impl Deliveries {
    /// When a turn is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        let has_work = !(self.woken.is_empty()
            && self.woken_requests.is_empty()
            && self.closed.is_empty()
            && self.common.output.is_empty());
        has_work.then_some(Mono::default()).or(self.timers.first().map(|(at, _)| *at))
    }

    pub fn counts(&self) -> ShareCounts {
        self.common.counts
    }

    pub fn memory(&self) -> u64 {
        self.common.memory
    }

    pub fn sessions(&self) -> usize {
        self.sessions.len()
    }

    /// The requests that wait.
    pub fn waiting(&self) -> usize {
        self.requests.len()
    }

    /// A client's connection has closed, and with it its sessions.
    pub fn connection_closed(&mut self, conn: ConnId) {
        if self.sessions.on(conn).next().is_some() {
            self.closed.push(conn);
        }
    }

    pub fn take_output(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.common.output)
    }

    /// Handles any message but those to a coordinator.
    pub fn receive(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        from: NodeId,
        message: Message,
    ) {
        match message {
            Message::State(..) | Message::Drained(_) => unreachable!("the coordinators take it"),
            Message::DeadLetters(tag, log, batch) => {
                let needs = self.receipts.append(replicas, cx, (from, tag), log, batch);
                let respond = |needs| Output::Respond(needs, from, Message::Committed(tag));
                self.common.output.extend(needs.map(respond));
            }
            Message::Drain(holdings, ms) => {
                self.on_drain(replicas, from, holdings, cx.now().after_ms(ms));
            }
            Message::StatusRequest(group, logs) => {
                let all = logs.iter().filter_map(|log| self.status(replicas, &group, *log));
                let response = Message::StatusResponse(group.clone(), all.collect());
                self.common.output.push(Output::Send(from, response));
            }
            Message::Resume(key) => self.resume_dead_letters(replicas, cx, &key),
            Message::StatusResponse(group, all) => self.statuses.receive(cx, &group, all),
            Message::Loaded(tag, _) | Message::Committed(tag) | Message::Refused(tag, _) => {
                if let Some(partition) = self.shares.get_mut(&tag.window) {
                    partition.on_response(replicas, cx, &mut self.common, tag.sequence, message);
                    self.woken.insert(tag.window);
                }
            }
        }
    }

    /// End of a turn: does all that is due or was woken.
    pub fn flush(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        for log in cx.waits.moved_logs().for_shares.drain(..) {
            let Some(groups) = self.by_log.get(&log) else { continue };
            let epoch = replicas.partitions.get(&log).and_then(|partition| partition.leads());
            let cares = |number: &&i64| {
                let partition = &self.shares[*number];
                !partition.waiters.is_empty() || epoch != Some(partition.epoch)
            };
            self.woken.extend(groups.values().filter(cares));
        }
        for conn in std::mem::take(&mut self.closed) {
            for key in self.sessions.on(conn).cloned().collect::<Vec<_>>() {
                self.close_session(replicas, cx, &key);
            }
        }
        while let Some(&(at, due)) = self.timers.first()
            && at <= cx.now()
        {
            self.timers.pop_first();
            match due {
                Due::Partition(number) => drop(self.woken.insert(number)),
                Due::Request(number) => drop(self.woken_requests.insert(number)),
                Due::Statuses => self.expire_statuses(cx.now()),
            }
        }
        // Twice, because the requests that the first pass completes change partitions again.
        for wakes_waiters in [true, false] {
            if self.woken.is_empty() && self.woken_requests.is_empty() {
                return;
            }
            for number in std::mem::take(&mut self.woken) {
                self.attend(replicas, cx, number, wakes_waiters);
            }
            while let Some(number) = self.woken_requests.pop_first() {
                self.resume(replicas, cx, number);
            }
        }
    }

    /// Advances a partition, or removes it.
    fn attend(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        number: i64,
        wakes_waiters: bool,
    ) {
        let Some(partition) = self.shares.get_mut(&number) else { return };
        let is_live = partition.is_live(replicas);
        if is_live {
            partition.advance(replicas, cx, &mut self.common);
        }
        if wakes_waiters || !is_live {
            self.woken_requests.extend(&partition.waiters);
        }
        let stays = is_live && partition.is_needed();
        let due = partition.deadline().filter(|_| stays);
        if let Some(at) = std::mem::replace(&mut partition.due, due) {
            self.timers.remove(&(at, Due::Partition(number)));
        }
        self.timers.extend(due.map(|at| (at, Due::Partition(number))));
        if !stays {
            self.remove(number);
        }
    }

    /// Removes a partition. Its waiters, woken by the caller, find it missing.
    fn remove(&mut self, number: i64) {
        let mut partition = self.shares.remove(&number).expect("the caller has seen it");
        self.common.charge(&mut partition.memory, 0);
        self.common.pieces.forget(number);
        self.common.pieces.partitions = self.shares.len();
        let groups = self.by_log.get_mut(&partition.key.log).expect("it was indexed");
        groups.remove(&partition.key.group);
        if groups.is_empty() {
            self.by_log.remove(&partition.key.log);
        }
    }
}
