//! The metrics of replication, the controller and the peers.
//!
//! As in Kafka, a partition is counted by its leader, so that sums over the nodes are right.

use super::Text;
use sordini_broker::report::Report;
use sordini_core::report::{BrokerRow, Condition, LedRow, ReplicationRow, Row};
use std::collections::BTreeMap;

/// Adds them to the page.
pub(super) fn write(text: &mut Text, broker: &BrokerRow, report: &Report) {
    let rows = report.rows();
    let all: Vec<&ReplicationRow> = rows
        .filter_map(|row| if let Row::Replication(row) = row { Some(row) } else { None })
        .collect();
    let led: Vec<_> = all.iter().filter_map(|row| Some((*row, row.led.as_ref()?))).collect();
    controller(text, broker, &all);
    leaders(text, report, &led);
    peers(text, broker, &led);
}

fn controller(text: &mut Text, broker: &BrokerRow, all: &[&ReplicationRow]) {
    let controller = broker.cluster.controller;
    let is_active = controller.is_some_and(|(node, _)| node.0 == broker.node_id);
    // Without a controller, nobody else would report the outage.
    let counts = is_active || controller.is_none();
    let offline = all.iter().filter(|row| counts && row.leader.is_none()).count();
    let gauges = [
        ("activecontrollercount", "1 on the active controller.", usize::from(is_active)),
        (
            "offlinepartitionscount",
            "Partitions without a leader; counted by the controller, and by nodes that have none.",
            offline,
        ),
    ];
    for (name, help, value) in gauges {
        text.one(&format!("kafka_controller_kafkacontroller_{name}"), "gauge", help, value);
    }
    if let Some((_, epoch)) = controller {
        let help = "Leader epoch of the metadata log, which grows with each controller election.";
        text.one("sordini_controller_epoch", "gauge", help, epoch);
    }
}

fn leaders(text: &mut Text, report: &Report, led: &[(&ReplicationRow, &LedRow)]) {
    let count = |is: fn(&ReplicationRow, &LedRow) -> bool| {
        led.iter().filter(|(row, led)| is(row, led)).count()
    };
    let gauges = [
        ("leadercount", "Partitions that this node leads.", led.len()),
        (
            "underreplicatedpartitions",
            "Led partitions whose ISR is smaller than the replication factor.",
            count(|row, _| row.is_under_replicated),
        ),
        (
            "underminisrpartitioncount",
            "Led partitions whose ISR is smaller than a majority or min.insync.replicas.",
            count(|_, led| led.is_under_min_isr),
        ),
        (
            "reassigningpartitions",
            "Led partitions that are being reassigned.",
            count(|row, _| row.is_reassigning),
        ),
    ];
    for (name, help, value) in gauges {
        text.one(&format!("kafka_server_replicamanager_{name}"), "gauge", help, value);
    }
    let help = "Partition leaderships that this node has gained, by election or transfer.";
    text.one("sordini_leader_elections_total", "counter", help, report.events.leaderships_gained);
}

fn peers(text: &mut Text, broker: &BrokerRow, led: &[(&ReplicationRow, &LedRow)]) {
    let peers = &broker.cluster.peers;
    let is_stalled = broker.cluster.condition == Condition::Stalled;
    let help = "1 while a cluster node gives up leaderships because its disk or workers hang.";
    text.one("sordini_stalled", "gauge", help, u8::from(is_stalled));
    text.family("sordini_peer_up", "gauge", "1 while this node is in contact with the peer.");
    for (node, condition) in peers {
        text.sample("sordini_peer_up", &[("peer", &node.0)], u8::from(condition.is_some()));
    }
    let zeros = || peers.iter().map(|(node, _)| (node.0, 0)).collect::<BTreeMap<i32, u64>>();
    let (mut lags, mut out_of_sync) = (zeros(), zeros());
    for (row, led) in led {
        led.lags.iter().for_each(|(node, lag)| *lags.entry(*node).or_default() += lag);
        let behind = row.replicas.iter().filter(|node| !row.isr.contains(node));
        behind.for_each(|node| *out_of_sync.entry(*node).or_default() += 1);
    }
    let families = [
        ("sordini_replica_lag_records", "Committed offsets that the peer lacks", lags),
        ("sordini_replicas_out_of_sync", "Replicas of the peer outside the ISR", out_of_sync),
    ];
    for (name, help, values) in families {
        text.family(name, "gauge", &format!("{help}, in the partitions that this node leads."));
        values.iter().for_each(|(node, value)| text.sample(name, &[("peer", node)], value));
    }
}
