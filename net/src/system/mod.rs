//! What the adapters stand on, in two forms with the same names.
//!
//! `real` is tokio, and what tokio does not show of a socket; every ordinary build has it and nothing else. `simulated`, under
//! `--cfg madsim`, is madsim's network and clock, which repeat a run from its seed. All the rest of this crate is the same
//! code in both: what is behind this acceptor is what must not decide anything.

#[cfg(madsim)]
mod environment;
#[cfg(not(madsim))]
mod real;
#[cfg(madsim)]
mod simulated;

#[cfg(not(madsim))]
use real as chosen;
#[cfg(madsim)]
use simulated as chosen;

pub use chosen::Listeners;
pub(crate) use chosen::{
    Detached, Instant, Listener, Signals, Sleep, Stream, Visitors, attach, connect, detach,
    look_up, sleep_until, timeout, tune,
};
#[cfg(madsim)]
pub use environment::Environment;
