//! A row for each type of the seam.

use super::recording::MachineSetup;
use super::{DecodeError, Decoding, EncodeError, Encoding, Sink, Traced, read_bytes, write_bytes};
use crate::auth::accounts::Verdict;
use crate::auth::confidence::{Hidden, Outcomes};
use crate::auth::renewal::Renewal;
use crate::auth::scram::Credential;
use crate::base::{ConnId, ListenerId};
use crate::config::connections::{Capacity, ConnectionLimits};
use crate::limits::Limits;
use crate::seam::source::{
    Credentials, SourceCall, SourceCompletion, SourceOp, SourceRequest, SourceResult,
};
use crate::seam::store::{
    StoreCompletion, StoreError, StoreErrorKind, StoreOk, StoreOp, StoreRequest,
};
use crate::seam::{
    Body, CloseReason, Completion, DiskError, DiskErrorKind, DiskOp, Done, Event, Fact, FileName,
    FileSlice, Generation, Job, Lane, LogId, Mono, NetOp, NodeId, Now, Offset, Part, PeerAddresses,
    Wall,
};
use crate::validation::{Check, Unfit};
use bytes::{Bytes, BytesMut};
use smallvec::{Array, SmallVec};
use sordini_log::clean::{Aborted, Aim, Carry, Keys, Output, Rules, Task};
use sordini_log::disk::{
    Block, BootStep, CheckpointStep, Data, DirEntry, DirName, DiskOk, Found, LogFile, OpKind,
    Query, RemovalStep, SegmentStep, SweepStep,
};
use sordini_log::journal::JournalConfig;
use sordini_log::storage::RecycleConfig;
use sordini_log::{GroupSeq, LogDir, SegmentName, StorageConfig};
use sordini_wire::batch::Batch;
use sordini_wire::batch::look::RecordRules;
use sordini_wire::batch::validate::TimestampRule;
use sordini_wire::codec::Codec;
use sordini_wire::primitive::Str;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use zerocopy::IntoBytes;

/// The fields of a struct.
macro_rules! fields {
    // A field after `then` ends a record, and is missing in those of older releases.
    ($type:ty { $($field:tt),* $(,)? } $(then $later:ident)?) => {
        impl Traced for $type {
            #[inline]
            fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
                $(self.$field.write(to)?;)*
                $(self.$later.write(to)?;)?
                Ok(())
            }
            #[inline]
            fn read(from: &mut Decoding<'_, '_>) -> Result<Self, DecodeError> {
                Ok(Self {
                    $($field: Traced::read(from)?,)*
                    $($later: Traced::read(from).unwrap_or_default(),)?
                })
            }
        }
    };
}

/// The variants of an enum, with their numbers.
macro_rules! variants {
    ($type:ty {
        $($number:literal $name:ident $(($($item:ident),*))? $({$($field:ident),*})?),* $(,)?
    }) => {
        impl Traced for $type {
            fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
                match self {
                    $(Self::$name $(($($item),*))? $({$($field),*})? => {
                        ($number as u8).write(to)?;
                        $($($item.write(to)?;)*)?
                        $($($field.write(to)?;)*)?
                        Ok(())
                    })*
                }
            }
            fn read(from: &mut Decoding<'_, '_>) -> Result<Self, DecodeError> {
                Ok(match u8::read(from)? {
                    $($number => {
                        $($(let $item = Traced::read(from)?;)*)?
                        $($(let $field = Traced::read(from)?;)*)?
                        Self::$name $(($($item),*))? $({$($field),*})?
                    })*
                    other => {
                        let what = format!("no {} has the number {other}", stringify!($type));
                        return Err(DecodeError::OtherString(what));
                    }
                })
            }
        }
    };
}

fields!(Mono { 0 });
fields!(Wall { 0 });
fields!(Now { mono, wall, disk_free });
fields!(ConnId { 0 });
fields!(ListenerId { 0 });
fields!(LogId { 0 });
fields!(NodeId { 0 });
fields!(Offset { 0 });
fields!(GroupSeq { 0 });
fields!(Generation { boot, cut });
fields!(LogDir { name, log });
fields!(FileSlice { file, at, len, base, next });
fields!(DirEntry { name, is_dir, len });
fields!(DiskError { kind, detail });
fields!(Completion { done, result });
fields!(DiskOp { kind, done });
fields!(Body { parts });
fields!(Capacity { open, rate });
fields!(ConnectionLimits { broker, listeners, per_ip, overrides });
fields!(PeerAddresses { nodes, expected_hosts });
fields!(Task { bytes, due, end, aim });
fields!(Carry { held, gap_from, writers, expiring_bytes });
fields!(Keys { batches, found });
fields!(Check { batch, opens, rules, oldest, misdated, codec, place });
fields!(RecordRules { keys_required, timestamps, bytes_max });

