//! What a partition was before this boot: out of the checkpoint, and out of the journal behind it.

use super::hard_state::Kept;
use super::producers::Producers;
use super::transactions::Transactions;
use super::{Partition, remember};
use bytes::Bytes;
use sordini_log::format::{self, Part, section};
use sordini_log::{LogId, Now, Offset, Read, Storage, Wall};
use sordini_mutant::mutant;
use sordini_raft::EpochHistory;
use sordini_wire::batch::Batch;

/// Bytes of the copy of the hard state that the first version of the section had.
const HARD_STATE_0_BYTES: usize = 14;
/// The version of the section that a snapshot has. Version 2 adds nothing that another replica
/// needs, and older releases could not read it.
const SNAPSHOT_VERSION: u16 = 1;

/// What a partition was before this boot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Saved {
    /// Replication's last durable hard state, as the storage keeps it.
    pub kept: Kept,
    /// Epochs and where they started.
    pub history: EpochHistory,
    /// Idempotent producers.
    pub producers: Producers,
    /// Transactions.
    pub transactions: Transactions,
    /// End of the log that the rest of this was true for.
    pub end: Offset,
    /// Records below are committed and part of this state already, as after a snapshot.
    pub inherited: Offset,
    /// When it was last appended to; `None` where an older program saved it, which did not know.
    pub last_append: Option<Wall>,
    /// Whether what is replayed may be cut off again.
    pub may_be_cut: bool,
    /// See [`Partition::lacks`]. A repair brings back the records, but not what they said.
    pub lacks: Option<Offset>,
}

impl Partition {
    /// Appends what a boot needs to know to `out`; see [`Saved::load`]. The hard state is not part
    /// of it: the storage keeps that.
    pub fn save(&self, out: &mut Vec<u8>) {
        save_history(self.end(), self.replicated.replica.log().history(), out);
        self.save_derived(out);
        save_lacks(self.lacks, out);
    }

    /// What a boot would find.
    pub(crate) fn saved(&self) -> Saved {
        let (mut bytes, replica) = (Vec::new(), &self.replicated.replica);
        self.save(&mut bytes);
        let version = format::version(Part::Section(section::PARTITION)) as u16;
        let saved = Saved::load(version, &bytes).expect("it was just saved");
        let kept =
            Kept { life: replica.me().life, hard: replica.hard().clone(), ..Kept::default() };
        Saved { kept, ..saved }
    }

    /// The derived state includes all records below this offset, and cannot be rolled back further.
    /// After a restart the high watermark may be lower for a while.
    fn applied(&self) -> Offset {
        self.inherited.max(self.high_watermark())
    }

    /// What is derived from the records.
    fn save_derived(&self, out: &mut Vec<u8>) {
        mutant!(B07, self.producers.save(out), Producers::default().save(out));
        out.extend(self.last_append.0.to_be_bytes());
        let applied = if self.replicated.is_shared() { self.applied() } else { self.inherited };
        out.extend(applied.0.to_be_bytes());
        self.transactions.save(out);
    }

    /// Whether a snapshot would hold committed records only. Not so for a moment after a sole
    /// replica has got its first follower.
    pub fn can_give(&self) -> bool {
        self.undoable_from <= self.applied()
    }

    /// What all that is committed amounts to, for another replica, which reads it with
    /// [`Saved::given`]; and where that ends. `None` if files must be read first that say what was
    /// aborted.
    pub fn give(&self) -> Option<(Offset, Bytes)> {
        let end = self.applied();
        let mut committed = self.clone();
        committed.producers.truncate(end);
        committed.transactions.truncate(end);
        if !committed.transactions.aborted.unfile() {
            return None;
        }
        let mut out = SNAPSHOT_VERSION.to_be_bytes().to_vec();
        out.extend(end.0.to_be_bytes());
        out.extend(0_u32.to_be_bytes()); // its epochs come with its records
        committed.save_derived(&mut out);
        Some((end, out.into()))
    }

