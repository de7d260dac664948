//! What clients sent, received and committed, from the start of the broker.
//!
//! The log forgets its oldest lines, but a report on a suffix of the history would find records
//! that were "never delivered". So the ledger stops recording when it is full.

use super::IncomingRequest;
use super::activity::{Activity, LinkId, Settles};
use super::decode::{Batch, Fingerprint, Partition, ProducerId, Request, Response};
use super::readers::Readers;
use super::resets::Resets;
use serde_json::Value;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::api::ApiKey;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

pub(super) const BYTES_MAX: usize = 128 << 20;
/// About what an entry costs beyond its texts, with the slack of its container.
pub(super) const ENTRY_BYTES: usize = 256;
/// Actions that end trouble, and so explain no finding.
const REMEDIES: [&str; 3] = ["calm", "heal", "start"];

/// A position in the order of the ledger's entries. Lines will not do: responses come later.
pub(super) type Tick = u64;

/// A request.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    pub line: u64,
    pub client: Arc<str>,
    pub key: ApiKey,
}

/// A batch that a producer sent.
pub(super) struct Sent {
    pub origin: Origin,
    pub tick: Tick,
    /// The node and the connection.
    pub connection: (i32, u64),
    pub partition: Partition,
    pub transaction: Option<ProducerId>,
    pub is_idempotent: bool,
    pub records: Vec<Fingerprint>,
    /// The base offset in the broker's response. Without one, it may still have been stored.
    pub offset: Option<i64>,
    /// The error code that the client was sent, if it got a response.
    pub told: Option<i16>,
    /// False with `acks=0`.
    pub expects_response: bool,
    /// The index of the fault that hit it, among the disturbances.
    pub hit: Option<usize>,
    pub completed: Option<Tick>,
}

/// Offsets in a Fetch response that was sent.
pub(super) struct Delivery {
    pub origin: Origin,
    pub requested: Tick,
    pub tick: Tick,
    pub reader: usize,
    pub partition: Partition,
    pub offsets: Range<i64>,
    pub read_uncommitted: bool,
}

/// An attempt to commit an offset.
pub(super) struct Commit {
    pub origin: Origin,
    pub tick: Tick,
    pub group: Arc<str>,
    pub partition: Partition,
    pub offset: i64,
    pub transaction: Option<ProducerId>,
    pub is_accepted: bool,
    /// The error code that the client was sent, if it got a response.
    pub told: Option<i16>,
    pub hit: Option<usize>,
}

/// The transactions of one producer ID and epoch.
pub(super) struct Transactions {
    pub id: Option<Arc<str>>,
    /// The first write of the latest transaction.
    pub begun: Tick,
    /// When each was decided, and whether it committed.
    pub endings: Vec<(Tick, bool)>,
}

/// A fault's hit, an action or a restart.
pub(super) struct Disturbance {
    pub tick: Tick,
    pub line: u64,
    pub ms: u64,
    pub what: What,
}

pub(super) enum What {
    Fault { number: u64, client: Arc<str>, key: ApiKey },
    Event { kind: String, details: Value },
}

/// Links a request's later steps to its entries.
pub(super) struct Ticket {
    origin: Origin,
    tick: Tick,
    entries: Entries,
    connection: LinkId,
    settles: Option<Settles>,
}

enum Entries {
    None,
    Sent(Range<usize>),
    Commits(Range<usize>),
    Fetch { reader: usize, read_uncommitted: bool },
    OffsetFetch { group: Arc<str> },
    ListOffsets,
    EndTxn { transaction: ProducerId, commit: bool },
}

#[derive(Default)]
pub(super) struct Ledger {
    tick: Tick,
    bytes: usize,
    /// The first line that it had no room for.
    pub full_at: Option<u64>,
    pub sent: Vec<Sent>,
    pub deliveries: Vec<Delivery>,
    pub commits: Vec<Commit>,
    pub transactions: HashMap<ProducerId, Transactions>,
    pub disturbances: Vec<Disturbance>,
    /// The client IDs that have acted for each group.
    pub members: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    pub readers: Readers,
    pub resets: Resets,
    pub activity: Activity,
    /// The groups whose lag a test has asked for.
    pub awaited: BTreeSet<Arc<str>>,
}

