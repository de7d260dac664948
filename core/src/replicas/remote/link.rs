//! What one direction of the link to the object store can carry.
//!
//! Concurrent transfers share the link, but a request's timeout allows only for its own size. So
//! the bytes in flight are limited to what the link has recently moved in a part of the timeout.
//! As in TCP (RFC 2861), a window that no transfer has confirmed for a while starts over.

use sordini_log::Mono;
use sordini_mutant::mutant;

/// The slowest transfer that does not time out, about 250 KB/s.
const BYTES_PER_MS_MIN: u64 = 256;
/// The window is what the link moves in a request's timeout divided by this.
const TIMEOUT_PARTS: u64 = 4;
/// A completed transfer widens the window by at most so many times its size. A small one may have
/// passed in a burst.
const GROWTH: u64 = 4;
/// The time for a transfer doubles at most so many times.
const DOUBLINGS_MAX: u32 = 2;

/// A transfer in flight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transfer {
    pub bytes: u64,
    pub timeout_ms: u64,
    sent: Mono,
    /// The link's totals when it began.
    moved_before: u64,
    begun_before: u64,
    was_shared: bool,
}

/// How a transfer has ended.
#[derive(Clone, Copy, Debug)]
pub(super) enum Ending {
    /// With so many bytes.
    Moved(u64),
    /// `is_alive` if the store has answered other requests meanwhile.
    TimedOut {
        is_alive: bool,
    },
    Failed,
}

/// See the module. `base_ms` is always the timeout of a request that transfers nothing.
#[derive(Clone, Debug, Default)]
pub(super) struct Link {
    /// None before the first measurement.
    window: Option<u64>,
    /// When a transfer last showed that the link can carry the window.
    confirmed_at: Mono,
    in_flight: u64,
    /// The bytes of all completed transfers, and the number of all that have begun.
    moved: u64,
    begun: u64,
    /// Raised when a transfer times out while the store works: others may use the link too.
    doublings: u32,
}

impl Link {
    /// The most bytes in flight, unless they are those of a single request.
    pub fn window(&self, base_ms: u64) -> u64 {
        mutant!(O30, self.window.unwrap_or(first_window(base_ms)), u64::MAX / 2)
    }

    /// Shrinks an outdated window, of which a link that has become narrow would lose a whole round.
    pub fn age(&mut self, now: Mono, base_ms: u64) {
        if mutant!(D01, now >= self.confirmed_at.after_ms(base_ms), false) {
            self.window = self.window.map(|window| window.min(first_window(base_ms)));
        }
    }

    pub fn has_room(&self, bytes: u64, base_ms: u64) -> bool {
        self.in_flight.saturating_add(bytes) <= self.window(base_ms)
    }

    /// Whether a transfer is so small that it need not wait for room.
    pub fn is_small(bytes: u64, base_ms: u64) -> bool {
        bytes <= base_ms * BYTES_PER_MS_MIN / 32
    }

    pub fn begin(&mut self, now: Mono, bytes: u64, base_ms: u64) -> Transfer {
        let transfer = Transfer {
            bytes,
            timeout_ms: base_ms + ((bytes / BYTES_PER_MS_MIN) << self.doublings),
            sent: now,
            moved_before: self.moved,
            begun_before: self.begun,
            was_shared: self.in_flight > 0,
        };
        // The length of a read is only an upper bound, and may be any number.
        self.in_flight = self.in_flight.saturating_add(bytes);
        self.begun += u64::from(bytes > 0);
        transfer
    }

    pub fn end(&mut self, now: Mono, transfer: Transfer, ending: Ending, base_ms: u64) {
        self.in_flight = self.in_flight.saturating_sub(transfer.bytes);
        if transfer.bytes == 0 {
            return;
        }
        if let Ending::Moved(bytes) = ending {
            self.moved += bytes;
        }
        let (ms, target_ms) =
            (now.ms_since(transfer.sent).max(1), transfer.timeout_ms / TIMEOUT_PARTS);
        let measured = (self.moved - transfer.moved_before).saturating_mul(target_ms) / ms;
        let (window, is_small) = (self.window(base_ms), Link::is_small(transfer.bytes, base_ms));
        let is_shared = transfer.was_shared || self.begun > transfer.begun_before + 1;
        match ending {
            Ending::Moved(bytes) => {
                if ms <= target_ms {
                    self.window = Some(measured.clamp(window, window + GROWTH * bytes));
                } else if is_shared || !is_small {
                    self.window = Some(measured.min(window + GROWTH * bytes));
                }
                if !is_small && measured >= self.window(base_ms) / 2 {
                    self.confirmed_at = now;
                }
                if !is_small && ms <= bytes / BYTES_PER_MS_MIN {
                    self.doublings = 0;
                }
            }
            Ending::TimedOut { is_alive } => {
                if is_shared {
                    self.window = Some(measured.min(window));
                }
                if is_alive && !is_small {
                    self.doublings = mutant!(O30, DOUBLINGS_MAX.min(self.doublings + 1), 0);
                }
            }
            Ending::Failed => {}
        }
    }
}

/// What the slowest link carries in two thirds of the timeout.
fn first_window(base_ms: u64) -> u64 {
    base_ms * BYTES_PER_MS_MIN / 3 * 2
}
