//! The check `statements_true`: what the commands say of a cluster holds.
//!
//! Nothing here predicts what they should say. "Healthy" must be true, a record that cannot be read
//! must be reported, and a problem that stays needs a remedy for which some fault is the cause.
//! Nodes need time to notice things, so a statement fails only if it stays wrong.

use super::audit::{CLOSED, PATIENCE};
use super::command::describe;
use super::{Node, World};
use crate::check::REMEDIED;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::Views;
use crate::load::wire;
use crate::process::Exit;
use crate::store::objects::Kind;
use serde_json::Value;
use sordini_admin::remedy::{Action, Remedy};
use sordini_core::metadata::settings::Settings;
use sordini_core::metadata::{FeatureLevel, NodeId, Resource};
use sordini_log::{LogId, Room};
use sordini_wire::batch::walk;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse};
use std::ops::Range;

pub(super) const STATEMENTS: &str = "statements_true";
pub(super) const CHECK: &str = "cluster check --json --timeout 2";
pub(super) const STATUS: &str = "store status --json --timeout 2";
/// After so many fetches without a record or a storage error, the log ends in a gap.
const FETCHES_MAX: u32 = 100;

/// Offsets of a partition.
#[derive(Clone, Debug)]
pub(super) struct Records {
    pub topic: String,
    pub partition: i32,
    pub offsets: Range<u64>,
}

impl Records {
    /// As the commands print them.
    pub fn read(value: &Value) -> Option<Records> {
        let offsets = value["start_offset"].as_u64()?..value["end_offset"].as_u64()?;
        let (topic, partition) = (value["topic"].as_str()?, value["partition"].as_i64()?);
        Some(Records { topic: topic.into(), partition: partition as i32, offsets })
    }

    pub fn contains(&self, other: &Records) -> bool {
        (&self.topic, self.partition) == (&other.topic, other.partition)
            && self.offsets.start <= other.offsets.start
            && other.offsets.end <= self.offsets.end
    }
}

pub(super) fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

/// The remedies for a command's `problems` or `warnings`, each with the node that it concerns.
pub(super) fn remedies(exit: &Exit, list: &str) -> Vec<(Option<u64>, Remedy)> {
    let read = |issue: &Value| {
        Some((issue["node"].as_u64(), serde_json::from_value(issue["remedy"].clone()).ok()?))
    };
    items(&exit.json()[list]).iter().filter_map(read).collect()
}

/// The remedies that the operator of a cluster at rest follows, each with its command line.
fn commands(exit: &Exit) -> Vec<(String, Remedy)> {
    let line = |(_, remedy): (Option<u64>, Remedy)| {
        let consent = match remedy.action {
            Action::ResumeBalancing => "",
            Action::Trim => "--execute",
            Action::Upgrade => "--yes",
            _ => return None,
        };
        Some((format!("{} {consent} --json --timeout 2", remedy.command.as_ref()?), remedy))
    };
    ["problems", "warnings"].iter().flat_map(|list| remedies(exit, list)).filter_map(line).collect()
}

impl World {
    /// Repeats `attempt`, with growing pauses, until it finds nothing wrong.
    pub(super) fn insist(
        &mut self,
        check: &'static str,
        mut attempt: impl FnMut(&mut World) -> Result<Option<String>, Failure>,
    ) -> Result<(), Failure> {
        let (end, mut pause) = (self.now + PATIENCE, 100 * MS);
        loop {
            let is_last = self.now > end;
            match attempt(self)? {
                None => break,
                Some(wrong) if is_last => return Err(Failure::new(check, wrong)),
                Some(_) => self.pause(pause)?,
            }
            pause = (2 * pause).min(2 * SECOND);
        }
        self.looks.entry(check).or_default().judge();
        Ok(())
    }

