//! Election and step-down of the replicas of this node, and their leader-only state.

use super::Replicas;
use super::events::LeaderChanged;
use crate::env::{Env, TurnContext};
use crate::metadata::is_internal;
use crate::partition::leadership::Leadership;
use crate::partition_answers::PartDone;
use crate::seam::Fact;
use sordini_btree::BTreeSet;
use sordini_log::{LogId, Offset};
use sordini_raft::NodeId;

impl Replicas {
    /// A follower of a log that this node leads, in this rack, with all records up to `end`.
    pub(crate) fn follower_in(
        &self,
        env: &Env,
        log: LogId,
        rack: &str,
        end: Offset,
    ) -> Option<NodeId> {
        let followers = self.partition(log).replicated.replica.followers();
        let is_there = |node: NodeId| {
            let hello = env.peers.hello(node).filter(|_| env.peers.is_alive(node));
            hello.is_some_and(|hello| hello.rack.as_deref() == Some(rack))
        };
        let there = followers.iter().filter(|follower| is_there(follower.id.node));
        let able = there.filter(|follower| follower.ack.held >= Some(end.0));
        able.max_by_key(|follower| follower.ack.held).map(|follower| follower.id.node)
    }

    /// Begins or ends this node's leadership of a log, if its replica's role has changed.
    pub(crate) fn update_leadership(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
    ) -> Option<LeaderChanged> {
        let partition = self.partitions.get(&log)?;
        let (leads, before) = (partition.leads(), self.leading.get(&log).copied());
        if leads == before {
            return None;
        }
        let is_internal = is_internal(&partition.name);
        ctx.facts.push(Fact::Leads { log, epoch: leads.map(|epoch| epoch.0) });
        if before.is_some() {
            self.end_leadership(env, log);
        }
        match leads {
            None => {
                self.leading.remove(&log);
                // Followers would contest the election of the successor.
                if !self.is_transferring(log) {
                    self.report_resignation(env, log);
                }
            }
            Some(epoch) => {
                self.leading.insert(log, epoch);
                self.transfers.displaced.insert(log);
                self.transactional.insert(log);
                self.update_isr(env, ctx.now.mono, log);
            }
        }
        Some(LeaderChanged {
            was_leader: before.is_some(),
            is_leader: leads.is_some(),
            is_internal,
        })
    }

    /// Whether this node has stopped leading a log and has not yet acted on it.
    pub(crate) fn is_deposed(&self, log: LogId) -> bool {
        self.leading.contains_key(&log) && !self.leads(log)
    }

    /// The leader-only state of a log, if this node leads it.
    pub(crate) fn leadership_mut(&mut self, log: LogId) -> Option<&mut Leadership> {
        self.partitions.get_mut_unmarked(&log)?.leadership_mut()
    }

    /// This node no longer leads a log: fails everything that waited for that leadership.
    pub(super) fn end_leadership(&mut self, env: &mut Env, log: LogId) {
        env.waits.deposed(log);
        if log == LogId::METADATA {
            env.waits.end_propagation();
        }
        self.fail_queue(env, log, &PartDone::NotLeader);
        env.waits.retry_stalled();
        self.abandon_stalled_reads(env);
    }

    /// The open transactions in the logs that this node leads. Drops inquiries about any others.
    pub(crate) fn open_transactions(&mut self) -> Vec<(LogId, i64)> {
        let mut open = Vec::new();
        self.transactional.retain(|log| {
            let Some(partition) = self.partitions.get_mut_unmarked(log) else { return false };
            let ids: BTreeSet<i64> = partition.transactions.open().collect();
            let Some(led) = partition.leadership_mut() else { return false };
            led.inquiries.retain(|id, _| ids.contains(id));
            open.extend(ids.iter().map(|id| (*log, *id)));
            !ids.is_empty()
        });
        debug_assert_eq!(open.len(), {
            let led = self.partitions.values().filter(|partition| partition.leadership().is_some());
            led.map(|partition| partition.transactions.open().count()).sum::<usize>()
        });
        open
    }
}
