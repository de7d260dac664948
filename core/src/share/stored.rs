//! The durable part of a window, as a record's value.

use super::window::{Cause, Entry, State, Window};
use sordini_wire::record::group::{ShareRange, ShareWindowValue};

/// The encoded size of a range.
const RANGE_BYTES: usize = 12;
/// An upper bound of a record's size without its ranges and its group ID.
const FIXED_BYTES: usize = 160;

/// The states in the order of their numbers.
const STATES: [State; 5] = [
    State::Available,
    State::Settled,
    State::Void,
    State::Dead(Cause::Rejected),
    State::Dead(Cause::Exhausted),
];

/// The most records in a window that fits `bytes`, even if a void range follows each.
pub fn records_max(bytes: usize, group: &str) -> u64 {
    (bytes.saturating_sub(FIXED_BYTES + group.len()) / (2 * RANGE_BYTES)).max(1) as u64
}

/// The window of a record; `None` before the first position is chosen.
pub fn decode(value: &ShareWindowValue) -> Option<Window> {
    let ranges = value.ranges.iter().map(|range| {
        // Delivering a record again is the safe reading of an unknown state.
        let state = STATES.get(range.state as usize).copied().unwrap_or(State::Available);
        (range.length.max(0) as u64, Entry::new(state, range.delivery_count.max(0)))
    });
    Some(Window::new(u64::try_from(value.start_offset).ok()?, ranges))
}

/// The start offset and the ranges of a window. A delivery in progress is not stored.
pub fn encode(window: &Window) -> ShareWindowValue {
    let mut ranges: Vec<ShareRange> = Vec::new();
    for (span, entry) in window.ranges() {
        let (state, delivery_count) = match STATES.iter().position(|state| *state == entry.state) {
            Some(state) => (state as i8, entry.count),
            None => (0, entry.count - 1),
        };
        let length = (span.end - span.start) as i64;
        match ranges.last_mut() {
            Some(last) if (last.state, last.delivery_count) == (state, delivery_count) => {
                last.length += length;
            }
            _ => ranges.push(ShareRange { length, state, delivery_count, ..Default::default() }),
        }
    }
    ranges.pop_if(|last| (last.state, last.delivery_count) == (0, 0));
    ShareWindowValue { start_offset: window.start() as i64, ranges, ..Default::default() }
}

/// Whether a record has offsets that await their dead letter queue.
pub fn has_dead_letters(value: &ShareWindowValue) -> bool {
    let state = |range: &ShareRange| STATES.get(range.state as usize);
    value.ranges.iter().any(|range| matches!(state(range), Some(State::Dead(_))))
}

/// The offset behind the last one that a record covers.
pub fn end(value: &ShareWindowValue) -> i64 {
    value.ranges.iter().fold(value.start_offset, |end, range| end.saturating_add(range.length))
}
