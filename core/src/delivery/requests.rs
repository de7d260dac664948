//! ShareFetch and ShareAcknowledge requests, from their arrival to their response.
//!
//! A request first waits for the commit of its acknowledgements, and only then acquires records. So
//! no lock runs while a coordinator is unavailable.

use super::acknowledge::{Acks, Outcome};
use super::partition::{PARTITION_BYTES, Phase, SharePartition};
use super::reader::Demand;
use super::response::{self, Fetched, Results};
use super::sessions::{CLOSES, Entry, OPENS, SessionError, SessionKey};
use super::{Deliveries, Due, Failure};
use crate::base::{Call, ListenerId, Needs};
use crate::config::share::ShareConfig;
use crate::context::{Context, Stage};
use crate::metadata::TopicRef;
use crate::replicas::Replicas;
use crate::share::messages::{PartitionKey, StateError, WindowKey};
use crate::share::window::{Claim, Holder};
use crate::waits::Served;
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, LogId, Mono};
use sordini_wire::primitive::{Str, Uuid};

/// The topics that a client may not read, and whether each exists.
type Denied = BTreeMap<Uuid, bool>;

fn check_access(denied: &Denied, (topic, _): PartitionKey) -> Result<(), Failure> {
    match denied.get(&topic) {
        Some(true) => Err(Failure::Denied),
        Some(false) => Err(Failure::UnknownTopic),
        None => Ok(()),
    }
}

/// A ShareFetch or a ShareAcknowledge.
pub(crate) struct ShareRequest {
    pub call: Call,
    pub session: SessionKey,
    pub epoch: i32,
    /// Partitions that join and leave the session.
    pub added: Vec<PartitionKey>,
    pub forgotten: Vec<PartitionKey>,
    pub acks: Vec<(PartitionKey, Result<Acks, Failure>)>,
    pub denied: Denied,
    /// `None` if it acquires nothing.
    pub fetch: Option<FetchLimits>,
}

/// What a fetch asks for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchLimits {
    pub deadline: Mono,
    pub bytes_min: u64,
    pub bytes_max: u64,
    pub records_max: u64,
    pub is_strict: bool,
}

/// A request that may have to wait.
#[derive(Clone, Debug)]
pub(super) struct Pending {
    pub call: Call,
    listener: ListenerId,
    session: SessionKey,
    acks: Vec<(PartitionKey, Outcome)>,
    acks_due: Mono,
    /// The partitions of a request that opens its session. Its response has them all.
    listed: Vec<PartitionKey>,
    denied: Denied,
    fetch: Option<FetchLimits>,
    /// The share partitions that wake it, and its entry among the timers.
    pub watched: Vec<i64>,
    pub due: Mono,
}

/// The log of a partition that this node leads, and the leader epoch.
pub(super) fn led_log(replicas: &Replicas, key: PartitionKey) -> Result<(LogId, Epoch), Failure> {
    let id = key.0.into();
    match replicas.metadata.log_of(&TopicRef::Id(id), key.1) {
        Some(log) => {
            let epoch = replicas.partitions.get(&log).and_then(|partition| partition.leads());
            epoch.map(|epoch| (log, epoch)).ok_or(Failure::NotLeader)
        }
        None if replicas.metadata.topic_by_id(id).is_some() => Err(Failure::UnknownPartition),
        None => Err(Failure::UnknownTopic),
    }
}

impl Deliveries {
    /// The topics of a session, with repetitions.
    pub fn session_topics(&mut self, key: &SessionKey) -> Vec<Uuid> {
        let partitions = self.sessions.get_mut(key).into_iter().flat_map(|s| s.entries.keys());
        partitions.map(|(topic, _)| *topic).collect()
    }

