//! A member's share sessions: its locks, its requests, and the causes of their errors.

use super::WRITE_TIMEOUT_MS;
use super::requests::{self, Acks};
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::incarnations::RECREATED;
use crate::ledger::shares::{Ack, Delivery, PartitionKey, Verdict};
use crate::ledger::{Part, Place, RecordId};
use crate::load::{Ask, Asked, ClientContext, Outcome, wire};
use crate::routing::Destination;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::batch::Record;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::share_acknowledge::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use sordini_wire::message::share_fetch::{
    ForgottenTopic, PartitionData, ShareFetchRequest, ShareFetchResponse,
};
use sordini_wire::primitive::{Reader, Uuid};

const CLOSES: i32 = -1;

/// What a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    Fetch,
    Acknowledge,
    Renew,
    Close,
}

#[derive(Clone, Copy, Debug)]
struct Lock {
    delivery: Delivery,
    /// The broker's timer began no earlier.
    since: Nanos,
}

#[derive(Clone, Debug, Default)]
struct Session {
    epoch: i32,
    opened: Nanos,
    /// When the broker accepted the connection that the session ends with.
    accepted: Nanos,
    fetched: BTreeSet<PartitionKey>,
    held: BTreeMap<(PartitionKey, i64), Lock>,
}

/// The request in flight.
#[derive(Clone, Debug)]
struct Sent {
    node: u32,
    call: Call,
    at: Nanos,
    acks: BTreeMap<PartitionKey, Vec<(i64, Verdict, Lock)>>,
    /// In record-limit mode, how many records it may acquire.
    limit: Option<usize>,
    /// The confirmed log start offsets of the scenario's topic.
    starts: Vec<i64>,
}

/// All sessions of a member, by node.
#[derive(Clone, Debug, Default)]
pub struct Sessions {
    group: String,
    /// The percentage of records that it releases.
    releases: u64,
    /// Part of the member ID. A new one shuts out the requests that were given up.
    pub generation: u32,
    /// Whether such a request may still arrive under the current ID.
    is_ambiguous: bool,
    all: BTreeMap<u32, Session>,
    sent: Option<Sent>,
}

fn wrong(what: String) -> Failure {
    Failure::new("shares", what)
}

impl Sessions {
    pub fn new(group: &str, releases: u64) -> Sessions {
        Sessions { group: group.to_owned(), releases, ..Sessions::default() }
    }

