//! Incremental fetch sessions (KIP-227): the client says what changed, the broker answers what did.
//!
//! A session remembers the partitions that a client fetches and what it was last told of each, so that neither
//! side repeats itself. Sessions are a cache: one that is evicted costs its client one full fetch.
//!
//! Where the cache is full, a new session takes the place of one that nobody has used for two minutes, or else of the
//! smallest one that has had its place for as long, if it is smaller than the new one: what a session saves grows with it.

use super::{Target, TopicKey};
use sordini_log::Mono;
use std::collections::{BTreeMap, BTreeSet};

/// A session is safe for as long after its beginning, and after each use from all that are not larger, ms (Kafka's
/// `min.incremental.fetch.session.eviction.ms`).
const EVICTION_MS: u64 = 120_000;

/// What a client was last told of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Cached {
    target: Target,
    high_watermark: i64,
    log_start: i64,
}

/// The partitions of a session, each once.
#[derive(Clone, Debug, Default)]
struct Partitions {
    /// In the order in which they are read; one that had data goes to the end.
    cached: BTreeMap<u64, Cached>,
    /// Where each stands in that order.
    places: BTreeMap<TopicKey, BTreeMap<i32, u64>>,
    /// The next place at the end.
    next: u64,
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
}

impl FetchSessions {
    /// Finds out which partitions a request reads, and how its answer is shaped. `fresh_id` draws ids for new sessions.
    pub fn open(
        &mut self,
        now: Mono,
        request: SessionRequest,
        sessions_max: usize,
        mut fresh_id: impl FnMut() -> i32,
    ) -> Result<(SessionUse, Vec<Target>), SessionError> {
        if request.epoch <= 0 {
            self.remove(request.id);
            if request.epoch < 0 && are_distinct(&request.targets) {
                return Ok((SessionUse::None, request.targets));
            }
            let partitions = Partitions::of(request.targets);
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
            let by_id = request.by_id;
            self.insert(id, Session { epoch: 1, by_id, partitions, created: now, used: now });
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
        let asked = request.targets.clone();
        request.targets.into_iter().for_each(|target| session.partitions.set(target));
        for (topic, partition) in &request.forgotten {
            session.partitions.forget(topic, *partition);
        }
        if session.partitions.cached.is_empty() {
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
        if has_data {
            session.partitions.move_to_end(target);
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
        self.remove(id);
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
        self.partitions += session.partitions.cached.len();
        self.by_use.insert((session.used, id));
        self.safe.insert((session.created, id));
        self.by_id.insert(id, session);
    }

    fn remove(&mut self, id: i32) -> Option<Session> {
        let session = self.by_id.remove(&id)?;
        self.partitions -= session.partitions.cached.len();
        self.by_use.remove(&(session.used, id));
        self.safe.remove(&(session.created, id));
        self.by_size.remove(&(session.partitions.cached.len(), id));
        Some(session)
    }

    /// Evicts a session if there is no room for another, of so many partitions, and one may go.
    fn make_room(&mut self, now: Mono, partitions: usize, sessions_max: usize) -> bool {
        if self.by_id.len() < sessions_max {
            return true;
        }
        let is_past = |since: Mono| now.ms_since(since) >= EVICTION_MS;
        let idle = self.by_use.first().filter(|(used, _)| is_past(*used)).map(|(_, id)| *id);
        while let Some(&(created, id)) = self.safe.first().filter(|(created, _)| is_past(*created))
        {
            self.safe.remove(&(created, id));
            self.by_size.insert((self.by_id[&id].partitions.cached.len(), id));
        }
        let smallest = self.by_size.first().filter(|(size, _)| *size < partitions);
        let gone = idle.or(smallest.map(|(_, id)| *id));
        gone.is_some_and(|id| self.remove(id).is_some())
    }
}

/// Whether no partition is named twice. That is cheaper to find out than to index them.
fn are_distinct(targets: &[Target]) -> bool {
    let mut keys: Vec<_> = targets.iter().map(|target| (target.partition, &target.topic)).collect();
    keys.sort_unstable();
    keys.windows(2).all(|pair| pair[0] != pair[1])
}

impl Partitions {
    /// What a request names. A partition that it names twice counts once, as it came last.
    fn of(targets: Vec<Target>) -> Partitions {
        let mut partitions = Partitions::default();
        targets.into_iter().for_each(|target| partitions.set(target));
        partitions
    }

    fn targets(&self) -> Vec<Target> {
        self.cached.values().map(|cached| cached.target.clone()).collect()
    }

    fn place(&self, target: &Target) -> Option<u64> {
        self.places.get(&target.topic)?.get(&target.partition).copied()
    }

    fn find(&mut self, target: &Target) -> Option<&mut Cached> {
        self.cached.get_mut(&self.place(target)?)
    }

    fn set(&mut self, target: Target) {
        match self.find(&target) {
            Some(cached) => cached.target = target,
            None => self.push(Cached { target, high_watermark: -1, log_start: -1 }),
        }
    }

    fn push(&mut self, cached: Cached) {
        let Target { topic, partition, .. } = &cached.target;
        match self.places.get_mut(topic) {
            Some(places) => _ = places.insert(*partition, self.next),
            None => _ = self.places.insert(topic.clone(), [(*partition, self.next)].into()),
        }
        self.cached.insert(self.next, cached);
        self.next += 1;
    }

    fn move_to_end(&mut self, target: &Target) {
        let cached = self.place(target).and_then(|place| self.cached.remove(&place));
        cached.into_iter().for_each(|cached| self.push(cached));
    }

    fn forget(&mut self, topic: &TopicKey, partition: i32) {
        let Some(places) = self.places.get_mut(topic) else { return };
        let place = places.remove(&partition);
        if places.is_empty() {
            self.places.remove(topic);
        }
        place.map(|place| self.cached.remove(&place));
    }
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
        SessionRequest { id, epoch, by_id: false, targets, forgotten: vec![] }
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