variants!(CloseReason {
    0 Peer,
    1 Error(why),
    2 Refused(why),
    3 BadFile,
    4 Shutdown,
    5 Idle,
});

variants!(Lane {
    0 Words,
    1 Records,
});

variants!(Event {
    0 Boot,
    1 Opened { conn, listener, peer },
    2 Bytes { conn, bytes },
    3 Sent { conn, bytes },
    4 Closed { conn, why },
    5 FileFailed { log, generation, slice, error },
    6 Disk(completion),
    7 Shutdown,
    8 Tick,
    9 Checked { log, number, result },
    10 Compacted { number, output },
    11 Dialled { node, lane, conn },
    12 Certified { conn, subject },
    13 Keys { listener, keys },
    14 Checkpoint,
    15 DiskSize(bytes),
    16 Store(completion),
    17 Source(completion),
    20 Secrets(renewal),
});

fields!(SourceOp { id, request });
fields!(SourceCompletion { id, result });
fields!(Credentials { id, properties });
fields!(SourceCall {
    mirror,
    lane,
    address,
    credentials,
    key,
    version,
    body,
    timeout_ms,
    response_bytes_max,
});

variants!(SourceRequest {
    0 Call(call),
    1 Load,
    2 Store(credentials),
});

variants!(SourceResult {
    0 Response { body, is_first },
    1 Loaded(credentials),
    2 Stored,
    3 Failed(why),
    4 Unsupported { min, max },
    5 Rejected(why),
});

fields!(StoreOp { id, timeout_ms, request });
fields!(StoreCompletion { id, result });
fields!(StoreError { kind, detail });

variants!(StoreRequest {
    0 Put { key, body },
    1 Create { key, body },
    2 Get { key, at, len },
    3 List { prefix, after },
    4 Delete { key },
});

variants!(StoreOk {
    0 Done,
    1 Bytes(bytes),
    2 Keys { keys, has_more },
});

variants!(StoreErrorKind {
    0 NotFound,
    1 Exists,
    2 Refused,
    3 Unknown,
});

variants!(Job {
    0 Check { log, number, check, conn },
    1 Compact { number, task },
});

variants!(Aim {
    0 Keys { range, aborted },
    1 Sift { rules, carry, until },
});

variants!(Output {
    0 Keys { consumed, next, keys },
    1 Sifted { consumed, next, bytes, carry },
});

variants!(Part {
    0 Memory(bytes),
    1 File { log, generation, slice },
    2 Secret(bytes),
});

variants!(NetOp {
    0 Send { conn, body },
    1 Expect { conn, bytes },
    2 ReadOff { conn },
    3 ReadOn { conn },
    4 Close { conn, why },
    5 Listen,
    6 Deafen,
    7 Dial { node, lane },
    8 ListenToPeers,
    9 Limit(limits),
    10 Peers(addresses),
    11 Ration(is_on),
});

variants!(Fact {
    0 Recovered { boot, logs, groups, replayed_bytes },
    1 Warning(what),
    2 Fatal(why),
    3 Drained,
    4 PartitionCreated { topic, partition, log },
    5 PartitionDeleted { log },
    6 HighWatermark { log, offset },
    7 ReadOnly(on),
    8 Faulty { log, from, to },
    9 Client { conn, what },
    10 Leads { log, epoch },
    11 Mended { log, from, to },
    12 UnknownKey { listener },
    13 StopDelayed(why),
    14 StopResumed { is_granted },
});

variants!(Unfit {
    0 Records { bad, timestamp },
    1 Codec(why),
    2 Unreadable(why),
});

variants!(TimestampRule {
    0 Create { earliest, latest },
    1 Append,
});

variants!(Codec {
    0 None,
    1 Gzip,
    2 Snappy,
    3 Lz4,
    4 Zstd,
});

variants!(LogFile {
    0 Metadata,
    1 Segment(name),
    2 Index(name),
    3 TimeIndex(name),
    4 TxnIndex(name),
});

variants!(FileName {
    0 Journal(number),
    1 Checkpoint,
    2 CheckpointNext,
    3 CheckpointPrevious,
    4 Log(dir, file),
});

variants!(DirName {
    0 Root,
    1 Journal,
    2 Checkpoint,
    3 Log(dir),
    4 Deleted(dir),
});

variants!(Data {
    0 Blocks(blocks),
    1 Slices(slices),
});

variants!(Query {
    0 Range { offset, until, bytes_max, epoch },
    1 Time { timestamp, from, until },
    2 TimeMax { from, until },
    3 Damage { from, until, bytes_max, epoch },
    4 Reindex { interval_bytes },
    5 Records { offset, until, bytes_max, epoch },
});