    /// A request to one of the nodes; `None` if none has anything for this call.
    pub fn request<'a>(
        &mut self,
        ctx: &mut ClientContext<'_>,
        call: Call,
        assigned: impl Iterator<Item = (&'a PartitionKey, &'a (String, u32))> + Clone,
    ) -> Option<Ask> {
        let is_wanted = |(_, s): &(&u32, &Session)| call == Call::Close || !s.held.is_empty();
        let mut nodes: Vec<u32> =
            self.all.iter().filter(is_wanted).map(|(node, _)| *node).collect();
        if call == Call::Fetch {
            nodes.extend(assigned.clone().map(|(_, (_, node))| *node));
        }
        let node = *(!nodes.is_empty()).then(|| ctx.chance.pick(&nodes))?;
        let opened = ctx.now;
        let session = self.all.entry(node).or_insert(Session { opened, ..Session::default() });
        let acks = choose_acks(ctx, session, call, self.releases);
        let starts = ctx.partitions().map(|part| ctx.ledger.known(part).floor).collect();
        let mut sent = Sent { node, call, at: ctx.now, acks, limit: None, starts };
        let verdicts = |all: &Vec<(i64, Verdict, Lock)>| all.iter().map(|a| (a.0, a.1)).collect();
        let mut named: Acks = sent.acks.iter().map(|(key, all)| (*key, verdicts(all))).collect();
        let group_id = Some(self.group.as_str().into());
        let member_id = Some(format!("member-{}-{}", ctx.client, self.generation).into());
        let share_session_epoch = if call == Call::Close { CLOSES } else { session.epoch };
        let is_renew_ack = call == Call::Renew;
        let version = if is_renew_ack { 2 } else { *ctx.chance.pick(&[1, 2, 2]) };
        let mut wait_ms = 0;
        let mut ask = if call != Call::Fetch && ctx.chance.odds(2, 3) {
            let request = ShareAcknowledgeRequest {
                group_id,
                member_id,
                share_session_epoch,
                is_renew_ack,
                topics: requests::topics(&named),
                ..Default::default()
            };
            ctx.ask(&request, version, 0)
        } else {
            let mut request = ShareFetchRequest {
                group_id,
                member_id,
                share_session_epoch,
                is_renew_ack,
                max_bytes: 0,
                ..Default::default()
            };
            if matches!(call, Call::Fetch | Call::Acknowledge) {
                draw_limits(ctx, &mut request, version);
                wait_ms = request.max_wait_ms as u64;
                sent.call = Call::Fetch;
                sent.limit = (request.share_acquire_mode == 1).then_some(request.max_records as _);
                let mut wanted = BTreeSet::new();
                for (key, (topic, _)) in assigned.filter(|(_, (_, leader))| *leader == node) {
                    note_first_fetch(ctx, &self.group, *key, topic);
                    wanted.insert(*key);
                }
                let is_dropped = |key: &&_| !wanted.contains(*key) && !named.contains_key(*key);
                let dropped: Vec<_> = session.fetched.iter().filter(is_dropped).copied().collect();
                request.forgotten_topics_data = dropped.iter().map(forgotten).collect();
                session.fetched.retain(|key| !dropped.contains(key));
                for key in wanted.iter().filter(|key| !session.fetched.contains(*key)) {
                    named.entry(*key).or_default();
                }
            }
            session.fetched.extend(named.keys());
            request.topics = requests::topics(&named);
            ctx.ask(&request, version, 0)
        };
        if ctx.ledger.is_cluster {
            ask.to = Destination::Broker(node);
        }
        ask.asked.patience = (wait_ms + WRITE_TIMEOUT_MS * u64::from(!sent.acks.is_empty())) * MS;
        self.sent = Some(sent);
        Some(ask)
    }

    /// All connections are closed, and with them the sessions. `lives` ends the member's own ID.
    pub fn lost(&mut self, ctx: &mut ClientContext<'_>, lives: u32) {
        if let Some(sent) = self.sent.take() {
            sent.acks.keys().for_each(|key| self.record_acks(ctx, &sent, *key, None));
            self.note_settings(ctx, ctx.wall_ms);
            let until = ctx.now.max(ctx.ledger.last_arrival);
            let group = ctx.ledger.share_group(&self.group);
            for key in self.all[&sent.node].fetched.iter().filter(|_| sent.call == Call::Fetch) {
                group.windows.get_mut(key).expect("it was fetched").lost_fetches.push(until);
            }
            self.is_ambiguous = true;
        }
        if ctx.chance.odds(3, 4) {
            (self.generation, self.is_ambiguous) = (lives.max(self.generation + 1), false);
        }
        self.all.clear();
    }

    pub fn on_response(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let sent = self.sent.take().expect("a request was sent");
        let (code, partitions) = decode(asked, body)?;
        self.note_settings(ctx, ctx.asked_ms(asked));
        let mut session = self.all.remove(&sent.node).expect("the request has used it");
        let is_same_connection = session.epoch == 0 || session.accepted == asked.accepted;
        if matches!(code, 122 | 123) {
            let has_cause = self.is_ambiguous || !is_same_connection;
            if ctx.ledger.tolerates("a share session that ended with a connection", has_cause) {
                return Ok(Outcome::Refused(code));
            }
            return Err(wrong(format!("{asked:?} got {} without a cause", ErrorCode(code))));
        }
        if code != 0 {
            return ctx.outcome_at_latest_level(asked, code);
        }
        (session.epoch, session.accepted) = (session.epoch + 1, asked.accepted);
        if let Some(key) = sent.acks.keys().find(|key| !partitions.contains_key(*key)) {
            return Err(wrong(format!("{asked:?} has no result for partition {}", key.1)));
        }
        let (mut first_error, mut acquired) = (0, 0);
        for (key, data) in partitions {
            let (fetch_code, ack_code) = (data.error_code, data.acknowledge_error_code);
            for code in [ack_code, fetch_code].into_iter().filter(|code| *code != 0) {
                self.explain(ctx, (&session, &sent), key, code)?;
                first_error = if first_error == 0 { code } else { first_error };
            }
            match ack_code {
                0 => self.record_acks(ctx, &sent, key, Some(ctx.now)),
                6 | 7 => self.record_acks(ctx, &sent, key, None),
                _ => {}
            }
            for (offset, verdict, lock) in sent.acks.get(&key).into_iter().flatten() {
                if ack_code == 0 && *verdict == Verdict::Renew {
                    session.held.insert((key, *offset), Lock { since: sent.at, ..*lock });
                }
            }
            let records = requests::acquired(&data)?;
            self.check_records(ctx, &sent, key, &records)?;
            self.check_reduction(ctx, &session, key, &records)?;
            let together = records.len();
            acquired += together;
            let (opened, is_ambiguous) = (session.opened, self.is_ambiguous);
            let (asked, answered, group) = (sent.at, ctx.now, ctx.ledger.share_group(&self.group));
            for (Record { offset, .. }, count) in records {
                let delivery = Delivery { count, together, opened, asked, answered, is_ambiguous };
                let window = group.windows.get_mut(&key).expect("it was fetched");
                window.records.entry(offset).or_default().deliveries.push(delivery);
                session.held.insert((key, offset), Lock { delivery, since: asked });
            }
        }
        let limit = if sent.call == Call::Fetch { sent.limit } else { Some(0) };
        if limit.is_some_and(|limit| acquired > limit) {
            return Err(wrong(format!("{asked:?} acquired {acquired} records of {limit:?}")));
        }
        if sent.call != Call::Close {
            self.all.insert(sent.node, session);
        }
        Ok(if first_error == 0 { Outcome::Success } else { Outcome::Refused(first_error) })
    }

    /// A node that has just started may serve without the group's configuration.
    fn note_settings(&self, ctx: &mut ClientContext<'_>, asked_ms: i64) {
        let made_ms = ctx.ledger.share_group(&self.group).configured_ms;
        let has = [asked_ms, ctx.wall_ms].map(|at| ctx.ledger.has_propagated(made_ms, at));
        let lacks =
            ctx.ledger.tolerates("a node without a share group's settings", has != [true; 2]);
        ctx.ledger.share_group(&self.group).met_defaults |= lacks;
    }

    fn record_acks(
        &self,
        ctx: &mut ClientContext<'_>,
        sent: &Sent,
        key: PartitionKey,
        confirmed: Option<Nanos>,
    ) {
        let group = ctx.ledger.share_group(&self.group);
        let acks = sent.acks.get(&key).into_iter().flatten();
        for &(offset, verdict, lock) in acks.filter(|(_, verdict, _)| *verdict != Verdict::Renew) {
            let window = group.windows.get_mut(&key).expect("it was fetched");
            let ack = Ack { verdict, of: lock.delivery, sent: sent.at, confirmed };
            window.records.entry(offset).or_default().acks.push(ack);
        }
    }

    /// Compares acquired records with what producers and other consumers know.
    fn check_records(
        &self,
        ctx: &mut ClientContext<'_>,
        sent: &Sent,
        key: PartitionKey,
        records: &[(Record, i16)],
    ) -> Result<(), Failure> {
        let group = &ctx.ledger.shares.groups[&self.group];
        let Some(window) = group.windows.get(&key).filter(|_| !records.is_empty()) else {
            return Ok(());
        };
        let (log, locks) = ((window.topic.clone(), key.1), group.settings.locks);
        // A fetch in the other mode may have taken the window beyond the limit before.
        let highest = window.records.keys().next_back();
        let new =
            records.iter().filter(|(r, count)| *count == 1 && Some(&r.offset) > highest).count();
        if sent.limit.is_some() && new as u64 > locks && !group.met_defaults {
            return Err(wrong(format!("{new} new records of {log:?} exceed {locks} locks")));
        }
        let is_isolated = group.settings.read_committed && !group.met_defaults;
        for (Record { offset, value, .. }, _) in records {
            if log.0 == ctx.topic_name() {
                let id = value.as_deref().and_then(RecordId::of);
                let id = id.ok_or_else(|| Failure::new("served_bytes", "an unknown value"))?;
                let place =
                    Place { part: Part { topic: ctx.topic, partition: key.1 }, offset: *offset };
                ctx.ledger.see(place, id)?;
                if *offset < sent.starts[key.1 as usize] {
                    return Err(wrong(format!("{place:?} was delivered after its deletion")));
                }
            } else if is_isolated
                && let Some(written) = ctx.ledger.transactions.logs.get(&log)
                && let Some(&(client, number)) = written.records.get(offset)
            {
                let visible = [(*offset, client, number)];
                ctx.ledger.read_committed(&log, *offset..offset + 1, &visible, ctx.now)?;
            }
        }
        Ok(())
    }

    /// From half of the limit on, each attempt has half the records of the one before, and no
    /// others. The last has one.
    fn check_reduction(
        &self,
        ctx: &ClientContext<'_>,
        session: &Session,
        key: PartitionKey,
        records: &[(Record, i16)],
    ) -> Result<(), Failure> {
        let group = &ctx.ledger.shares.groups[&self.group];
        let attempts = group.settings.attempts;
        let is_reduced = |count: i16| count > 2 && 2 * (count - 1) >= attempts;
        let first = records.iter().find(|(_, count)| is_reduced(*count));
        let Some((first, count)) = first.filter(|_| !group.met_defaults) else { return Ok(()) };
        let window = &group.windows[&key];
        // Only a window that has stayed in memory knows the size of the previous delivery.
        let before = window.records.get(&first.offset).and_then(|h| h.deliveries.last());
        let before = before.filter(|before| {
            (before.count + 1, before.opened) == (*count, session.opened)
                && !self.is_ambiguous
                && ctx.ledger.causes.failover_at < before.asked
                && !group.may_be_reset(&window.topic, (session.opened, ctx.now))
                && !ctx.ledger.is_share_damaged(&self.group, &window.topic, key.1)
        });
        let half = before.map_or(usize::MAX, |before| (before.together / 2).max(1));
        let most = if *count == attempts { 1 } else { half };
        if records.len() > most || records.iter().any(|(_, other)| other != count) {
            let all: Vec<_> =
                records.iter().map(|(record, count)| (record.offset, count)).collect();
            let (topic, index) = (&window.topic, key.1);
            return Err(wrong(format!("{topic}-{index} has not reduced {all:?} after {before:?}")));
        }
        Ok(())
    }

    /// Fails unless the error of a partition has a cause.
    fn explain(
        &self,
        ctx: &mut ClientContext<'_>,
        (session, sent): (&Session, &Sent),
        key: PartitionKey,
        code: i16,
    ) -> Result<(), Failure> {
        let (ledger, group) = (&*ctx.ledger, &ctx.ledger.shares.groups[&self.group]);
        let window = group.windows.get(&key).ok_or_else(|| wrong("a foreign partition".into()))?;
        let (topic, failover_at) = (&window.topic, ledger.causes.failover_at);
        let locks = || sent.acks.get(&key).into_iter().flatten().map(|(.., lock)| lock);
        let has_expired =
            |lock: &Lock| ctx.now >= lock.since + ledger.soonest(group.settings.lock_ms);
        let is_stale =
            ledger.configs.propagation.lagged(ctx.wall_ms - ((ctx.now - sent.at) / MS) as i64 - 1);
        let has_window = window.records.values().flat_map(|history| &history.deliveries).next();
        let has_window = has_window.is_some_and(|d| d.answered < sent.at && failover_at < d.asked);
        let cause = match code {
            3 | 6 | 100 | 121 if topic.starts_with(RECREATED) => "a share of a deleted topic",
            3 | 6 | 121 if ledger.is_share_damaged(&self.group, topic, key.1) => {
                "any error after corruption"
            }
            3 if group.may_be_reset(topic, (0, ctx.now)) => "a share window that was reset",
            6 | 121 if group.may_be_reset(topic, (session.opened, ctx.now)) => {
                "a share window that was reset"
            }
            3 | 100 if is_stale => "an unknown topic while metadata lag",
            3 if !has_window => "a share fetch before the group has a window",
            6 if ledger.is_cluster => "other retriable errors",
            7 if ctx.now >= sent.at + ledger.soonest(WRITE_TIMEOUT_MS) => "a slow share write",
            // The world knows whether a disk was harmed.
            56 => return Ok(()),
            121 if group.met_defaults || locks().any(has_expired) => "an expired lock",
            121 if locks().any(|lock| failover_at >= lock.delivery.asked) => {
                "a lock that ended with its leader"
            }
            121 if self.is_ambiguous => "a lock that a delayed request has ended",
            _ => {
                let (code, locks) = (ErrorCode(code), locks().collect::<Vec<_>>());
                let what = format!("{topic}-{} returned {code} without a cause: {locks:?}", key.1);
                return Err(Failure::new(crate::check::CAUSED, what));
            }
        };
        ctx.ledger.tolerates(cause, true);
        Ok(())
    }
}

