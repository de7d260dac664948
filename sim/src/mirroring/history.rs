//! What the clients of both clusters have sent and were told, and what explains a difference.

use super::Side;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::base::mirror::Final;

/// A topic and a partition.
pub(super) type Place = (&'static str, i32);

/// An idempotent producer writes to both partitions. The first loses records to DeleteRecords, and
/// groups read the second.
pub(super) const PLAIN: &str = "m-plain";
pub(super) const TRIMMED: Place = (PLAIN, 0);
pub(super) const CONSUMED: Place = (PLAIN, 1);
pub(super) const TABLE: Place = ("m-table", 0);
/// Transactions span these two.
pub(super) const LEDGERS: [Place; 2] = [("m-debits", 0), ("m-credits", 0)];
/// It is created while the mirror runs, and its second partition later still.
pub(super) const LATE: Place = ("m-late", 1);
pub(super) const PLACES: [Place; 6] = [TRIMMED, CONSUMED, TABLE, LEDGERS[0], LEDGERS[1], LATE];

/// A record. Its timestamp tells its index in the history.
#[derive(Clone, Debug)]
pub(super) struct Sent {
    pub to: Place,
    pub side: Side,
    /// Its offset, once it is acknowledged.
    pub place: Option<i64>,
    pub transaction: Option<usize>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    pub sent: Vec<Sent>,
    /// Whether each has committed; none while that is unknown.
    pub transactions: Vec<Option<bool>>,
    pub read: u64,
    pub mirror_requests: u64,
    /// The end of the target's metadata whose ACLs were checked last.
    pub acls_checked: u64,
    /// The cluster that takes writes, as far as the operator has told the producers.
    pub home: Side,
    /// Whether a cut-over is near, so that some clients move early and nothing is deleted.
    pub is_moving: bool,
    /// Whether the old cluster has begun to copy from the new one.
    pub is_reversed: bool,
    /// Whether the clients are to finish, and how many producers have not.
    pub is_over: bool,
    pub producers: u32,
    /// The producer IDs that each cluster has issued.
    pub producer_ids: BTreeSet<(Side, i64)>,
    /// Up to where the records of [`TRIMMED`] may have been deleted.
    pub deleted: i64,
    /// The partitions whose source has lost a tail.
    pub truncated: BTreeSet<Place>,
    /// Whether tombstones may be written.
    pub has_tombstones: bool,
    /// Whether the second of the [`LEDGERS`] is compacted.
    pub cleans_markers: bool,
    /// Whether the operator wants a transaction to stay open, and whether one does.
    pub holds_transaction: bool,
    pub is_transaction_held: bool,
    pub has_wrong_clocks: bool,
    /// Whether the operator has deleted a copy of [`PLAIN`], and with it the groups' offsets.
    pub has_recopied: bool,
    /// The groups that a broker has warned of getting old offsets, each with that broker's side.
    pub warned: Vec<(Side, String)>,
    /// The partitions at a forced cut-over.
    pub forced: BTreeMap<Place, Final>,
}

impl History {
    pub fn new(has_wrong_clocks: bool) -> History {
        History { has_wrong_clocks, ..History::default() }
    }

    pub fn is_compacted(&self, place: Place) -> bool {
        place == TABLE || self.cleans_markers && place == LEDGERS[1]
    }

    pub fn is_warned(&self, side: Side, group: &str) -> bool {
        self.warned.iter().any(|one| one.0 == side && one.1 == group)
    }

    pub fn on_warning(&mut self, side: Side, what: &str) {
        if what.contains("gets offsets that may be old") {
            self.warned.extend(what.split('"').nth(1).map(|group| (side, group.to_owned())));
        }
    }

    /// The source has lost the records of a partition from this offset on.
    pub fn lose(&mut self, place: Place, from: i64) {
        self.truncated.insert(place);
        for sent in self.sent.iter_mut().filter(|sent| sent.to == place && sent.side == Side::Old) {
            sent.place.take_if(|offset| *offset >= from);
        }
    }
}
