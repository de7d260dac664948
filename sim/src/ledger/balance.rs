//! What the workloads and the checks of balancing tell each other.

use crate::heap::Nanos;

/// The state that they share.
#[derive(Clone, Copy, Debug, Default)]
pub struct Balance {
    /// From now on, traffic stays as it is and the operator changes nothing more.
    pub is_steady: bool,
    /// When the traffic last changed.
    pub shifted_at: Nanos,
    /// Whether an operator's pause is in effect, which must end before the cluster can settle.
    pub is_paused: bool,
    /// Since when the feature level allows balancing. A late founder holds that up.
    pub(crate) allowed_at: Option<Nanos>,
}
