//! Counts repeated denials and failed logins, so that a client in a loop cannot flood the log.

use super::{AuditEvent, Outcome};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// For how long repetitions are counted before their number is written.
pub(super) const WINDOW: Duration = Duration::from_secs(60);
/// The different failures of a window that are written in full, and the addresses by which further
/// ones are counted.
const KINDS_MAX: usize = 100;
const FURTHER: &str = "further failures, too many to list";

/// The outcome, address, principal, operation, resource, and the cause of a nameless failed login.
type Kind = (Outcome, Option<IpAddr>, [String; 4]);

/// The failures of the current window.
#[derive(Default)]
pub(super) struct Repeats {
    /// The first event of each kind, and how many have followed it.
    written: BTreeMap<Kind, (AuditEvent, u64)>,
    further: BTreeMap<(Outcome, Option<IpAddr>), u64>,
}

impl Repeats {
    pub fn is_empty(&self) -> bool {
        self.written.is_empty()
    }

    /// Whether the event is to be written now. Otherwise it is counted.
    pub fn admits(&mut self, event: &AuditEvent) -> bool {
        // A refused token has no principal, so only its cause tells it from others.
        let is_nameless = event.outcome == Outcome::LoginFailed && event.principal.is_empty();
        let cause = if is_nameless { event.detail.clone() } else { String::new() };
        let names =
            [&event.principal, &event.operation, &event.resource, &cause].map(String::clone);
        let kind = (event.outcome, event.address, names);
        if let Some((_, count)) = self.written.get_mut(&kind) {
            *count += 1;
        } else if self.written.len() < KINDS_MAX {
            self.written.insert(kind, (event.clone(), 0));
            return true;
        } else {
            let has_room =
                self.further.len() < KINDS_MAX || self.further.contains_key(&(kind.0, kind.1));
            *self.further.entry((kind.0, kind.1.filter(|_| has_room))).or_default() += 1;
        }
        false
    }

    /// Ends the window, and returns what was only counted.
    pub fn take(&mut self) -> Vec<(AuditEvent, u64)> {
        let Repeats { written, further } = std::mem::take(self);
        let further = further.into_iter().map(|((outcome, address), count)| {
            let mut event = AuditEvent::new(outcome, String::new(), address);
            event.detail = FURTHER.into();
            (event, count)
        });
        written.into_values().filter(|(_, count)| *count > 0).chain(further).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_tokens_are_counted_by_cause() {
        let mut repeats = Repeats::default();
        let written = ["expired", "wrong audience", "expired"].map(|cause| {
            let mut event = AuditEvent::new(Outcome::LoginFailed, String::new(), None);
            event.detail = cause.into();
            repeats.admits(&event)
        });
        assert_eq!(written, [true, true, false]);
    }

    #[test]
    fn every_failure_is_counted_in_a_bounded_number_of_events() {
        let mut repeats = Repeats::default();
        let attempt = |n: u32| {
            let address = IpAddr::from((n % 1000).to_be_bytes());
            AuditEvent::new(Outcome::LoginFailed, format!("User:{}", n % 5000), Some(address))
        };
        let written = (0..50_000).filter(|n| repeats.admits(&attempt(*n))).count();
        let counted = repeats.take();
        assert_eq!((written, counted.len()), (KINDS_MAX, 2 * KINDS_MAX + 1));
        assert_eq!(written as u64 + counted.iter().map(|(_, count)| count).sum::<u64>(), 50_000);
        assert!(repeats.is_empty() && repeats.admits(&attempt(4999)));
    }
}
