//! The auditor: reads every partition from the beginning through the wire, as a client of its own, and has every
//! check look at what it found; and once more after processes have followed each other. Meanwhile nobody else acts.

use super::{Node, World};
use crate::check;
use crate::failure::Failure;
use crate::heap::SECOND;
use crate::ledger::admin::Name;
use crate::ledger::incarnations::{Id, PARTITIONS, shared_name};
use crate::ledger::{Part, Place, REREAD, TopicNo, View, Views};
use crate::load::Asked;
use crate::load::wire::{self, Names};
use crate::marks::Mark;
use bytes::{Bytes, BytesMut};
use sordini_btree::BTreeSet;
use sordini_core::partition::Partition;
use sordini_core::seam::{ConnId, Fact};
use sordini_wire::frame::FrameSplitter;
use sordini_wire::message::Message;
use sordini_wire::message::fetch::FetchRequest;
use sordini_wire::message::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::primitive::Reader;

/// So often is the same asked for: each time something else may have changed under the auditor's hands, but not for ever.
const TRIES_MAX: u32 = 1000;

/// How long the auditor waits for a broker or an answer.
pub(super) const PATIENCE: u64 = 60 * SECOND;

/// A write that a full disk has refused is tried again well within this time.
const RETRIED: u64 = 3 * SECOND;

/// The check that fails when nobody answers the auditor though its connection is gone.
pub(super) const CLOSED: &str = "auditor_heard";

/// What has come for the auditor.
#[derive(Clone, Debug, Default)]
pub(super) struct Inbox {
    splitter: FrameSplitter,
    frame: Option<Bytes>,
    broken: bool,
}

/// The checks that fail if a topic is deleted while it is read.
const UNREAD: [&str; 3] = ["legal_answers", "liveness", CLOSED];

impl Inbox {
    pub fn receive(&mut self, bytes: Bytes) {
        self.splitter.push(BytesMut::from(&bytes[..]));
        match self.splitter.next_frame() {
            Ok(Some(frame)) => self.frame = Some(frame.freeze()),
            Ok(None) => {}
            Err(_) => self.broken = true,
        }
    }

    /// Whether a response has come, or none will.
    pub fn is_done(&self) -> bool {
        self.frame.is_some() || self.broken
    }

    pub fn take_frame(&mut self) -> Option<Bytes> {
        self.frame.take()
    }

    pub fn lose(&mut self) {
        self.broken = true;
    }
}

impl World {
    /// Waits for every broker, reads everything that clients know of, and runs every check.
    ///
    /// Each audit that produces, joins a group or injects a fault has its own fork. Those that only
    /// read or wait share this world, and the restarts come after them. Full disks and missing dead
    /// letter queues are remedied for all, since nothing comes to rest before that.
    pub fn audit(&mut self) -> Result<(), Failure> {
        self.lively = false;
        self.recover()?;
        self.add_requested_space()?; // or the metadata may take no record
        self.stop_balancing()?;
        self.add_requested_space()?;
        let views = self.read_everything()?;
        self.audit_image()?;
        self.audit_dead_letters()?;
        self.audit_share_groups()?;
        self.audit_streams_groups()?;
        self.stop_replacing_dead_nodes()?;
        self.audit_store()?;
        self.come_to_rest()?;
        self.audit_idle_costs()?;
        self.audit_seals()?;
        self.audit_caches()?;
        self.audit_trimmed_segments()?;
        self.nodes.iter().filter(|n| n.listening).try_for_each(Node::audit_trimmed_state)?;
        self.ledger.replicas.clear();
        self.ledger.censuses.clear();
        self.audit_replicas()?;
        self.audit_indexes()?;
        self.take_census("at rest")?;
        self.in_fork(World::audit_closed_segments)?;
        self.in_fork(World::audit_descriptions)?;
        self.audit_inspection()?;
        self.audit_fencing()?;
        let at_rest = self.clone();
        // A node that dies from now on has nothing left to lose: that excuses nothing.
        let lives = self.ledger.lives.clone();
        self.be_reborn()?;
        self.ledger.lives = lives;
        if !self.ledger.births.is_empty() {
            self.ledger.reread = self.views(Some(&views))?;
            self.take_census("after the restarts")?;
            self.audit_replicas()?;
            self.await_open_transactions()?;
        }
        let scenario = std::sync::Arc::clone(&self.scenario);
        self.marks.count(Mark::TailLost, check::lost_tail(&self.ledger, &views));
        check::all(&scenario.checks, &self.ledger, &views, &mut self.looks)?;
        // Coordinators may have written records as they loaded their logs.
        self.in_fork(World::audit_group_records)?;
        // Recovery must neither skip a record that is still owed, nor repeat a settled one.
        self.audit_share_groups()?;
        // Only cold caches show what a backlog costs.
        self.in_counted_fork(&self.clone(), World::audit_share_resets)?;
        self.in_counted_fork(&at_rest, |fork| fork.audit_statements(&views))?;
        // These begin before the restarts, which would cure a stale cache or a lost timer.
        let audits = [
            World::audit_share_resets,
            World::audit_new_share_group,
            World::audit_tombstones,
            World::audit_replays,
            World::audit_disk_pressure,
        ];
        audits.into_iter().try_for_each(|audit| self.in_counted_fork(&at_rest, audit))
    }

