//! The health of a node, as it reports it to its peers.

/// Whether a node should lead. Leaderships move from any other condition to a healthy node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    /// It is starting, or has no current metadata.
    #[default]
    Lagging = 0,
    /// It serves clients.
    Healthy = 1,
    /// Its free disk space is below the reserve.
    DiskFull = 2,
    /// Its disk or its workers complete nothing.
    Stalled = 3,
    /// It is shutting down.
    Stopping = 4,
}

impl Condition {
    /// Whether something is wrong that catching up does not cure.
    pub fn is_impaired(self) -> bool {
        !matches!(self, Condition::Lagging | Condition::Healthy)
    }
}