    /// At rest, in a fork. `views` are what the final audit has read.
    pub(super) fn audit_statements(&mut self, views: &Views) -> Result<(), Failure> {
        if !self.scenario.cluster && (self.nodes.len() > 1 || !self.nodes[0].listening) {
            return Ok(());
        }
        let mut suspects = self.lost_records();
        for (part, view) in views {
            let topic = &self.ledger.topics[usize::from(part.topic.0)].name;
            suspects.extend(view.refused.chunk_by(|a, b| a + 1 == *b).map(|run| Records {
                topic: topic.clone(),
                partition: part.partition,
                offsets: run[0] as u64..run[0] as u64 + 1,
            }));
        }
        // Outside the swarm, an intact lone node is audited at thousands of crash points.
        let is_plain = !self.scenario.cluster && !self.ledger.is_tiered && suspects.is_empty();
        if is_plain && !self.scenario.is_drawn {
            return Ok(());
        }
        self.insist(STATEMENTS, World::invented_loss)?;
        for suspect in &suspects {
            self.insist(STATEMENTS, |world| world.unreported_loss(suspect))?;
        }
        let (mut has_command, mut needs_restore) = (false, false);
        self.insist(STATEMENTS, |world| {
            let unreadable = world.first_unreadable(&suspects)?;
            let exit = world.command(CHECK)?;
            let named = remedies(&exit, "problems");
            has_command = !commands(&exit).is_empty();
            needs_restore = named.iter().any(|(_, remedy)| remedy.action == Action::Restore);
            let wrong = match exit.code {
                0 => world.outage().or(unreadable.map(|lost| format!("{lost:?} are unreadable"))),
                _ if named.is_empty() => Some("it names no remedy".to_owned()),
                _ => (named.iter().find(|(at, remedy)| !world.has_cause(*at, remedy.action)))
                    .map(|(_, remedy)| format!("no fault calls for {remedy:?}")),
            };
            Ok(wrong.map(|wrong| format!("{wrong}, but {}", describe(CHECK, &exit))))
        })?;
        if has_command {
            self.in_fork(|fork| fork.follow_remedies(views))?;
        }
        if needs_restore {
            self.in_fork(World::restore_without_corruption)?;
        }
        self.insist(STATEMENTS, World::blocked_upgrade)
    }

    /// Runs each command that `cluster check` names, until it is named no more.
    fn follow_remedies(&mut self, views: &Views) -> Result<(), Failure> {
        // The operator may trim any partition.
        views.keys().for_each(|part| self.ledger.ask_start(*part, None));
        for (line, remedy) in commands(&self.command(CHECK)?) {
            let configs = self.topic_configs();
            self.run_step(remedy.before.as_deref())?;
            self.insist(STATEMENTS, |world| {
                let exit = world.command(&line)?;
                // This operator does not change a node's release.
                let is_declined =
                    remedy.action == Action::Upgrade && exit.json()["to"] != FeatureLevel::LATEST.0;
                let is_named = |exit: Exit| commands(&exit).iter().any(|named| named.0 == line);
                let stays = !is_declined && is_named(world.command(CHECK)?);
                Ok(stays.then(|| format!("the problem stays after {}", describe(&line, &exit))))
            })?;
            self.run_step(remedy.after.as_deref())?;
            if let Some(after) = remedy.after {
                let what = format!("the configs from before `sordini {after}`");
                self.run_until(PATIENCE, STATEMENTS, &what, |w| w.topic_configs() == configs)?;
            }
        }
        Ok(())
    }

    /// Runs a command that precedes or follows a remedy's own.
    fn run_step(&mut self, step: Option<&str>) -> Result<(), Failure> {
        let Some(line) = step.map(|step| format!("{step} --timeout 2")) else { return Ok(()) };
        self.insist(REMEDIED, |world| {
            let exit = world.command(&line)?;
            Ok((exit.code != 0).then(|| describe(&line, &exit)))
        })
    }

    fn topic_configs(&self) -> Vec<Settings> {
        let node = self.leader(LogId::METADATA).unwrap_or(&self.nodes[self.home(0) as usize]);
        let metadata = node.shard.node().metadata();
        metadata.topics().map(|one| metadata.configs(&Resource::topic(&one.name)).clone()).collect()
    }