    /// Judges what the clients of a fork were told, once they have finished.
    pub(super) fn audit_ledger(&mut self) -> Result<(), Failure> {
        self.converge_with_operator(self.scenario.checks.converged_within)?;
        self.recover()?;
        let views = self.read_everything()?;
        check::all(&self.scenario.checks, &self.ledger, &views, &mut self.looks)
    }

    fn read_everything(&mut self) -> Result<Views, Failure> {
        // An answer that waited for no sync may have come before its batch can be read.
        let synced = |world: &World| world.nodes.iter().all(|node| !node.up || node.has_synced());
        self.run_until(PATIENCE, "liveness", "the sync of acknowledged writes", synced)?;
        self.await_refused_writes()?;
        let views = self.views(None)?;
        let wall_ms = self.wall_ms();
        views.iter().for_each(|(part, view)| {
            self.ledger.found_start(*part, view.start, wall_ms);
        });
        self.ledger.expiry.has_hit_producers = self.ledger.may_have_expired_producers(self.now);
        Ok(views)
    }

    /// A commit may need a follower whose full disk has refused its write, and which retries it.
    fn await_refused_writes(&mut self) -> Result<(), Failure> {
        let is_refused = |node: &Node| node.up && !node.shard.node().storage().is_synced();
        if self.scenario.cluster && self.nodes.iter().any(is_refused) {
            let end = self.now + RETRIED;
            while self.now < end && self.led_logs().any(|(_, p)| p.high_watermark() < p.end()) {
                self.pause(SECOND / 20)?;
            }
        }
        Ok(())
    }

    /// Reads every partition that clients know of; with `known`, only the last records of those, which a recovery has to do with.
    fn views(&mut self, known: Option<&Views>) -> Result<Views, Failure> {
        let mut views = Views::new();
        for number in 0..self.ledger.topics.len() {
            let topic = &self.ledger.topics[number];
            if !topic.known {
                continue;
            }
            let (name, partitions, node) = (topic.name.clone(), topic.partitions, topic.node);
            if self.nodes[node as usize].is_lost() {
                continue; // it says that its disk is damaged, and nothing else
            }
            let mut conn = self.connect(None, self.home(node));
            for partition in 0..partitions {
                let part = Part { topic: TopicNo(number as u16), partition };
                let from = tail(known, part);
                views.insert(part, self.view(&mut conn, &name, part, wire::by_value, from)?);
            }
            self.hang_up(conn);
        }
        self.audit_incarnations(&mut views, known)?;
        Ok(views)
    }

