//! Answers operators: the status, the history, and plans for this cluster or a changed one.
//!
//! An explanation is a [`Round`] like the controller's own, so it shows what would happen.

use super::View;
use super::marks::{Verdict, Verdicts};
use super::round::Round;
use super::text::{self, duration};
use crate::base::balance::{BalanceReply, BalanceRequest, BalanceStatus, Blocked, Goal, Mark};
use crate::base::balance::{Mode, Move, NodeLoad, NodeMark, Obstacle, Plan, WhatIf};
use crate::context::Local;
use crate::controller::Controller;
use crate::metadata::placement::goals::{Disk, Load, Node, Outcome, State, Step};
use crate::metadata::{FeatureLevel, NodeId, PartitionId};
use crate::peers::Peers;
use crate::replicas::Replicas;
use sordini_btree::BTreeMap;
use sordini_log::{Mono, Now};

/// So many plans are made or kept at a time, each for at most so long, ms.
const JOBS_MAX: usize = 4;
const JOB_MS: u64 = 120_000;

/// A plan that an operator waits for.
#[derive(Clone, Debug)]
struct Job {
    what_if: WhatIf,
    asked_at: Mono,
    /// None until the reports are complete, and once the plan is.
    round: Option<Round>,
    plan: Option<Plan>,
}

/// By number.
#[derive(Clone, Debug, Default)]
pub(super) struct Jobs {
    all: BTreeMap<u64, Job>,
    last: u64,
}

impl Jobs {
    pub fn has_any(&self) -> bool {
        !self.all.is_empty()
    }
}

fn ids(nodes: &[NodeId]) -> Vec<i32> {
    nodes.iter().map(|node| node.0).collect()
}

