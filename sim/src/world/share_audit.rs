//! The final audit of share groups: a last member accepts whatever is left, until the lag is 0.
//! The partitions and dead letter queues are then read for the check `shares`.

use super::audit::{CLOSED, PATIENCE};
use super::auditor::{only, require};
use super::share_costs::batches;
use super::{Node, World};
use crate::check;
use crate::failure::Failure;
use crate::heap::MS;
use crate::ledger::shares::{
    Ack, Delivery, Letter, PartitionKey, Progress, Remains, Settings, Verdict,
};
use crate::ledger::transactions::LogName;
use crate::ledger::{RecordId, Views};
use crate::load::committed::all_records;
use crate::load::share::requests::{self, Acks, Offsets};
use crate::load::{tables, wire};
use crate::routing::Destination;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::FeatureLevel;
use sordini_core::seam::ConnId;
use sordini_wire::batch::Record;
use sordini_wire::message::Message;
use sordini_wire::message::alter_share_group_offsets::AlterShareGroupOffsetsResponse;
use sordini_wire::message::create_topics::CreateTopicsResponse;
use sordini_wire::message::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
use sordini_wire::message::describe_share_group_offsets::DescribeShareGroupOffsetsResponse;
use sordini_wire::message::fetch::PartitionData;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::incremental_alter_configs::IncrementalAlterConfigsResponse;
use sordini_wire::message::metadata::MetadataResponse;
use sordini_wire::message::share_fetch::{ShareFetchRequest, ShareFetchResponse};
use sordini_wire::message::share_group_heartbeat::ShareGroupHeartbeatResponse;

const CHECK: &str = "shares";
const MEMBER: &str = "auditor";
const NEW_GROUP: &str = "share-new";

impl World {
    /// Whether the audit can use the APIs of the latest feature level.
    pub(super) fn serves_latest_level(&self) -> bool {
        let is_one_broker = self.scenario.cluster || self.nodes.len() == 1;
        is_one_broker
            && !self.nodes[0].is_lost()
            && self.ledger.releases.committed >= FeatureLevel::QUEUES
    }

    /// Has `__consumer_offsets` created, if no client got that far.
    pub(super) fn find_group_coordinator(&mut self, group: &str) -> Result<(), Failure> {
        let request = FindCoordinatorRequest { key: group.into(), ..Default::default() };
        let accept = |r: FindCoordinatorResponse| require(r.error_code);
        self.query(CHECK, (&request, 3), accept).map(drop)
    }

    fn configured_share_groups(&self) -> Vec<String> {
        let all = self.ledger.shares.groups.iter().filter(|_| self.serves_latest_level());
        all.filter(|(_, g)| g.configured_ms.is_some()).map(|(name, _)| name.clone()).collect()
    }

    /// Creates the dead letter queues that are still missing, and awaits their letters.
    pub(super) fn audit_dead_letters(&mut self) -> Result<(), Failure> {
        for name in self.configured_share_groups() {
            self.find_group_coordinator(&name)?;
            let group = self.ledger.share_group(&name);
            let (settings, has_queue) = (group.settings.clone(), group.has_queue);
            if let Some(queue) = settings.queue.as_ref().filter(|_| !has_queue) {
                let request = (&requests::create_queue(queue, &settings), 7);
                self.query(CHECK, request, |r: CreateTopicsResponse| {
                    match only(r.topics)?.error_code {
                        36 => Ok(()),
                        code => require(code),
                    }
                })?;
            }
            if let Some(queue) = &settings.queue {
                self.await_letters(&name, queue)?;
            }
        }
        Ok(())
    }

    /// Drains and judges every share group in a fork, so that this world keeps its backlog.
    pub(super) fn audit_share_groups(&mut self) -> Result<(), Failure> {
        if self.configured_share_groups().is_empty() {
            return Ok(());
        }
        self.in_counted_fork(&self.clone(), |fork| {
            fork.drain_share_groups()?;
            let wanted = fork.scenario.checks.only(CHECK);
            check::all(&wanted, &fork.ledger, &Views::new(), &mut fork.looks)
        })
    }

