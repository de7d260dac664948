//! The members that a fault keeps away from their groups.

use crate::testing::history::IncomingRequest;
use sordini_wire::api::ApiKey;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// The most at a time. Beyond it, only the request that was hit is held.
const ABSENCES_MAX: usize = 256;

/// By client ID: the number of the fault, and when the member may come back.
#[derive(Default)]
pub(super) struct Absences(HashMap<String, (u64, Instant)>);

impl Absences {
    pub fn begin(&mut self, client: &str, fault: u64, now: Instant, duration: Duration) {
        self.0.retain(|_, (_, until)| *until > now);
        if let Some(until) = now.checked_add(duration).filter(|_| self.0.len() < ABSENCES_MAX) {
            self.0.insert(client.to_owned(), (fault, until));
        }
    }

    /// The fault that holds a request, and for how long. An absent member neither fetches nor
    /// reaches its group, but may still write what it has processed.
    pub fn hold(&self, request: &IncomingRequest<'_>, now: Instant) -> Option<(u64, Duration)> {
        let (fault, until) = self.0.get(request.client).filter(|(_, until)| *until > now)?;
        let is_held = request.key == ApiKey::FETCH || request.subject.group.is_some();
        is_held.then(|| (*fault, *until - now))
    }
}