    /// Serves a request. `None` if it waits.
    pub fn serve(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        request: ShareRequest,
    ) -> Result<Option<Served>, SessionError> {
        let ShareRequest { call, session, epoch, added, forgotten, acks, denied, fetch } = request;
        let session = self.use_session(cx, (&session, call.id.conn), epoch)?;
        if epoch != CLOSES {
            self.update_session(replicas, cx, &session, &added, &forgotten)?;
        }
        let (number, config) = (
            self.common.next_number(cx.rng),
            cx.local.config.groups.share.of(&replicas.metadata, &session.0),
        );
        // An earlier fetch of the session that still waits is answered now.
        let latest = &mut self.sessions.get_mut(&session).expect("just used").request;
        let earlier = std::mem::replace(latest, number);
        self.woken_requests.extend(self.requests.contains_key(&earlier).then_some(earlier));
        let apply = |(key, acks): (PartitionKey, Result<Acks, Failure>)| {
            let applied = match check_access(&denied, key).and(acks) {
                Ok(acks) if acks.is_empty() => {
                    led_log(replicas, key).map(|_| Outcome::Done(Ok(())))
                }
                Ok(acks) => self.acknowledge(replicas, cx, (&session, &config), key, &acks),
                Err(failure) => Err(failure),
            };
            (key, applied.unwrap_or_else(|failure| Outcome::Done(Err(failure))))
        };
        let acks = acks.into_iter().map(apply).collect();
        if epoch == CLOSES {
            self.close_session(replicas, cx, &session);
        }
        let wants_records = fetch.is_some_and(|limits| limits.records_max > 0);
        let pending = Pending {
            call,
            listener: cx.turn.request.listener,
            session,
            acks,
            acks_due: cx.now().after_ms(cx.local.config.groups.share.write_timeout_ms),
            listed: if epoch == OPENS && wants_records { added } else { Vec::new() },
            denied,
            fetch,
            watched: Vec::new(),
            due: cx.now(),
        };
        Ok(self.evaluate(replicas, cx, number, pending, &config))
    }

    /// The node shuts down: fetches stop waiting for records.
    pub fn drain(&mut self) {
        self.woken_requests.extend(self.requests.keys());
    }

    /// Evaluates a request that was woken.
    pub(super) fn resume(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        number: i64,
    ) {
        let Some(mut pending) = self.requests.remove(&number) else { return };
        self.timers.remove(&(pending.due, Due::Request(number)));
        for watched in pending.watched.drain(..) {
            let Some(partition) = self.shares.get_mut(&watched) else { continue };
            partition.waiters.remove(&number);
            self.woken.extend((!partition.is_needed()).then_some(watched));
        }
        let (call, config) =
            (pending.call, cx.local.config.groups.share.of(&replicas.metadata, &pending.session.0));
        if let Some(served) = self.evaluate(replicas, cx, number, pending, &config) {
            replicas.partitions.complete_request(cx.waits, call, served);
        }
    }

    fn evaluate(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        number: i64,
        mut pending: Pending,
        config: &ShareConfig,
    ) -> Option<Served> {
        self.check_acks(cx.now(), &mut pending);
        let mut results = Results::default();
        let session = self.sessions.get_mut(&pending.session).filter(|s| s.request == number);
        let may_fetch = session.is_some() && cx.local.stage == Stage::Serving;
        let waits = match pending.fetch.filter(|_| may_fetch) {
            _ if !pending.watched.is_empty() => Some(pending.acks_due),
            Some(limits) => {
                results = self.fetch(replicas, cx, &mut pending, limits, config);
                let is_over = results.is_urgent() || limits.deadline <= cx.now();
                (!is_over).then_some(limits.deadline)
            }
            None => None,
        };
        let Some(due) = waits else {
            let mut needs = Needs::none();
            // A deposed leader would deliver records that were accepted at its successor.
            for log in results.delivering_logs() {
                let partitions = &mut replicas.partitions;
                needs.add(replicas.read_index.confirm_leadership(partitions, cx.peers, log));
            }
            let done = |(key, outcome)| match outcome {
                Outcome::Done(result) => (key, result),
                Outcome::Applied { .. } => unreachable!("the request waits for it"),
            };
            results.acks = pending.acks.into_iter().map(done).collect();
            results.listed = pending.listed;
            let to = (pending.call, pending.listener);
            return Some(Served::after(
                needs,
                response::build(replicas, cx, to, config.lock_ms, results),
            ));
        };
        for watched in &pending.watched {
            self.shares.get_mut(watched).expect("just seen").waiters.insert(number);
        }
        pending.due = due;
        self.timers.insert((due, Due::Request(number)));
        self.requests.insert(number, pending);
        None
    }