/// Takes the locks that a request acknowledges. Some stay, so that the window has holes.
fn choose_acks(
    ctx: &mut ClientContext<'_>,
    session: &mut Session,
    call: Call,
    releases: u64,
) -> BTreeMap<PartitionKey, Vec<(i64, Verdict, Lock)>> {
    let mut acks: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let kept = *ctx.chance.pick(&[0, 0, 0, 20, 70]);
    for ((key, offset), lock) in std::mem::take(&mut session.held) {
        let verdict = match () {
            () if ctx.happens(kept) => {
                session.held.insert((key, offset), lock);
                continue;
            }
            () if call == Call::Renew && ctx.happens(70) => Verdict::Renew,
            () if ctx.happens(releases) => Verdict::Release,
            () if ctx.happens(10) => Verdict::Reject,
            () => Verdict::Accept,
        };
        acks.entry(key).or_default().push((offset, verdict, lock));
    }
    acks
}

fn draw_limits(ctx: &mut ClientContext<'_>, request: &mut ShareFetchRequest, version: i16) {
    request.max_wait_ms = *ctx.chance.pick(&[0, 20, 20, 100]);
    request.min_bytes = *ctx.chance.pick(&[0, 1, 1, 1, 500]);
    request.max_bytes = *ctx.chance.pick(&[1, 2000, 1 << 20, 1 << 20]);
    request.max_records = *ctx.chance.pick(&[1, 3, 10, 500]);
    request.batch_size = request.max_records;
    request.share_acquire_mode = i8::from(version > 1 && ctx.chance.odds(1, 2));
}

