//! The durable part of a window, as a record's value.

use super::window::{Cause, Entry, State, Window};
use sordini_log::Wall;
use sordini_wire::record::group::{ShareRange, ShareWindowValue};

/// The encoded size of a range.
const RANGE_BYTES: usize = 12;
/// What a pause adds to it.
const PAUSE_BYTES: usize = 10;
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
    let record_bytes = 2 * RANGE_BYTES + PAUSE_BYTES;
    (bytes.saturating_sub(FIXED_BYTES + group.len()) / record_bytes).max(1) as u64
}

/// The window of a record; `None` before the first position is chosen.
pub fn decode(value: &ShareWindowValue) -> Option<Window> {
    let ranges = value.ranges.iter().map(|range| {
        // Delivering a record again is the safe reading of an unknown state.
        let state = STATES.get(range.state as usize).copied().unwrap_or(State::Available);
        let state = match range.paused_until {
            0.. if state == State::Available => {
                State::Paused { until: None, wall: Wall(range.paused_until) }
            }
            _ => state,
        };
        let (length, count) = (range.length.max(0) as u64, range.delivery_count.max(0));
        let mut entry = Entry::new(state, count);
        entry.together = if count > 0 { u32::try_from(length).unwrap_or(u32::MAX) } else { 0 };
        (length, entry)
    });
    Some(Window::new(u64::try_from(value.start_offset).ok()?, ranges))
}

/// The start offset and the ranges of a window. A delivery in progress is not stored.
pub fn encode(window: &Window) -> ShareWindowValue {
    let mut ranges: Vec<ShareRange> = Vec::new();
    for (span, entry) in window.ranges() {
        let number = STATES.iter().position(|state| *state == entry.state).unwrap_or(0) as i8;
        let (delivery_count, paused_until) = match entry.state {
            State::Acquired { .. } => (entry.count - 1, -1),
            State::Paused { wall, .. } => (entry.count, wall.0.max(0)),
            _ => (entry.count, -1),
        };
        let (length, new) =
            ((span.end - span.start) as i64, (number, delivery_count, paused_until));
        match ranges.last_mut() {
            Some(last) if (last.state, last.delivery_count, last.paused_until) == new => {
                last.length += length;
            }
            _ => ranges.push(ShareRange {
                length,
                state: number,
                delivery_count,
                paused_until,
                ..Default::default()
            }),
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
