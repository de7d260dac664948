//! The focuses of tiered storage.

use super::Focus;
use crate::scenario::draft::{keys, set};

/// Retention by size meets segments that are in both tiers.
#[rustfmt::skip]
pub(super) const BOTH_TIERS: Focus = Focus { span_s: 3, is_destructive: false, add: |c, d| {
    set!(d.topics[0], partitions = 1);
    set!(d.broker, "log.retention.bytes" = c.pick(&[5000, 10000]),
        "log.retention.check.interval.ms" = 50);
    d.loads.push(keys!(kind = "tiering", local = c.pick(&["all", "all", "bytes"]),
        backoff = "20ms"));
    d.loads.push(keys!(kind = "produce", rate = "60/s", backoff = "20ms"));
} };

/// A node misses deletions in the manifests, and then leads their partitions.
#[rustfmt::skip]
pub(super) const STALE_START: Focus = Focus { span_s: 3, is_destructive: false, add: |c, d| {
    set!(d.topics[0], partitions = 3);
    d.loads.push(keys!(kind = "tiering", local = c.pick(&["nothing", "bytes"]), timeout = "500ms",
        backoff = "20ms"));
    d.loads.push(keys!(kind = "produce", rate = "60/s", timeout = "300ms", backoff = "5ms"));
    d.loads.push(keys!(kind = "delete_records", most = 3, lists = true, rate = "40/s",
        timeout = "300ms", backoff = "5ms"));
    d.loads.push(keys!(kind = "seek", clients = 2, rate = "40/s", timeout = "300ms",
        backoff = "5ms"));
    d.faults.push(keys!(kind = "peer_link", where = "node 2", shape = "pair", peer = "node 0",
        effect = "stall", way = "in", connection = "records", when = "1500ms..1600ms",
        mend = "1200ms..1500ms"));
    d.faults.push(keys!(kind = "process_stop", where = "node 1", when = "1900ms..2100ms",
        mend = "500ms..1s"));
} };
