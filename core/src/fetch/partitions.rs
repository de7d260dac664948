//! The partitions of one fetch session, and which of them a fetch has to read.
//!
//! A partition that the client has read to its end is *idle*: no fetch visits it until its log
//! moves or the client names it again. So a fetch costs time for the partitions that have news,
//! however many the session has.

use super::{Target, TopicKey};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::LogId;

/// What a client was last told of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cached {
    pub target: Target,
    pub high_watermark: i64,
    pub log_start: i64,
    /// Its log, while it is idle.
    idle_on: Option<LogId>,
}

/// The idle partitions of all sessions: their log, session and position.
pub(super) type IdleIndex = BTreeSet<(LogId, i32, u64)>;

/// The partitions of a session, each once.
#[derive(Clone, Debug, Default)]
pub(super) struct Partitions {
    /// The session's id.
    pub id: i32,
    /// In the order in which they are read; one that had data goes to the end.
    cached: BTreeMap<u64, Cached>,
    /// Where each stands in that order.
    places: BTreeMap<TopicKey, BTreeMap<i32, u64>>,
    /// The next place at the end.
    next: u64,
    /// The places of those that are not idle.
    active: BTreeSet<u64>,
    /// The sum of the idle ones' `bytes_max`.
    idle_bytes_max: u64,
}

impl Partitions {
    /// What a request names. A partition that it names twice counts once, as it came last.
    pub fn of(targets: Vec<Target>) -> Partitions {
        let mut partitions = Partitions::default();
        targets.into_iter().for_each(|target| partitions.set(target, &mut IdleIndex::new()));
        partitions
    }

    pub fn len(&self) -> usize {
        self.cached.len()
    }

    /// Those that are not idle.
    pub fn targets(&self) -> Vec<Target> {
        self.active.iter().map(|place| self.cached[place].target.clone()).collect()
    }

    /// The most bytes that the idle partitions may give together, if there are any.
    pub fn idle_bytes_max(&self) -> Option<u64> {
        (self.active.len() < self.cached.len()).then_some(self.idle_bytes_max)
    }

    /// The idle partitions, with their logs.
    pub fn idle(&self) -> impl Iterator<Item = (LogId, &Cached)> {
        self.cached.values().filter_map(|cached| Some((cached.idle_on?, cached)))
    }

    fn place(&self, target: &Target) -> Option<u64> {
        self.places.get(&target.topic)?.get(&target.partition).copied()
    }

    pub fn find(&mut self, target: &Target) -> Option<&mut Cached> {
        self.cached.get_mut(&self.place(target)?)
    }

    pub fn set(&mut self, target: Target, index: &mut IdleIndex) {
        match self.place(&target) {
            Some(place) => {
                self.wake(place, index);
                self.cached.get_mut(&place).expect("it has a place").target = target;
            }
            None => self.push(Cached { target, high_watermark: -1, log_start: -1, idle_on: None }),
        }
    }

    fn push(&mut self, cached: Cached) {
        let Target { topic, partition, .. } = &cached.target;
        match self.places.get_mut(topic) {
            Some(places) => _ = places.insert(*partition, self.next),
            None => _ = self.places.insert(topic.clone(), [(*partition, self.next)].into()),
        }
        self.cached.insert(self.next, cached);
        self.active.insert(self.next);
        self.next += 1;
    }

    fn take(&mut self, place: u64, index: &mut IdleIndex) -> Option<Cached> {
        self.wake(place, index);
        self.active.remove(&place);
        self.cached.remove(&place)
    }

    pub fn move_to_end(&mut self, target: &Target, index: &mut IdleIndex) {
        let cached = self.place(target).and_then(|place| self.take(place, index));
        cached.into_iter().for_each(|cached| self.push(cached));
    }

    pub fn forget(&mut self, topic: &TopicKey, partition: i32, index: &mut IdleIndex) {
        let Some(places) = self.places.get_mut(topic) else { return };
        let place = places.remove(&partition);
        if places.is_empty() {
            self.places.remove(topic);
        }
        place.map(|place| self.take(place, index));
    }

    /// A partition is idle from now on.
    pub fn set_idle(&mut self, target: &Target, log: LogId, index: &mut IdleIndex) {
        let Some(place) = self.place(target).filter(|place| self.active.remove(place)) else {
            return;
        };
        let cached = self.cached.get_mut(&place).expect("it has a place");
        cached.idle_on = Some(log);
        self.idle_bytes_max += cached.target.bytes_max.max(0) as u64;
        index.insert((log, self.id, place));
    }

    /// A partition is no longer idle. Returns it, if it was.
    pub fn wake(&mut self, place: u64, index: &mut IdleIndex) -> Option<&Target> {
        let cached = self.cached.get_mut(&place)?;
        index.remove(&(cached.idle_on.take()?, self.id, place));
        self.idle_bytes_max -= cached.target.bytes_max.max(0) as u64;
        self.active.insert(place);
        Some(&cached.target)
    }

    /// The same by name. Returns whether it was idle.
    pub fn wake_target(&mut self, target: &Target, index: &mut IdleIndex) -> bool {
        self.place(target).is_some_and(|place| self.wake(place, index).is_some())
    }

    /// No partition is idle any longer.
    pub fn wake_all(&mut self, index: &mut IdleIndex) {
        if self.idle_bytes_max().is_some() {
            for place in self.cached.keys().copied().collect::<Vec<_>>() {
                self.wake(place, index);
            }
        }
    }
}