    /// Goes on with what another replica has given.
    pub(super) fn inherit(&mut self, given: Saved) {
        self.producers = mutant!(K01, given.producers, Producers::default());
        self.transactions = given.transactions;
        self.inherited = given.end;
    }
}

fn save_lacks(lacks: Option<Offset>, out: &mut Vec<u8>) {
    out.extend(lacks.map_or(0, |to| to.0).to_be_bytes());
}

/// Where a log ends, and its epochs.
fn save_history(end: Offset, history: &EpochHistory, out: &mut Vec<u8>) {
    out.extend(end.0.to_be_bytes());
    out.extend((history.entries().len() as u32).to_be_bytes());
    for (epoch, start) in history.entries() {
        out.extend(epoch.to_be_bytes());
        out.extend(start.to_be_bytes());
    }
}

impl Partition {
    /// Records of this log could not be read when this process began, the last of them before `to`.
    pub fn doubt(&mut self, to: Offset) {
        if self.replicated.is_shared() && self.log != LogId::METADATA {
            self.lacks = self.lacks.max(Some(to));
        }
    }

    /// Up to where others know more of producers and transactions than this replica may.
    pub fn lacks(&self) -> Option<Offset> {
        self.lacks
    }

    /// Goes on with incomplete state, as a single replica does.
    pub fn accept_incomplete(&mut self) {
        self.lacks = None;
        self.update_leadership();
    }

    /// What the leader gives takes the place of what this replica has made of records of which some
    /// could not be read. False if that does not do now.
    pub fn learn_again(
        &mut self,
        given: Saved,
        (now, producers_max): (Now, usize),
        storage: &mut Storage,
    ) -> bool {
        // The lost records may have been truncated since, and the leader may never get so far.
        if self.lacks.is_none_or(|lacks| given.end < lacks.min(self.end())) {
            return self.lacks.is_none();
        }
        let (from, end, mut behind) = (given.end, self.end(), Vec::new());
        let mut next = from;
        while next < end {
            let Read::Hot { batches, next: after } = storage.read(self.log, next, end, u32::MAX)
            else {
                return false;
            };
            behind.extend(batches);
            next = after;
        }
        self.inherit(given);
        for bytes in behind {
            let batch = Batch::parse(bytes).expect("the cache holds whole batches");
            let base = Offset(batch.base_offset() as u64);
            if base >= from {
                let (producers, transactions) = (&mut self.producers, &mut self.transactions);
                let at = storage.wall(now);
                remember(producers, transactions, &batch, base, at, (producers_max, true));
            }
        }
        self.lacks = None;
        true
    }
}

impl Saved {
    /// The same as [`Partition::save`] appends, for a log that no broker has had yet.
    pub fn save(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.save_snapshot(&mut out);
        save_lacks(self.lacks, &mut out);
        out
    }

    fn save_snapshot(&self, out: &mut Vec<u8>) {
        save_history(self.end, &self.history, out);
        self.producers.save(out);
        out.extend(self.last_append.unwrap_or_default().0.to_be_bytes());
        out.extend(self.inherited.0.to_be_bytes());
        self.transactions.save(out);
    }

