//! Transactions that are open in a partition of a cluster and may never get their marker.
//!
//! A partition knows only the producer id, so its leader asks all nodes. A coordinator responds
//! once it is loaded, its state is committed and its leadership is confirmed. Time decides only
//! when to ask: without a decision the transaction stays open, and the operator is told.

use super::Coordinators;
use crate::base::Needs;
use crate::base::mirror::COPIED_PRODUCER;
use crate::context::{Context, Local, Stage, TurnContext};
use crate::metadata::internal::TRANSACTION_TOPIC;
use crate::partition::Partition;
use crate::partition::leadership::Inquiry;
use crate::peers::Peers;
use crate::peers::frame::{Frame, Query};
use crate::replicas::Replicas;
use crate::seam::Fact;
use crate::txn::Producer;
use crate::txn::outcomes::{Outcome, Question};
use sordini_btree::BTreeSet;
use sordini_log::{LogId, Mono};
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_wire::primitive::Str;

/// Interval between checks of a transaction that its coordinator has verified, ms.
const RECHECK_MS: u64 = 10_000;

/// False for the planted bugs whose effects these checks would repair.
#[allow(clippy::nonminimal_bool, clippy::eq_op)] // constant without planted bugs
fn is_enabled() -> bool {
    mutant!(R02, true, false)
        && mutant!(R03, true, false)
        && mutant!(R10, true, false)
        && mutant!(R14, true, false)
        && mutant!(R15, true, false)
        && mutant!(R17, true, false)
}

/// The producer of an open transaction, with the epoch of its batches.
fn writer(partition: &Partition, id: i64) -> Option<Producer> {
    let seen = partition.producers.seen(id).filter(|_| partition.transactions.is_open(id))?;
    Some(Producer { id, epoch: seen.epoch })
}

impl Coordinators {
    /// The producer of an open transaction that began under an earlier leader, and that no
    /// coordinator has verified for this one.
    pub(super) fn inherited_transaction(
        &self,
        replicas: &Replicas,
        local: &Local,
        log: LogId,
        producer_id: i64,
    ) -> Option<Producer> {
        let partition =
            replicas.partitions.get(&log).filter(|_| local.is_clustered() && is_enabled())?;
        let joined = &partition.leadership()?.joined;
        writer(partition, producer_id).filter(|writer| !joined.has(*writer))
    }

    /// Asks about the open transactions that are due.
    pub(crate) fn orphans_tick(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
    ) {
        if local.stage != Stage::Serving || !is_enabled() {
            return;
        }
        let now = ctx.now.mono;
        for (log, id) in replicas.partitions.open_transactions() {
            if id >= COPIED_PRODUCER {
                mutant!(W02, (), replicas.abort_mirrored(local, ctx.now, log));
                replicas.abort_after_cutover(local, ctx.now, log);
                continue;
            }
            if self.inquiry(replicas, local, now, log, id).is_some_and(|inquiry| inquiry.due <= now)
            {
                self.request_outcome(replicas, local, peers, ctx, log, id);
            }
        }
    }

    /// The inquiry about a producer's open transaction, which is created if there is none.
    fn inquiry<'r>(
        &mut self,
        replicas: &'r mut Replicas,
        local: &Local,
        now: Mono,
        log: LogId,
        id: i64,
    ) -> Option<&'r mut Inquiry> {
        let is_inherited = self.inherited_transaction(replicas, local, log, id).is_some();
        let first = replicas.partitions.get(&log)?.transactions.first_of(id)?;
        let inquiries = &mut replicas.partitions.leadership_mut(log)?.inquiries;
        if inquiries.get(&id).is_none_or(|inquiry| inquiry.first != first) {
            let due = if is_inherited { now } else { now.after_ms(RECHECK_MS) };
            let (number, denied) = (self.barriers.next_number(), BTreeSet::new());
            inquiries.insert(id, Inquiry { first, number, due, denied, is_reported: false });
        }
        inquiries.get_mut(&id)
    }

    /// Asks all coordinators about a producer's open transaction.
    pub(super) fn request_outcome(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        id: i64,
    ) {
        let Some(number) = self.inquiry(replicas, local, ctx.now.mono, log, id).map(|i| i.number)
        else {
            return;
        };
        let partition = replicas.partition(log);
        let Some(producer) = writer(partition, id) else { return };
        let place = (Str::from(&*partition.name), partition.index);
        let question = Question { producer, place, number };
        peers.say_all(&Frame::Query(Query::OutcomeRequest(question.clone())));
        self.on_outcome_request(replicas, peers, local.me(), question);
    }

    /// Responds for all loaded coordinators of this node.
    pub(super) fn on_outcome_request(
        &mut self,
        replicas: &mut Replicas,
        peers: &mut Peers,
        from: NodeId,
        question: Question,
    ) {
        let mut loaded = self.transactions.runtime.loaded();
        let all: Vec<LogId> = loaded.clone().map(|(log, _)| log).collect();
        let found = loaded.find_map(|(log, coordinator)| {
            Some((
                coordinator.outcome(&question, replicas.partition(log).epoch().wire())?,
                vec![log],
            ))
        });
        drop(loaded);
        let (outcome, logs) = found.unwrap_or_else(|| {
            (Outcome::NotHere(all.iter().map(|log| replicas.partition(*log).index).collect()), all)
        });
        let mut needs = Needs::none();
        for log in logs {
            needs.add([replicas.partition(log).all_committed()]);
            needs.add(replicas.confirm_leadership(peers, log));
        }
        self.messages.respond(needs, from, Query::OutcomeResponse(question, outcome));
    }

    /// Applies a response, if the transaction that it is about is still open under this leader.
    pub(super) fn on_outcome(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        question: &Question,
        outcome: Outcome,
    ) {
        let Question { producer, place: place @ (topic, index), number } = question;
        let coordinators = replicas.metadata.topic(TRANSACTION_TOPIC).map(|t| t.partitions.len());
        let Some(log) = replicas.metadata.log_at(place) else { return };
        let inquiry = self.inquiry(replicas, cx.local, cx.now(), log, producer.id);
        let Some(inquiry) = inquiry.filter(|inquiry| inquiry.number == *number) else { return };
        let (first, later) = (inquiry.first, cx.now().after_ms(RECHECK_MS));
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
                self.write_marker(replicas, cx, log, end);
                if is_complete && !replicas.partition(log).transactions.is_open(producer.id) {
                    cx.turn.facts.push(Fact::Warning(format!(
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
            cx.turn.facts.push(Fact::Warning(format!(
                "{what} is hanging and its outcome is unknown: {cause}. read_committed consumers \
                 stop there. To abort it, run sordini transaction abort --topic {topic} \
                 --partition {index} --start-offset {first}"
            )));
        }
    }
}