    /// Reads every topic that is under a name which topics came and went under.
    fn audit_incarnations(
        &mut self,
        views: &mut Views,
        known: Option<&Views>,
    ) -> Result<(), Failure> {
        let all = self.ledger.incarnations.all.clone();
        let names: BTreeSet<Name> = all.iter().map(|one| one.name).collect();
        for name in names {
            if self.nodes[name.0 as usize].is_lost() {
                continue;
            }
            let mut conn = self.connect(None, self.home(name.0));
            let text = shared_name(name);
            let there = self.id_of(&mut conn, &text)?;
            for one in all.iter().filter(|one| one.name == name) {
                let wrong = match there == Some(one.id) {
                    true => one.gone_ms.map(|_| "was deleted but still exists"),
                    false => (!one.may_be_gone).then_some("disappeared without being deleted"),
                };
                if let Some(wrong) = wrong {
                    return Err(Failure::new("metadata_linearizable", format!("{one:?} {wrong}")));
                }
                for partition in 0..if there == Some(one.id) { PARTITIONS } else { 0 } {
                    let part = Part { topic: one.topic, partition };
                    let from = tail(known, part);
                    let view = self.view(&mut conn, &text, part, wire::by_value, from);
                    // What was on its way when nobody asked any more may have deleted it.
                    if view.as_ref().is_err_and(|failure| UNREAD.contains(&failure.check))
                        && one.may_be_gone
                        && self.id_of(&mut conn, &text)? != Some(one.id)
                    {
                        break;
                    }
                    views.insert(part, view?);
                }
            }
            self.hang_up(conn);
        }
        Ok(())
    }

    /// The id of the topic with this name, if there is one.
    fn id_of(&mut self, conn: &mut ConnId, name: &str) -> Result<Option<Id>, Failure> {
        let request = wire::describe_topic(name, false);
        let mut body = self.ask_across_elections(conn, &request, 12, MetadataRequest::API_KEY)?;
        let answer: MetadataResponse = wire::decoded(&mut body, 12)?;
        match answer.topics.first().map(|topic| (topic.error_code, topic.topic_id)) {
            Some((0, id)) => Ok(Some(id.0)),
            Some((3, _)) => Ok(None),
            answer => Err(Failure::new("legal_answers", format!("{name}: {answer:?}"))),
        }
    }

    /// Waits until every process listens.
    pub fn recover(&mut self) -> Result<(), Failure> {
        let listening = |world: &World| world.nodes.iter().all(|n| n.listening || !n.up);
        self.run_until(PATIENCE, "liveness", "recovery", listening)
    }

