//! The topology and the heartbeats of a streams group, and the rules for its assignments.

use sordini_btree::BTreeSet;
use sordini_wire::message::streams_group_describe::DescribedGroup;
use sordini_wire::message::streams_group_heartbeat::{
    KeyValue, StreamsGroupHeartbeatRequest, Subtopology, TaskIds, TopicInfo, Topology,
};
use sordini_wire::primitive::Str;

/// The session timeout, which is also the members' rebalance timeout.
pub const SESSION_MS: u64 = 1000;
/// `group.streams.num.standby.replicas`.
pub const STANDBYS: usize = 1;
/// The subtopology that reads the scenario's topic.
pub const FIRST: &str = "0";

/// Subtopology IDs with partitions.
pub type Tasks = BTreeSet<(Str, i32)>;

/// Two subtopologies with state, joined by a repartition topic. Both have a task for each
/// partition of `source`.
pub fn topology(group: &str, source: &str) -> Topology {
    let internal = |name: &str, policy: &'static str| {
        let (key, value) = (Str::of("cleanup.policy"), Str::of(policy));
        let topic_configs = vec![KeyValue { key, value, ..Default::default() }];
        TopicInfo { name: format!("{group}-{name}").into(), topic_configs, ..Default::default() }
    };
    let repartition = internal("repartition", "delete");
    let first = Subtopology {
        subtopology_id: Str::of(FIRST),
        source_topics: vec![source.into()],
        repartition_sink_topics: vec![repartition.name.clone()],
        state_changelog_topics: vec![internal("changelog", "compact")],
        ..Default::default()
    };
    let second = Subtopology {
        subtopology_id: Str::of("1"),
        repartition_source_topics: vec![repartition],
        state_changelog_topics: vec![internal("changelog", "compact")],
        ..Default::default()
    };
    Topology { subtopologies: vec![first, second], ..Default::default() }
}

/// A heartbeat that reports the member's tasks.
pub fn heartbeat(
    (group, member): (&str, &str),
    member_epoch: i32,
    [active, standby]: [&Tasks; 2],
) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        member_epoch,
        active_tasks: Some(task_ids(active)),
        standby_tasks: Some(task_ids(standby)),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    }
}

/// Adds what a member says when it joins.
pub fn introduce(request: &mut StreamsGroupHeartbeatRequest, source: &str, process: u32) {
    request.topology = Some(topology(&request.group_id, source));
    request.process_id = Some(format!("process-{process}").into());
    request.rebalance_timeout_ms = SESSION_MS as i32;
}

fn task_ids(tasks: &Tasks) -> Vec<TaskIds> {
    let tasks: Vec<_> = tasks.iter().collect();
    let ids = tasks.chunk_by(|a, b| a.0 == b.0).map(|same| TaskIds {
        subtopology_id: same[0].0.clone(),
        partitions: same.iter().map(|(_, partition)| *partition).collect(),
        ..Default::default()
    });
    ids.collect()
}

/// The tasks in a response.
pub fn tasks(ids: &[TaskIds]) -> Tasks {
    let each = ids.iter().flat_map(|ids| ids.partitions.iter().map(move |index| (ids, *index)));
    each.map(|(ids, index)| (ids.subtopology_id.clone(), index)).collect()
}

/// Neither the current nor the target assignment has a task active twice, or twice in a process.
pub fn check_description(group: &DescribedGroup) -> Result<(), String> {
    for is_target in [false, true] {
        let (mut active, mut hosted) = (Tasks::new(), BTreeSet::new());
        for member in &group.members {
            let own = if is_target { &member.target_assignment } else { &member.assignment };
            let (runs, stands_by) = (tasks(&own.active_tasks), tasks(&own.standby_tasks));
            if let Some(task) = runs.iter().find(|task| !active.insert((*task).clone())) {
                return Err(format!("task {task:?} is active twice: {group:?}"));
            }
            // A target that is not computed yet may predate a member's move to another process.
            let is_placed = !is_target || group.assignment_epoch == group.group_epoch;
            let mut all = runs.into_iter().chain(stands_by).filter(|_| is_placed);
            if let Some(task) = all.find(|task| !hosted.insert((&member.process_id, task.clone())))
            {
                return Err(format!("{} has task {task:?} twice: {group:?}", member.process_id));
            }
        }
    }
    Ok(())
}
