//! Rate-limited warnings about the caps of [`crate::caps`].

use super::TurnContext;
use crate::seam::Fact;
use sordini_log::Mono;

/// Pause between two warnings about one cap, ms.
const WARN_MS: u64 = 60_000;

/// A cap that refuses requests.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cap {
    Groups,
    Transactions,
    Producers,
    Shares,
}

/// Limits the rate of the warnings about one cap.
#[derive(Clone, Debug, Default)]
pub(crate) struct CapWarning {
    next_at: Mono,
}

impl CapWarning {
    /// Warns, at a limited rate, if a cap has refused a request.
    pub fn report(&mut self, ctx: &mut TurnContext<'_>, cap: Cap, has_refused: bool) {
        if !has_refused || ctx.now.mono < self.next_at {
            return;
        }
        self.next_at = ctx.now.mono.after_ms(WARN_MS);
        let (key, what, remedy) = match cap {
            Cap::Groups => {
                ("max.group.state.bytes", "groups, members and offsets", "Delete unused groups")
            }
            Cap::Transactions => (
                "max.transaction.state.bytes",
                "transactional ids",
                "Lower transactional.id.expiration.ms",
            ),
            Cap::Shares => (
                "max.share.state.bytes",
                "share sessions and records",
                "Lower share.partition.max.record.locks",
            ),
            Cap::Producers => {
                ("max.producer.states", "producers", "Lower producer.id.expiration.ms")
            }
        };
        let fate = if matches!(cap, Cap::Shares) { "must wait" } else { "get POLICY_VIOLATION" };
        ctx.facts.push(Fact::Warning(format!(
            "{key} is reached: new {what} {fate}. {remedy}, or raise the cap"
        )));
    }
}