    /// Lost fetches excuse any record that a group has skipped. So a new group with the same
    /// isolation level reads those partitions without faults.
    pub(super) fn audit_new_share_group(&mut self) -> Result<(), Failure> {
        let Some(name) = self.configured_share_groups().pop() else { return Ok(()) };
        let old =
            std::mem::take(&mut self.ledger.shares.groups).remove(&name).expect("it is listed");
        let settings =
            Settings { reset: "earliest".into(), queue: None, locks: 2000, ..old.settings };
        let request = (&requests::configure(NEW_GROUP, &settings), 1);
        let accept = |r: IncrementalAlterConfigsResponse| require(only(r.responses)?.error_code);
        if self.query(CHECK, request, accept)?.is_none() {
            return Ok(());
        }
        let end = |node: &Node| node.listening.then(|| node.shard.node().metadata().end());
        let newest = self.members().filter_map(end).max();
        let is_known = |world: &World| world.members().filter_map(end).min() >= newest;
        self.run_until(PATIENCE, CHECK, "the new group's configs on all nodes", is_known)?;
        let group = self.ledger.shares.groups.entry(NEW_GROUP.into()).or_default();
        (group.settings, group.configured_ms) = (settings, old.configured_ms);
        for (key, window) in old.windows.iter().filter(|(_, w)| !w.lost_fetches.is_empty()) {
            group.window(*key, &window.topic);
        }
        self.audit_share_groups()
    }

    fn drain_share_groups(&mut self) -> Result<(), Failure> {
        for name in self.configured_share_groups() {
            let windows = self.ledger.share_group(&name).windows.iter();
            let logs: Vec<_> = windows.map(|(key, w)| (*key, (w.topic.clone(), key.1))).collect();
            for (key, log) in logs {
                self.drain(&name, key, &log)?;
            }
            let Some(queue) = self.ledger.share_group(&name).settings.queue.clone() else {
                continue;
            };
            // A log that retention has emptied is drained before its letters have arrived.
            let end = self.now + PATIENCE;
            loop {
                self.read_letters(&name, queue.clone())?;
                let group = &self.ledger.shares.groups[&name];
                let mut windows = group.windows.iter();
                let is_waiting = windows.any(|(key, w)| group.missing_letter(w, key.1).is_some());
                if !is_waiting || self.now > end {
                    break;
                }
                self.pause(500 * MS)?;
            }
        }
        Ok(())
    }

    fn drain(&mut self, name: &str, key: PartitionKey, log: &LogName) -> Result<(), Failure> {
        let patience = PATIENCE + self.ledger.transactions.timeout_ms_max * MS;
        let (mut end, mut highest) = (self.now + patience, -1);
        let settings = self.ledger.share_group(name).settings.clone();
        for round in 0.. {
            let is_damaged = self.ledger.groups.is_name_damaged(name)
                || self.ledger.causes.damaged.contains(log);
            if self.ledger.tolerates("a log that the final audit cannot read", is_damaged)
                || self.topic_id(&log.0)? != Some(key.0)
            {
                return Ok(());
            }
            let join = requests::heartbeat(name, MEMBER, 0, Some(&settings.topics));
            self.query(CHECK, (&join, 1), |r: ShareGroupHeartbeatResponse| require(r.error_code))?;
            let to = Destination::Leader(log.0.clone(), log.1);
            let Some(node) = self.server_of(&to)? else { return Ok(()) };
            let conn = self.connect(None, node);
            let consumed =
                self.consume(conn, (name, &format!("{MEMBER}-{}-{round}", self.now)), key);
            self.hang_up(conn);
            consumed?;
            let Some(found) = self.share_offsets(name)? else { return Ok(()) };
            if let Some(&(_, start, 0)) = found.get(&key) {
                let Some((range, records)) = self.read_log(log, all_records)? else {
                    return Ok(());
                };
                if start.max(range.start) >= range.end {
                    let hides =
                        |(_, is_aborted): &(Record, bool)| *is_aborted && settings.read_committed;
                    let (hidden, mut deliverable): (Vec<_>, Vec<_>) =
                        records.into_iter().partition(hides);
                    if self.scenario.cluster && tables::tombstone_ms(&log.0).is_some() {
                        self.drop_obsolete(&log.0, &mut deliverable);
                    }
                    let offsets =
                        |all: Vec<(Record, bool)>| all.iter().map(|r| r.0.offset).collect();
                    self.ledger.share_group(name).window(key, &log.0).remains = Some(Remains {
                        deliverable: offsets(deliverable),
                        hidden: offsets(hidden),
                    });
                    return Ok(());
                }
            }
            // With few locks and lost coordinator messages, a long log takes minutes.
            if let Some(&(_, start, _)) = found.get(&key).filter(|found| found.1 > highest) {
                (end, highest) = (self.now + patience, start);
            }
            if self.now > end {
                let what =
                    format!("{name} does not reach the end of {log:?}: {:?}", found.get(&key));
                return Err(Failure::new(CHECK, what));
            }
            self.pause(100 * MS)?;
        }
        Ok(())
    }

