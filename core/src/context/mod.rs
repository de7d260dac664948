//! What the node lends to its components: its configuration, and the context of a step.
//!
//! No component is part of a context. `Replicas` in particular is a separate argument, so that a
//! signature shows whether a function can change a log.

mod caps;
mod levels;
mod local;
mod tickets;
mod turn;

pub(crate) use caps::{Cap, CapWarning};
pub use levels::UNSUPPORTED_LEVEL;
pub(crate) use local::Local;
pub use local::Stage;
pub use tickets::{Suspicion, Ticket};
pub(crate) use turn::LeaderRead;
pub use turn::{RequestContext, TurnContext};

use crate::peers::Peers;
use crate::waits::Waits;
use rand_chacha::ChaCha8Rng;
use sordini_log::Mono;

/// What a component needs to respond to clients, send to peers and draw random numbers.
pub(crate) struct Context<'a, 'b> {
    pub local: &'a Local,
    pub peers: &'a mut Peers,
    pub waits: &'a mut Waits,
    pub rng: &'a mut ChaCha8Rng,
    pub turn: &'a mut TurnContext<'b>,
}

impl Context<'_, '_> {
    /// The monotonic time of this step.
    pub fn now(&self) -> Mono {
        self.turn.now.mono
    }
}