    /// A partition from the log's start, or from `from` if that is later, to its high watermark. What the simulator damaged may be refused.
    pub(super) fn view(
        &mut self,
        conn: &mut ConnId,
        topic: &str,
        part: Part,
        names: Names,
        from: i64,
    ) -> Result<View, Failure> {
        let mut at = self.log_start(conn, topic, part)?.max(from);
        let mut whole = View { start: at, end: at, ..View::default() };
        let mut tries = (at, 0);
        loop {
            tries = (at, if tries.0 == at { tries.1 + 1 } else { 1 });
            if tries.1 > TRIES_MAX {
                let what = format!(
                    "the final audit failed {TRIES_MAX} times to fetch {part:?} at offset {at}"
                );
                return Err(Failure::new("liveness", what));
            }
            let request = wire::fetch(topic, part.partition, at, 100_000, 0);
            let home = self.home(self.ledger.topics[usize::from(part.topic.0)].node);
            let node = self.links.find(*conn).map_or(home, |link| link.node);
            let bites = self.nodes[node as usize].platter.counts.bites;
            let asked_at = self.now;
            let asked = self.ask_across_elections(conn, &request, 12, FetchRequest::API_KEY);
            if asked.as_ref().is_err_and(|e| e.check == CLOSED) {
                *conn = self.connect(None, node);
                if self.scenario.cluster
                    && !self.nodes[node as usize]
                        .shard
                        .node()
                        .partitions()
                        .values()
                        .any(|p| leads(p, topic, part))
                {
                    continue; // a deposed leader closes connections that wait for it
                }
                if self.nodes[node as usize].platter.counts.bites > bites {
                    continue; // bytes were found to be bad when they were about to be sent
                }
            }
            let answer = wire::fetched_by(&mut asked?, 12, part, names)?;
            if answer == Err(1) {
                // Retention goes on, and a DeleteRecords that timed out may still take effect.
                // The checks of the view judge its start.
                let start = self.log_start(conn, topic, part)?;
                if start > at || self.may_expire(part) {
                    at = at.max(start);
                    continue;
                }
            }
            if answer == Err(6) {
                if self.scenario.cluster {
                    self.find_leader(conn, part)?;
                }
                continue; // what it was about to read has changed: clients ask again
            }
            // Losses are recorded by name, so they may be those of a longer, deleted topic.
            let end = answer.as_ref().map_or(i64::MAX, |view| view.end);
            let after_lost = self.ledger.after_lost(part, at).min(end);
            let is_unread = match &answer {
                Ok(view) => view.records.last().is_none_or(|(last, _)| *last < at),
                Err(code) => *code == 56,
            };
            if self
                .ledger
                .tolerates("a lost chunk in the final audit", is_unread && after_lost > at)
            {
                // The ledger may have numbered this topic only after the loss.
                self.ledger.damage(topic, part.partition, 0, at as u64..after_lost as u64);
                whole.refused.extend(at..after_lost);
                (at, whole.end) = (after_lost, whole.end.max(after_lost));
                continue;
            }
            // The object store may have failed a moment ago, and a new leader must claim its manifest.
            let is_pending = match &answer {
                Ok(view) => {
                    self.ledger.is_tiered
                        && (view.start < 0 || view.records.is_empty() && at < view.end)
                }
                Err(code) => *code == 56 && self.was_store_troubled(asked_at),
            };
            if is_pending {
                self.pause(SECOND / 20)?;
                continue;
            }
            if answer == Err(56) && self.scenario.cluster {
                let is_whole = |world: &World| world.is_whole();
                self.run_until(PATIENCE, "liveness", "the repair of lost records", is_whole)?;
                continue;
            }
            // Repeating it for every refused offset would take quadratic time.
            if answer == Err(56) && !self.ledger.is_damaged(Place { part, offset: at }) {
                self.repeat_damage(topic, part.partition);
            }
            if answer == Err(56) && self.ledger.is_damaged(Place { part, offset: at }) {
                self.ledger.tolerates("a corrupt record in the final audit", true);
                whole.refused.push(at);
                at += 1;
                whole.end = whole.end.max(at);
                continue;
            }
            let view = answer.map_err(|code| {
                let what =
                    format!("the final audit's fetch of {part:?} at offset {at} returned {code}");
                Failure::new("legal_answers", what)
            })?;
            let before = whole.records.len();
            let first = view.records.iter().map(|(offset, _)| *offset).find(|offset| *offset >= at);
            whole.refused.extend(at..first.unwrap_or(at).min(after_lost));
            whole.records.extend(view.records.into_iter().filter(|r| r.0 >= at));
            view.epochs.iter().for_each(|(from, epoch)| whole.note_epoch(*from, *epoch));
            // A batch comes again that was read from its middle on.
            let last = whole.sizes.last().map_or(-1, |(base, _)| *base);
            whole.sizes.extend(view.sizes.into_iter().filter(|(base, _)| *base > last));
            (whole.start, whole.end) = (view.start, view.end);
            if whole.records.len() == before {
                if self.may_expire(part) {
                    // What has just gone is not read any more, and the new start told once it is durable.
                    whole.start = view.start.max(self.log_start(conn, topic, part)?);
                }
                let start = whole.start;
                whole.records.retain(|r| r.0 >= start);
                whole.refused.retain(|at| *at >= start);
                whole.sizes.retain(|(base, _)| *base >= start);
                return Ok(whole);
            }
            at = whole.records.last().expect("it has grown").0 + 1;
        }
    }

    /// Whether records of a partition may go by themselves. Nobody knows what the settings of an image's topics want.
    fn may_expire(&self, part: Part) -> bool {
        self.ledger.may_expire(part.topic) || self.ledger.image.contains_key(&part)
    }

