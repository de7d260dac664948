//! The focuses of single nodes.

use super::Focus;
use crate::scenario::draft::{keys, set};
use crate::scenario::features::unsynced_checkpoints;

#[rustfmt::skip]
pub(super) const FOCUSES: &[Focus] = &[
    // Twice, because every change of the write path depends on it.
    DIRECT_WRITES,
    DIRECT_WRITES,
    // A process dies before a checkpoint's name is durable, and its successors lose power.
    Focus { span_s: 4, is_destructive: false, add: |_, d| {
        set!(d.storage, size = "tiny", journal_bytes = 65536, journal_file_bytes = 20480,
            journal_first_file_bytes = 20480, group_bytes_max = 8192);
        unsynced_checkpoints(d, 4);
    } },
    // Shutdowns begin while acknowledged records are not synced.
    Focus { span_s: 3, is_destructive: false, add: |c, d| {
        set!(d.broker, "log.flush" = "relaxed");
        set!(d.pace, sync = c.pick(&["1ms", "2ms", "8ms"]));
        d.loads.push(keys!(kind = "produce", rate = "100/s", clients = 3, backoff = "1ms"));
        d.loads.push(keys!(kind = "consume", backoff = "20ms", wait = c.pick(&["5ms", "500ms"])));
        d.faults.push(keys!(kind = "process_stop", when = "300ms..3s", mend = "1ms..20ms",
            times = 16));
    } },
    // Fetches of a quiet partition time out beside others that keep waiting.
    Focus { span_s: 4, is_destructive: false, add: |c, d| {
        set!(d.topics[0], partitions = 1);
        d.loads.push(keys!(kind = "produce", rate = c.pick(&["2/s", "4/s"])));
        d.loads.push(keys!(kind = c.pick(&["consume", "poll"]), wait = "100ms"));
        d.loads.push(keys!(kind = c.pick(&["consume", "poll"]), clients = 2, wait = "3s"));
    } },
    // The coordinator restarts after a static member's process was replaced.
    Focus { span_s: 4, is_destructive: false, add: |_, d| {
        set!(d.broker, "group.initial.rebalance.delay.ms" = 0);
        d.loads.push(keys!(kind = "groups", static = true, clients = 2, rate = "60/s",
            backoff = "5ms"));
        d.faults.push(keys!(kind = "process_crash", when = "500ms..4s", mend = "1ms..20ms",
            times = 12));
    } },
    // Offsets outlive their retention while the group has members.
    Focus { span_s: 4, is_destructive: false, add: |c, d| {
        set!(d.topics[0], partitions = 5);
        set!(d.broker, "group.initial.rebalance.delay.ms" = 0,
            "offsets.retention.check.interval.ms" = 20, "offsets.retention.minutes" = 1);
        d.loads.push(keys!(kind = c.pick(&["groups", "groups", "consumer_groups"]), rate = "10/s",
            backoff = "20ms"));
        d.loads.push(keys!(kind = "monitor", rate = "40/s", backoff = "20ms"));
        d.faults.push(keys!(kind = "clock_step", by = "2m", when = "1s..4s", mend = "200ms..500ms",
            times = 8));
    } },
    // A request arrives after its producer has retried it, or has been replaced.
    Focus { span_s: 4, is_destructive: false, add: |c, d| {
        set!(d.pace, net = "5ms");
        d.loads.push(keys!(kind = "transactions", rate = "100/s", partitions = 1, own_epochs = true,
            expires = "500ms", patience = "0ms", timeout = "100ms", backoff = "1ms"));
        d.loads.push(keys!(kind = "transactions", rate = "100/s", partitions = 2,
            own_epochs = false, expires = "500ms", patience = "0ms", timeout = "100ms",
            backoff = "1ms"));
        d.faults.push(keys!(kind = "net_hold", api = "EndTxn", when = "300ms..4s",
            mend = "200ms..500ms", times = 16));
        d.faults.push(keys!(kind = "net_hold",
            api = c.pick(&["EndTxn", "EndTxn", "Produce", "AddPartitionsToTxn"]),
            when = "300ms..4s", mend = "200ms..500ms", times = 16));
    } },
    // Transaction indexes are corrupt after a restart.
    Focus { span_s: 3, is_destructive: true, add: |c, d| {
        set!(d.limits, aborted_filed_min = 1);
        d.loads.push(keys!(kind = "transactions", clients = 4, rate = "40/s", partitions = 2,
            expires = "500ms", backoff = "1ms"));
        d.faults.push(keys!(kind = c.pick(&["bit_rot", "bit_rot", "lost_write"]), role = "index",
            spots = 40, even = true, restart = true, stays = true, when = "1s..3s", times = 6));
    } },
    // A block of a long commit batch is overwritten by one from elsewhere in the journal.
    Focus { span_s: 3, is_destructive: true, add: |_, d| {
        set!(d.storage, size = "small", journal_bytes = 2097152, journal_file_bytes = 524288,
            journal_first_file_bytes = 131072, group_bytes_max = 131072,
            straight_bytes_min = 16384);
        d.loads.push(keys!(kind = "produce", rate = "30/s", records = "5..20",
            bytes = "900..1100"));
        d.faults.push(keys!(kind = "misdirected_write", role = "journal", restart = true,
            when = "500ms..3s", times = 4));
    } },
    // A ring of short files meets batches that need one of the full size.
    Focus { span_s: 3, is_destructive: false, add: |c, d| {
        set!(d.storage, size = "tiny", journal_bytes = 61440, journal_file_bytes = 81920,
            journal_first_file_bytes = 20480, group_bytes_max = 8192, straight_bytes_min = 65536);
        d.loads.push(keys!(kind = "produce", rate = c.pick(&["5/s", "30/s"]), records = "1..24",
            bytes = "900..1100"));
        d.faults.push(keys!(kind = "crash_at", verb = c.pick(&["create", "sync_dir"]),
            role = "journal", rest = "1ms", when = "1ms..2s", mend = "2s", times = 4));
        d.faults.push(keys!(kind = "power_loss", when = "300ms..3s", mend = "1ms..20ms",
            times = 4));
    } },
    // Connections break or hang while producers take turns to send.
    Focus { span_s: 2, is_destructive: false, add: |c, d| {
        set!(d.limits, intake_bytes_max = c.pick(&[1, 3000]));
        set!(d.pace, split = 1);
        d.loads.push(keys!(kind = "produce", rate = "60/s", clients = 6,
            in_flight = c.pick(&[1, 5]), bytes = "500..2000", backoff = "1ms"));
        d.faults.push(keys!(
            kind = c.pick(&["conn_reset", "half_open", "net_clog", "disk_slow", "process_stop"]),
            on = "RequestQueued", when = "100ms..2s", mend = "20ms..500ms", times = 4));
    } },
    // The disk gets space between the first batches of a producer.
    Focus { span_s: 2, is_destructive: false, add: |_, d| {
        set!(d.storage, reserve_bytes = 1048576);
        set!(d.pace, net = "5ms");
        d.loads.push(keys!(kind = "produce", rate = "50/s", clients = 4, anew = 3,
            backoff = "1ms"));
        d.faults.push(keys!(kind = "disk_full", left = 500000, when = "300ms..2s",
            mend = "5ms..20ms", times = 16));
    } },
    // A table is compacted within the reserve, up to its end, and with too little room for that.
    Focus { span_s: 4, is_destructive: false, add: |c, d| {
        set!(d.storage, reserve_bytes = 1048576);
        set!(d.broker, "log.cleaner.backoff.ms" = 100);
        d.loads.push(keys!(kind = "tables", segment = c.pick(&["100ms", "500ms"]), clients = 2,
            rate = "60/s", backoff = "20ms", tombstones = "0ms"));
        d.faults.push(keys!(kind = "disk_full", left = c.pick(&[66000, 68000, 75000, 500000]),
            when = "500ms..1500ms", mend = "1500ms..2500ms"));
        d.faults.push(keys!(kind = c.pick(&["power_loss", "process_crash"]), when = "2s..4s",
            mend = "1ms..20ms"));
    } },
    // Batches need longer journal files than are configured.
    Focus { span_s: 2, is_destructive: false, add: |c, d| {
        set!(d.storage, size = "tiny", journal_bytes = 65536, journal_file_bytes = 20480,
            journal_first_file_bytes = 20480, group_bytes_max = 8192,
            straight_bytes_min = c.pick(&[1500, 1000000]));
        d.loads.push(keys!(kind = "produce", rate = "8/s", records = "10..50",
            bytes = "900..1100"));
        d.faults.push(keys!(kind = c.pick(&["power_loss", "process_crash", "disk_full"]),
            when = "300ms..2s", mend = "1ms..200ms", times = 3));
    } },
    // A turn has more short validations than its budget.
    Focus { span_s: 1, is_destructive: false, add: |c, d| {
        set!(d.limits, check_ns_max = c.pick(&[200, 600]));
        set!(d.pace, turn = "10ms");
        d.loads.push(keys!(kind = "produce", rate = "300/s", clients = 8, in_flight = 5,
            records = "1..4"));
    } },
    // Metadata batches are as large as the batches that bypass the journal.
    Focus { span_s: 3, is_destructive: false, add: |c, d| {
        set!(d.storage, size = "tiny", straight_bytes_min = 1);
        d.loads.push(keys!(kind = "topics", names = 40, lists = true, rate = "40/s",
            backoff = "1ms"));
        d.faults.push(keys!(kind = c.pick(&["process_crash", "power_loss"]), when = "300ms..3s",
            mend = "1ms..20ms", times = 8));
    } },
    // Records that the journal has lost are deleted before the next checkpoint.
    Focus { span_s: 3, is_destructive: true, add: |_, d| {
        set!(d.storage, size = "small", journal_bytes = 2097152, journal_file_bytes = 524288,
            journal_first_file_bytes = 131072);
        d.loads.push(keys!(kind = "produce", rate = "60/s", backoff = "20ms", bytes = "100..200"));
        d.loads.push(keys!(kind = "delete_records", rate = "10/s", backoff = "20ms"));
        d.faults.push(keys!(kind = "latent_error", role = "journal", spots = 2, restart = true,
            stays = true, when = "500ms..2s", times = 2));
        d.faults.push(keys!(kind = "process_crash", when = "1s..3s", mend = "1ms..20ms",
            times = 8));
    } },
];

/// Power fails during the first direct write of a log after a checkpoint.
#[rustfmt::skip]
pub(super) const DIRECT_WRITES: Focus = Focus { span_s: 3, is_destructive: false, add: |c, d| {
    set!(d.topics[0], partitions = c.pick(&[2, 5]));
    set!(d.storage, size = "tiny", straight_bytes_min = 1000, journal_bytes = 65536,
        journal_file_bytes = 20480, journal_first_file_bytes = 20480, group_bytes_max = 8192);
    d.loads.push(keys!(kind = "produce", rate = "60/s", timeout = "500ms", backoff = "1ms",
        records = "1..8", bytes = "900..1100"));
    d.faults.push(keys!(kind = "torn_tail", over = true, on = "DirectWriteBegun",
        when = "200ms..3s", mend = "1ms..20ms", times = 16));
    d.faults.push(keys!(kind = "torn_tail", over = true, on = "DirectWriteBegun",
        when = "200ms..3s", mend = "1ms..20ms", times = 8));
} };
