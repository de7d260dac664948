//! Paces the frames of a throttled connection.

use sordini_core::seam::{Body, Hidden, Mono, Part};
use std::time::Duration;

/// How often a slow frame moves on.
const INTERVAL: Duration = Duration::from_millis(50);
const NANOS_PER_SECOND: u128 = 1_000_000_000;

/// The limit that a fault has put on a connection.
#[derive(Clone, Copy)]
pub struct Throttle {
    /// The fault's number.
    pub fault: u64,
    pub bytes_per_second: u64,
}

/// A frame on its way through a connection, in either direction.
pub struct Transfer {
    started: Mono,
    len: u64,
    /// The bytes that [`Transfer::take`] has returned.
    taken: u64,
}

impl Transfer {
    pub fn new(started: Mono, len: u64) -> Transfer {
        Transfer { started, len, taken: 0 }
    }

    /// How many of its bytes have got through by now.
    fn passed(&self, now: Mono, throttle: Option<Throttle>) -> u64 {
        let Some(Throttle { bytes_per_second, .. }) = throttle else { return self.len };
        let bytes = (now - self.started).as_nanos() * u128::from(bytes_per_second);
        (bytes / NANOS_PER_SECOND).min(self.len.into()) as u64
    }

    /// When to look again, unless it is complete.
    pub fn due(&self, now: Mono, throttle: Option<Throttle>) -> Option<Mono> {
        let left = self.len - self.passed(now, throttle);
        let rate = throttle.filter(|_| left > 0)?.bytes_per_second;
        let nanos = (u128::from(left) * NANOS_PER_SECOND).div_ceil(rate.into());
        Some(now + Duration::from_nanos(nanos.min(INTERVAL.as_nanos()) as u64))
    }

    /// The bytes of `frame` that have got through since the last call. A file part cannot be
    /// divided, so it waits until all of it has.
    pub fn take(&mut self, frame: &Body, now: Mono, throttle: Option<Throttle>) -> Body {
        let (passed, mut piece, mut end) = (self.passed(now, throttle), Body::default(), 0);
        for part in &frame.parts {
            let start = end;
            end += part.len();
            if end <= self.taken {
                continue;
            }
            let until = end.min(passed);
            match part {
                _ if until <= self.taken => break,
                _ if (self.taken, until) == (start, end) => piece.parts.push(part.clone()),
                Part::Memory(bytes) | Part::Secret(Hidden(bytes)) => {
                    let range = (self.taken - start) as usize..(until - start) as usize;
                    piece.parts.push(Part::Memory(bytes.slice(range)));
                }
                Part::File { .. } => break,
            }
            self.taken = until;
        }
        piece
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn a_frame_passes_at_the_rate_and_at_once_when_the_throttle_ends() {
        let parts = ["0123456789", "abcdefghij"].map(|text| Part::Memory(Bytes::from(text)));
        let frame = Body { parts: parts.into_iter().collect() };
        let throttle = Some(Throttle { fault: 1, bytes_per_second: 4 });
        let at = |ms| Mono(0) + Duration::from_millis(ms);
        let mut transfer = Transfer::new(at(0), frame.len());
        let mut take = |ms, throttle| transfer.take(&frame, at(ms), throttle).joined().unwrap();
        let pieces = [100, 1000, 1000, 3000].map(|ms| take(ms, throttle));
        assert_eq!(pieces, ["", "0123", "", "456789ab"]);
        assert_eq!(take(3000, None), "cdefghij");

        assert_eq!(transfer.due(at(0), throttle), Some(at(50)));
        assert!(transfer.due(at(4999), throttle).is_some());
        assert_eq!((transfer.due(at(5000), throttle), transfer.due(at(0), None)), (None, None));
    }
}