variants!(Found {
    0 Range { at, len, base, next },
    1 Record { offset, timestamp, leader_epoch },
    2 Damage { from, to },
    3 Indexes { index, time },
    4 Nothing,
    5 Gap { next },
});

variants!(OpKind {
    0 Create { file, len },
    1 Write { file, at, data, sync },
    2 Sync { file },
    3 Truncate { file, len },
    4 Rename { from, to },
    5 RenameDir { from, to },
    6 Unlink { file },
    7 MakeDir { dir },
    8 RemoveDir { dir },
    9 SyncDir { dir },
    10 List { dir },
    11 Read { file, at, len },
    12 Find { dir, segment, len, end, query },
    13 Recycle { from, to },
    14 Link { from, to },
});

variants!(Done {
    0 Group(seq),
    1 JournalFile(number),
    2 Boot(step),
    3 Segment { log, generation, step },
    4 Checkpoint { number, step },
    5 Removal { log, step },
    6 Sweep(step),
    7 Reindex { log },
    8 Ticket(ticket),
    9 Nothing,
    10 Aside { log, number, syncs },
});

variants!(BootStep {
    0 ListedCheckpoints,
    1 ListedJournal,
    2 ListedRoot,
    3 Made,
    4 Settled,
    5 ReadCheckpoint { place },
    6 ReadJournal { file },
    7 ReadBlock { file, block },
    8 Named,
    9 Mended { log },
    10 ListedLog,
});

variants!(CheckpointStep {
    0 Written,
    1 Kept,
    2 Named,
    3 Synced,
});

variants!(RemovalStep {
    0 Looked,
    1 Renamed,
    2 Removed,
});

variants!(SweepStep {
    0 Root,
    1 Log(log),
});

variants!(SegmentStep {
    0 Looked,
    1 Made,
    2 Written { next },
    3 Synced { next },
});

variants!(DiskOk {
    0 Unit,
    1 Bytes(bytes),
    2 Entries(entries),
    3 Found(found),
});

variants!(DiskErrorKind {
    0 NotFound,
    1 Full,
    2 Io,
    3 Corrupt,
    4 Stale,
});

fields!(Limits {
    request_bytes_max,
    requests_in_flight_max,
    unsent_bytes_max,
    fetch_bytes_max,
    fetch_sessions_max,
    partitions_max,
    producers_per_partition_max,
    fetch_wait_ms_max,
    fetch_pace_us,
    group_log_bytes_min,
    check_ns_max,
    check_bytes_max,
    state_piece_bytes,
    preferred_wait_ms,
    messages_astray,
    first_offset,
    first_leader_epoch,
    first_producer_epoch,
    aborted_filed_min,
    compaction_keys_max,
    dedupe_bytes_max,
    compaction_piece_bytes,
    scan_items_max,
    chunk_bytes_max,
    chunk_block_bytes,
    remote_cache_bytes,
    store_timeout_ms,
    replication_bytes_max,
    intake_bytes_max,
    mirror_interval_ms,
});

fields!(StorageConfig {
    journal,
    cache_bytes_max,
    cache_age_ms_max,
    write_bytes_min,
    write_linger_ms,
    crowded_logs,
    piece_bytes_max,
    piece_grain_bytes,
    straight_bytes_min,
    straight_grain_bytes,
    sync_bytes_max,
    backlog_bytes_max,
    pieces_max,
    reserve_bytes,
    retry_ms,
    recycle,
});
fields!(RecycleConfig { bytes_max, file_bytes_min, keep_ms });

fields!(Outcomes { verdicts, credentials });
fields!(Credential { salt, iterations, stored_key, server_key });

variants!(Verdict {
    0 More(word),
    1 Known { user, word, until },
    2 Unknown(why),
    3 UnknownKey(word),
    4 Member { user, groups, until },
});

fields!(MachineSetup {
    program,
    seed,
    given,
    members,
    roster,
    addresses,
    joins,
    cluster_id,
    disk_bytes,
    limits,
    storage
} then derived_defaults);

fields!(JournalConfig { bytes, file_bytes, first_file_bytes, group_bytes_max, queue_bytes_max });