    /// Notes the acknowledgements that have a result, and watches the partitions of the others.
    fn check_acks(&mut self, now: Mono, pending: &mut Pending) {
        for (key, outcome) in &mut pending.acks {
            let Outcome::Applied { partition, version } = *outcome else { continue };
            *outcome = Outcome::Done(match self.shares.get(&partition) {
                Some(found) if found.stored >= version => Ok(()),
                Some(found) if found.window.committed() >= version => Err(Failure::Capped),
                None => Err(Failure::NotLeader),
                Some(_) if pending.acks_due <= now => {
                    let session = self.sessions.get_mut(&pending.session);
                    if let Some(entry) = session.and_then(|s| s.entries.get_mut(key)) {
                        entry.timed_out.1 = true;
                    }
                    Err(Failure::TimedOut)
                }
                Some(_) => {
                    pending.watched.push(partition);
                    continue;
                }
            });
        }
    }

    /// Acquires from the partitions of the session, each in turn first.
    fn fetch(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        pending: &mut Pending,
        limits: FetchLimits,
        config: &ShareConfig,
    ) -> Results {
        let session = self.sessions.get_mut(&pending.session).expect("the caller has seen it");
        let (holder, served) = (session.holder, session.served);
        let mut entries = std::mem::take(&mut session.entries);
        let (mut results, mut ready) = (Results::default(), Vec::new());
        let now = cx.now();
        for (key, entry) in
            entries.iter_mut().filter(|(_, e)| e.is_fetched && e.drained_until <= now)
        {
            let attached = check_access(&pending.denied, *key)
                .and_then(|()| self.attach(replicas, cx, (&pending.session, *key), entry));
            pending.watched.extend(attached.ok());
            match attached.and_then(|number| self.is_ready(replicas, cx, number, entry)) {
                Ok(true) => ready.extend(entry.number.map(|number| (*key, number))),
                Ok(false) => {}
                Err(failure) => drop(results.fetched.insert(*key, Err(failure))),
            }
        }
        results.has_nothing_to_wait_for = pending.watched.is_empty() && !results.fetched.is_empty();
        let first = ready.partition_point(|(key, _)| Some(*key) <= served);
        ready.rotate_left(first);
        let is_over = limits.deadline <= cx.now() || results.is_urgent();
        let available = |(_, number): &(_, i64)| {
            self.shares[number].available(replicas, config, cx.turn.now, limits.bytes_min)
        };
        let has_enough = limits.bytes_min <= 1
            || is_over
            || ready.iter().map(available).sum::<u64>() >= limits.bytes_min;
        let last = has_enough
            .then(|| self.acquire(replicas, cx, (holder, limits), config, &ready, &mut results));
        let session = self.sessions.get_mut(&pending.session).expect("seen above");
        (session.entries, session.served) = (entries, last.flatten().or(served));
        results
    }

