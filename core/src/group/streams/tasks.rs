//! Sets of tasks, and their forms in messages and records.

use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::message::streams_group_heartbeat::TaskIds;
use sordini_wire::primitive::Str;
use sordini_wire::record::group::AssignedTaskIds;

/// A subtopology and a partition.
pub type Task = (Str, i32);
pub type Tasks = BTreeSet<Task>;
/// Tasks, each with the member epoch in which it was assigned.
pub type Assigned = BTreeMap<Task, i32>;

pub fn read(ids: &[TaskIds]) -> Tasks {
    let tasks =
        |of: &TaskIds| of.partitions.iter().map(|p| (of.subtopology_id.clone(), *p)).collect();
    ids.iter().flat_map::<Vec<Task>, _>(tasks).collect()
}

pub fn write<'a>(tasks: impl IntoIterator<Item = &'a Task>) -> Vec<TaskIds> {
    let mut ids: Vec<TaskIds> = Vec::new();
    for (subtopology, partition) in tasks {
        if ids.last().is_none_or(|last| last.subtopology_id != *subtopology) {
            ids.push(TaskIds { subtopology_id: subtopology.clone(), ..Default::default() });
        }
        ids.last_mut().expect("just pushed").partitions.push(*partition);
    }
    ids
}

/// Each task of a record with its epoch, which is 0 if the record has none.
pub fn each(ids: &[AssignedTaskIds]) -> impl Iterator<Item = (Task, i32)> + '_ {
    ids.iter().flat_map(|of| {
        let epochs = of.assignment_epochs.iter().flatten().copied().chain(std::iter::repeat(0));
        of.partitions.iter().map(|partition| (of.subtopology_id.clone(), *partition)).zip(epochs)
    })
}

pub fn write_assigned(tasks: &Assigned) -> Vec<AssignedTaskIds> {
    let mut epochs = tasks.values().copied();
    let with_epochs = |TaskIds { subtopology_id, partitions, unknown_tags }| {
        let assignment_epochs = Some(epochs.by_ref().take(Vec::len(&partitions)).collect());
        AssignedTaskIds { subtopology_id, partitions, assignment_epochs, unknown_tags }
    };
    write(tasks.keys()).into_iter().map(with_epochs).collect()
}

pub fn without_epochs(ids: &[AssignedTaskIds]) -> Vec<TaskIds> {
    let plain = |of: &AssignedTaskIds| TaskIds {
        subtopology_id: of.subtopology_id.clone(),
        partitions: of.partitions.clone(),
        ..Default::default()
    };
    ids.iter().map(plain).collect()
}