impl View<'_> {
    fn topic_name(&self, (topic, _): PartitionId) -> String {
        self.metadata.topic_by_id(topic).map_or_else(|| topic.to_string(), |t| t.name.to_string())
    }

    /// Whether all nodes understand a request to offload segments.
    pub(super) fn can_offload(&self) -> bool {
        self.replicas.metadata.feature_level() >= FeatureLevel::OFFLOAD
    }

    /// What spares a partition the unclean election, if `node` has one of its two replicas.
    fn pair_remedy(&self, place: PartitionId, node: NodeId) -> Option<String> {
        let (metadata, id) = (&self.metadata, node.0);
        let partition = metadata.partition_at(place)?;
        let survivor = partition.members.survivor(|voter| voter.node == node)?.node;
        let shrinks = partition.target[..] == [survivor];
        let applies = metadata.feature_level() >= FeatureLevel::PAIR_REPAIR
            && (shrinks || !metadata.balance().is_lost(node))
            && metadata.has_replica(partition, survivor)
            && self.balancer.watch.of(survivor).is_up;
        let mut text = format!(
            ". A partition with two replicas needs neither: it is copied from the survivor once \
             node {id} is replaced as lost"
        );
        if metadata.is_leaving(node) {
            text += &format!(", which needs `sordini cluster decommission {id} --cancel`");
        }
        if shrinks {
            text += ". Cancel its reassignment first";
        }
        applies.then_some(text)
    }

    /// What the verdicts and a plan say is unmet.
    pub(super) fn blocked(
        &self,
        verdicts: &Verdicts,
        round: &Round,
        outcome: &Outcome,
    ) -> Vec<Blocked> {
        let entry = |goal, obstacle, node: Option<NodeId>| Blocked {
            goal,
            obstacle,
            node: node.map(|node| node.0),
            partition: String::new(),
            count: 1,
            detail: match node.filter(|node| self.replicas.health.awaiting_chunks.contains(node)) {
                _ if let Some(node) = node
                    && obstacle == Obstacle::Stalled
                    && self.balancer.watch.of(node).is_hung =>
                {
                    text::copy_hangs(node)
                }
                Some(node) if obstacle == Obstacle::Lagging => text::awaits_chunks(node),
                Some(node) if obstacle == Obstacle::Stalled => text::copy_awaits_chunks(node),
                _ => match self.replicas.health.keeping_removed.first() {
                    Some(keeping) if (goal, obstacle) == (Goal::Replication, Obstacle::NoNode) => {
                        text::closed_for_chunks(*keeping)
                    }
                    _ => text::obstacle(&self.config, goal, obstacle, node),
                },
            },
        };
        let mut all = Vec::new();
        for (node, verdict) in verdicts.iter() {
            match (verdict.brake, self.countdown(*node, verdict)) {
                (Some((goal, obstacle)), _) => all.push(entry(goal, obstacle, Some(*node))),
                (None, None) => {}
                _ if self.config.lost_after_ms().is_none() => {
                    all.push(entry(Goal::Replication, Obstacle::Disabled, Some(*node)));
                }
                (None, Some((state, left_ms))) => {
                    let left = duration(left_ms);
                    let detail = format!("node {} is {state}, and is lost in {left}", node.0);
                    let waiting = entry(Goal::Replication, Obstacle::Waiting, Some(*node));
                    all.push(Blocked { detail, ..waiting });
                }
            }
        }
        for ((goal, obstacle, node), (first, count)) in outcome.blocked.iter() {
            let place = first.map(|p| round.places[p]);
            let partition = place.map(|place| format!("{}-{}", self.topic_name(place), place.1));
            let (partition, count) = (partition.unwrap_or_default(), *count);
            let mut one = Blocked { partition, count, ..entry(*goal, *obstacle, *node) };
            if *obstacle == Obstacle::NoSpace && self.can_offload() && !outcome.offload.is_empty() {
                one.detail += ". Meanwhile, uploaded segments leave the disks early";
            }
            if let (Obstacle::NoLeader, Some(place), Some(node)) = (*obstacle, place, *node) {
                one.detail += &self.pair_remedy(place, node).unwrap_or_default();
            }
            if let (Obstacle::Lagging | Obstacle::Stalled, Some(place)) = (*obstacle, place)
                && let Some(leader) = self.leader_awaiting_chunks(place)
                && Some(leader) != *node
            {
                one.detail += &text::leader_awaits_chunks(leader);
            }
            all.push(one);
        }
        all.sort_by_key(|one| (one.goal, one.obstacle));
        all
    }

    /// Such a leader ignores the followers that have offloaded the records.
    fn leader_awaiting_chunks(&self, place: PartitionId) -> Option<NodeId> {
        let (leader, _) = self.replicas.leader_of(self.metadata.partition_at(place)?.log)?;
        self.replicas.health.awaiting_chunks.contains(&leader).then_some(leader)
    }

    fn node_marks(&self, node: NodeId, verdict: &Verdict) -> Vec<NodeMark> {
        let (stored, mut all) = (self.stored(node), Vec::new());
        let mut add =
            |mark, is_in_effect, detail| all.push(NodeMark { mark, is_in_effect, detail });
        if verdict.marks.is_lost {
            add(Mark::Lost, stored.is_lost, format!("it {}", self.loss(node, verdict)));
        } else if let Some(ms) = verdict.down_ms {
            let detail = format!("it has been unreachable for {}", duration(ms));
            add(Mark::Unreachable, stored.unreachable_since_ms.is_some(), detail);
        }
        let symptom = verdict.symptom.as_ref();
        match (stored.trouble, symptom) {
            (Some(mark), Some(symptom)) => add(mark, true, symptom.detail.clone()),
            (Some(mark), None) => {
                let left = duration(stored.until_ms.saturating_sub(self.now.wall.0).max(0) as u64);
                add(mark, true, format!("it shows no symptom now, and may lead again in {left}"));
            }
            (None, Some(symptom)) if symptom.is_lasting => {
                add(symptom.mark, false, symptom.detail.clone())
            }
            (None, _) => {}
        }
        if verdict.marks.is_draining {
            let since = duration(self.age_ms(stored.since_ms));
            add(Mark::Draining, stored.is_draining, format!("it has been marked for {since}"));
        }
        if self.metadata.is_demoted_by_hand(node) {
            add(Mark::Demoted, true, "an operator has demoted it".to_owned());
        }
        all
    }

    fn node_load(&self, verdicts: &Verdicts, node: &Node, load: Load) -> NodeLoad {
        let report = self.balancer.term.reports.of(node.id).filter(|_| node.disk.is_some());
        // The planner has the traffic that a node would get if it were up.
        let rate = |planned: u64| if node.is_up { planned } else { 0 };
        NodeLoad {
            node: node.id.0,
            rack: node.rack.clone().unwrap_or_default(),
            is_up: node.is_up,
            is_voter: self.metadata.members().voters.iter().any(|id| id.node == node.id),
            has_report: node.disk.is_some(),
            marks: verdicts.get(&node.id).map_or_else(Vec::new, |v| self.node_marks(node.id, v)),
            disk_bytes: node.disk.and_then(|disk| disk.size).unwrap_or(0),
            used_bytes: load.used_bytes,
            stored_bytes: load.stored_bytes,
            replicas: load.replicas,
            leaders: load.leaders,
            leader_rate: rate(load.leader_rate),
            request_rate: rate(load.request_rate) / 1000,
            write_rate: rate(load.write_rate),
            sync_us: report.map_or(0, |report| report.syncs.value()),
            paused_percent: report.map_or(0, |report| report.pauses.value()),
        }
    }

    fn status(&self) -> BalanceStatus {
        let (verdicts, moves) = (self.verdicts(), &self.balancer.term.moves);
        let (nodes, changing) = (self.nodes(&verdicts), self.metadata.changing_partitions());
        BalanceStatus {
            controller: self.local.me().0,
            mode: self.config.mode,
            is_paused: self.config.is_paused,
            disk_max_percent: self.config.disk_max_percent,
            nodes: nodes.iter().map(|n| self.node_load(&verdicts, n, moves.load(n.id))).collect(),
            running: (changing.running.len() + changing.queued.len()) as u64,
            planned: moves.planned() as u64,
            blocked: moves.blocked.clone(),
            moves_begun: self.balancer.moves_begun.iter().map(|(why, n)| (*why, *n)).collect(),
            bytes_begun: self.balancer.bytes_begun,
        }
    }

    fn check(&self, what_if: &WhatIf) -> Result<(), String> {
        let nodes = self.metadata.nodes();
        if let Some(node) = what_if.without.iter().find(|id| !nodes.contains_key(&NodeId(**id))) {
            return Err(format!("node {node} does not belong to the cluster"));
        }
        match what_if.add.len() > WhatIf::ADDED_MAX {
            true => Err(format!("at most {} nodes can be added at a time", WhatIf::ADDED_MAX)),
            false => Ok(()),
        }
    }

    fn last_goal_of(&self, what_if: &WhatIf) -> Option<Goal> {
        if what_if.by_count {
            return Some(Goal::Leaders);
        }
        let plans_all =
            what_if.all_goals || !what_if.add.is_empty() || self.config.mode == Mode::Off;
        if plans_all { Some(Goal::ReplicaLoad) } else { self.last_goal() }
    }

    /// The round for a question.
    fn round(&self, what_if: &WhatIf) -> Round {
        let mut nodes = self.nodes(&self.verdicts());
        for node in nodes.iter_mut().filter(|node| what_if.without.contains(&node.id.0)) {
            node.state = State::Leaving;
        }
        let mut sizes: Vec<u64> = nodes.iter().filter_map(|node| node.disk?.size).collect();
        sizes.sort_unstable();
        let size = sizes.get(sizes.len() / 2).copied();
        for rack in &what_if.add {
            let Some(id) = nodes.last().and_then(|last| last.id.0.checked_add(1)) else { break };
            let staying =
                || nodes.iter().filter(|n| !matches!(n.state, State::Leaving | State::Lost));
            let members =
                |rack: &&String| staying().filter(|n| n.rack.as_ref() == Some(*rack)).count();
            let smallest = nodes.iter().filter_map(|node| node.rack.as_ref()).min_by_key(members);
            let rack = Some(rack).filter(|rack| !rack.is_empty()).or(smallest).cloned();
            nodes.push(Node {
                id: NodeId(id),
                rack,
                is_up: true,
                may_lead: true,
                is_steady: true,
                disk: Some(Disk::new(size, size.unwrap_or(u64::MAX), 0)),
                ..Node::default()
            });
        }
        let momentum = self.balancer.term.moves.momentum.clone();
        let is_what_if = !what_if.without.is_empty() || !what_if.add.is_empty();
        Round::new(self, nodes, self.last_goal_of(what_if), what_if.by_count, momentum)
            .explaining(is_what_if)
    }

    fn running(&self, round: &Round) -> Vec<Move> {
        let changing = self.metadata.changing_partitions();
        let describe = |place: &PartitionId| {
            let partition = self.metadata.partition_at(*place).filter(|p| !p.target.is_empty())?;
            let lacking = round.sizes.measure(self.metadata, partition, None).lacking;
            let copies = lacking.iter().filter(|(node, _)| !partition.replicas.contains(node));
            let (bytes, topic) = (copies.map(|(_, bytes)| bytes).sum(), self.topic_name(*place));
            let reason = self.metadata.balance().reason(partition.log);
            let mut history = self.metadata.balance().history().filter_map(|e| e.moved.as_ref());
            let noted = history.rfind(|one| one.partition == place.1 && one.topic == topic);
            let detail = noted.filter(|one| one.reason == reason).map(|one| one.detail.clone());
            let is_stalled = round.stalled.contains(place);
            Some(Move {
                topic,
                partition: place.1,
                from: ids(&partition.replicas),
                to: ids(&partition.target),
                reason,
                bytes,
                duration_ms: if is_stalled { 0 } else { self.config.copy_ms(bytes) },
                detail: detail.unwrap_or_else(|| reason.name().replace('_', " ")),
                is_blocked: is_stalled || self.sender(partition).is_none(),
            })
        };
        let all = changing.running.values().chain(changing.queued.values());
        all.take(Plan::MOVES_MAX).filter_map(describe).collect()
    }

    fn plan(&self, what_if: &WhatIf, round: &Round, outcome: &Outcome) -> Plan {
        let (config, verdicts) = (&self.config, self.verdicts());
        let bytes = |step: &Step| {
            step.bytes * step.to.iter().filter(|node| !step.from.contains(node)).count() as u64
        };
        let describe = |step: &Step| Move {
            topic: self.topic_name(round.places[step.partition]),
            partition: round.places[step.partition].1,
            from: ids(&step.from),
            to: ids(&step.to),
            reason: step.reason,
            bytes: bytes(step),
            duration_ms: config.copy_ms(bytes(step)),
            detail: text::cause(step.reason, step.cause),
            is_blocked: false,
        };
        let loads = |loads: &[Load]| {
            let all = round.nodes.iter().zip(loads);
            all.map(|(node, load)| self.node_load(&verdicts, node, *load)).collect()
        };
        let is_real = what_if.without.is_empty() && what_if.add.is_empty() && !what_if.by_count;
        let moves_max = if what_if.is_long { Plan::LONG_MOVES_MAX } else { Plan::MOVES_MAX };
        let is_pursued = self.last_goal_of(what_if).is_some_and(|goal| config.pursues(goal));
        Plan {
            mode: config.mode,
            is_paused: config.is_paused,
            is_executed: is_real && is_pursued && !config.is_paused,
            running: self.running(round),
            moves: outcome.steps.iter().take(moves_max).map(describe).collect(),
            omitted: outcome.steps.len().saturating_sub(moves_max) as u64,
            bytes: outcome.steps.iter().map(bytes).sum(),
            blocked: self.blocked(&verdicts, round, outcome),
            vote: self.next_vote().map(|(from, to)| (from.0, to.0)),
            before: loads(&outcome.before),
            after: loads(&outcome.after),
            is_long: what_if.is_long,
        }
    }

    /// Does one slice of a job. Returns whether it could work.
    fn advance(&self, job: &mut Job) -> bool {
        if job.round.is_none() && !self.balancer.term.reports.is_complete(self.now.mono) {
            return false;
        }
        let round = job.round.get_or_insert_with(|| self.round(&job.what_if));
        if let Some(outcome) = round.advance(self) {
            job.plan = Some(self.plan(&job.what_if, round, &outcome));
            job.round = None;
        }
        true
    }
}