fn forgotten(&(id, index): &PartitionKey) -> ForgottenTopic {
    ForgottenTopic { topic_id: Uuid(id), partitions: vec![index], ..Default::default() }
}

/// Adds a window to the ledger, with the offset below which `latest` cannot begin.
fn note_first_fetch(ctx: &mut ClientContext<'_>, group: &str, key: PartitionKey, topic: &str) {
    let part = Part { topic: ctx.topic, partition: key.1 };
    let end = if topic == ctx.topic_name() { ctx.ledger.known(part).end } else { 0 };
    ctx.ledger.share_group(group).window(key, topic).first_end.get_or_insert(end);
}

/// The error code and the partitions of either response.
fn decode(
    asked: &Asked,
    body: &mut Reader,
) -> Result<(i16, BTreeMap<PartitionKey, PartitionData>), Failure> {
    let mut all = BTreeMap::new();
    if asked.key == ShareFetchRequest::API_KEY {
        let response: ShareFetchResponse = wire::decoded(body, asked.version)?;
        for topic in response.responses {
            let id = topic.topic_id.0;
            all.extend(topic.partitions.into_iter().map(|p| ((id, p.partition_index), p)));
        }
        return Ok((response.error_code, all));
    }
    let response: ShareAcknowledgeResponse = wire::decoded(body, asked.version)?;
    for topic in response.responses {
        all.extend(topic.partitions.iter().map(|p| {
            let data = PartitionData { acknowledge_error_code: p.error_code, ..Default::default() };
            ((topic.topic_id.0, p.partition_index), data)
        }));
    }
    Ok((response.error_code, all))
}