    /// Returns the partition behind which the next fetch is to begin: the last that had records,
    /// unless that would pass one which is being read for this session.
    fn acquire(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        (holder, limits): (Holder, FetchLimits),
        config: &ShareConfig,
        ready: &[(PartitionKey, i64)],
        results: &mut Results,
    ) -> Option<PartitionKey> {
        let until = cx.now().after_ms(config.lock_ms);
        let mut claim = Claim::new(holder, until, limits.records_max, limits.is_strict);
        let (mut demand, mut last) = (Demand::new(limits.records_max, limits.bytes_max), None);
        for (index, (key, number)) in ready.iter().enumerate() {
            if claim.records_left == 0 {
                break;
            }
            let partition = self.shares.get_mut(number).expect("it is attached");
            let before = (partition.window.version(), partition.deadline());
            let was_waiting = demand.is_waiting;
            let read =
                partition.acquire(replicas, cx, &mut self.common, config, &mut claim, &mut demand);
            if before != (partition.window.version(), partition.deadline()) {
                self.woken.insert(*number);
            }
            let (log, acquired) = (partition.key.log, partition.window.finish(&mut claim));
            if demand.is_waiting && !was_waiting {
                last = index.checked_sub(1).map(|previous| ready[previous].0);
            } else if !demand.is_waiting && !acquired.is_empty() {
                last = Some(*key);
            }
            if read.is_err() || !acquired.is_empty() {
                results
                    .fetched
                    .insert(*key, read.map(|records| Fetched { log, records, acquired }));
            }
        }
        last
    }

    /// The share partition of a session's entry, which is created if need be.
    fn attach(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        ((group, _), key): (&SessionKey, PartitionKey),
        entry: &mut Entry,
    ) -> Result<i64, Failure> {
        let number = self.load(replicas, cx, group, key)?;
        if entry.number != Some(number) {
            (entry.number, entry.ready_at, entry.timed_out) = (Some(number), None, (0, false));
            self.shares.get_mut(&number).expect("just seen").sessions += 1;
        }
        Ok(number)
    }

    /// Loads a window whose dead letters an earlier leader has left.
    pub(super) fn resume_dead_letters(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        key: &WindowKey,
    ) {
        if cx.local.stage == Stage::Serving
            && let Ok(number) = self.load(replicas, cx, &key.group, key.partition)
        {
            self.shares.get_mut(&number).expect("just seen").is_resumed = true;
        }
    }

    /// The number of a share partition, which begins to load if it is new.
    fn load(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        group: &Str,
        key: PartitionKey,
    ) -> Result<i64, Failure> {
        let (log, epoch) = led_log(replicas, key)?;
        let known = self.by_log.get(&log).and_then(|groups| groups.get(group)).copied();
        Ok(match known {
            Some(number) => number,
            None if self.common.memory + PARTITION_BYTES > cx.local.config.caps.share_bytes => {
                return Err(Failure::Capped);
            }
            None => {
                let number = self.common.next_number(cx.rng);
                let key = WindowKey { group: group.detached(), partition: key, log };
                let mut partition = SharePartition::new(number, key, epoch);
                partition.charge(&mut self.common);
                self.shares.insert(number, partition);
                self.common.pieces.partitions = self.shares.len();
                self.by_log.entry(log).or_default().insert(group.detached(), number);
                self.woken.insert(number);
                number
            }
        })
    }

    /// Whether a session may acquire from a share partition now.
    fn is_ready(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        number: i64,
        entry: &mut Entry,
    ) -> Result<bool, Failure> {
        let partition = self.shares.get_mut(&number).expect("it is attached");
        let refusal = match &partition.phase {
            Phase::Refused(StateError::Capped, _) => Err(Failure::Capped),
            Phase::Refused(..) => Err(Failure::UnknownGroup),
            Phase::Positioning(search) if search.is_blocked => Err(Failure::Storage),
            _ => Ok(()),
        };
        let is_live = partition.is_live(replicas);
        let mut wakes = !is_live || partition.refresh(cx.now());
        let ready_at = *entry.ready_at.get_or_insert_with(|| {
            wakes = true;
            if partition.is_open() { partition.window.touch() } else { 0 }
        });
        self.woken.extend(wakes.then_some(number));
        refusal?;
        Ok(is_live
            && partition.is_open()
            && partition.window.committed() >= ready_at.max(partition.ready_at)
            && !replicas.transfers.has(partition.key.log))
    }
}