    /// While a fault stays, in a fork: a cluster with an outage is not called healthy.
    pub(super) fn check_outage_reported(&mut self) -> Result<(), Failure> {
        self.insist(STATEMENTS, |world| {
            let Some(outage) = world.outage() else { return Ok(None) };
            let is_healthy = world.command(CHECK)?.code == 0;
            Ok(is_healthy.then(|| format!("{outage}, but `cluster check` exits with 0")))
        })
    }

    /// A registered node that is down, or a log without a leader.
    fn outage(&self) -> Option<String> {
        let Some(controller) = self.leader(LogId::METADATA) else {
            return self.scenario.cluster.then(|| "there is no controller".into());
        };
        let metadata = controller.shard.node().metadata();
        let is_down = |n: &&Node| !n.up && metadata.nodes().contains_key(&NodeId(n.id as i32));
        let mut logs = metadata.topics().flat_map(|topic| &topic.partitions).map(|p| p.log);
        let offline = logs.find(|log| self.scenario.cluster && self.leader(*log).is_none());
        (self.members().find(is_down).map(|node| format!("node {} is down", node.id)))
            .or(offline.map(|log| format!("{} has no leader", self.partition_name(log))))
    }

    /// Whether the faults can have left something behind that needs this action.
    fn has_cause(&self, at: Option<u64>, action: Action) -> bool {
        match action {
            Action::AddSpace => self.nodes.iter().any(|node| node.platter.capacity < 1 << 30),
            Action::StartNode => self.nodes.iter().any(|node| !node.listening),
            Action::Recover => self.may_have_lost_replicas() || self.may_lack_partitions(),
            Action::Trim | Action::Restore | Action::CopyAgain => {
                self.has_harmed_a_disk() || self.scenario.image.is_some()
            }
            Action::Upgrade | Action::MoveStore | Action::RestoreObject | Action::SkipChunk => {
                self.store.losses.has(Kind::Everything)
            }
            // A node's marks outlast their cause.
            Action::RepairNode => self.nodes.iter().any(|node| {
                at == Some(node.shard.node().me().0 as u64) && node.disturbed_until.is_some()
            }),
            Action::Configure => {
                self.store.losses.has(Kind::Everything)
                    || self.scenario.faults.iter().any(|fault| fault.name().starts_with("store_"))
                    || self.scenario.image.is_some()
            }
            _ => false,
        }
    }

    /// Without damage, the report of losses is empty.
    fn invented_loss(&mut self) -> Result<Option<String>, Failure> {
        let exit = self.command(STATUS)?;
        let is_invented = |finding: &Value| match finding["kind"].as_str() {
            Some("lost_chunk") => !self.has_cause(None, Action::SkipChunk),
            Some("corrupt_records") => !self.has_cause(None, Action::Trim),
            _ => false,
        };
        let status = exit.json();
        let Some(findings) = status["findings"].as_array() else {
            return Ok(Some(format!("there is no report: {}", describe(STATUS, &exit))));
        };
        let is_wrong = findings.iter().any(is_invented);
        Ok(is_wrong.then(|| format!("no fault has done such damage: {}", describe(STATUS, &exit))))
    }

    fn unreported_loss(&mut self, suspect: &Records) -> Result<Option<String>, Failure> {
        let Some(lost) = self.unreadable(suspect)? else { return Ok(None) };
        let exit = self.command(STATUS)?;
        let status = exit.json();
        let mut reported = items(&status["findings"]).iter().filter_map(Records::read);
        // Nobody looks for lost chunks in a store that is not the cluster's.
        let is_unusable = |issue: &Value| issue["kind"] == "store_unusable";
        let is_reported = reported.any(|records| records.contains(&lost))
            || items(&status["problems"]).iter().any(is_unusable)
                && self.lost_records().iter().any(|records| records.contains(&lost));
        Ok((!is_reported)
            .then(|| format!("{lost:?} are unreadable, but {}", describe(STATUS, &exit))))
    }

