//! Marks: places in the core that few runs come to, and how often one did.
//!
//! A swarm that never gets to such a place has tested nothing there, however long it ran. So each has a name here, is counted where it
//! is, and a night names those that were never reached.
//!
//! The counters are a field of whoever has the state, like everything else in the core: a mark belongs to one machine, is forked with
//! it, and needs no static. They are in every build, since what they cost is an addition where hardly anybody comes. Nothing
//! may ever depend on them, and nothing can: outside of tests they are read by who owns the machine.
//!
//! This is a crate of its own and knows nothing, so that every pure crate can count in the same table.

macro_rules! table {
    ($($name:ident $about:literal;)*) => {
        /// A rare state.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Mark {
            $(#[doc = $about] $name,)*
        }

        /// Every one, with what it stands for.
        pub const MARKS: &[(Mark, &str)] = &[$((Mark::$name, $about),)*];
    };
}

table! {
    RingWrapped "the journal wrapped around";
    GroupQueued "a full commit batch was queued behind the one in flight";
    GroupRefused "a commit batch failed on a full disk";
    HeaderRewritten "recovery synced the last journal file before appending to it";
    TailCut "recovery truncated a commit batch whose sync never completed";
    RottenTailCut "recovery truncated, with a warning, a commit batch that may have been acknowledged";
    GroupLost "recovery found a durable commit batch corrupt";
    BlockByBlock "a journal file was read block by block";
    OlderCheckpoint "recovery fell back to an older checkpoint";
    StartRefused "recovery failed with an error";
    RemovalResumed "recovery resumed the removal of a deleted log";
    StateGiven "a follower behind the log start offset installed a snapshot";
    ChangeResumed "recovery completed an interrupted metadata change";
    SegmentRefused "a segment write failed on a full disk";
    OwnerLost "a missing or corrupt partition.metadata was rewritten";
    BatchSplit "a segment write ended at a block boundary inside a batch";
    WaveBegun "small segment writes of several logs were submitted together";
    IndexThinned "a checkpoint of many logs dropped the index entries of a small write";
    IdleFetchWoken "a fetch without a session was woken by a partition that it had found idle";
    FetchPaced "a small response to a fetch with many idle partitions was held back";
    WentStraight "a large batch was written directly to its segment";
    StraightUnderLoad "the load of other logs made a log bypass the journal";
    HeldForJournal "batches that were held for a direct write went to the journal";
    SegmentMended "recovery restored the tail of a batch from the journal";
    PieceOutlived "a segment write completed after its log was deleted";
    CacheTrimmed "a batch was evicted from the cache";
    CacheHeld "a batch stayed in a full cache because it was not yet in its segment";
    BacklogFull "appends waited for segment writes or journal space";
    ClockDoubted "a jump of the wall clock was ignored";
    AnswerExpired "a request timed out waiting for a sync";
    RequestStalled "a request was delayed by backpressure";
    DuplicateKnown "a duplicate batch was detected";
    GapRefused "an out-of-order sequence number was rejected";
    ZombieFenced "a batch with an old producer epoch was rejected";
    BatchRefused "a batch failed validation against its topic's configuration";
    Recompressed "a batch was recompressed";
    SegmentsExpired "retention advanced the log start offset";
    ChunkUploaded "a chunk was uploaded, and is not in its manifest yet";
    SegmentsOffloaded "local retention dropped segments that are in the object store";
    StartRaised "the leader of a tiered partition began to raise its log start offset";
    ChunkDeleted "an object that no manifest lists was deleted";
    CutTaken "a recovery point was written to the object store";
    AppendQueued "an Append waited for room on its connection";
    AbortedFiled "a transaction index was written";
    AbortedRebuilt "an unreadable transaction index was rebuilt";
    FetchExpired "a fetch reached its maximum wait";
    SuspicionOutlived "a corruption check completed after its log had changed";
    WriteRefused "a Produce request was rejected on a full disk";
    BatchAway "a worker validated a batch";
    BatchQueued "a batch was queued behind one in validation";
    WorkOutlived "a validation completed after its log was deleted";
    MessageAstray "a message between coordinator and partition was lost, late or duplicated";
    WorkOutdated "a topic's configuration changed during validation of a batch";
    WorkersBusy "a request waited for busy workers";
    Compacted "compacted segments replaced the originals";
    Mended "lost records were repaired from a replica";
    CleaningGivenUp "a compaction was aborted";
    NodeLost "an unreachable node was marked as lost";
    NodeDemoted "a node was marked as slow, flapping or failing";
    BalanceBraked "a brake kept a node from being marked";
    VoteMoved "a vote on the metadata went to another rack, or left a dead node";
    ReplicaReplaced "the balancer began to replace a replica of a lost or drained node";
    RackRestored "the balancer began to move a replica to a better rack";
    DiskRelieved "the balancer began to move a replica off a full disk";
    LeaderBalanced "the balancer changed a preferred leader";
    ReplicaBalanced "the balancer began to move a replica to even out the load";
    MoveCancelled "the controller cancelled a move";
    LogRested "an idle partition became quiescent";
    LogWoken "a quiescent partition woke because a node joined or left";
    LeaderResigned "a leader stepped down and asked a follower to take over";
    TransferTimedOut "a leadership transfer timed out";
    HardStateLost "a node started though the hard state of a replica was unreadable";
    UncleanlyElected "a surviving replica continued a partition after an unclean election";
    DirectWriteBegun "a direct write to a segment was submitted";
    LogTruncated "a replica truncated or emptied its log";
    ShareWindowLoaded "a leader loaded a share group's stored window";
    ShareWriteSent "a leader began to write a share group's window";
    ShareWindowFenced "a leader's write of a window was fenced";
    ShareLockExpired "a share group member's lock expired";
    DeadLettersSent "records were sent to a dead letter queue";
    RecordsSetAside "a replica set records aside whose chunks it could not read";
    SegmentRecycled "a new segment reused the file of a deleted one";
    RecycledFileCut "the deleted records in a reused file were truncated before it was full";
    RequestQueued "a large Produce request waited for its turn to be received";
}

/// How often each was reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarkCounts([u64; MARKS.len()], u64);

impl Default for MarkCounts {
    fn default() -> MarkCounts {
        MarkCounts([0; MARKS.len()], 0)
    }
}

impl MarkCounts {
    /// Somebody came here.
    #[inline]
    pub fn mark(&mut self, reach: Mark) {
        self.mark_if(reach, true);
    }

    /// Somebody came here, if so.
    #[inline]
    pub fn mark_if(&mut self, reach: Mark, marks: bool) {
        self.0[reach as usize] += u64::from(marks);
        self.1 += u64::from(marks);
    }

    /// The sum of all counts.
    #[inline]
    pub fn total(&self) -> u64 {
        self.1
    }

    /// How often.
    pub fn of(&self, reach: Mark) -> u64 {
        self.0[reach as usize]
    }

    /// Adds those of another machine.
    pub fn add(&mut self, other: &MarkCounts) {
        self.0.iter_mut().zip(other.0).for_each(|(mine, theirs)| *mine += theirs);
        self.1 += other.1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_marked_is_counted_under_its_own_name() {
        let mut one = MarkCounts::default();
        one.mark(Mark::TailCut);
        one.mark_if(Mark::GroupLost, false);
        let mut two = one.clone();
        two.mark_if(Mark::TailCut, true);
        two.add(&one);
        assert_eq!((two.of(Mark::TailCut), two.of(Mark::GroupLost), two.total()), (3, 0, 3));
        assert!(MARKS.iter().enumerate().all(|(n, (reach, _))| *reach as usize == n));
    }
}
