//! What the node lends to every component: its own configuration, and the context of a step.
//!
//! Nothing here can change another component's state. Peers, waiting requests and the RNG are
//! separate arguments of the functions that use them.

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