    /// Reads the checkpoint's section in this version, as [`Partition::save`] writes it or an earlier
    /// program wrote it; `None` if it is something else.
    ///
    /// Version 0: end u64, a copy of the hard state (14 bytes), count u32, per epoch (epoch u32,
    /// start u64), producers. Version 1: without that copy, then when it was last appended to, i64,
    /// what is inherited, u64, and transactions. Version 2: then up to where the state is
    /// incomplete, u64, or 0.
    pub fn load(version: u16, mut bytes: &[u8]) -> Option<Saved> {
        let (end, mut rest) = bytes.split_first_chunk::<8>()?;
        let end = Offset(u64::from_be_bytes(*end));
        if version == 0 {
            rest = rest.split_at_checked(HARD_STATE_0_BYTES)?.1;
        }
        let (count, rest) = rest.split_first_chunk::<4>()?;
        bytes = rest;
        let mut entries = Vec::new();
        for _ in 0..u32::from_be_bytes(*count) {
            let (epoch, rest) = bytes.split_first_chunk::<4>()?;
            let (start, rest) = rest.split_first_chunk::<8>()?;
            entries.push((u32::from_be_bytes(*epoch), u64::from_be_bytes(*start)));
            bytes = rest;
        }
        let history = EpochHistory::from_entries(entries)?;
        let mut producers = Producers::load(version, &mut bytes)?;
        let (last_append, inherited, transactions) = match version {
            0 => (None, Offset(0), Transactions::default()),
            1 | 2 => {
                let (at, rest) = bytes.split_first_chunk::<8>()?;
                let (inherited, rest) = rest.split_first_chunk::<8>()?;
                bytes = rest;
                let inherited = Offset(u64::from_be_bytes(*inherited));
                (Some(Wall(i64::from_be_bytes(*at))), inherited, Transactions::load(&mut bytes)?)
            }
            _ => return None,
        };
        let mut lacks = None;
        if version >= 2 {
            let (to, rest) = bytes.split_first_chunk::<8>()?;
            (lacks, bytes) = (Some(Offset(u64::from_be_bytes(*to))).filter(|to| to.0 > 0), rest);
        }
        transactions.open().for_each(|producer_id| producers.begun(producer_id));
        let found = Saved {
            history,
            producers,
            transactions,
            end,
            inherited,
            last_append,
            lacks,
            ..Saved::default()
        };
        bytes.is_empty().then_some(found)
    }

    /// The snapshot of a log without records, as [`Partition::give`] would write it.
    pub fn empty_snapshot() -> Bytes {
        let mut out = SNAPSHOT_VERSION.to_be_bytes().to_vec();
        Saved::default().save_snapshot(&mut out);
        out.into()
    }

    /// Reads what [`Partition::give`] has written.
    pub fn given(bytes: &[u8]) -> Option<Saved> {
        let (version, bytes) = bytes.split_first_chunk()?;
        Saved::load(u16::from_be_bytes(*version), bytes)
    }

    /// Goes on with what another replica has given.
    pub fn inherit(&mut self, given: Saved) {
        (self.producers, self.transactions) = (given.producers, given.transactions);
        self.inherited = given.end;
    }

    /// Replays a batch of the journal that the checkpoint did not hold yet.
    pub fn replay(&mut self, batch: &Batch, at: Wall, producers_max: usize) {
        let header = batch.header();
        let base = Offset(header.base_offset().max(0) as u64);
        self.end = Offset(batch.next_offset().max(0) as u64);
        self.last_append = Some(at);
        let epoch = header.partition_leader_epoch().max(0) as u32;
        if self.history.last().is_some_and(|last| last > epoch) {
            // Epochs that began here and wrote nothing, of which the batch's leader never heard.
            self.history.truncate(base.0);
        }
        self.begin(epoch, base);
        if base < self.inherited {
            return;
        }
        let Saved { producers, transactions, may_be_cut, .. } = self;
        remember(producers, transactions, batch, base, at, (producers_max, *may_be_cut));
    }

    /// Replays a hard state of the journal; `None` if it is none.
    pub fn replay_hard(&mut self, bytes: &[u8]) -> Option<()> {
        self.kept = Kept::decode(bytes)?;
        self.begin(self.kept.hard.log_epoch, self.end);
        Some(())
    }

    /// Replays a batch of which only the offsets are left, and the epoch unless it is 0.
    pub fn lose(&mut self, epoch: u32, from: Offset, to: Offset) {
        if epoch > 0 && self.history.last().is_some_and(|last| last > epoch) {
            self.history.truncate(from.0);
        }
        if epoch > 0 {
            self.begin(epoch, from);
        }
        self.end = to;
        self.lacks = self.lacks.max(Some(to));
    }