    fn log_start(&mut self, conn: &mut ConnId, topic: &str, part: Part) -> Result<i64, Failure> {
        let request = wire::list_offsets(topic, &[(part.partition, -2)]);
        for _ in 0..TRIES_MAX {
            let mut body =
                self.ask_across_elections(conn, &request, 7, ListOffsetsRequest::API_KEY)?;
            let answer: ListOffsetsResponse = wire::decoded(&mut body, 7)?;
            let found = answer.topics.first().and_then(|t| t.partitions.first());
            match found {
                Some(found) if found.error_code == 0 => return Ok(found.offset),
                Some(found) if found.error_code == 6 && self.scenario.cluster => {
                    if self.ledger.is_tiered {
                        self.pause(SECOND / 20)?; // for the claim of a new leader
                    }
                    self.find_leader(conn, part)?;
                }
                _ => {
                    let what = format!("log start of {part:?}: {answer:?}");
                    return Err(Failure::new("legal_answers", what));
                }
            }
        }
        Err(Failure::new("liveness", format!("{part:?} has no stable leader")))
    }

    /// Another node may have taken over: the auditor goes on there.
    fn find_leader(&mut self, conn: &mut ConnId, part: Part) -> Result<(), Failure> {
        self.hang_up(*conn);
        self.run_until(PATIENCE, "liveness", "the election of all leaders", World::is_led)?;
        let topic = &self.ledger.topics[usize::from(part.topic.0)];
        let leads = |node: &&Node| {
            node.listening
                && node.shard.node().partitions().values().any(|p| leads(p, &topic.name, part))
        };
        let node = self.nodes.iter().find(leads).map(|node| node.id);
        *conn = self.connect(None, node.unwrap_or_else(|| self.home(topic.node)));
        Ok(())
    }

    /// Like [`World::ask`], but retries if the connection closed while a leader was deposed: that
    /// is how a node fails waiting requests that have no error code for it.
    pub(super) fn ask_across_elections<M: Message>(
        &mut self,
        conn: &mut ConnId,
        request: &M,
        version: i16,
        key: i16,
    ) -> Result<Reader, Failure> {
        for _ in 0..TRIES_MAX {
            let (node, facts) = (self.links.find(*conn).map(|link| link.node), self.facts.len());
            let response = self.ask(*conn, request, version, key);
            let is_closed = response.as_ref().is_err_and(|e| e.check == CLOSED);
            let deposed = self.was_deposed_since(facts);
            match node {
                Some(node) if is_closed && deposed => *conn = self.connect(None, node),
                _ => return response,
            }
        }
        Err(Failure::new("liveness", "leaders keep changing during the audit"))
    }

    /// Whether a leader has stepped down since there were so many facts.
    pub(super) fn was_deposed_since(&self, facts: usize) -> bool {
        self.facts[facts..].iter().any(|(.., fact)| matches!(fact, Fact::Leads { epoch: None, .. }))
    }

    /// Sends a request and waits for its answer.
    pub(super) fn ask<M: Message>(
        &mut self,
        conn: ConnId,
        request: &M,
        version: i16,
        key: i16,
    ) -> Result<Reader, Failure> {
        self.audit = Inbox::default();
        self.transmit(conn, wire::framed(request, version, 7));
        let done = |world: &World| world.audit.is_done();
        self.run_until(PATIENCE, "liveness", "a response to the final audit", done)?;
        match self.audit.frame.take() {
            Some(frame) => {
                let asked = Asked::new(key, version, 7, 0, self.now);
                wire::opened(frame, &asked)
            }
            None => Err(Failure::new(CLOSED, "the final audit's connection was closed")),
        }
    }
}

fn leads(replica: &Partition, topic: &str, part: Part) -> bool {
    (&*replica.name, replica.index) == (topic, part.partition) && replica.leads().is_some()
}

/// Where reading begins: at the last records of what is known already.
fn tail(known: Option<&Views>, part: Part) -> i64 {
    known.and_then(|views| views.get(&part)).map_or(0, |view| view.end - REREAD)
}
