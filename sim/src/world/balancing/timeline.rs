//! The true state of the cluster, sampled at a fixed period.

use super::NOTICE;
use super::settings::{PAUSED, Settings};
use crate::heap::{MS, Nanos, SECOND};
use crate::world::{Node, World};
use sordini_btree::BTreeMap;
use sordini_core::base::balance::Goal;
use sordini_core::metadata::Resource;
use sordini_log::LogId;

pub(super) const PERIOD: Nanos = 100 * MS;

/// What faults have made of a node since the last sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Well,
    Down,
    /// Its syncs are far above the threshold.
    Slow,
    Flapping,
    /// Anything else, which the cluster may or may not notice.
    Doubtful,
}

#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub at: Nanos,
    /// By node.
    pub states: Vec<State>,
    /// By node: the used bytes of its disk.
    pub used: Vec<u64>,
    /// The largest replica of each log.
    pub sizes: BTreeMap<LogId, u64>,
    /// The controller and its epoch, if that node is well.
    pub controller: Option<(u32, u32)>,
    /// Whether the mode repairs, and is not paused.
    pub repairs: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Timeline {
    samples: Vec<Sample>,
    changed_at: Nanos,
}

impl Timeline {
    pub fn samples(&self) -> &[Sample] {
        &self.samples
    }

    /// The samples that cover a time: from the last one before it. None if there is no such sample.
    pub fn window(&self, end: Nanos, length: Nanos) -> &[Sample] {
        let after = |at: Nanos| self.samples.partition_point(|sample| sample.at <= at);
        let first = end.checked_sub(length).and_then(|start| after(start).checked_sub(1));
        first.map_or(&[], |first| &self.samples[first..after(end)])
    }

    /// Whether something held throughout a time.
    pub fn always(&self, end: Nanos, length: Nanos, holds: impl Fn(&Sample) -> bool) -> bool {
        let window = self.window(end, length);
        !window.is_empty() && window.iter().all(holds)
    }

    pub fn was(&self, node: u32, state: State, end: Nanos, length: Nanos) -> bool {
        self.always(end, length, |sample| sample.states[node as usize] == state)
    }

    /// Whether a node was well throughout a time, or is known to be down. Until then, a new
    /// controller waits for its report.
    pub fn is_plain(&self, node: u32, end: Nanos, length: Nanos) -> bool {
        self.was(node, State::Well, end, length)
            || self.was(node, State::Down, end, length.max(NOTICE))
    }

    /// Whether one controller was in office and well throughout a time.
    pub fn had_one_controller(&self, end: Nanos, length: Nanos) -> bool {
        let first = self.window(end, length).first().and_then(|sample| sample.controller);
        first.is_some() && self.always(end, length, |sample| sample.controller == first)
    }

    pub fn state(&self, node: u32) -> State {
        self.samples.last().map_or(State::Doubtful, |sample| sample.states[node as usize])
    }

    /// When the state of a node or the mode last changed.
    pub fn changed_at(&self) -> Nanos {
        self.changed_at
    }

    /// For how long a node had been in trouble at `end`. Only a recovery that a controller can have
    /// watched for `grace` ends a trouble.
    pub fn troubled_for(&self, node: u32, end: Nanos, grace: Nanos) -> Nanos {
        let (mut since, mut unsure_at) = (end, end);
        for sample in self.samples.iter().rev().skip_while(|sample| sample.at > end) {
            let is_well = sample.states[node as usize] == State::Well;
            if !is_well {
                since = sample.at.saturating_sub(PERIOD);
            }
            if !is_well || sample.controller.is_none() || !sample.repairs {
                unsure_at = sample.at;
            } else if unsure_at - sample.at > grace {
                break;
            }
        }
        end - since
    }

    /// Whether the cluster could repair itself undisturbed for a second, and only one outage came.
    pub fn was_calm_at_first(&self) -> bool {
        let is_calm = |s: &Sample| s.repairs && s.states.iter().all(|state| *state == State::Well);
        let Some(last) = self.samples.iter().rfind(|sample| is_calm(sample)) else { return false };
        self.changed_at <= last.at + 3 * PERIOD && self.always(last.at, SECOND, is_calm)
    }

