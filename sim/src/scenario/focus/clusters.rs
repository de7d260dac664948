//! The focuses of clusters, which run on three nodes.

use super::Focus;
use crate::scenario::draft::{keys, set};

#[rustfmt::skip]
pub(super) const FOCUSES: &[Focus] = &[
    // A request is partly appended and partly with a worker when its leader is deposed.
    Focus { span_s: 4, is_destructive: false, add: |c, d| {
        set!(d.topics[0], partitions = c.pick(&[6, 9]));
        set!(d.limits, check_ns_max = 1, check_bytes_max = 1048576);
        set!(d.pace, work = c.pick(&["80ms", "150ms", "300ms"]));
        d.loads.push(keys!(kind = "spread", rate = "8/s", backoff = "20ms",
            clients = c.pick(&[4, 6, 8])));
        d.faults.push(keys!(kind = "depose", where = "leader", while = "worker", when = "800ms..2s",
            mend = c.pick(&["200ms..1500ms", "1s..1500ms"]), times = c.pick(&[1, 2])));
    } },
    // Leaders change faster than coordinators repeat their messages.
    Focus { span_s: 4, is_destructive: false, add: |c, d| {
        set!(d.broker, "transaction.state.log.num.partitions" = 3);
        d.loads.push(keys!(kind = "transactions", rate = "30/s", backoff = "1ms",
            clients = c.pick(&[6, 8]), partitions = 1, patience = "20ms", timeout = "60ms",
            expires = "50ms"));
        d.faults.push(keys!(kind = "peer_link", where = "leader(transactions-1/0)",
            while = c.pick(&["marker", "marker", "uncommitted"]), when = "600ms..4s",
            mend = c.pick(&["110ms..200ms", "110ms..300ms"]), times = 8));
    } },
    // Transactions end while a leader is away, and it leads again.
    Focus { span_s: 6, is_destructive: false, add: |c, d| {
        d.loads.push(keys!(kind = "new_topics", rate = "30/s", backoff = "20ms",
            clients = c.pick(&[2, 4])));
        d.faults.push(keys!(kind = "depose", where = c.pick(&["leader", "leader", "coordinator"]),
            when = "1s..1500ms", mend = "1s..2s"));
    } },
    // A coordinator is elected twice while its disk reads hang.
    Focus { span_s: 7, is_destructive: false, add: |c, d| {
        let node = c.pick(&["node 1", "node 2"]);
        set!(d.broker, "offsets.topic.num.partitions" = 3,
            "transaction.state.log.num.partitions" = 3);
        d.loads.push(keys!(kind = c.pick(&["transactions", "exactly_once", "groups"]),
            rate = "15/s", backoff = "20ms", clients = 2));
        d.faults.push(keys!(kind = "disk_stuck", where = node, lane = "reads", when = "1s..1200ms",
            mend = "5s..5500ms"));
        d.faults.push(keys!(kind = "depose", where = node, when = "1200ms..1400ms",
            mend = "800ms..1s"));
        d.faults.push(keys!(kind = "depose", where = node, when = "3400ms..3700ms",
            mend = "800ms..1s"));
    } },
    // A deposed coordinator with a slow clock still has clients after its successor is elected.
    Focus { span_s: 4, is_destructive: false, add: |c, d| {
        let node = c.pick(&["node 1", "node 2"]);
        set!(d.broker, "offsets.topic.num.partitions" = 3);
        d.loads.push(keys!(kind = "consumer_groups", group = 0, rate = "30/s", timeout = "200ms",
            backoff = "20ms"));
        d.loads.push(keys!(kind = "consumer_groups", group = 1, rate = "30/s", timeout = "200ms",
            backoff = "20ms"));
        d.loads.push(keys!(kind = "monitor", clients = 6, rate = "10/s", timeout = "200ms",
            backoff = "20ms"));
        d.loads.push(keys!(kind = "old_epochs", clients = 3, rate = "5/s", timeout = "200ms",
            backoff = "20ms"));
        d.faults.push(keys!(kind = "clock_drift", where = node, ppm = -900000,
            when = "1200ms..1210ms", mend = "2500ms..2600ms"));
        d.faults.push(keys!(kind = "depose", where = node, when = "1200ms..1210ms",
            mend = "2500ms..2600ms"));
    } },
    // Trimmed logs gain, lose and regain replicas.
    Focus { span_s: 4, is_destructive: false, add: |c, d| {
        set!(d.head, replicas = c.pick(&[1, 1, 2, 3]));
        set!(d.topics[0], partitions = c.pick(&[1, 2]));
        d.loads.push(keys!(kind = "produce", backoff = "20ms",
            records = c.pick(&["1..8", "4..8"])));
        d.loads.push(keys!(kind = "delete_records", rate = "10/s", backoff = "20ms",
            most = c.pick(&[3, 20])));
        d.loads.push(keys!(kind = "moves", rate = c.pick(&["1/s", "2/s"]), backoff = "20ms"));
    } },
    // A coordinator loads a damaged log.
    Focus { span_s: 6, is_destructive: true, add: |c, d| {
        set!(d.broker, "offsets.topic.num.partitions" = 1,
            "transaction.state.log.num.partitions" = 1);
        d.loads.push(keys!(kind = "new_topics", backoff = "20ms", clients = c.pick(&[1, 2])));
        d.loads.push(keys!(kind = "exactly_once", rate = "40/s", backoff = "20ms",
            expires = "200ms"));
        d.faults.push(keys!(kind = "process_stop", where = "group coordinator",
            when = "1500ms..1600ms", mend = "50ms..60ms"));
        d.faults.push(keys!(kind = c.pick(&["bit_rot", "bit_rot", "latent_error"]),
            where = if c.odds(3, 4) { "group coordinator" } else { "transaction coordinator" },
            when = "3200ms..3400ms", spots = 200, even = true, restart = true));
    } },
    // A node becomes a coordinator while its metadata lag.
    Focus { span_s: 5, is_destructive: false, add: |c, d| {
        set!(d.broker, "offsets.topic.num.partitions" = c.pick(&[3, 9]),
            "transaction.state.log.num.partitions" = c.pick(&[3, 9]));
        d.loads.push(keys!(kind = "new_topics", backoff = "20ms", clients = c.pick(&[4, 6])));
        d.faults.push(keys!(kind = "peer_link", where = "node 0", shape = "pair", peer = "node 2",
            effect = c.pick(&["stall", "drop"]), way = "out", connection = "records",
            when = "800ms..900ms", mend = "3s..3500ms"));
        d.faults.push(keys!(kind = c.pick(&["process_crash", "depose"]), where = "node 1",
            when = "1800ms..2300ms", mend = "200ms..1500ms"));
    } },
    // The same, and transactions expire before it can step aside.
    Focus { span_s: 7, is_destructive: false, add: |c, d| {
        set!(d.broker, "transaction.state.log.num.partitions" = c.pick(&[3, 9]));
        d.loads.push(keys!(kind = "new_topics", backoff = "20ms", clients = c.pick(&[8, 12])));
        d.faults.push(keys!(kind = "peer_link", where = "node 0", shape = "pair", peer = "node 2",
            effect = "stall", way = "out", connection = "records", when = "800ms..900ms",
            mend = "5500ms..6s"));
        d.faults.push(keys!(kind = "process_crash", where = "node 1", when = "2200ms..2600ms",
            mend = "4s..4200ms"));
    } },
    // A leader is deposed during a cleaning, and its successor cannot clean.
    Focus { span_s: 4, is_destructive: false, add: |_, d| {
        set!(d.broker, "log.cleaner.backoff.ms" = 20);
        d.loads.push(keys!(kind = "tables", segment = "100ms", clients = 2, rate = "30/s",
            backoff = "20ms", expires = "500ms", tombstones = "0ms", by_record = 50, keys = 20));
        d.faults.push(keys!(kind = "disk_stuck", where = "follower(transactions-tables-100-0/0)",
            lane = "reads", when = "700ms..800ms", mend = "3s..3500ms"));
        d.faults.push(keys!(kind = "depose", where = "leader(transactions-tables-100-0/0)",
            while = "worker", holds = "workers", linger = "200ms..500ms", when = "1500ms..2s",
            mend = "700ms..1s"));
    } },
    // A node's messages arrive, its records do not, and then it dies.
    Focus { span_s: 3, is_destructive: false, add: |c, d| {
        let node = c.pick(&["node 1", "node 2"]);
        set!(d.broker, "transaction.state.log.num.partitions" = 3);
        d.loads.push(keys!(
            kind = c.pick(&["new_topics", "new_topics", "transactions", "exactly_once"]),
            backoff = "20ms", clients = 6));
        d.faults.push(keys!(kind = "peer_link", where = node, effect = "stall", way = "out",
            connection = "records", when = "1s..1200ms", mend = "1100ms..1500ms"));
        d.faults.push(keys!(kind = c.pick(&["process_crash", "power_loss"]), where = node,
            when = "1800ms..2s", mend = "1s..1500ms"));
    } },
    // Damage is found while a slow cleaning replaces the segment.
    Focus { span_s: 3, is_destructive: true, add: |c, d| {
        set!(d.broker, "log.cleaner.backoff.ms" = 100,
            "log.cleaner.io.max.bytes.per.second" = c.pick(&[2000, 3000, 3000]),
            "log.scrub.interval.ms" = 100);
        set!(d.limits, compaction_keys_max = 1000, compaction_piece_bytes = 262144);
        d.loads.push(keys!(kind = "tables", segment = "500ms", clients = 2, rate = "30/s",
            backoff = "20ms", expires = "500ms", tombstones = "0ms", by_record = 50,
            idempotent = 20));
        d.faults.push(keys!(kind = "bit_rot", where = "leader(transactions-tables-500-0/0)",
            spots = c.pick(&[10, 20]), even = true, stays = true,
            when = c.pick(&["2000ms..3s", "2500ms..3s"])));
    } },
    // Damage is found while the result of a cleaning waits for its checkpoint.
    Focus { span_s: 3, is_destructive: true, add: |c, d| {
        set!(d.broker, "log.cleaner.backoff.ms" = 100,
            "log.cleaner.io.max.bytes.per.second" = 10000000, "log.scrub.interval.ms" = 100);
        set!(d.limits, compaction_keys_max = 1000, compaction_piece_bytes = 262144);
        d.loads.push(keys!(kind = "tables", segment = "500ms", clients = 2,
            rate = c.pick(&["40/s", "80/s"]), backoff = "20ms", expires = "500ms",
            tombstones = "0ms", by_record = 50, idempotent = 20));
        d.faults.push(keys!(kind = "disk_stuck", where = "leader(transactions-tables-500-0/0)",
            file = "checkpoint", while = "worker", when = "500ms..1200ms", mend = "2s..2500ms"));
        d.faults.push(keys!(kind = "bit_rot", where = "leader(transactions-tables-500-0/0)",
            spots = c.pick(&[10, 20]), even = true, stays = true, when = "1900ms..2300ms"));
    } },
];

/// A node asks for the stop lease just after another one has asked, or has begun to fail.
#[rustfmt::skip]
pub(super) const STOP_LEASE: Focus = Focus { span_s: 9, is_destructive: false, add: |c, d| {
    let nodes = *c.pick(&[["node 0", "node 1"], ["node 1", "node 2"], ["node 2", "node 0"]]);
    set!(d.broker, "controlled.shutdown.wait.ms" = c.pick(&[1500, 60000]));
    d.loads.push(keys!(kind = "produce", rate = "5/s", backoff = "20ms"));
    d.faults.push(keys!(kind = c.pick(&["process_stop", "sync_hangs", "sync_hangs", "power_loss"]),
        where = nodes[0], when = "5800ms..5850ms", mend = "1s..3s"));
    d.faults.push(keys!(kind = "process_stop", where = nodes[1], when = "5850ms..5900ms",
        mend = "2s..3s"));
} };
