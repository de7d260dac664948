//! Streams groups through their APIs.

use super::shares::{configure, coordinating};
use super::*;
use sordini_wire::message::streams_group_heartbeat::*;

const GROUP: &str = "app";
const SETTINGS: [(&str, &str); 1] = [("group.streams.initial.rebalance.delay.ms", "0")];

pub(super) fn join_request(
    group: &str,
    member: &str,
    process: &str,
    source: &str,
    changelog: Option<&str>,
) -> StreamsGroupHeartbeatRequest {
    let changelog = changelog.map(|name| TopicInfo { name: name.into(), ..Default::default() });
    let subtopology = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec![source.into()],
        state_changelog_topics: changelog.into_iter().collect(),
        ..Default::default()
    };
    StreamsGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        rebalance_timeout_ms: 10_000,
        topology: Some(Topology { subtopologies: vec![subtopology], ..Default::default() }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some(process.into()),
        ..Default::default()
    }
}

/// A member that runs what it is told. Its request is its next heartbeat.
struct Member(StreamsGroupHeartbeatRequest);

impl Member {
    fn new(id: &str, process: &str) -> Member {
        Member(join_request(GROUP, id, process, "in", Some("app-log")))
    }

    fn beat(&mut self, rig: &mut Rig) -> StreamsGroupHeartbeatResponse {
        let response: StreamsGroupHeartbeatResponse = rig.ask(&self.0, 0);
        if response.error_code == 0 {
            (self.0.member_epoch, self.0.topology) = (response.member_epoch, None);
            self.0.active_tasks = response.active_tasks.clone().or(self.0.active_tasks.take());
            self.0.standby_tasks = response.standby_tasks.clone().or(self.0.standby_tasks.take());
        }
        response
    }

    /// The numbers of its active and its standby tasks.
    fn tasks(&self) -> (usize, usize) {
        let count =
            |ids: &Option<Vec<TaskIds>>| ids.iter().flatten().map(|of| of.partitions.len()).sum();
        (count(&self.0.active_tasks), count(&self.0.standby_tasks))
    }
}

fn statuses(response: &StreamsGroupHeartbeatResponse) -> Vec<i8> {
    response.status.iter().flatten().map(|status| status.status_code).collect()
}

#[test]
fn tasks_wait_for_their_topics_and_standbys_avoid_their_process() {
    let rig = &mut coordinating(&SETTINGS);
    assert_eq!(configure(rig, (32, GROUP), &[("streams.num.standby.replicas", "2")]), 0);
    let mut members = [Member::new("a", "one"), Member::new("b", "one"), Member::new("c", "two")];
    // Kafka 4.3 fails on an endpoint while a source is missing.
    members[0].0.user_endpoint = Some(Endpoint { host: "a".into(), ..Default::default() });
    assert_eq!(statuses(&members[0].beat(rig)), [1]);
    rig.create("in", &[]);
    assert_eq!(statuses(&members[0].beat(rig)), [3]);
    for _ in 0..3 {
        members.iter_mut().for_each(|member| assert_eq!(statuses(&member.beat(rig)), [0; 0]));
    }
    assert_eq!(members.each_ref().map(Member::tasks), [(1, 0), (0, 0), (0, 1)]);
    let endpoints =
        members[2].beat(rig).partitions_by_user_endpoint.expect("it has sent no version");
    assert_eq!(endpoints[0].active_partitions[0].partitions, [0]);
    members[0].0.member_epoch = -1;
    members[0].beat(rig);
    for _ in 0..3 {
        members[1..].iter_mut().for_each(|member| assert_eq!(member.beat(rig).error_code, 0));
    }
    assert_eq!(
        [members[1].tasks(), members[2].tasks()],
        [(0, 1), (1, 0)],
        "the standby takes over"
    );
}

#[test]
fn a_static_member_gets_its_tasks_back_and_fences_its_old_id() {
    let rig = &mut coordinating(&SETTINGS);
    ["in", "app-log"].into_iter().for_each(|topic| rig.create(topic, &[]));
    let [mut old, mut new, mut other] = ["old", "new", "other"].map(|id| Member::new(id, "one"));
    (old.0.instance_id, new.0.instance_id) = (Some("i".into()), Some("i".into()));
    old.beat(rig);
    other.beat(rig);
    assert_eq!(new.beat(rig).error_code, 111, "UNRELEASED_INSTANCE_ID");
    old.0.member_epoch = -2;
    old.beat(rig);
    let epoch = other.beat(rig).member_epoch;
    assert_eq!((new.beat(rig).member_epoch, new.tasks(), other.tasks()), (epoch, (1, 0), (0, 0)));
    assert_eq!(old.beat(rig).error_code, 82, "FENCED_INSTANCE_ID");
}

#[test]
fn a_topology_that_cannot_run_is_refused_and_creates_no_group() {
    let rig = &mut coordinating(&SETTINGS);
    let changes: [fn(&mut Subtopology); 5] = [
        |s| s.source_topics.clear(),
        |s| s.source_topics.push("__consumer_offsets".into()),
        |s| s.state_changelog_topics[0].partitions = 3,
        |s| s.repartition_source_topics.push(TopicInfo { name: "x".into(), ..Default::default() }),
        |s| {
            s.copartition_groups
                .push(CopartitionGroup { source_topics: vec![1], ..Default::default() })
        },
    ];
    for change in changes {
        let mut member = Member::new("a", "one");
        change(&mut member.0.topology.as_mut().expect("a join").subtopologies[0]);
        assert_eq!(member.beat(rig).error_code, 130);
    }
    assert_eq!(rig.shard.node().coordinators.coordinator_memory().0, 0);
    let mut first = Member::new("a", "one");
    let mut changed = Member(join_request(GROUP, "b", "two", "other", None));
    assert_eq!((first.beat(rig).error_code, changed.beat(rig).error_code), (0, 42));
    first.0.member_epoch = -1;
    assert_eq!((first.beat(rig).error_code, changed.beat(rig).error_code), (0, 0));
}

#[test]
fn stopped_static_members_return_with_another_topology() {
    for topology_epoch in [0, 1] {
        let rig = &mut coordinating(&SETTINGS);
        ["in", "other"].into_iter().for_each(|topic| rig.create(topic, &[]));
        let instance = |name: &str, source: &str| {
            let mut request = join_request(GROUP, &format!("{name}-{source}"), name, source, None);
            request.instance_id = Some(name.into());
            Member(request)
        };
        let [mut old, mut new] = ["in", "other"].map(|s| ["a", "b"].map(|name| instance(name, s)));
        for member in &mut new {
            member.0.topology.as_mut().expect("a join").epoch = topology_epoch;
        }
        old.iter_mut().for_each(|member| assert_eq!(member.beat(rig).error_code, 0));
        old[1].0.member_epoch = -2;
        old[1].beat(rig);
        assert_eq!(new[1].beat(rig).error_code, 42, "one member still runs");
        old[0].0.member_epoch = -2;
        old[0].beat(rig);
        assert_eq!(new[1].beat(rig).error_code, 0);
        assert_eq!(new[1].tasks().0, topology_epoch as usize, "a stale member keeps no task");
        for index in [0, 1, 0, 1] {
            assert_eq!(new[index].beat(rig).error_code, 0);
        }
        assert_eq!(new[0].tasks().0 + new[1].tasks().0, 1);
    }
}