impl Controller {
    /// The balancer's state. The caller has checked [`Controller::is_balancing`].
    pub(crate) fn balance_status(
        &self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        now: Now,
    ) -> BalanceStatus {
        self.view(replicas, local, peers, now).status()
    }

    /// A whole plan in one call, however long that takes.
    pub(crate) fn explain_at_once(
        &self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        now: Now,
        what_if: &WhatIf,
    ) -> Option<Plan> {
        let view = self.view(replicas, local, peers, now);
        view.check(what_if).ok()?;
        let mut round = view.round(what_if);
        let outcome = std::iter::repeat_with(|| round.advance(&view)).flatten().next()?;
        Some(view.plan(what_if, &round, &outcome))
    }

    /// Does one slice of the oldest job that needs one. Returns whether there was any.
    pub(super) fn advance_jobs(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        now: Now,
    ) -> bool {
        let mut jobs = std::mem::take(&mut self.balancer.term.jobs.all);
        jobs.retain(|_, job| now.mono.ms_since(job.asked_at) < JOB_MS);
        let next = jobs.values_mut().find(|job| job.plan.is_none());
        let has_worked =
            next.is_some_and(|job| self.view(replicas, local, peers, now).advance(job));
        self.balancer.term.jobs.all = jobs;
        has_worked
    }

