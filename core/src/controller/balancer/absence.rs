//! Measures for how long a node has been of no use, whether or not it is reachable.

use sordini_mutant::mutant;

/// After so many outages without a full recovery, a return alone proves nothing.
const RELAPSING_OUTAGES: u32 = 3;

/// What a node does for its partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Service {
    #[default]
    InSync,
    /// It runs, but is starting, stopping or missing from most of its ISRs.
    Behind,
    /// Its disk or its workers hang.
    Stalled,
    Down,
}

impl Service {
    fn is_outage(self) -> bool {
        matches!(self, Service::Stalled | Service::Down)
    }
}

/// One node's record.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Absence {
    pub service: Service,
    /// For how long that has been unchanged.
    pub lasted_ms: u64,
    /// Its time out of sync less its time in sync, between 0 and the timeout.
    net_ms: u64,
    /// Its outages since `net_ms` was last 0.
    outages: u32,
}

impl Absence {
    /// Accounts for `ms` of this service. A cool-down in sync clears the record.
    pub fn advance(&mut self, service: Service, ms: u64, timeout_ms: u64, cooldown_ms: u64) {
        let before = std::mem::replace(&mut self.service, service);
        self.lasted_ms = if before == service { self.lasted_ms + ms } else { 0 };
        let net_ms = match before {
            Service::InSync if self.lasted_ms >= cooldown_ms => 0,
            Service::InSync => self.net_ms.saturating_sub(ms),
            _ => (self.net_ms + ms).min(timeout_ms),
        };
        self.net_ms = mutant!(Z11, net_ms, net_ms.min(self.lasted_ms));
        let earlier = if self.net_ms == 0 { 0 } else { self.outages };
        self.outages = earlier + u32::from(service.is_outage() && !before.is_outage());
    }

    /// The node may be catching up, and a replacement would have more to copy.
    pub fn note_progress(&mut self) {
        if self.service == Service::Behind {
            self.lasted_ms = 0;
        }
    }

    /// The time until the node is lost, if nothing changes. One that is behind gets a whole
    /// timeout from its last progress.
    pub fn left_ms(&self, timeout_ms: u64) -> Option<u64> {
        match self.service {
            Service::InSync => None,
            Service::Behind => Some(timeout_ms.saturating_sub(self.lasted_ms)),
            Service::Stalled | Service::Down => Some(timeout_ms.saturating_sub(self.net_ms)),
        }
    }

    /// Whether a lost node counts as back.
    pub fn has_recovered(&self, timeout_ms: u64) -> bool {
        let is_relapsing = self.outages >= RELAPSING_OUTAGES && self.net_ms > timeout_ms / 2;
        !self.service.is_outage() && self.left_ms(timeout_ms) != Some(0) && !is_relapsing
    }
}

#[cfg(test)]
mod tests {
    use super::Service::*;
    use super::*;

    const TIMEOUT: u64 = 300;

    #[test]
    fn progress_spares_only_a_node_that_is_behind() {
        for (service, left_ms) in [(Behind, TIMEOUT), (Stalled, 0), (Down, 0)] {
            let mut absence = Absence::default();
            (0..2).for_each(|_| absence.advance(service, TIMEOUT, TIMEOUT, 100));
            absence.note_progress();
            assert_eq!(absence.left_ms(TIMEOUT), Some(left_ms), "{service:?}");
        }
    }

    #[test]
    fn a_node_is_lost_by_its_net_time_out_of_sync() {
        let crash_loop = [(InSync, 10), (Down, 50)].repeat(9);
        let then = |last| [&crash_loop[..], &[last]].concat();
        // Each history, whether the node is due, and whether it has recovered.
        for (name, history, expected) in [
            ("healthy", vec![(InSync, 999)], (false, true)),
            ("a short stall", vec![(Stalled, 299)], (false, false)),
            ("a hung disk", vec![(Stalled, 301)], (true, false)),
            ("hung, then down", vec![(Stalled, 200), (Down, 101)], (true, false)),
            ("a crash loop", crash_loop.clone(), (true, false)),
            ("between two crashes", then((InSync, 20)), (false, false)),
            ("after a crash loop", then((InSync, 101)), (false, true)),
            ("mostly up", [(InSync, 50), (Down, 40)].repeat(99), (false, false)),
            ("two outages", vec![(Down, 290), (InSync, 101), (Down, 290)], (false, false)),
            ("catching up", vec![(Down, 999), (Behind, 299)], (false, true)),
            ("never in sync", vec![(Behind, 301)], (true, false)),
        ] {
            let mut absence = Absence::default();
            for (service, ms) in history {
                (0..ms).for_each(|_| absence.advance(service, 1, TIMEOUT, 100));
            }
            let found = (absence.left_ms(TIMEOUT) == Some(0), absence.has_recovered(TIMEOUT));
            assert_eq!(found, expected, "{name}");
        }
    }
}
