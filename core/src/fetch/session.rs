//! Incremental fetch sessions (KIP-227): the client says what changed, the broker answers what did.
//!
//! A session remembers the partitions that a client fetches and what it was last told of each, so that neither
//! side repeats itself. Sessions are a cache: one that is evicted costs its client one full fetch.
//!
//! Where the cache is full, a new session takes the place of one that nobody has used for two minutes, or else of the
//! smallest one that has had its place for as long, if it is smaller than the new one: what a session saves grows with it.

mod invariants;

use super::partitions::{IdleIndex, Partitions};
use super::{Target, TopicKey};
use crate::auth::{Groups, Principal};
use crate::base::RequestId;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;
use std::net::IpAddr;

/// A session is safe for as long after its beginning, and after each use from all that are not larger, ms (Kafka's
/// `min.incremental.fetch.session.eviction.ms`).
const EVICTION_MS: u64 = 120_000;

/// What the result of reading a partition depends on, besides its log. When any of it changes, no
/// partition of the session is idle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Viewer {
    /// Who asks, and from where: the ACLs depend on both.
    pub principal: Principal,
    /// See above.
    pub host: Option<IpAddr>,
    /// The principal's groups, which its next token may change.
    pub groups: Groups,
    /// The address of the HTTP caller for whom it asks.
    pub origin: Option<IpAddr>,
    /// The end of the committed metadata, which have the ACLs and the topics.
    pub metadata_end: Offset,
    /// The isolation level.
    pub read_committed: bool,
}

/// A session.
#[derive(Clone, Debug)]
struct Session {
    /// The epoch that the next request must carry.
    epoch: i32,
    /// Whether it names topics by id; fixed at its start.
    by_id: bool,
    partitions: Partitions,
    created: Mono,
    used: Mono,
    /// The last request, if it lets partitions become idle.
    last: Option<(RequestId, Viewer)>,
    /// The partitions that have stopped being idle since that request last read its partitions.
    woken: Vec<Target>,
}

/// How a fetch uses a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum SessionUse {
    /// None: everything is answered, with session id 0.
    None,
    /// The first fetch of a session: everything is answered.
    Full { id: i32 },
    /// A later one: only what changed is answered.
    Incremental { id: i32 },
}

/// Why a session cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionError {
    /// No such session (any more).
    NotFound,
    /// The request repeats or skips an epoch.
    Epoch,
    /// The session names topics the other way.
    TopicId,
}

/// What a request says about its session.
#[derive(Clone, Debug)]
pub struct SessionRequest {
    /// 0: none.
    pub id: i32,
    /// -1: none, or the end of the session; 0: a new one.
    pub epoch: i32,
    /// Whether topics are named by id.
    pub by_id: bool,
    /// Partitions that are new or changed (all of them in a full fetch).
    pub targets: Vec<Target>,
    /// Partitions that are no longer wanted.
    pub forgotten: Vec<(TopicKey, i32)>,
    /// The request itself; `None` if each of its fetches has to read all partitions.
    pub viewer: Option<(RequestId, Viewer)>,
}

/// All sessions of a node.
#[derive(Clone, Debug, Default)]
pub struct FetchSessions {
    by_id: BTreeMap<i32, Session>,
    /// The same, whoever was not used for longest first.
    by_use: BTreeSet<(Mono, i32)>,
    /// Those that were safe from larger ones when somebody last asked, the oldest first.
    safe: BTreeSet<(Mono, i32)>,
    /// The others, the one with the fewest partitions first.
    by_size: BTreeSet<(usize, i32)>,
    /// Partitions in all of them.
    partitions: usize,
    idle: IdleIndex,
    /// Requests that may be waiting for idle partitions, and will no longer be woken by them.
    abandoned: Vec<RequestId>,
}

