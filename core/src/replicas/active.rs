//! The logs that get ticks. The others are quiescent ([`super::quiescence`]).

use super::partitions::Partitions;
use crate::base::scan::Scan;
use crate::partition::Partition;
use crate::peers::Peers;
use crate::peers::frame::Frame;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Offset};
use sordini_marks::{Mark, MarkCounts};

/// Idle ticks after which a log becomes quiescent.
const IDLE_TICKS: u16 = 10;
/// The same for a log that woke only to send heartbeats.
const NUDGE_TICKS: u16 = 3;
/// Logs without a leader that get a tick at a time. The timers of more run slower.
const ELECTIONS_PER_TICK: usize = 1000;
/// The same for logs with a leader, whose heartbeats would take all of a starved node's time.
const LED_PER_TICK: usize = 2000;
/// Both numbers halve with each tick that heartbeats wait in queues, up to so often.
const HALVINGS_MAX: u16 = 4;

/// The active logs and their idle ticks, in two lists that take turns separately, so that
/// heartbeats never delay elections. A log changes lists when its turn finds it in the wrong one.
#[derive(Clone, Debug, Default)]
pub(crate) struct ActiveLogs {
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
    fn idle(&mut self, log: LogId) -> Option<&mut u16> {
        self.led.logs.get_mut(&log).or_else(|| self.leaderless.logs.get_mut(&log))
    }

    /// Something has happened to a log, or will.
    pub(crate) fn wake(&mut self, log: LogId) {
        self.idle_or(log, 0);
    }

    /// A log needs heartbeats for a while: its idle time starts again.
    pub(super) fn mark_appended(&mut self, log: LogId) {
        *self.idle_or(log, 0) = 0;
    }

    /// A leader has new records. If it was quiescent, it is again in the first tick that finds them
    /// on all followers, so a trickle costs one heartbeat for each append at most.
    pub(super) fn wake_briefly(&mut self, log: LogId) {
        self.idle_or(log, IDLE_TICKS - 1);
    }

    /// A log must exchange heartbeats. Returns whether it was quiescent.
    pub(super) fn nudge(&mut self, log: LogId) -> bool {
        let was_quiescent = self.idle(log).is_none();
        let idle = self.idle_or(log, IDLE_TICKS);
        *idle = (*idle).min(IDLE_TICKS - NUDGE_TICKS);
        was_quiescent
    }

    /// A log is quiescent, or was deleted.
    pub(super) fn forget(&mut self, log: LogId) {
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

    /// After the tick of a log: it becomes quiescent once it has been idle for long enough.
    pub fn check_quiescence(
        &mut self,
        partitions: &Partitions,
        marks: &mut MarkCounts,
        peers: &mut Peers,
        log: LogId,
    ) {
        let Some(idle) = self.idle(log) else { return };
        let Some(partition) = partitions.get(&log) else { return self.forget(log) };
        // Followers learn from the heartbeats of the metadata log whether they are up to date.
        if log == LogId::METADATA || !may_quiesce(partition, peers) {
            *idle = (*idle).min(IDLE_TICKS - NUDGE_TICKS);
            return;
        }
        *idle += 1;
        if *idle >= IDLE_TICKS {
            self.forget(log);
            marks.mark(Mark::LogRested);
            let replica = &partition.replicated.replica;
            let (epoch, end) = (replica.epoch(), Offset(replica.log().end()));
            for id in replica.hard().configuration.members() {
                peers.say(id.node, &Frame::Rests { log, epoch, end }, &[]);
            }
        }
    }

    /// The logs that get this tick. Under overload they take turns.
    pub fn due(&mut self, partitions: &Partitions, peers: &Peers) -> Vec<LogId> {
        let is_led = |log| {
            let standing = partitions.get(&log).map(|p| p.replicated.replica.standing());
            standing.is_none_or(|standing| standing.leader.is_some())
        };
        let halvings = peers.overload().min(HALVINGS_MAX);
        self.next((LED_PER_TICK >> halvings, ELECTIONS_PER_TICK >> halvings), is_led)
    }

    /// The logs that get a tick: the metadata log, and at most so many with a leader and without.
    fn next(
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

/// Whether this node leads a partition with a reachable quorum, and the ISR is complete.
fn may_quiesce(partition: &Partition, peers: &Peers) -> bool {
    let (replica, led) = (&partition.replicated.replica, partition.leadership());
    let members = &replica.hard().configuration;
    let is_listed =
        |id| !peers.is_replica_alive(id) || led.is_some_and(|led| led.isr.since(id).is_some());
    replica.rests(|id| peers.is_alive(id.node))
        && members.is_quorum(|id| peers.is_present(id))
        && members.voters.iter().all(|id| is_listed(*id))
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
