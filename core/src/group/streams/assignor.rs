//! The sticky task assignor.
//!
//! Members get equally many active tasks, and equally many of those with state. Within that, a task
//! stays where it is, or moves to a member that has its standby. No process gets a task twice.

use super::tasks::{Task, Tasks};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_mutant::mutant;
use sordini_wire::primitive::Str;

/// The tasks of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Part {
    pub active: Tasks,
    pub standby: Tasks,
}

/// A member's process, and its part of the last target.
pub type Member = (Str, Part);

/// The members that had each task: first the active one, then its standbys.
type Holders<'a> = BTreeMap<&'a Task, (Option<usize>, Vec<usize>)>;

/// One part for each member, in their order.
pub fn assign(
    members: &[Member],
    stateful: &[Task],
    stateless: &[Task],
    standbys: usize,
) -> Vec<Part> {
    let mut parts = vec![Part::default(); members.len()];
    if members.is_empty() {
        return parts;
    }
    let mut holders = Holders::new();
    for (index, (_, before)) in members.iter().enumerate() {
        before.active.iter().for_each(|task| holders.entry(task).or_default().0 = Some(index));
        before.standby.iter().for_each(|task| holders.entry(task).or_default().1.push(index));
    }
    assign_active(members, &holders, stateful, &mut parts);
    assign_active(members, &holders, stateless, &mut parts);
    assign_standbys(members, &holders, stateful, standbys, &mut parts);
    parts
}

fn assign_active(members: &[Member], holders: &Holders<'_>, tasks: &[Task], parts: &mut [Part]) {
    let total = tasks.len() + parts.iter().map(|part| part.active.len()).sum::<usize>();
    let quota = total / parts.len();
    // So many members may have one task more than the quota.
    let above = parts.iter().filter(|part| part.active.len() > quota).count();
    let mut extras = (total % parts.len()).saturating_sub(above);
    let mut left: Vec<&Task> = tasks.iter().collect();
    for (to_standby, uses_extras) in [(false, false), (false, true), (true, false), (true, true)] {
        left.retain(|task| {
            let Some((active, standbys)) = holders.get(task) else { return true };
            let wanted = if to_standby { &standbys[..] } else { active.as_slice() };
            let limit = quota + usize::from(uses_extras && extras > 0);
            let Some(index) = wanted.iter().find(|index| parts[**index].active.len() < limit)
            else {
                return true;
            };
            extras -= usize::from(parts[*index].active.len() == quota);
            parts[*index].active.insert((*task).clone());
            false
        });
    }
    let mut loads = loads(members, |index| parts[index].active.len());
    for task in left {
        let (load, rank, index) = loads.pop_first().expect("there is a member");
        parts[index].active.insert(task.clone());
        loads.insert((load + 1, rank, index));
    }
}

fn assign_standbys(
    members: &[Member],
    holders: &Holders<'_>,
    tasks: &[Task],
    standbys: usize,
    parts: &mut [Part],
) {
    let processes: BTreeSet<&Str> = members.iter().map(|(process, _)| process).collect();
    let standbys = standbys.min(mutant!(Q08, processes.len(), members.len()) - 1);
    let quota = (tasks.len() * standbys).div_ceil(members.len());
    let mut hosts: BTreeMap<Task, Vec<&Str>> = BTreeMap::new();
    for ((process, _), part) in members.iter().zip(&*parts) {
        hosts.extend(part.active.iter().map(|task| (task.clone(), vec![process])));
    }
    for task in tasks {
        let hosts = hosts.get_mut(task).expect("every task is active somewhere");
        let before = holders.get(task).into_iter().flat_map(|(a, s)| a.iter().chain(s));
        for &index in before {
            let (process, part) = (&members[index].0, &mut parts[index]);
            if hosts.len() <= standbys && part.standby.len() < quota && !hosts.contains(&process) {
                hosts.push(process);
                part.standby.insert(task.clone());
            }
        }
    }
    let mut loads = loads(members, |index| parts[index].standby.len());
    for task in tasks {
        let hosts = hosts.get_mut(task).expect("every task is active somewhere");
        while hosts.len() <= standbys {
            let is_free = |(_, _, index): &&(_, _, usize)| match mutant!(Q08, true, false) {
                true => !hosts.contains(&&members[*index].0),
                false => !parts[*index].active.contains(task),
            };
            let Some(&(load, rank, index)) = loads.iter().find(is_free) else { break };
            loads.remove(&(load, rank, index));
            loads.insert((load + 1, rank, index));
            hosts.push(&members[index].0);
            parts[index].standby.insert(task.clone());
        }
    }
}

/// The members by their load, then by their rank within their process, which spreads ties over the
/// processes.
fn loads(members: &[Member], load: impl Fn(usize) -> usize) -> BTreeSet<(usize, usize, usize)> {
    let mut ranks: BTreeMap<&Str, usize> = BTreeMap::new();
    let mut loads = BTreeSet::new();
    for (index, (process, _)) in members.iter().enumerate() {
        let rank = ranks.entry(process).or_default();
        loads.insert((load(index), *rank, index));
        *rank += 1;
    }
    loads
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn assignments_are_complete_balanced_and_stable(
            processes in prop::collection::vec(0..4u8, 2..9),
            (stateful, stateless, standbys) in (0..20, 0..20, 0..3usize),
        ) {
            let tasks = |id, count| (0..count).map(|p| (Str::of(id), p)).collect::<Vec<Task>>();
            let (stateful, stateless) = (tasks("s", stateful), tasks("t", stateless));
            let member = |process: &u8| (Str::from(process.to_string()), Part::default());
            let mut members: Vec<Member> = processes.iter().map(member).collect();
            // All but the last member, then all, then all again.
            for (count, is_repeated) in [(members.len() - 1, false), (members.len(), false), (members.len(), true)] {
                let members = &mut members[..count];
                let parts = assign(members, &stateful, &stateless, standbys);
                let sizes = || parts.iter().map(|part| part.active.len());
                prop_assert_eq!(sizes().sum::<usize>(), stateful.len() + stateless.len());
                prop_assert!(sizes().max() <= sizes().min().map(|min| min + 1));
                let distinct: BTreeSet<&Str> = members.iter().map(|(process, _)| process).collect();
                for task in &stateful {
                    let has = |part: &Part| part.active.contains(task) || part.standby.contains(task);
                    let hosts = members.iter().zip(&parts).filter(|(_, part)| has(part));
                    let hosts: Vec<&Str> = hosts.map(|((process, _), _)| process).collect();
                    prop_assert_eq!(hosts.len(), distinct.len().min(standbys + 1));
                    prop_assert_eq!(hosts.iter().collect::<BTreeSet<_>>().len(), hosts.len());
                }
                for ((_, before), part) in members.iter_mut().zip(parts) {
                    prop_assert!(!is_repeated || before.active == part.active);
                    *before = part;
                }
            }
        }
    }
}
