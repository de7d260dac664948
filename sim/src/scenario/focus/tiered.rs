//! The focuses of tiered storage.

use super::Focus;

/// Retention by size meets segments that are in both tiers.
#[rustfmt::skip]
pub(super) const BOTH_TIERS: Focus = Focus { span_s: 3, is_destructive: false, fragment: r#"
    topic = { partitions = 1 }
    broker = { "log.retention.bytes" = <5000|10000>, "log.retention.check.interval.ms" = 50 }
    load = [
        { kind = "tiering", local = "<all|all|bytes>", backoff = "20ms" },
        { kind = "produce", rate = "60/s", backoff = "20ms" },
    ]
"# };

/// A node misses deletions in the manifests, and then leads their partitions.
#[rustfmt::skip]
pub(super) const STALE_START: Focus = Focus { span_s: 3, is_destructive: false, fragment: r#"
    topic = { partitions = 3 }
    load = [
        { kind = "tiering", local = "<nothing|bytes>", timeout = "500ms", backoff = "20ms" },
        { kind = "produce", rate = "60/s", timeout = "300ms", backoff = "5ms" },
        { kind = "delete_records", most = 3, lists = true, rate = "40/s", timeout = "300ms", backoff = "5ms" },
        { kind = "seek", clients = 2, rate = "40/s", timeout = "300ms", backoff = "5ms" },
    ]
    fault = [
        { kind = "peer_link", where = "node 2", shape = "pair", peer = "node 0", effect = "stall", way = "in", connection = "records", when = "1500ms..1600ms", mend = "1200ms..1500ms" },
        { kind = "process_stop", where = "node 1", when = "1900ms..2100ms", mend = "500ms..1s" },
    ]
"# };
