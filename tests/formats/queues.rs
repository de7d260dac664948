//! What a fixture holds from format 4 on; `queues.py` wrote it.

use super::nodes::Nodes;
use crate::process::until;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_wire::message::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use sordini_wire::message::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, Subtopology, TopicInfo, Topology,
};
use sordini_wire::primitive::Str;

/// The offsets of `jobs` that the share group `workers` has released.
const RELEASED: [i64; 5] = [4, 6, 7, 8, 9];
/// The dead letter queue of the share group `blocked`, which does not exist yet.
pub const LATE_QUEUE: &str = "dlq.later";

/// What must be read back.
#[derive(Deserialize)]
pub struct Queues {
    /// The ID and password of a live delegation token.
    pub token: (String, String),
    /// Those of one that was revoked.
    pub revoked: (String, String),
    /// Whether [`Queues::resume`] has run.
    #[serde(default)]
    has_resumed: bool,
}

fn start_offset(nodes: &Nodes, group: &str) -> Value {
    nodes.json(&format!("group describe {group}"))[0]["partitions"][0]["start"].clone()
}

/// Whether a queue has a dead letter for this offset of `jobs`, and no other.
fn has_letter(nodes: &Nodes, queue: &str, offset: i64) -> bool {
    let headers = nodes.run(&format!(r"consume {queue} --format %h\n"), "");
    let header = format!("__dlq.errors.offset={offset}");
    assert!(headers.lines().all(|line| line.contains(&header)), "{queue}: {headers}");
    !headers.is_empty()
}

impl Queues {
    /// The groups and the subscription are there.
    pub fn verify(&self, nodes: &Nodes) {
        let starts = if self.has_resumed { [10, 10] } else { [RELEASED[0], 0] };
        assert_eq!(["workers", "blocked"].map(|group| start_offset(nodes, group)), starts);
        assert!(!nodes.run("group list", "").contains("gone"), "it was deleted");
        assert!(nodes.run("group config workers", "").contains("dlq.jobs"));

        let app = &nodes.json("group describe app")[0];
        let subtopologies = app["topology"]["subtopologies"].as_array().map(Vec::len);
        assert_eq!(subtopologies, Some(3), "{app}");

        let request = GetTelemetrySubscriptionsRequest::default();
        let found = nodes.ask(&request, 0, |r: &GetTelemetrySubscriptionsResponse| r.error_code);
        assert_eq!(found.requested_metrics, [Str::of("org.apache.kafka.producer.")]);
    }

    /// What a restore from the bucket loses is there too.
    pub fn verify_local(&self, nodes: &Nodes) {
        assert!(has_letter(nodes, "dlq.jobs", 3));
        let app = &nodes.json("group describe app")[0];
        let mut rows = app["partitions"].as_array().into_iter().flatten();
        let orders = rows.find(|row| row["topic"] == "orders");
        assert_eq!(orders.map(|row| &row["committed"]), Some(&json!(1)), "{app}");
    }

    /// Each group goes on where it was.
    pub fn resume(&mut self, nodes: &Nodes) {
        let mut delivered = Vec::new();
        until("the released records", || {
            let lines = nodes.run(r"consume jobs --share workers --format %o\n", "");
            delivered.extend(lines.lines().map(|line| line.parse::<i64>().expect("an offset")));
            start_offset(nodes, "workers") == 10
        });
        // A change of leader can repeat them.
        delivered.sort_unstable();
        delivered.dedup();
        assert_eq!(delivered, RELEASED);

        let config = "--config errors.deadletterqueue.group.enable=true";
        nodes.run(&format!("topic create {LATE_QUEUE} {config}"), "");
        until("the dead letter that has waited", || {
            has_letter(nodes, LATE_QUEUE, 0) && start_offset(nodes, "blocked") == 10
        });
        resume_streams(nodes);
        self.has_resumed = true;
    }
}

/// The member joins again, and gets all tasks of the internal topics as they were created.
fn resume_streams(nodes: &Nodes) {
    let names = |all: &[&str]| all.iter().map(|name| Str::from(*name)).collect::<Vec<_>>();
    let internal = |all: &[&str]| {
        names(all).into_iter().map(|name| TopicInfo { name, ..Default::default() }).collect()
    };
    let subtopology = |id: &str, [sources, reads, writes, changelogs]: [&[&str]; 4]| Subtopology {
        subtopology_id: id.into(),
        source_topics: names(sources),
        repartition_source_topics: internal(reads),
        repartition_sink_topics: names(writes),
        state_changelog_topics: internal(changelogs),
        ..Default::default()
    };
    let subtopologies = vec![
        subtopology("2", [&["payments"], &[], &["app-keyed"], &[]]),
        subtopology("10", [&["refunds"], &["app-keyed"], &["app-merged"], &[]]),
        subtopology("11", [&[], &["app-merged"], &[], &["app-counts"]]),
    ];
    let request = StreamsGroupHeartbeatRequest {
        group_id: "app".into(),
        member_id: "a".into(),
        process_id: Some("a".into()),
        rebalance_timeout_ms: 60_000,
        topology: Some(Topology { subtopologies, ..Default::default() }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    let merged = nodes.json("topic describe app-merged")["partitions"].as_array().map(Vec::len);
    let tasks = 4 + merged.expect("partitions");
    until("all tasks", || {
        let response = nodes.ask(&request, 0, |r: &StreamsGroupHeartbeatResponse| r.error_code);
        assert_eq!(response.error_code, 0, "{response:?}");
        response.active_tasks.iter().flatten().map(|of| of.partitions.len()).sum::<usize>() == tasks
    });
}
