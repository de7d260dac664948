//! The logs that get ticks. The others are quiescent ([`super::quiescence`]).

use crate::base::scan::Scan;
use sordini_btree::BTreeMap;
use sordini_log::LogId;

/// Idle ticks after which a log becomes quiescent.
pub(super) const IDLE_TICKS: u16 = 10;
/// The same for a log that woke only to send heartbeats.
pub(super) const NUDGE_TICKS: u16 = 3;

/// The active logs and their idle ticks, in two lists that take turns separately, so that
/// heartbeats never delay elections. A log changes lists when its turn finds it in the wrong one.
#[derive(Clone, Debug, Default)]
pub struct ActiveLogs {
    led: Turns,
    leaderless: Turns,
}

#[derive(Clone, Debug, Default)]
struct Turns {
    logs: BTreeMap<LogId, u16>,
    position: Scan<LogId>,
}

impl Turns {
    /// The next `count` logs, or all.
    fn next(&mut self, count: usize) -> Vec<LogId> {
        let count = count.min(self.logs.len());
        let mut logs = self.position.rotate(&self.logs, count);
        if logs.len() < count {
            logs.extend(self.position.rotate(&self.logs, count - logs.len()));
        }
        logs
    }
}

impl ActiveLogs {
    fn idle_or(&mut self, log: LogId, ticks: u16) -> &mut u16 {
        match self.leaderless.logs.get_mut(&log) {
            Some(idle) => idle,
            None => self.led.logs.entry(log).or_insert(ticks),
        }
    }

    /// The idle ticks of a log, unless it is quiescent.
    pub(super) fn idle(&mut self, log: LogId) -> Option<&mut u16> {
        self.led.logs.get_mut(&log).or_else(|| self.leaderless.logs.get_mut(&log))
    }

    /// Something has happened to a log, or will.
    pub fn wake(&mut self, log: LogId) {
        self.idle_or(log, 0);
    }

    /// A log was appended to: its idle time starts again.
    pub fn mark_appended(&mut self, log: LogId) {
        *self.idle_or(log, 0) = 0;
    }

    /// A log must exchange heartbeats. Returns whether it was quiescent.
    pub fn nudge(&mut self, log: LogId) -> bool {
        let was_resting = self.idle(log).is_none();
        let idle = self.idle_or(log, IDLE_TICKS);
        *idle = (*idle).min(IDLE_TICKS - NUDGE_TICKS);
        was_resting
    }

    /// A log is quiescent, or was deleted.
    pub fn forget(&mut self, log: LogId) {
        self.led.logs.remove(&log);
        self.leaderless.logs.remove(&log);
    }

    /// Puts an active log into its list.
    pub(super) fn classify(&mut self, log: LogId, is_led: bool) {
        let (from, to) = match is_led {
            true => (&mut self.leaderless, &mut self.led),
            false => (&mut self.led, &mut self.leaderless),
        };
        to.logs.extend(from.logs.remove_entry(&log));
    }

    /// The logs that get a tick: the metadata log, and at most so many with a leader and without.
    pub(super) fn next(
        &mut self,
        (led_max, leaderless_max): (usize, usize),
        is_led: impl Fn(LogId) -> bool,
    ) -> Vec<LogId> {
        let mut turn = self.led.next(led_max);
        turn.extend(self.leaderless.next(leaderless_max));
        turn.sort_unstable();
        let (mut led, mut leaderless) = (Vec::new(), Vec::new());
        for log in turn.into_iter().filter(|log| *log != LogId::METADATA) {
            let is_led = is_led(log);
            self.classify(log, is_led);
            if is_led { &mut led } else { &mut leaderless }.push(log);
        }
        led.truncate(led_max);
        leaderless.truncate(leaderless_max);
        let metadata = self.idle(LogId::METADATA).map(|_| LogId::METADATA);
        metadata.into_iter().chain(led).chain(leaderless).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_btree::BTreeSet;

    #[test]
    fn a_few_elections_get_every_tick_beside_many_logs_with_a_leader() {
        let mut active = ActiveLogs::default();
        (0..=1000).for_each(|log| active.wake(LogId(log)));
        let is_led = |log: LogId| log != LogId(700);
        active.classify(LogId(700), false);
        let mut ticked = BTreeSet::new();
        for _ in 0..10 {
            let logs = active.next((100, 10), is_led);
            assert!(logs.len() <= 102);
            assert_eq!((logs[0], logs[logs.len() - 1]), (LogId::METADATA, LogId(700)));
            ticked.extend(logs);
        }
        assert_eq!(ticked.len(), 1001);
    }
}
