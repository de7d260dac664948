//! Reads large objects whole, one at a time and in small slices.

use super::View;
use super::check::{Check, Object, Part, Span};
use crate::seam::store::{StoreOk, StoreRequest, StoreResult};
use sordini_btree::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

/// The most objects that wait. Passes offer them in the same order and at the same pace, so with
/// few places the same ones would be chosen every time.
const WAITING_MAX: usize = 128;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Reader {
    current: Option<Reading>,
    /// Of the objects that were offered, those whose keys follow the last, cyclically.
    waiting: BTreeMap<String, Reading>,
    last_key: String,
    /// The size of the slice in flight.
    asked: Option<u64>,
}

#[derive(Clone, Debug)]
struct Reading {
    object: Object,
    key: String,
    /// What is left; the last is being read.
    spans: Vec<Span>,
    /// The size and CRC-32 of what was read of it.
    read: (u64, u32),
}

impl Reader {
    /// These parts of an object have not been verified.
    pub fn offer(&mut self, object: Object, spans: Vec<Span>) {
        if spans.is_empty() {
            return;
        }
        let key = object.key();
        self.waiting.insert(key.clone(), Reading { object, key, spans, read: (0, 0) });
        if self.waiting.len() > WAITING_MAX {
            let passed = self.waiting.range(..=self.last_key.clone()).next_back();
            let farthest = passed.or(self.waiting.last_key_value()).map(|(key, _)| key.clone());
            self.waiting.remove(&farthest.expect("some wait"));
        }
    }

    /// Forgets the objects that may be deleted.
    pub fn prune(&mut self, view: View<'_>) {
        self.waiting.retain(|_, reading| reading.object.is_needed(view));
    }

    fn take_next(&mut self) -> Option<Reading> {
        let mut later = self.waiting.range((Excluded(self.last_key.clone()), Unbounded));
        let key = later.next().or(self.waiting.first_key_value())?.0.clone();
        self.waiting.remove(&key)
    }

    /// The next slice, unless one is in flight.
    pub fn request(&mut self, bytes_max: u64) -> Option<StoreRequest> {
        if self.asked.is_some() {
            return None;
        }
        self.current = self.current.take().or_else(|| self.take_next());
        let Reading { key, spans, read, .. } = self.current.as_ref()?;
        let span = spans.last()?;
        let len = (span.len - read.0).min(bytes_max);
        (self.asked, self.last_key) = (Some(len), key.clone());
        Some(StoreRequest::Get { key: key.clone(), at: span.at + read.0, len })
    }

    /// Returns the check that confirms or clears a suspicion.
    pub fn on_store(&mut self, result: StoreResult) -> Option<Check> {
        let (asked, mut reading) = self.asked.take().zip(self.current.take())?;
        // A missing object is found without it.
        let Ok(StoreOk::Bytes(bytes)) = result else { return None };
        let mut hasher = crc32fast::Hasher::new_with_initial(reading.read.1);
        hasher.update(&bytes);
        reading.read = (reading.read.0 + asked, hasher.finalize());
        let span = *reading.spans.last()?;
        if reading.read.0 == span.len {
            if reading.read.1 != span.crc {
                return Some(Check::confirming(reading.object, Part::Span(span)));
            }
            reading.spans.pop();
            reading.read = (0, 0);
        }
        self.current = Some(reading).filter(|reading| !reading.spans.is_empty());
        None
    }

    pub fn invariants(&self, pending: usize) {
        assert_eq!(pending, usize::from(self.asked.is_some()), "the scrub's slices in flight");
        assert!(self.waiting.len() <= WAITING_MAX, "too many objects wait for the scrub");
    }
}