    /// A log's size at a time.
    pub fn size(&self, log: LogId, at: Nanos) -> u64 {
        let sample = self.window(at, 0).first();
        sample.and_then(|sample| sample.sizes.get(&log)).copied().unwrap_or(0)
    }

    /// A log's growth in the time before `end`, in bytes per second.
    pub fn rate(&self, log: LogId, end: Nanos, length: Nanos) -> u64 {
        let [first, .., last] = self.window(end, length) else { return 0 };
        let grown = self.size(log, last.at).saturating_sub(self.size(log, first.at));
        grown * SECOND / (last.at - first.at)
    }
}

impl Node {
    /// The bytes of its replica of a log.
    pub(super) fn bytes_of(&self, log: LogId) -> u64 {
        let node = self.shard.node();
        match self.up && node.partitions().contains_key(&log) {
            true => node.storage().segments(log).iter().map(|segment| segment.bytes).sum(),
            false => 0,
        }
    }
}

impl World {
    /// Takes a sample if one is due, and says whether it was.
    pub(super) fn sample_timeline(&mut self) -> bool {
        let last = self.balancing.timeline.samples.last();
        last.is_none_or(|last| self.now >= last.at + PERIOD) && self.take_sample()
    }

    /// False while no node is up.
    pub(super) fn take_sample(&mut self) -> bool {
        let last = self.balancing.timeline.samples.last();
        let Some(metadata) = self.informed_metadata() else { return false };
        let (since, settings) =
            (last.map_or(0, |s| s.at), Settings::read(&self.scenario, metadata));
        let states: Vec<State> =
            self.nodes.iter().map(|node| self.true_state(node, since, &settings)).collect();
        let used = |node: &Node| {
            self.scenario.disk_bytes_of(node.id).unwrap_or(0).saturating_sub(node.platter.free())
        };
        let logs = metadata.topics().flat_map(|topic| &topic.partitions).map(|p| p.log);
        let size = |log| self.nodes.iter().map(|node| node.bytes_of(log)).max().unwrap_or(0);
        let controller = self.leader(LogId::METADATA);
        let controller = controller.filter(|node| states[node.id as usize] == State::Well);
        let epoch = |node: &Node| node.shard.node().partitions()[&LogId::METADATA].epoch().0;
        let sample = Sample {
            at: self.now,
            used: self.nodes.iter().map(used).collect(),
            sizes: logs.map(|log| (log, size(log))).collect(),
            controller: controller.map(|node| (node.id, epoch(node))),
            repairs: settings.pursues(Goal::Replication),
            states,
        };
        let is_same =
            |last: &Sample| last.states == sample.states && last.repairs == sample.repairs;
        let has_changed = !last.is_some_and(is_same);
        let is_dynamic = metadata.configs(&Resource::broker(None)).contains_key(PAUSED);
        self.ledger.balance.is_paused = settings.is_paused && is_dynamic;
        if has_changed {
            self.balancing.timeline.changed_at = self.now;
        }
        self.balancing.timeline.samples.push(sample);
        true
    }

    fn true_state(&self, node: &Node, since: Nanos, settings: &Settings) -> State {
        let flaps = self.strikes.iter().any(|strike| {
            strike.hit.as_ref().is_some_and(|hit| hit.node == node.id)
                && self.scenario.faults[strike.spec].name() == "flapping"
        });
        let is_disturbed = node.disturbed_until.is_some_and(|until| until >= since)
            || node.slow_until >= since && node.slow_until > 0
            || node.stopping
            || node.platter.counts.full > 0
                && node.platter.free() < self.scenario.storage.journal.file_bytes
            || !node.platter.is_sound();
        if !node.up {
            State::Down
        } else if !node.listening {
            State::Doubtful
        } else if flaps {
            State::Flapping
        } else if node.disk_factor >= 20
            && self.scenario.pace.sync * node.disk_factor >= 3 * settings.slow_sync
        {
            State::Slow
        } else if is_disturbed {
            State::Doubtful
        } else {
            State::Well
        }
    }
}
