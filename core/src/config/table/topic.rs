//! The keys that can be set on a topic, sorted by name.

use super::Check::{Any, Each, GzipLevel, Min, Off, OneOf, Range, Replicas};
use super::Type::{Boolean, Double, Int, List, Long, String};
use super::{Check, Fate, Mode, Row, Satisfied, Source, Type};

const fn row(
    name: &'static str,
    kind: Type,
    default: &'static str,
    check: Check,
    sources: &'static [Source],
    nasty: &'static str,
    doc: &'static str,
) -> Row {
    let (mode, fate) = (Mode::ClusterWide, Fate::Obeyed);
    Row { name, kind, default: Some(default), check, sources, mode, nasty, doc, fate }
}

const HOUR_MS: i64 = 3_600_000;
const MINUTE_MS: i64 = 60_000;
const MAX: &str = "9223372036854775807";

/// All of them.
#[rustfmt::skip]
pub const TOPIC: &[Row] = &[
    row("batch.check", String, "records", OneOf(&["records", "header"]), &[("log.batch.check", 1)], "header",
        "Validation of produced batches. `records` decompresses and checks every record, as Kafka does. `header` uses less CPU, but detects neither malformed records nor a wrong maximum timestamp."),
    row("cleanup.policy", List, "delete", Each(&["compact", "delete"]), &[("log.cleanup.policy", 1)], "compact,delete",
        "`delete` removes whole segments by age and size. `compact` keeps the latest record for each key, and requires every record to have one. Both can be combined."),
    row("compression.gzip.level", Int, "-1", GzipLevel, &[("compression.gzip.level", 1)], "9",
        "gzip level for batches that the broker compresses: 1 to 9, or -1 for the codec's default."),
    row("compression.lz4.level", Int, "9", Range(1, 17), &[("compression.lz4.level", 1)], "17",
        "No effect: the broker's lz4 encoder has a single level.").irrelevant(),
    row("compression.type", String, "producer", OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), &[("compression.type", 1)], "zstd",
        "Codec of stored batches. `producer` stores them as received; any other value makes the broker recompress batches that differ."),
    row("compression.zstd.level", Int, "3", Range(-131_072, 22), &[("compression.zstd.level", 1)], "22",
        "zstd level for batches that the broker compresses."),
    row("delete.retention.ms", Long, "86400000", Min(0), &[("log.cleaner.delete.retention.ms", 1)], "0",
        "Time in ms for which a tombstone is kept after compaction. A consumer must read the whole log within this time to see every deletion."),
    row("errors.deadletterqueue.group.enable", Boolean, "false", Any, &[], "",
        "Whether share groups may use the topic as their dead letter queue."),
    row("file.delete.delay.ms", Long, "60000", Min(0), &[("log.segment.delete.delay.ms", 1)], "0",
        "No effect: the files of a deleted segment are removed immediately.").irrelevant(),
    row("flush", String, "durable", OneOf(&["durable", "relaxed"]), &[("log.flush", 1)], "relaxed",
        "With `durable`, a record is synced to disk before it is acknowledged. With `relaxed`, the acknowledgement does not wait for the sync, so a crash or power loss can lose the latest records."),
    row("flush.messages", Long, MAX, Min(1), &[("log.flush.interval.messages", 1)], "1",
        "No effect: every batch is synced immediately, and before its acknowledgement unless flush=relaxed.").fixed(Satisfied::All),
    row("flush.ms", Long, MAX, Min(0), &[("log.flush.interval.ms", 1), ("log.flush.scheduler.interval.ms", 1)], "0",
        "No effect: every batch is synced immediately, and before its acknowledgement unless flush=relaxed.").fixed(Satisfied::All),
    row("follower.replication.throttled.replicas", List, "", Replicas, &[], "*",
        "Replicas that count against their node's follower.replication.throttled.rate while they are not in sync: PARTITION:BROKER pairs, or *."),
    row("index.interval.bytes", Int, "4096", Min(0), &[("log.index.interval.bytes", 1)], "0",
        "Minimum number of log bytes between two entries of a segment's offset index."),
    row("leader.replication.throttled.replicas", List, "", Replicas, &[], "*",
        "Replicas that count against their node's leader.replication.throttled.rate while they lead and send to a replica that is not in sync: PARTITION:BROKER pairs, or *."),
    row("local.retention.bytes", Long, "-2", Min(-2), &[("log.local.retention.bytes", 1)], "",
        "No effect: tiered storage is not supported, so retention.bytes applies.").irrelevant(),
    row("local.retention.ms", Long, "-2", Min(-2), &[("log.local.retention.ms", 1)], "",
        "No effect: tiered storage is not supported, so retention.ms applies.").irrelevant(),
    row("max.compaction.lag.ms", Long, MAX, Min(1), &[("log.cleaner.max.compaction.lag.ms", 1)], "1",
        "Age in ms at which a record becomes due for compaction regardless of the dirty ratio, provided that later records follow it."),
    row("max.message.bytes", Int, "1048588", Min(0), &[("message.max.bytes", 1)], "100",
        "Maximum size in bytes of a record batch, after compression."),
    row("message.timestamp.after.max.ms", Long, "3600000", Min(0), &[("log.message.timestamp.after.max.ms", 1)], "0",
        "With CreateTime timestamps, how far in ms a record's timestamp may be ahead of the broker's clock."),
    row("message.timestamp.before.max.ms", Long, MAX, Min(0), &[("log.message.timestamp.before.max.ms", 1)], "0",
        "With CreateTime timestamps, how far in ms a record's timestamp may be behind the broker's clock."),
    row("message.timestamp.type", String, "CreateTime", OneOf(&["CreateTime", "LogAppendTime"]), &[("log.message.timestamp.type", 1)], "LogAppendTime",
        "Source of record timestamps: the producer (CreateTime) or the broker's clock at append (LogAppendTime)."),
    row("min.cleanable.dirty.ratio", Double, "0.5", Range(0, 1), &[("log.cleaner.min.cleanable.ratio", 1)], "0",
        "Fraction of a partition that must have been written since the last compaction before the next one starts."),
    row("min.compaction.lag.ms", Long, "0", Min(0), &[("log.cleaner.min.compaction.lag.ms", 1)], "1",
        "Time in ms for which a new record is exempt from compaction."),
    row("min.insync.replicas", Int, "1", Min(1), &[("min.insync.replicas", 1)], "2",
        "Number of replicas that must have a record before it is acknowledged with acks=all. A majority is always required, so only higher values have an effect."),
    row("preallocate", Boolean, "false", Any, &[("log.preallocate", 1)], "true",
        "No effect: segments are written in large chunks and need no preallocation.").irrelevant(),
    row("remote.log.copy.disable", Boolean, "false", Any, &[], "",
        "No effect: tiered storage is not supported.").irrelevant(),
    row("remote.log.delete.on.disable", Boolean, "false", Any, &[], "",
        "No effect: tiered storage is not supported.").irrelevant(),
    row("remote.storage.enable", Boolean, "false", Off, &[], "",
        "Tiered storage is not supported, so only false is accepted.").fixed(Satisfied::Default),
    row("replication.factor", Int, "1", Range(1, 32_767), &[], "",
        "The controller adds replicas to partitions that have fewer, as nodes become available. It removes none. A reassignment to fewer replicas deletes the key."),
    row("rest.json.keys", String, "preserved", OneOf(&["preserved", "sorted"]), &[], "",
        "How the REST proxy stores JSON keys. `preserved` keeps the order of members and the digits of numbers. `sorted` sorts members and rounds numbers, and is the default for topics created with storage format 2 or earlier."),
    row("retention.bytes", Long, "-1", Any, &[("log.retention.bytes", 1)], "1",
        "With cleanup.policy=delete, the partition size in bytes above which the oldest segments are deleted; -1 means no limit."),
    row("retention.ms", Long, "604800000", Min(-1), &[("log.retention.ms", 1), ("log.retention.minutes", MINUTE_MS), ("log.retention.hours", HOUR_MS)], "1",
        "With cleanup.policy=delete, the age in ms at which a segment is deleted; -1 means no limit."),
    row("segment.bytes", Int, "1073741824", Min(1_048_576), &[("log.segment.bytes", 1)], "1048576",
        "Maximum size in bytes of a segment file. Retention and compaction operate on whole segments."),
    row("segment.index.bytes", Int, "10485760", Min(4), &[("log.index.size.max.bytes", 1)], "12",
        "Maximum size in bytes of a segment's index. A full index rolls the segment."),
    row("segment.jitter.ms", Long, "0", Min(0), &[("log.roll.jitter.ms", 1), ("log.roll.jitter.hours", HOUR_MS)], "1",
        "No effect: segment writes are paced, so rolling many segments at once causes no I/O burst.").irrelevant(),
    row("segment.ms", Long, "604800000", Min(1), &[("log.roll.ms", 1), ("log.roll.hours", HOUR_MS)], "1",
        "Age in ms at which a segment is rolled even if it is not full."),
    row("unclean.leader.election.enable", Boolean, "false", Any, &[("unclean.leader.election.enable", 1)], "",
        "With true, a partition that has lost a majority of its replicas for good, because their directories were replaced or their nodes unregistered, continues from its best surviving replica. Acknowledged records may be lost."),
];