    /// Replicas compact at their own pace, so an earlier leader may have lacked records that the
    /// last one still has. No replica goes beyond the clean point that the metadata have decided.
    fn drop_obsolete(&mut self, topic: &str, records: &mut Vec<(Record, bool)>) {
        let topics = self.nodes.iter().filter_map(|n| n.shard.node().metadata().topic(topic));
        let points = topics.filter_map(|topic| Some(topic.partition(0)?.compaction.point));
        let point = points.max_by_key(|point| point.through).unwrap_or_default();
        let (through, horizon) = (point.through.wire(), point.horizon.wire());
        let cleaned = records.iter().filter(|(r, is_aborted)| !is_aborted && r.offset < through);
        let latest: BTreeMap<_, _> = cleaned.map(|(r, _)| (r.key.clone(), r.offset)).collect();
        records.retain(|(Record { key, value, offset, .. }, _)| {
            let is_obsolete = *offset < through && latest.get(key) != Some(offset)
                || *offset < horizon && value.is_none();
            !self.ledger.tolerates("a record that another replica may have compacted", is_obsolete)
        });
    }

    /// Accepts records in one session, until a fetch fails or acquires none.
    fn consume(
        &mut self,
        conn: ConnId,
        (name, member): (&str, &str),
        key: PartitionKey,
    ) -> Result<(), Failure> {
        let (opened, mut held) = (self.now, Vec::<(i64, Delivery)>::new());
        for share_session_epoch in 0.. {
            let accepts = held.iter().map(|(offset, _)| (*offset, Verdict::Accept)).collect();
            let request = ShareFetchRequest {
                group_id: Some(name.into()),
                member_id: Some(member.into()),
                share_session_epoch,
                // Long enough to load the window and to read a segment.
                max_wait_ms: 200,
                min_bytes: 1,
                max_records: 500,
                batch_size: 500,
                topics: requests::topics(&Acks::from([(key, accepts)])),
                ..Default::default()
            };
            let asked = self.now;
            let response = match self.ask(conn, &request, 2, ShareFetchRequest::API_KEY) {
                Ok(mut body) => Some(wire::decoded::<ShareFetchResponse>(&mut body, 2)?),
                Err(failure) if failure.check == CLOSED => None,
                Err(failure) => return Err(failure),
            };
            let (is_lost, answered) = (response.is_none(), self.now);
            let data =
                response.into_iter().flat_map(|r| r.responses).flat_map(|t| t.partitions).next();
            let window = self.ledger.share_group(name).windows.get_mut(&key).expect("it is known");
            window.lost_fetches.extend(is_lost.then_some(answered));
            window.lost_fetches.sort_unstable();
            let confirmed =
                data.as_ref().filter(|d| d.acknowledge_error_code == 0).map(|_| answered);
            for (offset, of) in held.drain(..) {
                let ack = Ack { verdict: Verdict::Accept, of, sent: asked, confirmed };
                window.records.entry(offset).or_default().acks.push(ack);
            }
            let records = data.as_ref().map_or(Ok(Vec::new()), requests::acquired)?;
            let (together, is_ambiguous) = (records.len(), false);
            for (record, count) in records {
                let delivery = Delivery { count, together, opened, asked, answered, is_ambiguous };
                window.records.entry(record.offset).or_default().deliveries.push(delivery);
                held.push((record.offset, delivery));
            }
            if held.is_empty() {
                break;
            }
        }
        Ok(())
    }

