//! The checks of automatic repair and balancing.
//!
//! They run in clusters that set `balance.interval.ms`, since the default timers outlast any run.
//! Each decision that reaches the metadata log is judged at once. After the span, the load stays
//! constant and lasting faults stay, until the cluster has settled and meets its goals. With
//! `steady = false`, only the rules apply that hold under any load: `stalls`, and the rack spread.
//!
//! Sizes, rates and the condition of nodes come from the world, never from the load reports. Since
//! reports lag, every bound has a margin, and a fault that could go unnoticed demands nothing.
//!
//! | file | what |
//! |---|---|
//! | `settings` | the `balance.*` keys |
//! | `timeline` | samples of the true state |
//! | `layout` | nodes and partitions at one moment, and the moves that are permitted |
//! | `decisions` | `balance_calm` and `balance_harmless` |
//! | `goals` | `heals`, `leaders_leave`, `votes_placed` and `balance_reaches` |
//! | `deadline` | `heals`, where a scenario names it |
//! | `heals` | `heals` under any load |
//! | `explanation` | the output of `cluster balance explain` |
//! | `explained` | `explain_true` |
//! | `fitness` | lost marks, and the leaders of tiered partitions |
//! | `stalls` | `repair_explained` |

mod deadline;
mod decisions;
mod explained;
mod explanation;
mod fitness;
mod goals;
mod heals;
mod layout;
mod settings;
mod stalls;
mod timeline;

use super::World;
use super::audit::PATIENCE;
use super::auditor::{only, require};
use crate::check::{AVAILABLE, CONVERGED, HEALS};
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::load::operator::{Setting, alteration};
use settings::{MODE, Settings};
use sordini_btree::BTreeSet;
use sordini_core::base::balance::Goal;
use sordini_core::metadata::{FeatureLevel, Metadata, NodeId, Resource};
use sordini_wire::message::incremental_alter_configs::IncrementalAlterConfigsResponse;
use timeline::{State, Timeline};

const SETTLES: &str = "balance_settles";
const REACHES: &str = "balance_reaches";
const HARMLESS: &str = "balance_harmless";
const CALM: &str = "balance_calm";
const LEADERS: &str = "leaders_leave";
const VOTES: &str = "votes_placed";
const EXPLAINED: &str = "explain_true";

/// How long peers may take to give up on a silent node, and the controller to store that.
const NOTICE: Nanos = 4200 * MS;
/// How long the controller may take to act on what it knows.
const REACTION: Nanos = 700 * MS;

/// What the checks remember.
#[derive(Clone, Debug, Default)]
pub(super) struct Balancing {
    is_over: bool,
    /// The steady phase has ended.
    has_settled: bool,
    timeline: Timeline,
    decisions: decisions::Decisions,
    explained: explained::Explained,
    fitness: fitness::Fitness,
}

impl World {
    fn checks_balance(&self) -> bool {
        self.scenario.cluster && self.scenario.broker.given.contains_key(settings::INTERVAL)
    }

    fn predicts_balance(&self) -> bool {
        self.scenario.is_steady && !self.balancing.has_settled
    }

    fn informed_metadata(&self) -> Option<&Metadata> {
        let all = self.nodes.iter().filter(|node| node.up).map(|node| node.shard.node().metadata());
        all.max_by_key(|metadata| metadata.end()).map(|metadata| &**metadata)
    }

    /// After a node's turn.
    pub(super) fn follow_balancing(&mut self, id: u32) -> Result<(), Failure> {
        if self.balancing.is_over {
            return Ok(());
        }
        // Stored times are compared with true ones, which needs correct clocks.
        if !self.checks_balance() || self.ledger.ahead_ms + self.ledger.behind_ms > 10 {
            self.balancing.is_over = true;
            return Ok(());
        }
        self.judge_decisions(id)?;
        if !self.sample_timeline() {
            return Ok(());
        }
        if self.informed_metadata().is_some_and(|m| m.feature_level() == FeatureLevel::LATEST) {
            self.judge_tiered_leaders()?;
        }
        if self.predicts_balance() {
            self.judge_losses()?;
            self.judge_replacement()?;
        }
        Ok(())
    }

    /// The steady phase: under constant load, moves must end with all goals met.
    pub fn await_balance(&mut self) -> Result<(), Failure> {
        self.judge_deadline()?;
        let is_judged = self.checks_balance() && !self.balancing.is_over;
        self.ledger.balance.is_steady = is_judged;
        let settled = if is_judged { self.judge_balance() } else { Ok(()) };
        self.balancing = Balancing { is_over: true, ..Balancing::default() };
        settled
    }