impl FetchSessions {
    /// Finds out which partitions a request reads (none that is idle), and how its answer is shaped. `fresh_id` draws ids for new sessions.
    pub fn open(
        &mut self,
        now: Mono,
        request: SessionRequest,
        sessions_max: usize,
        mut fresh_id: impl FnMut() -> i32,
    ) -> Result<(SessionUse, Vec<Target>), SessionError> {
        if request.epoch <= 0 {
            self.close(request.id);
            if request.epoch < 0 && are_distinct(&request.targets) {
                return Ok((SessionUse::None, request.targets));
            }
            let mut partitions = Partitions::of(request.targets);
            let targets = partitions.targets();
            if request.epoch < 0 || !self.make_room(now, targets.len(), sessions_max) {
                return Ok((SessionUse::None, targets));
            }
            let id = loop {
                let id = fresh_id();
                if id > 0 && !self.by_id.contains_key(&id) {
                    break id;
                }
            };
            partitions.id = id;
            let (by_id, last, woken) = (request.by_id, request.viewer, Vec::new());
            let session =
                Session { epoch: 1, by_id, partitions, created: now, used: now, last, woken };
            self.insert(id, session);
            return Ok((SessionUse::Full { id }, targets));
        }
        let id = request.id;
        let session = self.by_id.get(&id).ok_or(SessionError::NotFound)?;
        if session.epoch != request.epoch {
            return Err(SessionError::Epoch);
        }
        if session.by_id != request.by_id {
            return Err(SessionError::TopicId);
        }
        let mut session = self.remove(id).expect("found above");
        session.epoch = if session.epoch == i32::MAX { 1 } else { session.epoch + 1 };
        session.used = now;
        self.abandon(&mut session);
        let (before, now) = (session.last.take(), &request.viewer);
        if before.map(|(_, viewer)| viewer).as_ref() != now.as_ref().map(|(_, viewer)| viewer) {
            session.partitions.wake_all(&mut self.idle);
        }
        session.last = request.viewer;
        let asked = request.targets.clone();
        for target in request.targets {
            session.partitions.set(target, &mut self.idle);
        }
        for (topic, partition) in &request.forgotten {
            session.partitions.forget(topic, *partition, &mut self.idle);
        }
        if session.partitions.len() == 0 {
            // Nothing is left to be told of: the client begins another one when it fetches again.
            return Ok((SessionUse::None, Partitions::of(asked).targets()));
        }
        let targets = session.partitions.targets();
        self.insert(id, session);
        Ok((SessionUse::Incremental { id }, targets))
    }

    /// Says whether a partition belongs into the answer, and remembers what the client is told.
    pub fn tell(
        &mut self,
        session: SessionUse,
        target: &Target,
        high_watermark: i64,
        log_start: i64,
        has_data: bool,
        is_error: bool,
    ) -> bool {
        let (id, full) = match session {
            SessionUse::None => return true,
            SessionUse::Full { id } => (id, true),
            SessionUse::Incremental { id } => (id, false),
        };
        let Some(session) = self.by_id.get_mut(&id) else { return true };
        let Some(cached) = session.partitions.find(target) else { return true };
        let news = has_data
            || is_error
            || cached.high_watermark != high_watermark
            || cached.log_start != log_start;
        // An error is told again and again, until it is none any more and that is news too.
        cached.high_watermark = if is_error { -1 } else { high_watermark };
        cached.log_start = log_start;
        if news && session.partitions.wake_target(target, &mut self.idle) {
            // An earlier request has overtaken the last one.
            self.abandoned.extend(session.last.as_ref().map(|(request, _)| *request));
        }
        if mutant!(X02, has_data, false) {
            session.partitions.move_to_end(target, &mut self.idle);
        }
        news || full
    }

    /// Whether all sessions and `more` partitions are within the cap. Idle sessions are evicted if
    /// that is needed.
    pub fn fit(&mut self, now: Mono, more: usize, partitions_max: usize) -> bool {
        while self.partitions + more > partitions_max {
            match self.by_use.first().filter(|(used, _)| now.ms_since(*used) >= EVICTION_MS) {
                Some(&(_, idle)) => self.close(idle),
                None => return false,
            }
        }
        true
    }

    /// Ends a session.
    pub fn close(&mut self, id: i32) {
        self.dissolve(id);
    }