    /// Answers an operator on the controller.
    ///
    /// # Errors
    /// The cause and the remedy, if the question is not valid.
    pub(crate) fn answer_balance(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        now: Now,
        request: BalanceRequest,
    ) -> Result<BalanceReply, String> {
        let view = self.view(replicas, local, peers, now);
        let number = match request {
            BalanceRequest::Status => return Ok(BalanceReply::Status(view.status())),
            BalanceRequest::History => {
                let history = self.proposed.balance().history().cloned();
                return Ok(BalanceReply::History(history.collect()));
            }
            BalanceRequest::Poll { job } => job,
            BalanceRequest::Explain(what_if) => {
                view.check(&what_if)?;
                let mut job = Job { what_if, asked_at: now.mono, round: None, plan: None };
                view.advance(&mut job);
                if let Some(plan) = job.plan.take() {
                    return Ok(BalanceReply::Plan(plan));
                }
                let jobs = &mut self.balancer.term.jobs;
                // From the clock, so that the number of another controller's job is unknown here.
                jobs.last = (jobs.last + 1).max(now.wall.0.max(0) as u64);
                if jobs.all.len() == JOBS_MAX {
                    jobs.all.pop_first();
                }
                jobs.all.insert(jobs.last, job);
                jobs.last
            }
        };
        let jobs = &mut self.balancer.term.jobs.all;
        let job = jobs.get_mut(&number).ok_or(
            "the plan is gone: the controller has changed, or others were asked for. Ask again",
        )?;
        let (done, total) = job.round.as_ref().map_or((0, 0), Round::progress);
        let Some(plan) = job.plan.take() else {
            return Ok(BalanceReply::Working { job: number, done, total });
        };
        jobs.remove(&number);
        Ok(BalanceReply::Plan(plan))
    }
}
