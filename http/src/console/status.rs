//! `/state`: this node's topics with their partitions, and its groups with their lag.

use serde_json::{Map, Value, json};
use sordini_broker::readiness::Status;
use sordini_broker::report::Report;
use sordini_core::report::{BrokerRow, GroupRow, OffsetRow, PartitionRow, ReplicationRow, Row};
use std::collections::BTreeMap;

/// The whole report. `messages` is whether the record browser is enabled.
pub fn state(report: &Report, status: &Status, messages: bool) -> Value {
    let mut local = BTreeMap::new();
    let (mut broker, mut topics, mut groups) = (Value::Null, Map::new(), Map::new());
    for row in report.rows() {
        match row {
            Row::Share(_) | Row::ClientMetrics(_) => {}
            Row::Broker(row) => broker = of_broker(row, status, messages),
            Row::Partition(row) => {
                local.insert((&row.topic, row.partition), row);
            }
            Row::Replication(row) => {
                let replica = local.get(&(&row.topic, row.partition)).copied();
                push(&mut topics, &row.topic, of_partition(row, replica));
            }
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

fn of_broker(row: &BrokerRow, status: &Status, messages: bool) -> Value {
    let peers = row.cluster.peers.iter();
    let peers: Vec<Value> =
        peers.map(|(id, up)| json!({ "id": id.0, "up": up.is_some() })).collect();
    json!({
        "ready": status.is_ready(), "status": status.to_string(), "peers": peers,
        "controller": row.cluster.controller.map(|(node, _)| node.0),
        "version": env!("CARGO_PKG_VERSION"), "node": row.node_id, "cluster": row.cluster_id,
        "up_ms": row.up_ms, "connections": row.connections, "disk_free": row.disk_free,
        "disk_bytes": row.disk_bytes, "read_only": row.read_only, "messages": messages,
    })
}

/// Offsets and size are those of this node's replica, and null without one.
fn of_partition(row: &ReplicationRow, replica: Option<&PartitionRow>) -> Value {
    json!({
        "partition": row.partition, "leader": row.leader, "replicas": row.replicas, "isr": row.isr,
        "start": replica.map(|own| own.start.0), "end": replica.map(|own| own.end.0),
        "bytes": replica.map(|own| own.bytes),
    })
}

fn of_group(row: &GroupRow) -> Value {
    json!({ "state": row.state, "members": row.members, "offsets": [] })
}

fn of_offset(row: &OffsetRow) -> Value {
    json!({ "topic": &*row.topic, "partition": row.partition, "committed": row.committed,
            "lag": row.lag })
}
