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
            Cap::Producers => {
                ("max.producer.states", "producers", "Lower producer.id.expiration.ms")
            }
        };
        ctx.facts.push(Fact::Warning(format!(
            "{key} is reached: new {what} get POLICY_VIOLATION. {remedy}, or raise the cap"
        )));
    }
}