impl Ledger {
    /// The tick of the latest entry.
    pub fn now(&self) -> Tick {
        self.tick
    }

    fn next_tick(&mut self) -> Tick {
        self.tick += 1;
        self.tick
    }

    fn has_room(&mut self, line: u64) -> bool {
        if self.bytes + self.readers.bytes + self.resets.bytes + self.activity.bytes > BYTES_MAX {
            self.full_at.get_or_insert(line);
        }
        self.full_at.is_none()
    }

    pub fn request(
        &mut self,
        origin: Origin,
        seen: &IncomingRequest<'_>,
        asks: Request,
        ms: u64,
    ) -> Ticket {
        let (tick, connection) = (self.next_tick(), (seen.node, seen.connection));
        let mut ticket = Ticket { origin, tick, entries: Entries::None, connection, settles: None };
        if !self.has_room(ticket.origin.line) {
            return ticket;
        }
        ticket.settles = self.activity.request(&ticket.origin, seen, (tick, ms));
        let client = ticket.origin.client.clone();
        let group: Arc<str> = seen.subject.group.as_deref().unwrap_or_default().into();
        if !group.is_empty()
            && self.members.entry(group.clone()).or_default().insert(client.clone())
        {
            self.bytes += 2 * ENTRY_BYTES + group.len() + client.len();
        }
        ticket.entries = match asks {
            Request::Produce(batches) => self.produce(&ticket, seen, batches),
            Request::Fetch { offsets, read_uncommitted } => {
                self.resets.fetch(&ticket.origin, tick, &offsets);
                let reader = self.readers.fetch(connection, &client, offsets);
                Entries::Fetch { reader, read_uncommitted }
            }
            Request::Commit { offsets, transaction } => {
                transaction.into_iter().for_each(|producer| self.write(producer, &ticket, seen));
                self.commit(&ticket, group, offsets, transaction)
            }
            Request::EndTxn { transaction, commit } => Entries::EndTxn { transaction, commit },
            Request::Share(_) => Entries::None,
            Request::Other if seen.key == ApiKey::OFFSET_FETCH => Entries::OffsetFetch { group },
            Request::Other if seen.key == ApiKey::LIST_OFFSETS => Entries::ListOffsets,
            Request::Other => {
                // Clients begin with it, and a restarted node reuses the numbers of connections.
                if seen.key == ApiKey::API_VERSIONS {
                    self.readers.opened(connection);
                }
                Entries::None
            }
        };
        ticket
    }

    fn produce(&mut self, ticket: &Ticket, seen: &IncomingRequest<'_>, all: Vec<Batch>) -> Entries {
        let first = self.sent.len();
        for Batch { partition, transaction, is_idempotent, mut records } in all {
            transaction.into_iter().for_each(|producer| self.write(producer, ticket, seen));
            records.shrink_to_fit();
            self.bytes += ENTRY_BYTES + seen.client.len() + partition.topic.len();
            self.bytes += size_of_val(&*records);
            self.sent.push(Sent {
                origin: ticket.origin.clone(),
                tick: ticket.tick,
                connection: (seen.node, seen.connection),
                partition,
                transaction,
                is_idempotent,
                records,
                offset: None,
                told: None,
                expects_response: !seen.subject.has_no_response(),
                hit: None,
                completed: None,
            });
        }
        Entries::Sent(first..self.sent.len())
    }

    fn commit(
        &mut self,
        ticket: &Ticket,
        group: Arc<str>,
        offsets: Vec<(Partition, i64)>,
        transaction: Option<ProducerId>,
    ) -> Entries {
        let first = self.commits.len();
        self.bytes += group.len() + ticket.origin.client.len();
        for (partition, offset) in offsets {
            self.bytes += ENTRY_BYTES + partition.topic.len();
            // In a transaction, the producer commits for the consumer.
            for client in self.members.get(&group).into_iter().flatten() {
                self.readers.committing(client, &group, &partition, offset);
            }
            self.commits.push(Commit {
                origin: ticket.origin.clone(),
                tick: ticket.tick,
                group: group.clone(),
                partition,
                offset,
                transaction,
                is_accepted: false,
                told: None,
                hit: None,
            });
        }
        Entries::Commits(first..self.commits.len())
    }

