//! Decides when a response may be sent: once the partitions meet all its needs.

use super::disk_tasks::Scope;
use super::partitions::Partitions;
use crate::base::{Call, Need, Needs};
use crate::partition::queue::Asker;
use crate::partition_answers::PartDone;
use crate::response::{Reply, Response};
use crate::waits::{Served, Wait, Waits};
use sordini_btree::BTreeSet;
use sordini_log::LogId;
use sordini_mutant::mutant;

impl Partitions {
    /// Takes the result of a handler: the one place where a response is sent or begins to wait.
    pub fn complete_request(&self, waits: &mut Waits, call: Call, served: Served) {
        match served {
            Served::Answer { mut answer, needs, due }
                if mutant!(R01, self.is_void(&needs), false) =>
            {
                if !answer.is_by_log() {
                    return waits.respond_deposed(call, answer);
                }
                let ended = needs.iter().filter(|need| self.has_ended(*need));
                let ended: BTreeSet<LogId> = ended.map(Need::log).collect();
                answer.depose_logs(&ended);
                let needs = needs.iter().filter(|need| !ended.contains(&need.log())).collect();
                self.complete_request(waits, call, Served::Answer { answer, needs, due });
            }
            Served::Answer { answer, needs, due } => {
                let needs = needs.into_iter().map(|need| self.durable_need(need));
                let missing: Needs = needs.filter(|need| !self.is_met(waits, *need)).collect();
                match missing.is_empty() {
                    true => waits.respond_with(call, &answer),
                    false => waits.keep_answer(call, answer, missing, due),
                }
            }
            Served::Silence => waits.respond(call.id, Reply::Silence),
            Served::Close(why) => waits.respond(call.id, Reply::Close(why)),
            Served::Later => {}
            Served::Waits(wait) => waits.keep(call.id, wait.due(), wait),
        }
    }

    /// Takes back what a response that has timed out cannot promise.
    pub(crate) fn time_out(&self, waits: &Waits, response: &mut Response, needs: &Needs) {
        if response.is_by_log() {
            let late = needs.iter().filter(|n| self.has_ended(*n) || !self.is_met(waits, *n));
            response.time_out_logs(&late.map(Need::log).collect());
        } else {
            response.time_out();
        }
    }

    /// Gives the result of a queued batch to its request, if that still waits.
    pub(super) fn complete_batch(&self, waits: &mut Waits, requester: Asker, done: PartDone) {
        let Some(Wait::Produce(produce)) = waits.get_mut(requester.id) else { return };
        if produce.fill(requester.slot, done)
            && let Some(Wait::Produce(produce)) = waits.take(requester.id)
        {
            self.complete_request(waits, produce.call(), produce.finish());
        }
    }

    /// The log of a need may have been deleted meanwhile. The response then waits for that commit.
    fn durable_need(&self, need: Need) -> Need {
        match self.contains_key(&need.log()) {
            true => need,
            false => self.at(LogId::METADATA).all_committed(),
        }
    }

    /// Whether a need is met. One from an earlier step must first pass [`Self::is_void`].
    pub fn is_met(&self, waits: &Waits, need: Need) -> bool {
        if let Need::Spread { end } = need {
            return waits.is_propagated(end, self.at(LogId::METADATA).high_watermark());
        }
        let true_now = self.get(&need.log()).is_none_or(|partition| partition.holds(need));
        mutant!(S01, true_now, true)
    }

    /// Whether any of the needs belongs to a leadership that has ended, and so can never be met.
    pub fn is_void(&self, needs: &Needs) -> bool {
        // A single node loses a log only by a committed deletion, which meets all its needs.
        self.is_clustered() && needs.iter().any(|need| self.has_ended(need))
    }

    fn has_ended(&self, need: Need) -> bool {
        need.epoch().is_some_and(|epoch| !Scope::Leadership(need.log(), epoch).is_live(self))
    }

    /// What a response needs that shows the log start offset; none if that is durable.
    pub fn log_start_need(&self, waits: &Waits, log: Option<LogId>) -> Option<Need> {
        // A node that does not lead responds with an error, which depends on no log.
        let partition = self.get(&log?).filter(|partition| partition.leads().is_some())?;
        Some(partition.started()).filter(|need| !self.is_met(waits, *need))
    }
}
