//! The metrics of tiered storage. A node that does not use it has none.

use super::{Family, Text};
use sordini_core::base::store_status::{FindingKind, StoreState, StoreStatus};
use sordini_core::report::{BrokerRow, PartitionRow, RemoteRow, StoreRow};
use std::collections::BTreeMap;
use std::fmt::Display;

const KAFKA: &str = "kafka_server_brokertopicmetrics_remote";

pub(super) fn write(text: &mut Text, broker: &BrokerRow, rows: &[&PartitionRow]) {
    let tiered: Vec<_> = rows.iter().filter_map(|row| Some((*row, row.remote?))).collect();
    if let Some(row) = broker.store {
        store(text, row);
    }
    if broker.store.is_some() || !tiered.is_empty() {
        topics(text, &tiered);
        partitions(text, &tiered);
    }
}

/// A node without the keys has these too, if its cluster has used a store.
pub(super) fn status(text: &mut Text, status: &StoreStatus) {
    if status.state == StoreState::Disabled && status.claim == 0 {
        return;
    }
    let name = "sordini_remote_state";
    text.family(name, "gauge", "1 for the state that lets the node upload, or keeps it from that.");
    for state in StoreState::ALL {
        text.sample(name, &[("state", &state.name())], u8::from(state == status.state));
    }
    let name = "sordini_remote_findings";
    text.family(name, "gauge", "Lost chunks, and partitions that the newest recovery point lacks.");
    for kind in [FindingKind::LostChunk, FindingKind::StalePartition] {
        let count = status.findings.iter().filter(|finding| finding.kind == kind).count();
        text.sample(name, &[("kind", &kind.name())], count);
    }
    if let Some(count) = status.left_over {
        let help = "Objects that stay in the store until `sordini store clean`.";
        text.one("sordini_remote_left_over_objects", "gauge", help, count);
    }
}

fn store(text: &mut Text, StoreRow { is_owned, cache_bytes, counts, recovery_point_ms }: StoreRow) {
    for (name, help, value) in [
        ("copybytes", "Bytes written to the object store.", counts.bytes_written),
        ("copyrequests", "Uploads of chunks.", counts.uploads.0),
        ("copyerrors", "Uploads of chunks that failed.", counts.uploads.1),
        ("fetchbytes", "Bytes read from the object store.", counts.bytes_read),
        ("fetchrequests", "Reads from chunks.", counts.reads.0),
        ("fetcherrors", "Reads from chunks that failed.", counts.reads.1),
    ] {
        text.one(&format!("{KAFKA}{name}_total"), "counter", help, value);
    }
    for (name, help, value) in [
        ("requests", "Requests to the object store, of all kinds.", counts.requests),
        ("errors", "Requests to the object store that failed or timed out.", counts.errors),
        ("corrupt_reads", "Reads from chunks with a wrong checksum.", counts.corrupt_reads),
    ] {
        text.one(&format!("sordini_remote_{name}_total"), "counter", help, value);
    }
    text.one("sordini_remote_cache_bytes", "gauge", "Memory of remote reads.", cache_bytes);
    if let Some((age, interval)) = recovery_point_ms {
        for (name, help, ms) in [
            ("age", "The time whose changes a restore from the store could lose.", age),
            ("interval", "The configured time between two recovery points.", interval),
        ] {
            let name = format!("sordini_remote_recovery_point_{name}_seconds");
            text.one(&name, "gauge", help, ms as f64 / 1000.0);
        }
    }
    if let Some(is_owned) = is_owned {
        let help = "1 while the node sees its cluster's claim in the shared store, and may upload.";
        text.one("sordini_remote_owns_store", "gauge", help, u8::from(is_owned));
    }
}

fn topics(text: &mut Text, rows: &[(&PartitionRow, RemoteRow)]) {
    let families: [Family<RemoteRow>; 4] = [
        ("logsizebytes", "Bytes of record batches in the object store", |row| row.bytes),
        ("logmetadatacount", "Chunks in the object store", |row| row.chunks),
        ("copylagbytes", "Bytes of closed segments that await upload", |row| row.backlog_bytes),
        ("copylagsegments", "Closed segments that await upload", |row| row.backlog_segments),
    ];
    for (name, help, value) in families {
        let (name, mut topics) = (format!("{KAFKA}{name}"), BTreeMap::<&str, u64>::new());
        for (row, remote) in rows {
            *topics.entry(&row.topic).or_default() += value(remote);
        }
        text.family(&name, "gauge", &format!("{help}; the sample without a topic is the total."));
        text.sample(&name, &[], topics.values().sum::<u64>());
        topics.iter().for_each(|(topic, sum)| text.sample(&name, &[("topic", topic)], sum));
    }
}

fn partitions(text: &mut Text, rows: &[(&PartitionRow, RemoteRow)]) {
    let families: [Family<RemoteRow>; 3] = [
        ("local_start_offset", "First offset on the leader's disk.", |row| row.local_start.0),
        ("end_offset", "Next offset of a partition to upload.", |row| row.end.0),
        ("backlog_bytes", "Bytes of closed segments that await upload.", |row| row.backlog_bytes),
    ];
    for (name, help, value) in families {
        let name = format!("sordini_remote_{name}");
        text.family(&name, "gauge", help);
        for (row, remote) in rows {
            let labels: [(&str, &dyn Display); 2] =
                [("topic", &row.topic), ("partition", &row.partition)];
            text.sample(&name, &labels, value(remote));
        }
    }
}