impl Traced for SegmentName {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        self.base().write(to)?;
        self.round().write(to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<SegmentName, DecodeError> {
        Ok(SegmentName::new(Traced::read(from)?, Traced::read(from)?))
    }
}

impl Traced for Range<Offset> {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        self.start.write(to)?;
        self.end.write(to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<Range<Offset>, DecodeError> {
        Ok(Traced::read(from)?..Traced::read(from)?)
    }
}

/// What a cleaning knows of its log, which is much and the same for all its pieces: a number stands
/// for it.
macro_rules! digests {
    ($($type:ty),*) => {$(
        impl Traced for Arc<$type> {
            fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
                self.digest().write(to)
            }
            fn read(_: &mut Decoding<'_, '_>) -> Result<Self, DecodeError> {
                Err(DecodeError::Other("a job of a cleaning is only compared"))
            }
        }
    )*};
}

digests!(Aborted, Rules);

impl<T: Traced> Traced for Box<T> {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        T::write(self, to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<Box<T>, DecodeError> {
        T::read(from).map(Box::new)
    }
}

impl Traced for Bytes {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        write_bytes(self, to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<Bytes, DecodeError> {
        Ok(Bytes::copy_from_slice(read_bytes(from)?))
    }
}

/// Only their number; zeros come back.
impl Traced for Hidden {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        (self.0.len() as u32).write(to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<Hidden, DecodeError> {
        Ok(Hidden(vec![0; u32::read(from)? as usize].into()))
    }
}

impl Traced for Renewal {
    fn write<S: Sink>(&self, _: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        Ok(())
    }
    fn read(_: &mut Decoding<'_, '_>) -> Result<Renewal, DecodeError> {
        Ok(Renewal::default())
    }
}

impl Traced for Str {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        self.to_string().write(to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<Str, DecodeError> {
        Ok(String::read(from)?.into())
    }
}

impl Traced for BytesMut {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        write_bytes(self, to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<BytesMut, DecodeError> {
        Ok(BytesMut::from(read_bytes(from)?))
    }
}

impl Traced for Batch {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        write_bytes(self.bytes(), to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<Batch, DecodeError> {
        let batch = Batch::parse(Bytes::read(from)?);
        batch.map_err(|e| DecodeError::OtherString(e.to_string()))
    }
}

impl Traced for String {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        write_bytes(self.as_bytes(), to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<String, DecodeError> {
        let text = std::str::from_utf8(read_bytes(from)?);
        Ok(text.map_err(|e| DecodeError::OtherString(e.to_string()))?.to_owned())
    }
}

impl Traced for Arc<str> {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        write_bytes(self.as_bytes(), to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<Arc<str>, DecodeError> {
        String::read(from).map(Arc::from)
    }
}

impl Traced for Arc<Vec<Block>> {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        write_bytes(self.as_bytes(), to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<Arc<Vec<Block>>, DecodeError> {
        let (blocks, rest) = read_bytes(from)?.as_chunks();
        if !rest.is_empty() {
            return Err(DecodeError::Other("expected whole blocks"));
        }
        Ok(Arc::new(blocks.iter().map(|block| Block(*block)).collect()))
    }
}

impl<T: Traced> Traced for Vec<T> {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        (self.len() as u64).write(to)?;
        self.iter().try_for_each(|item| item.write(to))
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<Vec<T>, DecodeError> {
        // Not collected with its length: that may be anything.
        let mut items = Vec::new();
        for _ in 0..u64::read(from)? {
            items.push(T::read(from)?);
        }
        Ok(items)
    }
}

impl<A: Array<Item: Traced>> Traced for SmallVec<A> {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        (self.len() as u64).write(to)?;
        self.iter().try_for_each(|item| item.write(to))
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<SmallVec<A>, DecodeError> {
        Ok(Vec::read(from)?.into())
    }
}

impl<T: Traced> Traced for Option<T> {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        self.is_some().write(to)?;
        self.iter().try_for_each(|item| item.write(to))
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<Option<T>, DecodeError> {
        Ok(if bool::read(from)? { Some(T::read(from)?) } else { None })
    }
}

impl<A: Traced, B: Traced> Traced for (A, B) {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        self.0.write(to)?;
        self.1.write(to)
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<(A, B), DecodeError> {
        Ok((A::read(from)?, B::read(from)?))
    }
}

impl<T: Traced, E: Traced> Traced for Result<T, E> {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        self.is_ok().write(to)?;
        match self {
            Ok(value) => value.write(to),
            Err(error) => error.write(to),
        }
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<Result<T, E>, DecodeError> {
        Ok(if bool::read(from)? { Ok(T::read(from)?) } else { Err(E::read(from)?) })
    }
}

impl<K: Traced + Ord> Traced for BTreeMap<K, String> {
    fn write<S: Sink>(&self, to: &mut Encoding<'_, S>) -> Result<(), EncodeError> {
        (self.len() as u64).write(to)?;
        self.iter().try_for_each(|(key, value)| key.write(to).and_then(|()| value.write(to)))
    }
    fn read(from: &mut Decoding<'_, '_>) -> Result<BTreeMap<K, String>, DecodeError> {
        let count = u64::read(from)?;
        (0..count).map(|_| Ok((K::read(from)?, String::read(from)?))).collect()
    }
}