    /// An upgrade takes effect on all nodes, or the command shows a node that prevents it.
    fn blocked_upgrade(&mut self) -> Result<Option<String>, Failure> {
        const UPGRADE: &str = "cluster features --upgrade --yes --json --timeout 2";
        let lowest = |world: &World| {
            let serving = world.members().filter(|node| node.listening);
            serving.map(|node| u64::from(node.shard.node().metadata().feature_level().0)).min()
        };
        if lowest(self).is_none_or(|level| level == u64::from(FeatureLevel::LATEST.0)) {
            return Ok(None);
        }
        let exit = self.command(UPGRADE)?;
        if exit.code == 0 {
            let level = exit.json()["to"].as_u64();
            let what = "the upgrade that `cluster features` has confirmed";
            return self
                .run_until(PATIENCE, STATEMENTS, what, |w| lowest(w) >= level)
                .map(|()| None);
        }
        let shown = self.command("cluster features --json")?.json();
        let nodes = items(&shown["nodes"]);
        let is_mixed = nodes.iter().any(|node| node["max_level"] != nodes[0]["max_level"]);
        Ok((!is_mixed).then(|| describe(UPGRADE, &exit)))
    }

    /// Waits for convergence. A stall is a failure, unless a command asks for space. Each disk
    /// doubles at most three times.
    pub fn converge_with_operator(&mut self, within: Nanos) -> Result<(), Failure> {
        loop {
            let converged = self.converge(within);
            let is_stalled = converged.as_ref().is_err_and(|stall| stall.check == "converged");
            let is_helped = is_stalled
                && (self.add_requested_space()?
                    || self.add_space_for_replicas()?
                    || self.remove_blocking_links());
            if !is_helped {
                return converged;
            }
        }
    }

    /// A node logs that it has no space to copy a hard-linked file, and the operator removes the
    /// link. Returns whether there was one.
    pub(super) fn remove_blocking_links(&mut self) -> bool {
        let removals = self.nodes.iter_mut().map(|node| node.platter.remove_blocking_links());
        removals.filter(|has_removed| *has_removed).count() > 0
    }

    /// Whether a disk has doubled at most twice. Any other capacity is a fault's, or is ample.
    pub(super) fn may_enlarge(&self, node: &Node) -> bool {
        let is_own = |bytes: u64| (0..3).any(|times| node.platter.capacity == bytes << times);
        self.scenario.disk_bytes_of(node.id).is_some_and(is_own)
    }

    /// Doubles the small disks that are full, unasked. Returns whether there was one.
    pub fn enlarge_exhausted_disks(&mut self) -> bool {
        let full = self.exhausted_disks();
        full.iter().for_each(|id| self.nodes[*id as usize].platter.capacity *= 2);
        !full.is_empty()
    }

    pub(super) fn exhausted_disks(&self) -> Vec<u32> {
        let is_full = |node: &&Node| {
            let (platter, sizes) = (&node.platter, &self.scenario.storage);
            let is_read_only = node.shard.node().room() == Room::ReadOnly;
            let needed = sizes.journal.file_bytes + 2 * sizes.reserve_bytes;
            // A checkpoint can be larger than that.
            let needed = if is_read_only { needed.max(platter.capacity / 10) } else { needed };
            node.up
                && self.may_enlarge(node)
                && (platter.counts.full > 0 || is_read_only)
                && platter.free() < needed
        };
        self.nodes.iter().filter(is_full).map(|node| node.id).collect()
    }

    /// Doubles each small disk that is full, if `cluster check` names its node or its log asks for
    /// that. That no placement would have avoided this is a matter for `repair_explained`. Returns
    /// whether one has grown.
    pub(crate) fn add_requested_space(&mut self) -> Result<bool, Failure> {
        let (end, mut has_grown) = (self.now + 10 * SECOND, false);
        for id in 0..self.nodes.len() {
            let asks = std::mem::take(&mut self.nodes[id].asks_for_space);
            let platter = &self.nodes[id].platter;
            if asks && platter.free() < platter.capacity / 4 && self.may_enlarge(&self.nodes[id]) {
                self.nodes[id].platter.capacity *= 2;
                has_grown = true;
            }
        }
        loop {
            let full = self.exhausted_disks();
            if full.is_empty() || self.now > end {
                return Ok(has_grown);
            }
            let exit = self.command(CHECK)?;
            let named = [remedies(&exit, "problems"), remedies(&exit, "warnings")].concat();
            for id in full {
                let node = &mut self.nodes[id as usize];
                // A single broker's `node.id` is not its index.
                let own = node.shard.node().me().0 as u64;
                let is_own = |(at, remedy): &(Option<u64>, Remedy)| {
                    at.is_none_or(|at| at == own) && remedy.action == Action::AddSpace
                };
                // One that cannot start has only its log to say so.
                if !node.listening || named.iter().any(is_own) {
                    (node.platter.capacity, has_grown) = (2 * node.platter.capacity, true);
                }
            }
            self.pause(700 * MS)?;
        }
    }