    fn judge_balance(&mut self) -> Result<(), Failure> {
        let timers = Settings::read(&self.scenario, &Metadata::default());
        let is_awaited = self.scenario.is_steady || timers.replaces_in_a_run();
        let timeout = if is_awaited { timers.timeout } else { 0 };
        let patience = 2 * (NOTICE + timeout) + 4 * (timers.window + timers.cooldown);
        let patience = patience + 10 * SECOND;
        if patience > 2 * PATIENCE {
            self.looks.entry(SETTLES).or_default().excuses(true);
            return Ok(());
        }
        if self.predicts_balance() && !self.has_unjudged_fault(self.now + patience) {
            self.settle_balance(patience)?;
        }
        self.check_repairs(patience)
    }

    fn settle_balance(&mut self, patience: Nanos) -> Result<(), Failure> {
        let mut began = self.now;
        self.aimed.clear();
        let (mut met_since, mut layouts) = (self.now, Layouts::default());
        loop {
            self.pause(timeline::PERIOD)?;
            self.judge_explanation()?;
            let Some(metadata) = self.informed_metadata() else { return Ok(()) };
            let settings = Settings::read(&self.scenario, metadata);
            let is_early = metadata.feature_level() < FeatureLevel::BALANCING;
            let is_disturbed = self.has_passing_fault(began + patience);
            if is_early || !is_disturbed && self.may_lack_controller() {
                self.looks.entry(SETTLES).or_default().excuses(true);
                return Ok(());
            }
            let unmet = match self.layout() {
                _ if is_disturbed || self.ledger.balance.is_paused => {
                    Some(Failure::new(SETTLES, "a fault or a pause has not ended"))
                }
                Some(layout) => layout.unmet_goal(),
                None => Some(Failure::new(AVAILABLE, "the cluster has no controller")),
            };
            if unmet.is_some() {
                met_since = self.now;
            }
            // Long averages and marks follow a change for a while.
            let changed_at =
                self.balancing.timeline.changed_at().max(self.ledger.balance.shifted_at);
            layouts.note(self, changed_at + NOTICE + settings.timeout.max(2 * settings.window))?;
            let rest = if settings.pursues(Goal::LeaderLoad) { settings.cooldown } else { 0 };
            let moved_at = self.balancing.decisions.active_at();
            let is_quiet = self.now >= moved_at.max(began) + rest + REACTION;
            if is_quiet && self.now >= met_since + REACTION {
                for check in [SETTLES, REACHES, HEALS, LEADERS, VOTES] {
                    self.looks.entry(check).or_default().judge();
                }
                return Ok(());
            }
            if self.now > began + patience && (!is_quiet || unmet.is_some()) {
                if self.add_requested_space()? {
                    began = self.now;
                    continue;
                }
                if unmet.is_none() && self.layout().is_some_and(|all| all.are_moves_offline()) {
                    self.looks.entry(SETTLES).or_default().excuses(true);
                    return Ok(()); // `repair_explained` demands its remedy
                }
                let (from, to) = (began / MS, self.now / MS);
                let moving = || Failure::new(SETTLES, self.balancing.decisions.describe_last());
                let Failure { check, what, .. } = unmet.unwrap_or_else(moving);
                let what = format!("after constant load from {from} ms to {to} ms, {what}");
                return Err(Failure::new(check, what));
            }
        }
    }

    /// The names of the active faults, and whether each lasts beyond `end`.
    fn active_faults(&self, end: Nanos) -> impl Iterator<Item = (&'static str, bool)> {
        self.strikes.iter().filter(|strike| strike.hit.is_some()).map(move |strike| {
            (self.scenario.faults[strike.spec].name(), strike.at.saturating_add(strike.lasts) > end)
        })
    }

    /// Whether a fault lasts of which the steady phase cannot say what the cluster owes.
    fn has_unjudged_fault(&self, end: Nanos) -> bool {
        const JUDGED: &[&str] = &[
            "disk_slow",
            "flapping",
            "node_lost",
            "power_loss",
            "process_crash",
            "process_stop",
            "rack_down",
        ];
        self.active_faults(end).any(|(name, lasts)| lasts && !JUDGED.contains(&name))
    }

    fn has_passing_fault(&self, end: Nanos) -> bool {
        self.active_faults(end).any(|(_, lasts)| !lasts) || !self.ledger.fleet.commands.is_empty()
    }