    /// Replays a cut.
    pub fn truncate(&mut self, to: Offset) {
        self.end = to;
        self.history.truncate(to.0);
        self.producers.truncate(to);
        self.transactions.truncate(to);
    }

    /// Replays that nothing was left, and the log went on elsewhere.
    pub fn restart(&mut self, start: Offset, previous: u32) {
        let (kept, may_be_cut) = (std::mem::take(&mut self.kept), self.may_be_cut);
        *self = Saved { kept, end: start, may_be_cut, ..Saved::default() };
        self.begin(previous, Offset(start.0.saturating_sub(1)));
    }

    fn begin(&mut self, epoch: u32, at: Offset) {
        if self.history.last().is_none_or(|last| last < epoch) {
            self.history.begin(epoch, at.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use sordini_wire::batch::{BatchBuilder, Marker};
    use sordini_wire::codec::Codec;

    /// What a producer does next.
    #[derive(Clone, Copy, Debug)]
    struct Act {
        producer: i64,
        how: u8,
        newer: bool,
    }

    /// The batches of a log, as a leader would write them: plain ones, counted ones and
    /// transactions.
    fn batches(acts: &[Act]) -> Vec<Batch> {
        let mut sequences = [0; 3];
        let mut epoch = 1;
        let batches = (0..).zip(acts).map(|(at, Act { producer, how, newer })| {
            epoch += i32::from(*newer);
            if *how > 2 {
                let marker = if *how == 3 { Marker::Commit } else { Marker::Abort };
                let builder = marker.batch(at, *producer, 0, 1).base_offset(at);
                return builder.leader_epoch(epoch).build_batch();
            }
            let mut builder = BatchBuilder::new(Codec::None).base_offset(at).leader_epoch(epoch);
            if *how > 0 {
                let sequence = &mut sequences[*producer as usize];
                builder = builder.producer(*producer, 0, *sequence);
                *sequence += 1;
            }
            if *how == 2 {
                builder = builder.transactional();
            }
            builder.push(at, None, Some(b"value"), &[]);
            builder.build_batch()
        });
        batches.collect()
    }

    fn replayed(batches: &[Batch]) -> Saved {
        let mut saved = Saved { may_be_cut: true, ..Saved::default() };
        batches.iter().for_each(|batch| saved.replay(batch, Wall(1), 100));
        saved
    }

    #[test]
    fn lost_records_leave_the_state_incomplete_across_checkpoints() {
        let mut saved = Saved::default();
        saved.lose(1, Offset(0), Offset(7));
        assert_eq!(Saved::load(2, &saved.save()).expect("just saved").lacks, Some(Offset(7)));
        saved.restart(Offset(9), 1);
        assert_eq!(Saved::load(2, &saved.save()).expect("just saved").lacks, None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]

        /// Whatever is derived from a log is after a cut what it would be without the rest.
        #[test]
        fn a_cut_leaves_what_the_records_before_it_say(
            acts in prop::collection::vec((0..3i64, 0..5u8, any::<bool>()), 1..40),
            cut in any::<prop::sample::Index>(),
        ) {
            let act = |(producer, how, newer)| Act { producer, how, newer };
            let batches = batches(&acts.into_iter().map(act).collect::<Vec<_>>());
            let cut = cut.index(batches.len());
            let mut whole = replayed(&batches);
            whole.truncate(Offset(cut as u64));
            let last_append = whole.last_append;
            prop_assert_eq!(&whole, &Saved { last_append, ..replayed(&batches[..cut]) });
            whole.may_be_cut = false;
            let loaded = Saved::load(2, &whole.save()).expect("what was just saved");
            prop_assert_eq!(loaded.save(), whole.save());
        }
    }
}
