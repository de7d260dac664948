//! Moves a member towards its target: it first revokes, and then gets the tasks that are free.
//!
//! An active task is free once no member runs it. Besides, no other member of the same process may
//! have the task in either role, since they would share its state directory.

use super::assignor::Part;
use super::saved::Saved;
use super::tasks::{self, Assigned, Task, Tasks};
use sordini_mutant::mutant;
use sordini_wire::primitive::Str;
use sordini_wire::record::group::StreamsGroupCurrentMemberAssignmentValue as Current;

/// Kafka's numbers for a member's progress.
pub const STABLE: i8 = 1;
pub const REVOKING: i8 = 2;
const WAITING: i8 = 3;

/// A member's part of the target.
pub fn target(saved: &Saved, member: &str) -> Part {
    saved.targets.get(member).map_or_else(Part::default, |target| Part {
        active: tasks::read(&target.active_tasks),
        standby: tasks::read(&target.standby_tasks),
    })
}

/// The next assignment of a member; `None` if it stays. `owned` is what it runs, if it has said so.
pub fn next(saved: &Saved, member: &Str, owned: Option<&Part>) -> Option<Current> {
    let nothing = Current { state: STABLE, ..Default::default() };
    let current = saved.current.get(member).map_or(&nothing, |current| &**current);
    let target_epoch = saved.target_epoch();
    let runs = |active: &Assigned, standby: &Assigned| match owned {
        Some(owned) => {
            active.keys().any(|task| owned.active.contains(task))
                || standby.keys().any(|task| owned.standby.contains(task))
        }
        None => !(active.is_empty() && standby.is_empty()),
    };
    let epoch = match current.state {
        STABLE if current.member_epoch == target_epoch => return None,
        REVOKING => {
            let active = tasks::each(&current.active_tasks_pending_revocation).collect();
            if runs(&active, &tasks::each(&current.standby_tasks_pending_revocation).collect()) {
                return None;
            }
            (current.member_epoch + 1).min(target_epoch)
        }
        _ => current.member_epoch,
    };
    let in_epoch = |member_epoch: i32, state, active: &Assigned, standby: &Assigned| Current {
        member_epoch,
        previous_member_epoch: match member_epoch == current.member_epoch {
            true => current.previous_member_epoch,
            false => current.member_epoch,
        },
        state,
        active_tasks: tasks::write_assigned(active),
        standby_tasks: tasks::write_assigned(standby),
        ..Default::default()
    };
    let target = target(saved, member);
    let (mut active, lost_active): (Assigned, Assigned) =
        tasks::each(&current.active_tasks).partition(|(task, _)| target.active.contains(task));
    let (mut standby, lost_standby): (Assigned, Assigned) =
        tasks::each(&current.standby_tasks).partition(|(task, _)| target.standby.contains(task));
    if runs(&lost_active, &lost_standby) {
        return Some(Current {
            active_tasks_pending_revocation: tasks::write_assigned(&lost_active),
            standby_tasks_pending_revocation: tasks::write_assigned(&lost_standby),
            ..in_epoch(epoch, REVOKING, &active, &standby)
        });
    }
    let (active_elsewhere, in_process) = taken(saved, member);
    let mut state = STABLE;
    let mut add = |wanted: Tasks, own: &mut Assigned, is_taken: &dyn Fn(&Task) -> bool| {
        for task in wanted {
            if own.contains_key(&task) {
                continue;
            }
            match mutant!(Q07, is_taken(&task), false) {
                true => state = WAITING,
                false => drop(own.insert(task, target_epoch)),
            }
        }
    };
    add(target.active, &mut active, &|t| active_elsewhere.contains(t) || in_process.contains(t));
    add(target.standby, &mut standby, &|task| in_process.contains(task));
    Some(in_epoch(target_epoch, state, &active, &standby)).filter(|next| next != current)
}

/// The active tasks of all other members, and all tasks of those in the same process.
fn taken(saved: &Saved, member: &Str) -> (Tasks, Tasks) {
    let process = |id: &Str| saved.members.get(id).map(|member| &member.process_id);
    let (mut active_elsewhere, mut in_process) = (Tasks::new(), Tasks::new());
    for (id, other) in saved.current.iter().filter(|(id, _)| *id != member) {
        let active = [&other.active_tasks, &other.active_tasks_pending_revocation];
        let standby = [&other.standby_tasks, &other.standby_tasks_pending_revocation];
        let all = |ids: [&Vec<_>; 2]| -> Vec<Task> {
            ids.into_iter().flat_map(|ids| tasks::each(ids)).map(|(task, _)| task).collect()
        };
        active_elsewhere.extend(all(active));
        if process(id) == process(member) {
            in_process.extend(all(active).into_iter().chain(all(standby)));
        }
    }
    (active_elsewhere, in_process)
}

/// What a member is assigned, or has yet to revoke.
pub fn held(current: &Current) -> Part {
    let all = |ids: [&Vec<_>; 2]| -> Tasks {
        ids.into_iter().flat_map(|ids| tasks::each(ids)).map(|(task, _)| task).collect()
    };
    Part {
        active: all([&current.active_tasks, &current.active_tasks_pending_revocation]),
        standby: all([&current.standby_tasks, &current.standby_tasks_pending_revocation]),
    }
}

/// Whether `all` has each task of `some`, in the same role.
pub fn covers(all: &Part, some: &Part) -> bool {
    some.active.iter().all(|task| all.active.contains(task))
        && some.standby.iter().all(|task| all.standby.contains(task))
}