    pub(super) fn first_unreadable(&mut self, all: &[Records]) -> Result<Option<Records>, Failure> {
        all.iter().find_map(|records| self.unreadable(records).transpose()).transpose()
    }

    /// Reads records from their leader. Returns the first that gets a storage error.
    fn unreadable(&mut self, records: &Records) -> Result<Option<Records>, Failure> {
        let Records { topic, partition, offsets } = records;
        let (mut at, mut fetches) = (offsets.start, 0);
        while fetches < FETCHES_MAX {
            self.run_until(PATIENCE, "liveness", "the election of all leaders", World::is_led)?;
            let metadata = self.nodes[self.home(0) as usize].shard.node().metadata();
            let log = metadata.topic(topic).and_then(|t| t.partition(*partition)).map(|p| p.log);
            let Some((log, leader)) = log.and_then(|log| Some((log, self.leader(log)?))) else {
                return Ok(None);
            };
            let (node, led) = (leader.id, &leader.shard.node().partitions()[&log]);
            at = at.max(led.log_start().0);
            let local_start = led.start().0;
            if at >= offsets.end.min(led.end().0) {
                return Ok(None);
            }
            let request = wire::fetch(topic, *partition, at as i64, 100_000, 0);
            let conn = self.connect(None, node);
            let response = self.ask(conn, &request, 10, FetchRequest::API_KEY);
            self.hang_up(conn);
            let response: FetchResponse = match response {
                Err(failure) if failure.check == CLOSED => FetchResponse::default(),
                response => wire::decoded(&mut response?, 10)?,
            };
            let data = response.responses.first().and_then(|topic| topic.partitions.first());
            if data.is_some_and(|data| data.error_code == ErrorCode::KAFKA_STORAGE_ERROR.0) {
                // A fetch in a gap fails for the records after it. Local records hide a gap.
                let mut first = Records { offsets: at..at + 1, ..records.clone() };
                for gap in self.listed_records(|_, chunk| chunk.is_gap()) {
                    if first.offsets.start < local_start && gap.contains(&first) {
                        let next = gap.offsets.end.min(local_start);
                        first.offsets = next..next + 1;
                    }
                }
                return Ok(Some(first));
            }
            let bytes =
                data.and_then(|data| data.records.as_ref()?.contiguous()).unwrap_or_default();
            let ends = walk(&bytes).map_while(Result::ok).map(|one| one.batch.next_offset() as u64);
            if let Some(end) = ends.last().filter(|end| *end > at) {
                (at, fetches) = (end, 0);
            } else {
                fetches += 1;
                self.pause(20 * MS)?;
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use crate::check::{REMEDIED, RESTORED};
    use crate::run::{Watch, run};
    use crate::scenario::Scenario;
    use std::sync::Arc;

    #[test]
    fn the_operator_trims_a_compacted_topic_and_restores_internal_ones() {
        for (text, check) in [
            (include_str!("../../../scenarios/storage/corrupt_compacted_topic.toml"), REMEDIED),
            (include_str!("../../../scenarios/storage/corrupt_internal_topics.toml"), RESTORED),
        ] {
            let scenario = Arc::new(Scenario::parse(check, text).expect("a scenario"));
            let is_judged = |seed| {
                let outcome = run(&scenario, seed, Watch::default());
                assert!(outcome.failure.is_none(), "{:?}", outcome.failure);
                outcome.report.looks.get(check).is_some_and(|looks| looks.judged > 0)
            };
            assert!(scenario.all_seeds().any(is_judged), "{check}");
        }
    }
}
