//! Decides when a response may be sent: once all its needs are met.

use super::Replicas;
use crate::base::{Call, Need, Needs};
use crate::env::Env;
use crate::response::Reply;
use crate::waits::Served;
use sordini_log::LogId;
use sordini_mutant::mutant;

impl Replicas {
    /// Takes the result of a handler: the one place where a response is sent or begins to wait.
    pub(crate) fn complete_request(&self, env: &mut Env, call: Call, served: Served) {
        match served {
            Served::Answer { answer, needs, .. }
                if mutant!(R01, self.is_void(env, &needs), false) =>
            {
                env.waits.respond_deposed(call, answer);
            }
            Served::Answer { answer, needs, due } => {
                let needs = needs.into_iter().map(|need| self.durable_need(need));
                let missing: Needs = needs.filter(|need| !self.is_met(env, *need)).collect();
                match missing.is_empty() {
                    true => env.waits.respond_with(call, &answer),
                    false => env.waits.keep_answer(call, answer, missing, due),
                }
            }
            Served::Silence => env.waits.respond(call.id, Reply::Silence),
            Served::Close(why) => env.waits.respond(call.id, Reply::Close(why)),
            Served::Waits(wait) => env.waits.keep(call.id, wait.due(), wait),
        }
    }

    /// The log of a need may have been deleted meanwhile. The response then waits for that commit.
    fn durable_need(&self, need: Need) -> Need {
        match self.partitions.contains_key(&need.log()) {
            true => need,
            false => self.partition(LogId::METADATA).all_committed(),
        }
    }

    /// Whether a need is met. One from an earlier step must first pass [`Self::is_void`].
    pub(crate) fn is_met(&self, env: &Env, need: Need) -> bool {
        if let Need::Spread { end } = need {
            return env.waits.is_propagated(end, self.partition(LogId::METADATA).high_watermark());
        }
        let true_now =
            self.partitions.get(&need.log()).is_none_or(|partition| partition.holds(need));
        mutant!(S01, true_now, true)
    }

    /// What a response needs that shows the log start offset; none if that is durable.
    pub(crate) fn log_start_need(&self, env: &Env, log: Option<LogId>) -> Option<Need> {
        // Elsewhere it is said that this node does not lead, which is true at once.
        let partition =
            self.partitions.get(&log?).filter(|partition| partition.leads().is_some())?;
        Some(partition.started()).filter(|need| !self.is_met(env, *need))
    }
}