    /// The same; returns all its partitions.
    pub fn dissolve(&mut self, id: i32) -> Option<Vec<Target>> {
        let mut session = self.remove(id)?;
        self.abandon(&mut session);
        session.partitions.wake_all(&mut self.idle);
        Some(session.partitions.targets())
    }

    /// The last request of a session will learn of no more idle partitions.
    fn abandon(&mut self, session: &mut Session) {
        if session.partitions.idle_bytes_max().is_some() || !session.woken.is_empty() {
            self.abandoned.extend(session.last.as_ref().map(|(request, _)| *request));
        }
        session.woken.clear();
    }

    /// Takes the requests that must not go on waiting. Most have long had their response.
    pub fn take_abandoned(&mut self) -> Vec<RequestId> {
        std::mem::take(&mut self.abandoned)
    }

    /// A response has told the client that it has read all of a partition. Only the last request of
    /// a session knows what the client wants of it.
    pub fn set_idle(&mut self, used: SessionUse, request: RequestId, target: &Target, log: LogId) {
        if let Some(session) = last_of(&mut self.by_id, used, request) {
            session.partitions.set_idle(target, log, &mut self.idle);
        }
    }

    /// The most bytes that the idle partitions of a session may give, if there are any.
    pub fn idle_bytes_max(&self, used: SessionUse) -> Option<u64> {
        let SessionUse::Incremental { id } = used else { return None };
        self.by_id.get(&id)?.partitions.idle_bytes_max()
    }

    /// The idle partitions of a session: their logs, with the high watermark that the client knows.
    pub fn idle(&self, id: i32) -> impl Iterator<Item = (LogId, i64)> {
        let idle = self.by_id.get(&id).into_iter().flat_map(|session| session.partitions.idle());
        idle.map(|(log, cached)| (log, cached.high_watermark))
    }

    /// A log has moved, so it is idle in no session. Returns the requests that may wait for it.
    pub fn wake(&mut self, log: LogId) -> Vec<RequestId> {
        let mut requests = Vec::new();
        while let Some(&(_, id, place)) =
            self.idle.range((log, i32::MIN, 0)..).next().filter(|idle| idle.0 == log)
        {
            let session = self.by_id.get_mut(&id).expect("a closed session has nothing idle");
            let target = session.partitions.wake(place, &mut self.idle).expect("it was idle");
            session.woken.push(target.clone());
            requests.extend(session.last.as_ref().map(|(request, _)| *request));
        }
        requests
    }