    fn topic_id(&mut self, topic: &str) -> Result<Option<[u8; 16]>, Failure> {
        let request = (&wire::describe_topic(topic, false), 12);
        let found = self.query(CHECK, request, |r: MetadataResponse| only(r.topics))?;
        Ok(found.filter(|topic| topic.error_code == 0).map(|topic| topic.topic_id.0))
    }

    /// Describes a group's offsets, and records them.
    fn share_offsets(&mut self, name: &str) -> Result<Option<Offsets>, Failure> {
        let (asked, request) = (self.now, (&requests::describe_offsets(name), 1));
        let found = self.query(CHECK, request, |r: DescribeShareGroupOffsetsResponse| {
            match requests::offsets(r) {
                Err(69) => Ok(Offsets::new()),
                found => found.map_err(|code| format!("error {code}")),
            }
        })?;
        let seen = Progress { asked, answered: self.now, start: 0, queue_end: None };
        found.iter().for_each(|found| requests::record(self.ledger.share_group(name), found, seen));
        Ok(found)
    }

    /// Confirmed rejects reach the queue although no member fetches any more.
    fn await_letters(&mut self, name: &str, queue: &str) -> Result<(), Failure> {
        let end = self.now + PATIENCE;
        loop {
            self.read_letters(name, queue.to_owned())?;
            let letters = self.ledger.share_group(name).letters.take();
            let (ledger, group) = (&self.ledger, &self.ledger.shares.groups[name]);
            let Some(letters) = letters.filter(|_| !group.met_defaults) else { return Ok(()) };
            let topic = &group.settings.topics[0];
            let is_owed = |ack: &Ack| {
                ack.verdict == Verdict::Reject
                    && ack.confirmed.is_some()
                    && !group.may_be_reset(topic, (ack.of.opened, self.now))
            };
            let windows = group.windows.iter().filter(|((_, partition), window)| {
                window.topic == *topic && !ledger.is_share_damaged(name, topic, *partition)
            });
            let mut owed = windows.flat_map(|((_, partition), window)| {
                let dead = window.records.iter().filter(|(_, h)| h.acks.iter().any(is_owed));
                dead.map(|(offset, _)| (topic.clone(), *partition, *offset))
            });
            let Some(missing) = owed.find(|key| !letters.contains_key(key)) else { return Ok(()) };
            if self.now > end {
                let what = format!("{name} sends no dead letter for {missing:?} without a fetch");
                return Err(Failure::new(CHECK, what));
            }
            self.pause(500 * MS)?;
        }
    }

    fn read_letters(&mut self, name: &str, queue: String) -> Result<(), Failure> {
        let Some((_, records)) = self.read_log(&(queue, 0), with_batches)? else { return Ok(()) };
        let wanted = self.ledger.share_group(name).settings.queue_codec.clone();
        let (mut letters, mut written) = (BTreeMap::new(), BTreeSet::new());
        for (record, epoch, codec) in records {
            let header = |key: &str| {
                let key = format!("__dlq.errors.{key}");
                let found = record.headers().filter(|header| header.key == key.as_bytes()).last();
                String::from_utf8(found?.value?.to_vec()).ok()
            };
            let source = || {
                let (partition, offset) = (header("partition")?, header("offset")?);
                let topic = header("topic").filter(|_| header("group").as_deref() == Some(name))?;
                Some((topic, partition.parse().ok()?, offset.parse().ok()?))
            };
            let unnamed =
                || Failure::new(CHECK, format!("{name} has a malformed letter {record:?}"));
            let copy = record.value.as_deref().and_then(RecordId::of);
            let source = source().ok_or_else(unnamed)?;
            if wanted.as_ref().is_some_and(|wanted| !wanted.eq_ignore_ascii_case(&codec)) {
                let what = format!("{name} has a letter in {codec}, not {wanted:?}: {source:?}");
                return Err(Failure::new(CHECK, what));
            }
            // Another leader of the source makes a new letter; one of the queue has a new epoch.
            if !written.insert((source.clone(), record.timestamp, epoch)) {
                let what = format!("{name} has the same letter twice in epoch {epoch}: {source:?}");
                return Err(Failure::new(CHECK, what));
            }
            letters.entry(source).or_insert(Letter { at: record.offset, copy });
        }
        self.ledger.share_group(name).letters = Some(letters);
        Ok(())
    }