    /// Notes a transactional write.
    fn write(&mut self, producer: ProducerId, ticket: &Ticket, seen: &IncomingRequest<'_>) {
        let begun = ticket.tick;
        let known = self.transactions.entry(producer).or_insert_with(|| {
            let id = seen.subject.transactional_id.as_deref();
            self.bytes += ENTRY_BYTES + id.map_or(0, str::len);
            Transactions { id: id.map(Arc::from), begun, endings: Vec::new() }
        });
        if known.endings.last().is_some_and(|(ended, _)| *ended > known.begun) {
            known.begun = begun;
        }
    }

    pub fn event(&mut self, line: u64, ms: u64, kind: &str, details: &Value) {
        let is_remedy = details["do"].as_str().is_some_and(|name| REMEDIES.contains(&name));
        if ["action", "restart"].contains(&kind) && !is_remedy && self.has_room(line) {
            self.bytes += ENTRY_BYTES + 4 * details.to_string().len();
            let what = What::Event { kind: kind.to_owned(), details: details.clone() };
            let tick = self.next_tick();
            self.disturbances.push(Disturbance { tick, line, ms, what });
        }
    }

    /// A test asks for a group's lag, so it expects the group to commit.
    pub fn expect_commits(&mut self, group: &str) {
        if self.bytes < BYTES_MAX && self.awaited.insert(group.into()) {
            self.bytes += ENTRY_BYTES + group.len();
        }
    }

    pub fn hit(&mut self, ticket: &Ticket, number: u64, ms: u64) {
        let Origin { line, client, key } = ticket.origin.clone();
        if !self.has_room(line) {
            return;
        }
        self.bytes += ENTRY_BYTES + client.len();
        let (hit, tick) = (Some(self.disturbances.len()), self.next_tick());
        let what = What::Fault { number, client, key };
        self.disturbances.push(Disturbance { tick, line, ms, what });
        match &ticket.entries {
            Entries::Sent(at) => self.sent[at.clone()].iter_mut().for_each(|s| s.hit = hit),
            Entries::Commits(at) => self.commits[at.clone()].iter_mut().for_each(|c| c.hit = hit),
            _ => {}
        }
    }

    /// The offset from which a Fetch reads a partition, which a fetch session need not repeat.
    pub fn fetch_offset(&self, ticket: &Ticket, partition: &Partition) -> Option<i64> {
        let Entries::Fetch { reader, .. } = ticket.entries else { return None };
        self.readers.all[reader].offsets.get(partition).copied()
    }

    /// Takes the broker's own response.
    pub fn handled(&mut self, ticket: &Ticket, response: &Response) {
        let results = by_partition(response);
        let accepted = |partition: &Partition| {
            let result = results.get(&(&*partition.topic, partition.index));
            result.filter(|(error, _)| *error == 0).map(|(_, offset)| *offset)
        };
        match ticket.entries {
            Entries::Sent(ref at) => {
                self.sent[at.clone()].iter_mut().for_each(|s| s.offset = accepted(&s.partition));
            }
            Entries::Commits(ref at) => {
                for commit in &mut self.commits[at.clone()] {
                    commit.is_accepted = accepted(&commit.partition).is_some();
                }
            }
            Entries::EndTxn { transaction, commit } if response.errors.is_empty() => {
                let tick = self.next_tick();
                if let Some(known) = self.transactions.get_mut(&transaction) {
                    self.bytes += 2 * size_of::<(Tick, bool)>();
                    known.endings.push((tick, commit));
                }
            }
            _ => {}
        }
    }

