//! Re-authenticates a connection before its SASL session expires (KIP-368).
//!
//! Requests may be in flight meanwhile. Their responses come first, and are kept for their callers.

use super::{Connection, read_frame_within};
use crate::Security;
use crate::oauth::source::NoToken;
use anyhow::Result;
use bytes::Bytes;
use std::collections::VecDeque;
use std::io;
use std::time::{Duration, Instant};

/// Kafka closes a connection that re-authenticates more often.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// More responses than any caller has in flight.
const EARLY_MAX: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Renewal {
    due: Option<(Instant, Box<Security>)>,
    is_running: bool,
    /// The responses that were read ahead.
    pub early: VecDeque<Bytes>,
}

impl Connection {
    /// Plans the renewal of the session that has just begun, if it expires.
    pub(crate) fn plan_renewal(&mut self, security: &Security) {
        let after = self.session_lifetime.map(|lifetime| (lifetime / 4 * 3).max(INTERVAL_MIN));
        let at = after.and_then(|after| Instant::now().checked_add(after));
        self.renewal.due = at.map(|at| (at, Box::new(security.clone())));
    }

    /// Re-authenticates if that is due.
    pub(super) fn renew_session(&mut self) -> Result<()> {
        let due = self.renewal.due.take_if(|(at, _)| *at <= Instant::now());
        let Some((at, security)) = due else { return Ok(()) };
        self.renewal.is_running = true;
        let renewed = security.authenticate(self);
        self.renewal.is_running = false;
        match &renewed {
            // Nothing was sent yet.
            Err(error) if error.is::<NoToken>() => self.renewal.due = Some((at, security)),
            Err(_) => self.is_broken = true,
            Ok(()) => {}
        }
        renewed
    }

    /// The next response for the caller that waits for `correlation`.
    pub(super) fn next_frame(&mut self, correlation: i32) -> io::Result<Bytes> {
        let Renewal { is_running, early, .. } = &mut self.renewal;
        if !*is_running && let Some(frame) = early.pop_front() {
            return Ok(frame);
        }
        loop {
            let frame = read_frame_within(&mut self.link, self.response_bytes_max)?;
            let is_own = frame.starts_with(&correlation.to_be_bytes());
            if is_own || !*is_running || early.len() >= EARLY_MAX {
                return Ok(frame);
            }
            early.push_back(frame);
        }
    }
}
