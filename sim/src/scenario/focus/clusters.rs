//! The focuses of clusters, which run on three nodes.

use super::Focus;

#[rustfmt::skip]
pub(super) const FOCUSES: &[Focus] = &[
    // A request is partly appended and partly with a worker when its leader is deposed.
    Focus { span_s: 4, is_destructive: false, fragment: r#"
        topic = { partitions = <6|9> }
        limits = { check_ns_max = 1, check_bytes_max = 1048576 }
        pace = { work = "<80|150|300>ms" }
        load = [{ kind = "spread", rate = "8/s", backoff = "20ms", clients = <4|6|8> }]
        fault = [{ kind = "depose", where = "leader", while = "worker", when = "800ms..2s", mend = "<200ms|1s>..1500ms", times = <1|2> }]
    "# },
    // Leaders change faster than coordinators repeat their messages.
    Focus { span_s: 4, is_destructive: false, fragment: r#"
        broker = { "transaction.state.log.num.partitions" = 3 }
        load = [{ kind = "transactions", rate = "30/s", backoff = "1ms", clients = <6|8>, partitions = 1, patience = "20ms", timeout = "60ms", expires = "50ms" }]
        fault = [{ kind = "peer_link", where = "leader(transactions-1/0)", while = "<marker|marker|uncommitted>", when = "600ms..4s", mend = "110ms..<200|300>ms", times = 8 }]
    "# },
    // Transactions end while a leader is away, and it leads again.
    Focus { span_s: 6, is_destructive: false, fragment: r#"
        load = [{ kind = "new_topics", rate = "30/s", backoff = "20ms", clients = <2|4> }]
        fault = [{ kind = "depose", where = "<leader|leader|coordinator>", when = "1s..1500ms", mend = "1s..2s" }]
    "# },
    // A coordinator is elected twice while its disk reads hang.
    Focus { span_s: 7, is_destructive: false, fragment: r#"
        broker = { "offsets.topic.num.partitions" = 3, "transaction.state.log.num.partitions" = 3 }
        load = [{ kind = "<transactions|exactly_once|groups>", rate = "15/s", backoff = "20ms", clients = 2 }]
        fault = [
            { kind = "disk_stuck", where = "NODE", lane = "reads", when = "1s..1200ms", mend = "5s..5500ms" },
            { kind = "depose", where = "NODE", when = "1200ms..1400ms", mend = "800ms..1s" },
            { kind = "depose", where = "NODE", when = "3400ms..3700ms", mend = "800ms..1s" },
        ]
    "# },
    // A deposed coordinator with a slow clock still has clients after its successor is elected.
    Focus { span_s: 4, is_destructive: false, fragment: r#"
        broker = { "offsets.topic.num.partitions" = 3 }
        load = [
            { kind = "consumer_groups", group = 0, rate = "30/s", timeout = "200ms", backoff = "20ms" },
            { kind = "consumer_groups", group = 1, rate = "30/s", timeout = "200ms", backoff = "20ms" },
            { kind = "monitor", clients = 6, rate = "10/s", timeout = "200ms", backoff = "20ms" },
            { kind = "old_epochs", clients = 3, rate = "5/s", timeout = "200ms", backoff = "20ms" },
        ]
        fault = [
            { kind = "clock_drift", where = "NODE", ppm = -900000, when = "1200ms..1210ms", mend = "2500ms..2600ms" },
            { kind = "depose", where = "NODE", when = "1200ms..1210ms", mend = "2500ms..2600ms" },
        ]
    "# },
    // Trimmed logs gain, lose and regain replicas.
    Focus { span_s: 4, is_destructive: false, fragment: r#"
        replicas = <1|1|2|3>
        topic = { partitions = <1|2> }
        load = [
            { kind = "produce", backoff = "20ms", records = "<1|4>..8" },
            { kind = "delete_records", rate = "10/s", backoff = "20ms", most = <3|20> },
            { kind = "moves", rate = "<1|2>/s", backoff = "20ms" },
        ]
    "# },
    // A coordinator loads a damaged log.
    Focus { span_s: 6, is_destructive: true, fragment: r#"
        broker = { "offsets.topic.num.partitions" = 1, "transaction.state.log.num.partitions" = 1 }
        load = [
            { kind = "new_topics", backoff = "20ms", clients = <1|2> },
            { kind = "exactly_once", rate = "40/s", backoff = "20ms", expires = "200ms" },
        ]
        fault = [
            { kind = "process_stop", where = "group coordinator", when = "1500ms..1600ms", mend = "50ms..60ms" },
            { kind = "<bit_rot|bit_rot|latent_error>", where = "<group|group|group|transaction> coordinator", when = "3200ms..3400ms", spots = 200, even = true, restart = true },
        ]
    "# },
    // A node becomes a coordinator while its metadata lag.
    Focus { span_s: 5, is_destructive: false, fragment: r#"
        broker = { "offsets.topic.num.partitions" = <3|9>, "transaction.state.log.num.partitions" = <3|9> }
        load = [{ kind = "new_topics", backoff = "20ms", clients = <4|6> }]
        fault = [
            { kind = "peer_link", where = "node 0", shape = "pair", peer = "node 2", effect = "<stall|drop>", way = "out", connection = "records", when = "800ms..900ms", mend = "3s..3500ms" },
            { kind = "<process_crash|depose>", where = "node 1", when = "1800ms..2300ms", mend = "200ms..1500ms" },
        ]
    "# },
    // The same, and transactions expire before it can step aside.
    Focus { span_s: 7, is_destructive: false, fragment: r#"
        broker = { "transaction.state.log.num.partitions" = <3|9> }
        load = [{ kind = "new_topics", backoff = "20ms", clients = <8|12> }]
        fault = [
            { kind = "peer_link", where = "node 0", shape = "pair", peer = "node 2", effect = "stall", way = "out", connection = "records", when = "800ms..900ms", mend = "5500ms..6s" },
            { kind = "process_crash", where = "node 1", when = "2200ms..2600ms", mend = "4s..4200ms" },
        ]
    "# },
    // A leader is deposed during a cleaning, and its successor cannot clean.
    Focus { span_s: 4, is_destructive: false, fragment: r#"
        broker = { "log.cleaner.backoff.ms" = 20 }
        load = [{ kind = "tables", segment = "100ms", clients = 2, rate = "30/s", backoff = "20ms", expires = "500ms", tombstones = "0ms", by_record = 50, keys = 20 }]
        fault = [
            { kind = "disk_stuck", where = "follower(transactions-tables-100-0/0)", lane = "reads", when = "700ms..800ms", mend = "3s..3500ms" },
            { kind = "depose", where = "leader(transactions-tables-100-0/0)", while = "worker", holds = "workers", linger = "200ms..500ms", when = "1500ms..2s", mend = "700ms..1s" },
        ]
    "# },
    // A node's messages arrive, its records do not, and then it dies.
    Focus { span_s: 3, is_destructive: false, fragment: r#"
        broker = { "transaction.state.log.num.partitions" = 3 }
        load = [{ kind = "<new_topics|new_topics|transactions|exactly_once>", backoff = "20ms", clients = 6 }]
        fault = [
            { kind = "peer_link", where = "NODE", effect = "stall", way = "out", connection = "records", when = "1s..1200ms", mend = "1100ms..1500ms" },
            { kind = "<process_crash|power_loss>", where = "NODE", when = "1800ms..2s", mend = "1s..1500ms" },
        ]
    "# },
    // Damage is found while a slow cleaning replaces the segment.
    Focus { span_s: 3, is_destructive: true, fragment: r#"
        broker = { "log.cleaner.backoff.ms" = 100, "log.cleaner.io.max.bytes.per.second" = <2000|3000|3000>, "log.scrub.interval.ms" = 100 }
        limits = { compaction_keys_max = 1000, compaction_piece_bytes = 262144 }
        load = [{ kind = "tables", segment = "500ms", clients = 2, rate = "30/s", backoff = "20ms", expires = "500ms", tombstones = "0ms", by_record = 50, idempotent = 20 }]
        fault = [{ kind = "bit_rot", where = "leader(transactions-tables-500-0/0)", spots = <10|20>, even = true, stays = true, when = "<2000|2500>ms..3s" }]
    "# },
    // Damage is found while the result of a cleaning waits for its checkpoint.
    Focus { span_s: 3, is_destructive: true, fragment: r#"
        broker = { "log.cleaner.backoff.ms" = 100, "log.cleaner.io.max.bytes.per.second" = 10000000, "log.scrub.interval.ms" = 100 }
        limits = { compaction_keys_max = 1000, compaction_piece_bytes = 262144 }
        load = [{ kind = "tables", segment = "500ms", clients = 2, rate = "<40|80>/s", backoff = "20ms", expires = "500ms", tombstones = "0ms", by_record = 50, idempotent = 20 }]
        fault = [
            { kind = "disk_stuck", where = "leader(transactions-tables-500-0/0)", file = "checkpoint", while = "worker", when = "500ms..1200ms", mend = "2s..2500ms" },
            { kind = "bit_rot", where = "leader(transactions-tables-500-0/0)", spots = <10|20>, even = true, stays = true, when = "1900ms..2300ms" },
        ]
    "# },
];