    /// Takes the partitions that a waiting request has to read in addition.
    pub fn take_woken(&mut self, used: SessionUse, request: RequestId) -> Vec<Target> {
        let session = last_of(&mut self.by_id, used, request);
        session.map(|session| std::mem::take(&mut session.woken)).unwrap_or_default()
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    fn insert(&mut self, id: i32, session: Session) {
        self.partitions += session.partitions.len();
        self.by_use.insert((session.used, id));
        self.safe.insert((session.created, id));
        self.by_id.insert(id, session);
    }

    fn remove(&mut self, id: i32) -> Option<Session> {
        let session = self.by_id.remove(&id)?;
        self.partitions -= session.partitions.len();
        self.by_use.remove(&(session.used, id));
        self.safe.remove(&(session.created, id));
        self.by_size.remove(&(session.partitions.len(), id));
        Some(session)
    }

    /// Evicts a session if there is no room for another, of so many partitions, and one may go.
    pub(crate) fn make_room(&mut self, now: Mono, partitions: usize, sessions_max: usize) -> bool {
        if self.by_id.len() < sessions_max {
            return true;
        }
        let is_past = |since: Mono| now.ms_since(since) >= EVICTION_MS;
        let idle = self.by_use.first().filter(|(used, _)| is_past(*used)).map(|(_, id)| *id);
        while let Some(&(created, id)) = self.safe.first().filter(|(created, _)| is_past(*created))
        {
            self.safe.remove(&(created, id));
            self.by_size.insert((self.by_id[&id].partitions.len(), id));
        }
        let smallest = self.by_size.first().filter(|(size, _)| *size < partitions);
        let gone = idle.or(smallest.map(|(_, id)| *id));
        gone.is_some_and(|id| self.dissolve(id).is_some())
    }
}

/// Whether no partition is named twice. That is cheaper to find out than to index them.
pub(crate) fn are_distinct(targets: &[Target]) -> bool {
    let mut keys: Vec<_> = targets.iter().map(|target| (target.partition, &target.topic)).collect();
    keys.sort_unstable();
    keys.windows(2).all(|pair| pair[0] != pair[1])
}

/// The session of a request, unless a later request has used it.
fn last_of(
    sessions: &mut BTreeMap<i32, Session>,
    used: SessionUse,
    request: RequestId,
) -> Option<&mut Session> {
    let (SessionUse::Full { id } | SessionUse::Incremental { id }) = used else { return None };
    sessions.get_mut(&id).filter(|s| s.last.as_ref().is_some_and(|(last, _)| *last == request))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(partition: i32, offset: i64) -> Target {
        Target {
            topic: TopicKey::Name("t".into()),
            partition,
            offset,
            leader_epoch: -1,
            last_fetched_epoch: -1,
            bytes_max: 1,
            is_denied: false,
            nearer: None,
        }
    }

    fn request(id: i32, epoch: i32, targets: Vec<Target>) -> SessionRequest {
        SessionRequest { id, epoch, by_id: false, targets, forgotten: vec![], viewer: None }
    }

    fn opened() -> FetchSessions {
        let mut s = FetchSessions::default();
        let (used, targets) =
            s.open(Mono(0), request(0, 0, vec![target(0, 5), target(1, 0)]), 2, || 77).unwrap();
        assert_eq!(used, SessionUse::Full { id: 77 });
        assert_eq!(targets.len(), 2);
        s
    }

    #[test]
    fn an_incremental_fetch_reads_all_partitions_of_its_session() {
        let mut s = opened();
        let (used, targets) = s.open(Mono(0), request(77, 1, vec![target(1, 9)]), 2, || 1).unwrap();
        assert_eq!(used, SessionUse::Incremental { id: 77 });
        assert_eq!(targets, vec![target(0, 5), target(1, 9)]);
    }

    #[test]
    fn only_news_is_told() {
        let mut s = opened();
        let inc = SessionUse::Incremental { id: 77 };
        assert!(s.tell(SessionUse::Full { id: 77 }, &target(0, 5), 10, 0, false, false));
        assert!(!s.tell(inc, &target(0, 5), 10, 0, false, false));
        assert!(s.tell(inc, &target(0, 5), 11, 0, false, false), "a new high watermark");
        assert!(s.tell(inc, &target(0, 5), 11, 3, false, false), "a new log start");
        assert!(s.tell(inc, &target(0, 5), 11, 3, true, false), "data");
        assert!(s.tell(inc, &target(0, 5), -1, -1, false, true), "an error");
        assert!(s.tell(inc, &target(0, 5), -1, -1, false, true), "the same error");
    }

    #[test]
    fn wrong_ids_epochs_and_kinds_are_refused() {
        let mut s = opened();
        assert_eq!(s.open(Mono(0), request(5, 1, vec![]), 2, || 1), Err(SessionError::NotFound));
        assert_eq!(s.open(Mono(0), request(0, 5, vec![]), 2, || 1), Err(SessionError::NotFound));
        assert_eq!(s.open(Mono(0), request(77, 9, vec![]), 2, || 1), Err(SessionError::Epoch));
        let by_id = SessionRequest { by_id: true, ..request(77, 1, vec![]) };
        assert_eq!(s.open(Mono(0), by_id, 2, || 1), Err(SessionError::TopicId));
        assert!(s.open(Mono(0), request(77, 1, vec![]), 2, || 1).is_ok());
        assert_eq!(s.open(Mono(0), request(77, 1, vec![]), 2, || 1), Err(SessionError::Epoch));
        s.open(Mono(0), request(77, -1, vec![]), 2, || 1).unwrap();
        assert_eq!(s.open(Mono(0), request(77, 2, vec![]), 2, || 1), Err(SessionError::NotFound));
    }

    #[test]
    fn a_full_cache_gives_no_session_until_one_is_idle() {
        let mut s = opened();
        s.open(Mono(0), request(0, 0, vec![]), 2, || 78).unwrap();
        let (used, _) = s.open(Mono(1), request(0, 0, vec![target(0, 0)]), 2, || 79).unwrap();
        assert_eq!(used, SessionUse::None);
        let later = Mono(0).after_ms(EVICTION_MS);
        let (used, _) = s.open(later, request(0, 0, vec![target(0, 0)]), 2, || 79).unwrap();
        assert_eq!(used, SessionUse::Full { id: 79 });
    }

    #[test]
    fn a_larger_session_takes_the_place_of_an_active_one_that_has_had_its_time() {
        let mut s = opened();
        let larger = || request(0, 0, (0..3).map(|p| target(p, 0)).collect());
        let (early, late) = (Mono(0).after_ms(EVICTION_MS - 1), Mono(0).after_ms(EVICTION_MS));
        s.open(early, request(77, 1, vec![]), 1, || 1).unwrap();
        assert_eq!(s.open(early, larger(), 1, || 78).unwrap().0, SessionUse::None);
        let same = request(0, 0, vec![target(0, 0), target(1, 0)]);
        assert_eq!(s.open(late, same, 1, || 78).unwrap().0, SessionUse::None);
        assert_eq!(s.open(late, larger(), 1, || 78).unwrap().0, SessionUse::Full { id: 78 });
        assert_eq!(s.open(late, request(77, 2, vec![]), 1, || 1), Err(SessionError::NotFound));
        assert_eq!((s.len(), s.by_use.len(), s.safe.len(), s.by_size.len()), (1, 1, 1, 0));
    }

    #[test]
    fn a_cache_full_of_active_sessions_is_not_searched_by_each_that_finds_no_place() {
        let mut s = FetchSessions::default();
        let open = |s: &mut FetchSessions, now, size: i32, id| {
            let targets = (0..size).map(|partition| target(partition, 0)).collect();
            s.open(now, request(0, 0, targets), 100, || id).unwrap().0
        };
        let late = Mono(0).after_ms(EVICTION_MS);
        for id in 1..=100 {
            let begins = if id <= 3 { Mono(0) } else { late };
            assert_eq!(open(&mut s, begins, id, id), SessionUse::Full { id });
        }
        for id in 1..=3 {
            s.open(late, request(id, 1, vec![]), 100, || 0).unwrap();
        }
        assert_eq!(open(&mut s, late, 1, 101), SessionUse::None);
        let old: Vec<_> = s.by_size.iter().copied().collect();
        assert_eq!((old, s.safe.len()), (vec![(1, 1), (2, 2), (3, 3)], 97));
        assert_eq!(open(&mut s, late, 2, 101), SessionUse::Full { id: 101 });
        assert!(!s.by_id.contains_key(&1));
    }

    #[test]
    fn a_session_without_partitions_ends() {
        let mut s = opened();
        let topic = || TopicKey::Name("t".into());
        let forgotten = vec![(topic(), 0), (topic(), 1), (topic(), 1), (topic(), 7)];
        let forget = SessionRequest { forgotten, ..request(77, 1, vec![]) };
        assert_eq!(s.open(Mono(0), forget, 2, || 1), Ok((SessionUse::None, vec![])));
        assert!(s.is_empty());
    }

    #[test]
    fn partitions_that_had_data_are_read_last() {
        let mut s = opened();
        let inc = SessionUse::Incremental { id: 77 };
        assert!(s.tell(inc, &target(0, 5), 10, 0, true, false));
        let (_, targets) = s.open(Mono(0), request(77, 1, vec![target(0, 6)]), 2, || 1).unwrap();
        assert_eq!(targets, vec![target(1, 0), target(0, 6)]);
    }

    #[test]
    fn forgotten_partitions_are_read_no_more() {
        let mut s = opened();
        let forget = SessionRequest {
            forgotten: vec![(TopicKey::Name("t".into()), 0)],
            ..request(77, 1, vec![])
        };
        let (_, targets) = s.open(Mono(0), forget, 2, || 1).unwrap();
        assert_eq!(targets, vec![target(1, 0)]);
    }
}
