//! The bound of each cost, with its reason.

use super::Count::{self, *};
use super::{COUNTS, Totals};

/// The bound of a cost.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Bound {
    /// What it limits.
    pub measure: Measure,
    /// For people.
    pub name: &'static str,
    /// How much is allowed.
    pub rule: Rule,
    /// Why.
    pub reason: &'static str,
}

/// How a bound is computed.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Rule {
    /// At the end of a run, a count is at most the sum of these multiples of others.
    Total(Count, &'static [(u64, Count)]),
    /// The world compares it whenever it changes. The text says with what.
    Always(&'static str),
}

macro_rules! bounds {
    ($($measure:ident $name:literal, $rule:expr, $reason:literal;)*) => {
        /// A cost that has a bound.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Measure {
            $(#[doc = $name] $measure,)*
        }

        /// Every bound, in the order of [`Measure`].
        pub const BOUNDS: &[Bound] = &[
            $(Bound { measure: Measure::$measure, name: $name, rule: $rule, reason: $reason },)*
        ];
    };
}

const KIB: u64 = 1024;

bounds! {
    LoneRereads "disk reads for one client",
    Rule::Always("bytes of a log that were read and not sent: its size x (nodes + 2)"),
    "a reader keeps what it has read ahead until its turn, so a backlog is read about once";

    Rereads "disk reads for many clients",
    Rule::Always("bytes of a log that were read and not sent: ten times its size"),
    "a reset or a new share session discards what was read ahead";

    StoreReads "reads from the store",
    Rule::Total(StoreRead, &[
        (4, Delivered), (4, Uploaded), (1, PointsUploaded), (4 * KIB, Requests),
        (64 * KIB, NodeSeconds),
    ]),
    "a read takes whole blocks, merges read what was uploaded, a recovery point is read back \
     before its predecessor is deleted, and the scrubber takes 32 KiB/s";

    Appends "appends",
    Rule::Total(Appended, &[(8, RequestBytes), (KIB, Upsets), (8 * KIB, NodeSeconds)]),
    "a short request can cause a coordinator's record, markers or dead letters, but only once";

    Writes "disk writes",
    Rule::Total(DiskWritten, &[
        (8, NodeAppended), (4, Replicated), (32 * KIB, NodeRequests), (32 * KIB, NodeUpsets),
        (256 * KIB, NodeSeconds), (1, Replayed),
    ]),
    "a replica writes its journal, segments and checkpoints, each sync takes a whole block, and a \
     recovery writes again what it replays";

    Cleanings "compaction",
    Rule::Total(Cleaned, &[(1000, NodeCompactable), (16 * KIB, NodeUpsets)]),
    "a cleaning may begin when 1 % of a log is new, reads it twice, and writes it once";

    Uploads "uploads",
    Rule::Total(Uploaded, &[(20, Appended), (4 * KIB, Upsets)]),
    "a record is uploaded in a recovery point's tail, in its chunk, and again by merges";

    Traffic "messages between nodes",
    Rule::Total(Messages, &[(10, NodeRequests), (20, NodeUpsets), (200, LinkSeconds)]),
    "a request takes a few round trips to each node, beside heartbeats and background commits";

    Heartbeats "idle messages",
    Rule::Total(IdleMessages, &[
        (50, IdleLinkSeconds), (20, IdleTieringRounds), (10, IdleCleanerSteps),
        (1, IdleReportSlices),
    ]),
    "each link has heartbeats every 100 ms and rare reports, and a recovery point asks each node";

    Wakeups "idle turns",
    Rule::Total(IdleTurns, &[
        (3, IdleMessages), (3, IdleStoreRequests), (3, IdleDiskOperations), (4, IdleSlices),
        (40, IdleNodeSeconds), (10, IdleCleanerSteps),
    ]),
    "a node wakes for input, for its 100 ms tick, and for the slices of configured passes";

    IdleDisk "idle disk operations",
    Rule::Total(IdleDiskOperations, &[
        (8, IdleScrubs), (20, IdleNodeSeconds), (20, IdleCleanerSteps),
    ]),
    "only the scrubber, the cleaner and the search for orphaned files use the disk";

    IdleStore "idle requests to the store",
    Rule::Total(IdleStoreRequests, &[(40, IdleTieringRounds), (4, IdleCleanerSteps)]),
    "in each interval a node verifies its claim, and the controller checks eight objects";

    Responses "memory of unsent responses",
    Rule::Always("unsent_bytes_max, and the largest response for each request in flight"),
    "a connection is not read while its responses exceed that limit";

    Replication "memory of unsent appends",
    Rule::Always("replication_bytes_max, four of the largest messages, and 64 KiB"),
    "Appends wait beyond that limit; the kernel's buffer and heartbeats come on top";

    Batches "memory of cached and unwritten batches",
    Rule::Always("the cache, the backlog, the journal's queue and the journal"),
    "unwritten batches stay cached, and recovery replays at most the journal";

    Validation "memory of batches for workers",
    Rule::Always("check_bytes_max, and four of the largest requests"),
    "beyond that limit, a request that would add to them waits";

    RemoteCache "memory of the store's cache",
    Rule::Always("remote_cache_bytes, twice the largest download, and 32 KiB"),
    "a block that is larger than the cache gets all of it, and eight footers always stay";

    JournalWait "a commit batch's wait for the volume",
    Rule::Always("microseconds: the scenario's journal_wait, if it has one"),
    "background work is spread out, so that it leaves the journal its share of the disk";
}

impl Rule {
    /// The cost and its bound, if totals decide them.
    pub fn apply(&self, totals: &Totals) -> Option<(u64, u64)> {
        let Rule::Total(spent, terms) = self else { return None };
        Some((totals[*spent], terms.iter().map(|(factor, count)| factor * totals[*count]).sum()))
    }

    /// For people.
    pub fn describe(&self) -> String {
        let unit = |count: &Count| COUNTS[*count as usize].1;
        match self {
            Rule::Always(text) => (*text).to_owned(),
            Rule::Total(spent, terms) => {
                let terms =
                    terms.iter().map(|(factor, count)| format!("{factor} x {}", unit(count)));
                format!("{}: {}", unit(spent), terms.collect::<Vec<_>>().join(" + "))
            }
        }
    }
}
