//! Transactions that are open in a partition of a cluster and may never get their marker.
//!
//! A partition knows only the producer id, so its leader asks all nodes. A coordinator responds
//! once it is loaded, its state is committed and its leadership is confirmed. Time decides only
//! when to ask: without a decision the transaction stays open, and the operator is told.

use super::transactions::TRANSACTION_TOPIC;
use super::{Node, Stage, TurnContext};
use crate::base::Needs;
use crate::partition::Partition;
use crate::partition::leadership::Inquiry;
use crate::peers::frame::{Frame, Query};
use crate::seam::Fact;
use crate::txn::Producer;
use crate::txn::outcomes::{Outcome, Question};
use sordini_log::{LogId, Mono};
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_wire::primitive::Str;
use std::collections::BTreeSet;

/// Interval between checks of a transaction that its coordinator has verified, ms.
const RECHECK_MS: u64 = 10_000;

/// False for the planted bugs whose effects these checks would repair.
fn is_enabled() -> bool {
    mutant!(R02, true, false)
        && mutant!(R03, true, false)
        && mutant!(R10, true, false)
        && mutant!(R14, true, false)
        && mutant!(R15, true, false)
}

/// The producer of an open transaction, with the epoch of its batches.
fn writer(partition: &Partition, id: i64) -> Option<Producer> {
    let seen = partition.producers.seen(id).filter(|_| partition.transactions.is_open(id))?;
    Some(Producer { id, epoch: seen.epoch })
}

impl Node {
    /// The producer of an open transaction that began under an earlier leader, and that no
    /// coordinator has verified for this one.
    pub(super) fn inherited_transaction(&self, log: LogId, producer_id: i64) -> Option<Producer> {
        let partition =
            self.partitions.get(&log).filter(|_| self.is_clustered() && is_enabled())?;
        let joined = &partition.leadership()?.joined;
        writer(partition, producer_id).filter(|writer| !joined.has(*writer))
    }

    /// Asks about the open transactions that are due.
    pub(super) fn orphans_tick(&mut self, ctx: &mut TurnContext<'_>) {
        if self.stage != Stage::Serving || !is_enabled() {
            return;
        }
        let mut open = Vec::new();
        for (log, partition) in &mut self.partitions {
            let ids: BTreeSet<i64> = partition.transactions.open().collect();
            if let Some(led) = partition.leadership_mut() {
                led.inquiries.retain(|id, _| ids.contains(id));
                open.extend(ids.into_iter().map(|id| (*log, id)));
            }
        }
        let now = ctx.now.mono;
        for (log, id) in open {
            if self.inquiry(now, log, id).is_some_and(|inquiry| inquiry.due <= now) {
                self.request_outcome(ctx, log, id);
            }
        }
    }

    /// The inquiry about a producer's open transaction, which is created if there is none.
    fn inquiry(&mut self, now: Mono, log: LogId, id: i64) -> Option<&mut Inquiry> {
        let is_inherited = self.inherited_transaction(log, id).is_some();
        let partition = self.partitions.get_mut(&log)?;
        let first = partition.transactions.first_of(id)?;
        let inquiries = &mut partition.leadership_mut()?.inquiries;
        if inquiries.get(&id).is_none_or(|inquiry| inquiry.first != first) {
            let due = if is_inherited { now } else { now.after_ms(RECHECK_MS) };
            let (number, denied) = (self.post.next_number(), BTreeSet::new());
            inquiries.insert(id, Inquiry { first, number, due, denied, is_reported: false });
        }
        inquiries.get_mut(&id)
    }

    /// Asks all coordinators about a producer's open transaction.
    pub(super) fn request_outcome(&mut self, ctx: &mut TurnContext<'_>, log: LogId, id: i64) {
        let Some(number) = self.inquiry(ctx.now.mono, log, id).map(|i| i.number) else { return };
        let partition = self.partition(log);
        let Some(producer) = writer(partition, id) else { return };
        let place = (Str::from(&*partition.name), partition.index);
        let question = Question { producer, place, number };
        self.peers.say_all(&Frame::Query(Query::OutcomeRequest(question.clone())));
        self.outcome_requested(self.me(), question);
    }

    /// Responds for all loaded coordinators of this node.
    pub(super) fn outcome_requested(&mut self, from: NodeId, question: Question) {
        let mut loaded = self.transactions.all.loaded();
        let all: Vec<LogId> = loaded.clone().map(|(log, _)| log).collect();
        let found = loaded.find_map(|(log, coordinator)| {
            Some((coordinator.outcome(&question, self.partition(log).epoch().wire())?, vec![log]))
        });
        drop(loaded);
        let (outcome, logs) = found.unwrap_or_else(|| {
            (Outcome::NotHere(all.iter().map(|log| self.partition(*log).index).collect()), all)
        });
        let mut needs = Needs::none();
        for log in logs {
            needs.add([self.partition(log).all_committed()]);
            needs.add(self.still_leads(log));
        }
        self.post.respond(needs, from, Query::OutcomeResponse(question, outcome));
    }

    /// Applies a response, if the transaction that it is about is still open under this leader.
    pub(super) fn outcome_received(
        &mut self,
        ctx: &mut TurnContext<'_>,
        question: &Question,
        outcome: Outcome,
    ) {
        let Question { producer, place: place @ (topic, index), number } = question;
        let coordinators = self.metadata.topic(TRANSACTION_TOPIC).map(|t| t.partitions.len());
        let Some(log) = self.log_at(place) else { return };
        let inquiry = self.inquiry(ctx.now.mono, log, producer.id);
        let Some(inquiry) = inquiry.filter(|inquiry| inquiry.number == *number) else { return };
        let (first, later) = (inquiry.first, ctx.now.mono.after_ms(RECHECK_MS));
        let what = format!(
            "{topic}-{index}: the transaction of producer {} at offset {first}",
            producer.id
        );
        let cause = match outcome {
            Outcome::Ongoing => {
                inquiry.due = later;
                return;
            }
            Outcome::Decided { end, is_complete } => {
                if end.place != *place || !end.marker.can_end(*producer) {
                    return;
                }
                let how = if end.marker.commits { "committed" } else { "aborted" };
                self.write_marker(ctx, log, end);
                if is_complete && !self.partition(log).transactions.is_open(producer.id) {
                    ctx.facts.push(Fact::Warning(format!(
                        "{what} had no marker; it is now {how}, as its coordinator had decided"
                    )));
                }
                return;
            }
            Outcome::Forgotten(id) => format!("the coordinator of {id} no longer has the decision"),
            Outcome::NotHere(indexes) => {
                inquiry.denied.extend(indexes);
                if inquiry.denied.len() < coordinators.unwrap_or(0) {
                    return;
                }
                "no coordinator knows the producer".to_owned()
            }
        };
        inquiry.due = later;
        if !std::mem::replace(&mut inquiry.is_reported, true) {
            ctx.facts.push(Fact::Warning(format!(
                "{what} is hanging and its outcome is unknown: {cause}. read_committed consumers \
                 stop there. To abort it, run kafka-transactions.sh abort --topic {topic} \
                 --partition {index} --start-offset {first}"
            )));
        }
    }
}
