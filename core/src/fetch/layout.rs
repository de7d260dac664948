//! The partitions of a fetch without a session, in the order of its request.
//!
//! Such a fetch names all its partitions, and its response must list them all. Most are *idle*: the
//! client has read them to their end. They are only noted here, and become targets of the fetch if
//! their log moves while it waits.
//!
//! The client pays for every partition too, and fetches again at once. Under a trickle it would use
//! a whole core for a few records at a time, so small responses to wide fetches are *paced*.

use super::{Target, TopicKey};
use sordini_log::{Mono, Offset};

/// A shorter pace is left out: such a fetch is cheap enough.
const PACE_MS_MIN: u64 = 5;
const PACE_MS_MAX: u64 = 200;
/// A response with so many bytes for each idle partition is worth its cost.
const WORTH_BYTES: u64 = 256;

/// One partition of the request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slot {
    pub partition: i32,
    pub leader_epoch: i32,
    pub bytes_max: i32,
    /// While it is idle: its high watermark, which is the offset asked for, and its log start.
    pub idle: Option<(Offset, Offset)>,
}

/// See the module. The slots that are not idle are the fetch's targets, in the same order.
#[derive(Clone, Debug)]
pub struct Layout {
    slots: Vec<Slot>,
    /// Each run of slots of one topic, with the position after it.
    topics: Vec<(TopicKey, usize)>,
    /// The position of each target.
    active: Vec<usize>,
    /// The idle slots whose logs have moved since the last evaluation.
    woken: Vec<usize>,
    /// The most bytes that the slots may give that were idle at first.
    idle_bytes_max: u64,
    /// A small response is held until then.
    paced_until: Mono,
}

impl Layout {
    pub(crate) fn with_capacity(topics: usize, slots: usize) -> Layout {
        let (topics, slots) = (Vec::with_capacity(topics), Vec::with_capacity(slots));
        let (active, woken) = (Vec::new(), Vec::new());
        Layout { slots, topics, active, woken, idle_bytes_max: 0, paced_until: Mono(0) }
    }

    /// The position of the next slot.
    pub(crate) fn next_position(&self) -> usize {
        self.slots.len()
    }

    #[inline]
    pub(crate) fn push(&mut self, slot: Slot) {
        match slot.idle {
            Some(_) => self.idle_bytes_max += slot.bytes_max.max(0) as u64,
            None => self.active.push(self.slots.len()),
        }
        self.slots.push(slot);
    }

    /// The slots since the last call belong to this topic.
    pub(crate) fn end_topic(&mut self, topic: TopicKey) {
        match self.topics.last_mut() {
            Some((last, end)) if *last == topic => *end = self.slots.len(),
            _ => self.topics.push((topic, self.slots.len())),
        }
    }

    pub(crate) fn has_idle(&self) -> bool {
        self.active.len() < self.slots.len()
    }

    fn idle_count(&self) -> u64 {
        (self.slots.len() - self.active.len()) as u64
    }

    /// The pace counts from the request, so a record that ends a long wait is sent at once.
    pub(crate) fn begin_pace(&mut self, now: Mono, us_per_idle: u64) {
        let ms = self.idle_count().saturating_mul(us_per_idle) / 1000;
        if ms >= PACE_MS_MIN {
            self.paced_until = now.after_ms(ms.min(PACE_MS_MAX));
        }
    }

    /// Until when a response of this size is held, if it is.
    pub(crate) fn paced_until(&self, now: Mono, bytes: u64) -> Option<Mono> {
        let is_small = bytes < self.idle_count() * WORTH_BYTES;
        (is_small && now < self.paced_until).then_some(self.paced_until)
    }

    pub(crate) fn idle_bytes_max(&self) -> u64 {
        self.idle_bytes_max
    }

    /// The topics with their slots.
    pub(crate) fn topics(&self) -> impl ExactSizeIterator<Item = (&TopicKey, &[Slot])> {
        let mut start = 0;
        self.topics.iter().map(move |(topic, end)| {
            (topic, &self.slots[std::mem::replace(&mut start, *end)..*end])
        })
    }

    /// The log of an idle slot has moved.
    pub(crate) fn wake(&mut self, position: usize) {
        self.woken.push(position);
    }

    /// Makes the woken slots targets. Returns each with its index among all targets, ascending.
    pub(crate) fn take_woken(&mut self) -> Vec<(usize, Target)> {
        let mut woken = std::mem::take(&mut self.woken);
        if woken.is_empty() {
            return Vec::new();
        }
        woken.sort_unstable();
        self.active.extend(&woken);
        // The stable sort merges two sorted runs in linear time.
        self.active.sort();
        let target = |position: usize| {
            let slot = &mut self.slots[position];
            let (offset, _) = slot.idle.take().expect("a slot is woken once");
            let run = self.topics.partition_point(|(_, end)| *end <= position);
            let target = Target {
                topic: self.topics[run].0.clone(),
                partition: slot.partition,
                offset: offset.wire(),
                leader_epoch: slot.leader_epoch,
                last_fetched_epoch: -1,
                bytes_max: slot.bytes_max,
                is_denied: false,
                nearer: None,
            };
            (self.active.partition_point(|other| *other < position), target)
        };
        woken.into_iter().map(target).collect()
    }
}