    /// Start offsets survive the restarts, and end with their topics.
    pub(super) fn audit_share_offsets(&mut self) -> Result<(), Failure> {
        for name in self.configured_share_groups() {
            for (key, (topic, ..)) in self.share_offsets(&name)?.unwrap_or_default() {
                if self.topic_id(&topic)? != Some(key.0) {
                    let what = format!("{name} has an offset in a deleted topic {topic}");
                    return Err(Failure::new(CHECK, what));
                }
            }
        }
        Ok(())
    }

    /// A rewound group has the whole partition as its lag, and a deleted one has no offsets.
    pub(super) fn audit_share_resets(&mut self) -> Result<(), Failure> {
        let Some(name) = &self.configured_share_groups().pop() else { return Ok(()) };
        let log = (self.ledger.share_group(name).settings.topics[0].clone(), 0);
        let Some(id) = self.topic_id(&log.0)? else { return Ok(()) };
        let Some((before, _)) = self.read_log(&log, all_records)? else { return Ok(()) };
        self.poll_share_backlog(&log.0, id)?;
        self.audit_share_assignment(&log.0)?;
        let request = (&requests::alter_offsets(name, &log.0, &[before.start]), 0);
        self.query(CHECK, request, |r: AlterShareGroupOffsetsResponse| require(r.error_code))?;
        let Some(found) = self.share_offsets(name)? else { return Ok(()) };
        let Some((after, _)) = self.read_log(&log, all_records)? else { return Ok(()) };
        // -1 while the coordinator has not heard from the leader.
        let is_right = |(_, start, lag): &(String, i64, i64)| {
            *start == before.start && (*lag == -1 || *lag == before.end - before.start)
        };
        if before == after && !found.get(&(id, 0)).is_some_and(is_right) {
            let what = format!("{name} was reset to the start of {log:?}, {before:?}: {found:?}");
            return Err(Failure::new(CHECK, what));
        }
        let groups_names = vec![name.as_str().into()];
        let request = (&DeleteGroupsRequest { groups_names, ..Default::default() }, 2);
        self.query(CHECK, request, |r: DeleteGroupsResponse| match only(r.results)?.error_code {
            69 => Ok(()),
            code => require(code),
        })?;
        match self.share_offsets(name)?.filter(|found| !found.is_empty()) {
            Some(found) => {
                Err(Failure::new(CHECK, format!("{name} was deleted, but has {found:?}")))
            }
            None => self.audit_group_records(),
        }
    }
}

/// Records, each with the leader epoch and the codec of its batch.
fn with_batches(
    data: &PartitionData,
    floor: &mut i64,
) -> Result<Vec<(Record, i32, String)>, Failure> {
    let batches = batches(data, &mut 0)?;
    let with_batch = |(record, _): (Record, bool)| {
        let batch = &batches[batches.partition_point(|batch| batch.next_offset() <= record.offset)];
        let codec = format!("{:?}", batch.attributes().codec().unwrap_or_default());
        (record, batch.header().partition_leader_epoch(), codec)
    };
    Ok(all_records(data, floor)?.into_iter().map(with_batch).collect())
}
