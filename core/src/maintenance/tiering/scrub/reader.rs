//! Reads large objects whole, one at a time and in small slices.

use super::check::{Check, Object, Part, Span};
use crate::seam::store::{StoreOk, StoreRequest, StoreResult};

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Reader {
    current: Option<Reading>,
    /// Of the objects that were offered meanwhile, the one whose key follows the last.
    next: Option<Reading>,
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
        let key = object.key();
        let is_first = |other: &Reading| {
            (key <= self.last_key, &key) < (other.key <= self.last_key, &other.key)
        };
        if !spans.is_empty() && self.next.as_ref().is_none_or(is_first) {
            self.next = Some(Reading { object, key, spans, read: (0, 0) });
        }
    }

    /// The next slice, unless one is in flight.
    pub fn request(&mut self, bytes_max: u64) -> Option<StoreRequest> {
        if self.asked.is_some() {
            return None;
        }
        self.current = self.current.take().or_else(|| self.next.take());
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
                return Some(Check { object: reading.object, part: Part::Span(span), strikes: 1 });
            }
            reading.spans.pop();
            reading.read = (0, 0);
        }
        self.current = Some(reading).filter(|reading| !reading.spans.is_empty());
        None
    }
}
