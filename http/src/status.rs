//! The JSON behind the status page: topics with their partitions, and groups with their lag.

use serde_json::{Map, Value, json};
use sordini_broker::report::Report;
use sordini_core::report::{BrokerRow, GroupRow, OffsetRow, PartitionRow, Row};

/// The whole report. `messages` is whether the record browser is enabled.
pub fn state(report: &Report, messages: bool) -> Value {
    let (mut broker, mut topics, mut groups) = (Value::Null, Map::new(), Map::new());
    for row in report.rows() {
        match row {
            Row::Broker(row) => broker = of_broker(row, messages),
            Row::Partition(row) => push(&mut topics, &row.topic, of_partition(row)),
            Row::Group(row) => {
                groups.insert(row.group.to_string(), of_group(row));
            }
            Row::Offset(row) => {
                if let Some(offsets) = groups.get_mut(&*row.group).map(|g| &mut g["offsets"]) {
                    offsets.as_array_mut().expect("made so").push(of_offset(row));
                }
            }
        }
    }
    json!({ "broker": broker, "topics": topics, "groups": groups })
}

fn push(into: &mut Map<String, Value>, name: &str, value: Value) {
    let rows = into.entry(name).or_insert_with(|| json!([]));
    rows.as_array_mut().expect("made so").push(value);
}

fn of_broker(row: &BrokerRow, messages: bool) -> Value {
    json!({
        "version": env!("CARGO_PKG_VERSION"), "node": row.node_id, "cluster": row.cluster_id,
        "up_ms": row.up_ms, "connections": row.connections, "disk_free": row.disk_free,
        "disk_bytes": row.disk_bytes, "read_only": row.read_only, "messages": messages,
    })
}

fn of_partition(row: &PartitionRow) -> Value {
    json!({ "partition": row.partition, "start": row.start.0, "end": row.end.0, "bytes": row.bytes })
}

fn of_group(row: &GroupRow) -> Value {
    json!({ "state": row.state, "members": row.members, "offsets": [] })
}

fn of_offset(row: &OffsetRow) -> Value {
    json!({ "topic": &*row.topic, "partition": row.partition, "committed": row.committed,
            "lag": row.lag })
}