    /// Whether the nodes that are down or flap explain a missing quorum. One of three racks does
    /// not, once the votes have had time to spread.
    fn may_lack_controller(&self) -> bool {
        let (timeline, metadata) = (&self.balancing.timeline, self.informed_metadata());
        let is_out = |id: u32| matches!(timeline.state(id), State::Down | State::Flapping);
        let Some(members) = metadata.map(Metadata::members) else { return true };
        let racks = |only_out: bool| {
            let nodes = self.members().filter(|node| !only_out || is_out(node.id));
            nodes.filter_map(|node| self.scenario.rack_of(node.id)).collect::<BTreeSet<_>>().len()
        };
        let must_survive = racks(false) >= 3 && racks(true) == 1 && timeline.was_calm_at_first();
        !must_survive && !members.is_quorum(|id| !is_out(id.node.0 as u32))
    }

    /// The audit restarts nodes and expects the same metadata, so nothing may be marked or moved.
    pub(super) fn stop_balancing(&mut self) -> Result<(), Failure> {
        // Even with the default timers, a vote may still move to another rack.
        let may_act = |metadata: &Metadata| {
            let has_racks = self.scenario.rack_of(0).is_some();
            metadata.feature_level() >= FeatureLevel::BALANCING
                && (self.checks_balance() || has_racks && !metadata.members().learners.is_empty())
        };
        if !self.informed_metadata().is_some_and(may_act) {
            return Ok(());
        }
        let (resource, value) = (Resource::broker(None), Some("off".to_owned()));
        let request = alteration(Setting { resource, key: MODE, value });
        self.query(CONVERGED, (&request, 1), |response: IncrementalAlterConfigsResponse| {
            require(only(response.responses)?.error_code)
        })?;
        self.pause(REACTION)?;
        self.await_with_space(CONVERGED, "the end of all moves", World::is_converged)
    }

    /// Waits for a state. A stall is a failure, unless a command asks for space.
    pub(super) fn await_with_space(
        &mut self,
        check: &'static str,
        what: &str,
        is_reached: fn(&World) -> bool,
    ) -> Result<(), Failure> {
        loop {
            let reached = self.run_until(PATIENCE, check, what, is_reached);
            let is_stalled = reached.as_ref().is_err_and(|failure| failure.check == check);
            if !is_stalled || !self.add_requested_space()? {
                return reached;
            }
        }
    }

    /// Whether every log keeps a quorum without these nodes and those that are away, in each
    /// replica set that it has or is to get.
    pub fn survives_loss_of(&self, lost: &[u32]) -> bool {
        let remains = |node: NodeId| {
            let id = node.0 as u32;
            let is_sound = |n: &super::Node| n.platter.is_sound() && !n.platter.may_lie();
            !lost.contains(&id)
                && !self.ledger.fleet.parked.contains(&id)
                && self.nodes.get(id as usize).is_some_and(|n| n.listening && is_sound(n))
        };
        let Some(metadata) = self.informed_metadata().filter(|m| !m.nodes().is_empty()) else {
            return false;
        };
        let keeps = |partition: &sordini_core::metadata::Partition| {
            let target = partition.destination();
            let is_intact = |node: NodeId| remains(node) && metadata.has_replica(partition, node);
            partition.members.is_quorum(|id| is_intact(id.node))
                && 2 * target.iter().filter(|node| remains(**node)).count() > target.len()
        };
        let running = self.nodes.iter().filter(|node| remains(NodeId(node.id as i32)));
        let replicas = running.flat_map(|node| node.shard.node().partitions().values());
        let mut sets = replicas.map(|replica| &replica.replicated.replica.hard().configuration);
        !self.has_unmounted_volume()
            && metadata.members().is_quorum(|id| remains(id.node))
            && metadata.topics().flat_map(|topic| &topic.partitions).all(keeps)
            && sets.all(|set| set.voters.is_empty() || set.is_quorum(|id| remains(id.node)))
    }
}

/// The layouts that the cluster has had under constant load.
#[derive(Default)]
struct Layouts(Vec<Vec<Vec<NodeId>>>);

impl Layouts {
    /// Fails if the present layout is one that the cluster has left since `from`.
    fn note(&mut self, world: &World, from: Nanos) -> Result<(), Failure> {
        let decisions = &world.balancing.decisions;
        if world.now < from || decisions.cancelled_at + REACTION > world.now {
            self.0.clear();
        }
        let layout = decisions.destinations();
        if self.0.last() == Some(&layout) {
            return Ok(());
        }
        if self.0.contains(&layout) {
            let what =
                format!("a layout recurs under constant load: {}", decisions.describe_last());
            return Err(Failure::new(SETTLES, what));
        }
        self.0.push(layout);
        Ok(())
    }
}
