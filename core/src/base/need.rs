//! What a response or a request waits for.

use smallvec::SmallVec;
use sordini_log::{Epoch, LogId, Offset};
use sordini_raft::NodeId;
use sordini_wire::primitive::DecodeError;

/// A position of a log that a response depends on. One with an epoch can be met only while this
/// node leads the log in that epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Need {
    /// Always met.
    Nothing,
    /// All records below this offset are committed.
    Committed { log: LogId, epoch: Epoch, end: Offset },
    /// All records below this offset are on as many disks as their topic wants.
    Copied { log: LogId, epoch: Epoch, end: Offset },
    /// A quorum has all records below this offset, synced or not. With `min_isr`, so have
    /// `min.insync.replicas` voters.
    Received { log: LogId, epoch: Epoch, end: Offset, min_isr: bool },
    /// The log starts here, durably.
    Started { log: LogId, epoch: Epoch, start: Offset },
    /// A coordinator has verified a transaction, or a transfer of the log has ended. An event
    /// that wakes held requests, not a state: it never holds.
    Told { log: LogId },
    /// A quorum has confirmed this leader in a round that began after the request arrived.
    Led { log: LogId, epoch: Epoch, round: u64 },
    /// Every live node has applied the metadata up to here, or the wait for it has timed out.
    Spread { end: Offset },
}

impl Need {
    /// The log that it refers to.
    pub fn log(self) -> LogId {
        match self {
            Need::Committed { log, .. }
            | Need::Copied { log, .. }
            | Need::Received { log, .. }
            | Need::Started { log, .. }
            | Need::Led { log, .. }
            | Need::Told { log } => log,
            Need::Nothing | Need::Spread { .. } => LogId::METADATA,
        }
    }

    /// The leader epoch that it belongs to.
    pub fn epoch(self) -> Option<Epoch> {
        match self {
            Need::Committed { epoch, .. }
            | Need::Copied { epoch, .. }
            | Need::Received { epoch, .. }
            | Need::Started { epoch, .. }
            | Need::Led { epoch, .. } => Some(epoch),
            Need::Nothing | Need::Told { .. } | Need::Spread { .. } => None,
        }
    }
}

/// How many earlier needs are searched for a duplicate: a response may have thousands.
const NEEDS_COMPARED: usize = 8;

/// The conditions that must all hold before a response is sent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Needs(SmallVec<[Need; 1]>);

impl Needs {
    /// No condition: the response shows only committed state.
    pub fn none() -> Needs {
        Needs::default()
    }

    /// Whether nothing is needed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each need.
    pub fn iter(&self) -> impl Iterator<Item = Need> {
        self.0.iter().copied()
    }

    /// Adds the needs of another part of the response. Duplicates are usually adjacent; one that is
    /// missed does no harm.
    pub fn add(&mut self, more: impl IntoIterator<Item = Need>) {
        for need in more {
            if !self.0.iter().rev().take(NEEDS_COMPARED).any(|known| *known == need) {
                self.0.push(need);
            }
        }
    }
}

impl From<Need> for Needs {
    fn from(need: Need) -> Needs {
        Needs(SmallVec::from_iter([need]))
    }
}

impl IntoIterator for Needs {
    type Item = Need;
    type IntoIter = smallvec::IntoIter<[Need; 1]>;
    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl FromIterator<Need> for Needs {
    fn from_iter<I: IntoIterator<Item = Need>>(needs: I) -> Needs {
        let mut all = Needs::none();
        all.add(needs);
        all
    }
}

/// The resource that a stalled request waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scarce {
    /// Journal capacity.
    Room,
    /// Worker capacity.
    Workers,
}

/// Why a handler returns no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The connection is closed, for this reason.
    Close(String),
    /// The request is served again once the resource is free, or after `wait_ms` in total.
    #[allow(missing_docs)] // as above
    Stalled { scarce: Scarce, wait_ms: u64 },
    /// The request is served again once the need is met, or after `wait_ms` in total.
    #[allow(missing_docs)] // as above
    Until { need: Need, wait_ms: u64 },
    /// Only the controller can serve it.
    Elsewhere,
    /// It is forwarded to this node, which leads its partitions.
    AtLeader(NodeId),
}

impl From<DecodeError> for Stop {
    fn from(e: DecodeError) -> Stop {
        Stop::Close(e.to_string())
    }
}
