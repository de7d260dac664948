//! [`Configuration::retire`] in the model. The retired replica keeps running there, as one does
//! whose disk was only not mounted, and the retirement never waits for the version before it.

use super::walks::{USUAL, holds, walk};
use super::world::*;
use crate::consensus::{Configuration, ReplicaId};

const REACHED: u16 = mark::CHANGED_AND_COMMITTED | mark::FAILED_OVER;

fn joint(version: u64, voters: &[usize], incoming: &[usize]) -> Configuration {
    Configuration { incoming: ids(incoming), ..simple(version, voters, &[]) }
}

/// These configurations, then each loss in turn as (lost, replacement), then the final one.
fn retiring(mut configurations: Vec<Configuration>, losses: &[(usize, usize)]) -> World {
    let mut unsettled = Vec::new();
    for (lost, new) in losses {
        let last = configurations.last().expect("one to begin with");
        let next = last.retire(|member| member == id(*lost), |_| id(*new)).expect("a way out");
        unsettled.push(next.version);
        configurations.push(next);
    }
    let Configuration { version, incoming, .. } = configurations.last().expect("as above").clone();
    configurations.push(Configuration {
        version: version + 1,
        voters: incoming,
        ..simple(0, &[], &[])
    });
    let members = configurations.iter().flat_map(Configuration::members);
    let nodes = members.map(node_of).max().expect("members") + 1;
    World { configurations, unsettled, ..World::of(nodes, USUAL) }
}

#[test]
fn one_of_two_replicas_is_replaced() {
    holds(retiring(vec![simple(1, &[0, 1], &[])], &[(1, 2)]), REACHED, 300);
}

#[test]
fn the_retired_replica_learns_and_may_take_its_place_again() {
    let learning = |version, incoming, learner| Configuration {
        learners: ids(&[learner]),
        ..joint(version, &[0], &[0, incoming])
    };
    let retired = vec![simple(1, &[0, 1], &[]), learning(2, 2, 1)];
    for (rest, unsettled) in [
        (vec![simple(3, &[0, 2], &[1])], vec![2]),
        (vec![learning(3, 1, 2), simple(4, &[0, 1], &[2])], vec![2, 3]),
    ] {
        let configurations = [retired.clone(), rest].concat();
        holds(World { configurations, unsettled, ..World::of(3, USUAL) }, REACHED, 300);
    }
}

#[test]
fn the_replacement_is_lost_too() {
    holds(retiring(vec![simple(1, &[0, 1], &[])], &[(1, 2), (2, 3)]), REACHED, 300);
}

#[test]
fn one_of_two_is_lost_during_a_reassignment() {
    let moving =
        vec![simple(1, &[0, 1], &[]), simple(2, &[0, 1], &[2]), joint(3, &[0, 1], &[1, 2])];
    holds(retiring(moving[..2].to_vec(), &[(1, 3)]), REACHED, 300);
    holds(retiring(moving, &[(1, 3)]), REACHED, 300);
}

#[test]
fn one_of_two_is_lost_while_three_become_two() {
    let three = simple(1, &[0, 1, 2], &[]);
    let shrinking = vec![three, joint(2, &[0, 1, 2], &[0, 1]), simple(3, &[0, 1], &[])];
    holds(retiring(shrinking[..2].to_vec(), &[(1, 3)]), REACHED, 300);
    holds(retiring(shrinking, &[(1, 3)]), REACHED, 300);
}

#[test]
fn the_last_of_three_replicas_may_lack_committed_records() {
    let three = simple(1, &[0, 1, 2], &[]);
    let is_lost = |member: ReplicaId| member != id(0);
    assert_eq!(three.retire(is_lost, |_| id(3)), None);
    let configurations = vec![three, joint(2, &[0], &[0, 3])];
    let world = World { configurations, unsettled: vec![2], ..World::of(4, USUAL) };
    assert!(walk(&world, 1, 3_000_000, 200).is_some(), "the model must see why");
}

#[test]
fn an_unfinished_replacement_is_no_survivor() {
    let rebuilding = joint(2, &[0], &[0, 2]);
    assert_eq!(rebuilding.retire(|member| member == id(0), |_| id(3)), None);
}