    /// Takes the response that the client was sent.
    pub fn delivered(&mut self, ticket: &Ticket, response: &Response, ms: u64) {
        let (request, settles) = ((ticket.connection, &ticket.origin), ticket.settles.as_ref());
        self.activity.responded(request, settles, &response.errors, (ticket.tick, ms));
        let results = by_partition(response);
        let told = |p: &Partition| results.get(&(&*p.topic, p.index)).map(|(error, _)| *error);
        let client = &ticket.origin.client;
        match &ticket.entries {
            Entries::Sent(at) => {
                self.sent[at.clone()].iter_mut().for_each(|s| s.told = told(&s.partition));
            }
            Entries::Commits(at) => {
                self.commits[at.clone()].iter_mut().for_each(|c| c.told = told(&c.partition));
            }
            &Entries::Fetch { reader, read_uncommitted } => {
                for result in response.partitions.iter().filter(|result| result.error == 0) {
                    let Some(batches) = &result.batches else { continue };
                    let partition = result.partition.clone();
                    // A client skips the records of the first batch that are before its offset.
                    let from = self.fetch_offset(ticket, &partition).unwrap_or(batches.start);
                    self.readers.delivered(reader, &partition, batches.end);
                    self.bytes += ENTRY_BYTES + client.len();
                    let tick = self.next_tick();
                    self.deliveries.push(Delivery {
                        origin: ticket.origin.clone(),
                        requested: ticket.tick,
                        tick,
                        reader,
                        partition,
                        offsets: from..batches.end.max(from),
                        read_uncommitted,
                    });
                }
            }
            Entries::OffsetFetch { group } => {
                for result in response.partitions.iter().filter(|result| result.error == 0) {
                    let group = result.group.as_ref().unwrap_or(group);
                    self.readers.looked_up(client, group, &result.partition, result.offset);
                    self.resets.looked_up(client, group, &result.partition, result.offset);
                }
            }
            Entries::ListOffsets => {
                for result in response.partitions.iter().filter(|result| result.error == 0) {
                    self.resets.listed(client, &result.partition, result.offset);
                }
            }
            Entries::EndTxn { .. } | Entries::None => {}
        }
    }

    pub fn complete(&mut self, ticket: &Ticket) {
        if let Entries::Sent(at) = &ticket.entries {
            let completed = Some(self.next_tick());
            self.sent[at.clone()].iter_mut().for_each(|sent| sent.completed = completed);
        }
    }

    /// Whether the transaction of a write at `tick` committed, if an EndTxn has ended it.
    pub fn outcome(&self, producer: ProducerId, tick: Tick) -> Option<bool> {
        self.ending(producer, tick).map(|(_, is_commit)| is_commit)
    }

    /// Like [`Ledger::outcome`], with the tick of the decision.
    pub fn ending(&self, producer: ProducerId, tick: Tick) -> Option<(Tick, bool)> {
        let endings = &self.transactions.get(&producer)?.endings;
        endings.get(endings.partition_point(|(ended, _)| *ended < tick)).copied()
    }

    /// Whether a commit was accepted in a transaction that no EndTxn has ended.
    pub fn is_unended(&self, commit: &Commit) -> bool {
        let is_open = |producer| self.outcome(producer, commit.tick).is_none();
        commit.is_accepted && commit.transaction.is_some_and(is_open)
    }

    /// The outcome of a producer's latest transaction, if that was decided by `tick`. The
    /// coordinator responds before it writes the markers, so a partition may not show it yet.
    pub fn decided(&self, producer: ProducerId, tick: Tick) -> Option<bool> {
        let known = self.transactions.get(&producer).filter(|_| self.full_at.is_none())?;
        let (ended, is_commit) = *known.endings.last()?;
        (known.begun < ended && ended <= tick).then_some(is_commit)
    }
}

/// The error code and the offset of each partition.
fn by_partition(response: &Response) -> HashMap<(&str, i32), (i16, i64)> {
    let results = response.partitions.iter();
    results.map(|r| ((&*r.partition.topic, r.partition.index), (r.error, r.offset))).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_full_ledger_stops_recording_and_the_report_says_from_which_line() {
        let broker = crate::Builder::ephemeral().start_in_memory(0).unwrap();
        let history = broker.history();
        history.lock().ledger.bytes = super::BYTES_MAX;
        (0..3).for_each(|_| history.event("restart", serde_json::json!({})));
        assert_eq!(history.lock().ledger.disturbances.len(), 1);
        assert!(broker.report().text.contains("requests from line 2 on are ignored"));
    }
}
