//! Judges a survey of a cluster. Pure, so that every rule has a test.

use crate::cluster::status::list;
use crate::cluster::status::survey::{DISK_FULL, Partition, STALLED, Survey};
use crate::output::count;
use crate::remedy::Action;
use crate::store::issues::Issue as Problem;
use sordini_wire::primitive::Str;
use std::collections::BTreeMap;

fn of_partition(kind: &'static str, of: &Partition, what: &str) -> Problem {
    let (replicas, isr) = (list(&of.replicas), list(&of.isr));
    let message = format!("{}-{} {what} (replicas {replicas}, ISR {isr})", of.topic, of.index);
    let (topic, partition) = (Some(of.topic.to_string()), Some(of.index));
    Problem { topic, partition, ..Problem::new(kind, message) }
}

/// The topics that lose records with a single disk, although the cluster has several nodes.
pub fn single_replicas(survey: &Survey) -> Vec<Problem> {
    let is_single = |of: &&Partition| of.replicas.len() == 1 && survey.nodes.len() > 1;
    let mut topics: Vec<_> = survey.partitions.iter().filter(is_single).map(|p| &p.topic).collect();
    topics.dedup();
    let warn = |topic: &Str| {
        let message = format!("{topic} has a single replica, so it is offline while its node is");
        Problem { topic: Some(topic.to_string()), ..Problem::new("single_replica", message) }
    };
    topics.into_iter().map(warn).collect()
}

/// The messages, with one for all partitions of an internal topic: that of the first.
pub fn fold(problems: &[Problem]) -> Vec<String> {
    let (mut rows, mut folded) = (Vec::<(&Problem, u64)>::new(), BTreeMap::new());
    for problem in problems {
        let internal = problem.topic.as_deref().filter(|topic| topic.starts_with("__"));
        let row = internal.map_or(rows.len(), |topic| *folded.entry(topic).or_insert(rows.len()));
        match rows.get_mut(row) {
            Some((_, more)) => *more += 1,
            None => rows.push((problem, 0)),
        }
    }
    let message = |(first, more): (&Problem, u64)| match more {
        0 => first.message.clone(),
        _ => format!("{}, and {} of this topic", first.message, count(more, "more problem")),
    };
    rows.into_iter().map(message).collect()
}

/// What is wrong with a cluster, the worst first. A reassignment by itself is no problem.
pub fn health(survey: &Survey) -> Vec<Problem> {
    let mut problems = blind_spots(survey);
    for (id, node) in &survey.nodes {
        let lags = survey.voters.iter().any(|voter| voter.node == *id && !voter.is_in_sync);
        problems.extend(match (&node.address, node.impairment) {
            (None, _) => {
                Some(Problem::of_node("node_down", *id, "is down").with(Action::StartNode))
            }
            (_, Some(what)) => {
                let problem = Problem::of_node("node_impaired", *id, what);
                Some(match what {
                    DISK_FULL => problem.with(Action::AddSpace),
                    STALLED => problem.with(Action::RepairNode),
                    _ => problem,
                })
            }
            _ if lags && survey.controller.is_some() => {
                Some(Problem::of_node("metadata_behind", *id, "is behind on the metadata log"))
            }
            _ => None,
        });
    }
    let mut partitions: Vec<_> = survey.partitions.iter().filter_map(unhealthy).collect();
    partitions.sort_by_key(|(rank, of, _)| (*rank, of.topic.starts_with("__")));
    problems.extend(partitions.into_iter().map(|(.., mut problem)| {
        // An unclean election needs a controller.
        problem.remedy = problem.remedy.filter(|_| survey.controller.is_some());
        problem
    }));
    problems
}

fn unhealthy(of: &Partition) -> Option<(u8, &Partition, Problem)> {
    let (rank, kind, what) = if of.leader.is_none() {
        (0, "offline", "has no leader")
    } else if of.isr.len() < required(of, of.current().len()) {
        (1, "under_min_isr", "has too few in-sync replicas for acks=all")
    } else if of.is_under_replicated() {
        (2, "under_replicated", "is under-replicated")
    } else if of.current().len() == 1 && of.target().len() > 1 {
        (2, "single_copy", "has a single copy until its new replicas have caught up")
    } else {
        return None;
    };
    let remedy = of.leader.is_none().then(|| Action::Recover.by("cluster recover"));
    Some((rank, of, Problem { remedy, ..of_partition(kind, of, what) }))
}

/// What would be unavailable without these nodes. Only replicas that are in sync on healthy nodes
/// count, so a node that is still catching up holds back the next restart.
pub fn stop(survey: &Survey, ids: &[i32], allow_unavoidable: bool) -> Vec<Problem> {
    let mut problems = blind_spots(survey);
    let remains = |node: i32| {
        let known = survey.nodes.get(&node).filter(|_| !ids.contains(&node));
        known.is_some_and(|known| known.address.is_some() && known.impairment.is_none())
    };
    let voters = &survey.voters;
    let left = voters.iter().filter(|voter| voter.is_in_sync && remains(voter.node)).count();
    let (needed, is_voter) =
        (voters.len() / 2 + 1, voters.iter().any(|voter| ids.contains(&voter.node)));
    if survey.controller.is_some() && is_voter && left < needed {
        let left = count(left as u64, "in-sync voter");
        let message = format!("the metadata quorum would have {left} and needs {needed}");
        problems.push(Problem::new("metadata_quorum", message));
    }
    let is_own = |of: &&Partition| ids.iter().any(|id| of.replicas.contains(id));
    let mut own: Vec<_> = survey.partitions.iter().filter(is_own).collect();
    own.sort_by_key(|partition| partition.topic.starts_with("__"));
    let blocks = |partition| blocker(partition, ids, &remains, allow_unavoidable);
    problems.extend(own.into_iter().filter_map(blocks));
    problems
}

fn blocker(
    of: &Partition,
    ids: &[i32],
    remains: &dyn Fn(i32) -> bool,
    allow_unavoidable: bool,
) -> Option<Problem> {
    // A reassignment switches over with majorities of both sets, at a time of its own choosing.
    let sets = [(of.current(), false), (of.target(), true)];
    let stopped = |set: &[i32]| set.iter().filter(|node| ids.contains(node)).count();
    sets.into_iter().filter(|(set, _)| stopped(set) > 0).find_map(|(set, is_target)| {
        let left = set.iter().filter(|node| of.isr.contains(node) && remains(**node)).count();
        let needed = required(of, set.len());
        let is_excused = allow_unavoidable && needed == set.len() && left + stopped(&set) == needed;
        if left >= needed || is_excused {
            return None;
        }
        let (kind, rule) = match (is_target, left > set.len() / 2) {
            (true, _) => ("reassignment", format!("for its reassignment to {}", list(&set))),
            (_, true) => ("min_isr", "for min.insync.replicas".into()),
            (_, false) => ("majority", "for a majority".into()),
        };
        let left = count(left as u64, "in-sync replica");
        Some(of_partition(kind, of, &format!("would have {left} and needs {needed} {rule}")))
    })
}

/// The in-sync replicas that acks=all needs in a set of this size.
fn required(of: &Partition, replicas: usize) -> usize {
    of.min_isr.min(replicas).max(replicas / 2 + 1)
}

/// Why the survey cannot vouch for the cluster.
fn blind_spots(survey: &Survey) -> Vec<Problem> {
    let mut problems = Vec::new();
    if survey.controller.is_none() {
        let message = format!("no metadata quorum, as seen from {}", survey.source);
        problems.push(Problem::new("no_quorum", message).with(Action::StartNode));
    }
    if survey.hidden_topics > 0 {
        let topics = count(survey.hidden_topics, "topic");
        let message = format!("{topics} cannot be checked: grant Describe on all topics");
        problems.push(Problem::new("hidden_topics", message).with(Action::Configure));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::status::survey::{Node, Voter};

    /// Five healthy nodes, of which the first three vote, and one partition.
    fn cluster(replicas: &[i32], isr: &[i32]) -> Survey {
        let node = |id| (id, Node { address: Some("a:1".into()), ..Node::default() });
        let (replicas, isr) = (replicas.to_vec(), isr.to_vec());
        let partition = Partition { leader: Some(isr[0]), replicas, isr, ..Partition::default() };
        Survey {
            controller: Some(1),
            nodes: (1..=5).map(node).collect(),
            voters: (1..=3).map(|node| Voter { node, is_in_sync: true }).collect(),
            partitions: vec![partition],
            ..Survey::default()
        }
    }

    fn kinds(problems: Vec<Problem>) -> String {
        problems.iter().map(|problem| problem.kind).collect::<Vec<_>>().join(" ")
    }

    /// The problems of stopping each node.
    fn stops(survey: &Survey) -> [String; 5] {
        [1, 2, 3, 4, 5].map(|id| kinds(stop(survey, &[id], false)))
    }

    #[test]
    fn any_node_of_a_healthy_cluster_can_stop() {
        let survey = cluster(&[3, 4, 5], &[3, 4, 5]);
        assert_eq!(kinds(health(&survey)), "");
        assert_eq!(stops(&survey), [""; 5]);
    }

    #[test]
    fn a_replica_that_is_behind_can_stop_and_protects_the_others() {
        let survey = cluster(&[3, 4, 5], &[3, 4]);
        assert_eq!(kinds(health(&survey)), "under_replicated");
        assert_eq!(stops(&survey), ["", "", "majority", "majority", ""]);
        assert_eq!(kinds(stop(&survey, &[3], true)), "majority", "waiting would avoid it");
    }

    #[test]
    fn a_voter_that_is_down_or_behind_protects_the_other_voters() {
        let (mut down, mut behind) =
            (cluster(&[3, 4, 5], &[3, 4, 5]), cluster(&[3, 4, 5], &[3, 4, 5]));
        down.nodes.get_mut(&2).unwrap().address = None;
        behind.voters[1].is_in_sync = false;
        for (survey, kind) in [(down, "node_down"), (behind, "metadata_behind")] {
            assert_eq!(kinds(health(&survey)), kind);
            assert_eq!(stops(&survey), ["metadata_quorum", "", "metadata_quorum", "", ""]);
        }
    }

    #[test]
    fn an_impaired_node_does_not_count_though_it_is_in_the_isr() {
        let mut survey = cluster(&[3, 4, 5], &[3, 4, 5]);
        survey.nodes.get_mut(&5).unwrap().impairment = Some("is shutting down");
        assert_eq!(kinds(health(&survey)), "node_impaired");
        assert_eq!(stops(&survey), ["", "", "majority", "majority", ""]);
    }

    #[test]
    fn min_insync_replicas_counts_up_to_the_replication_factor() {
        let mut survey = cluster(&[3, 4, 5], &[3, 4, 5]);
        survey.partitions[0].min_isr = 7;
        assert_eq!(kinds(health(&survey)), "");
        assert_eq!(stops(&survey), ["", "", "min_isr", "min_isr", "min_isr"]);
        assert_eq!(kinds(stop(&survey, &[3], true)), "");
        survey.partitions[0].isr.pop();
        assert_eq!(kinds(health(&survey)), "under_min_isr");
        assert_eq!(kinds(stop(&survey, &[3], true)), "majority");
    }

    #[test]
    fn one_or_two_replicas_block_unless_that_is_allowed() {
        for replicas in [&[4][..], &[4, 5]] {
            let survey = cluster(replicas, replicas);
            assert_eq!(kinds(stop(&survey, &[4], false)), "majority");
            assert_eq!(kinds(stop(&survey, &[4], true)), "");
        }
    }

    #[test]
    fn a_reassignment_is_healthy_and_needs_a_majority_of_its_target() {
        let mut survey = cluster(&[1, 2, 4, 3], &[1, 2, 3]);
        (survey.partitions[0].adding, survey.partitions[0].removing) = (vec![4], vec![3]);
        assert_eq!(kinds(health(&survey)), "");
        assert_eq!(stops(&survey), ["reassignment", "reassignment", "", "", ""]);
    }

    #[test]
    fn a_restored_or_recovered_partition_is_unhealthy_until_it_has_its_replicas() {
        let mut survey = cluster(&[1, 2, 3], &[1]);
        survey.partitions[0].adding = vec![2, 3];
        assert_eq!(kinds(health(&survey)), "single_copy");
    }

    #[test]
    fn a_single_replica_gets_a_warning_on_several_nodes_only() {
        let mut survey = cluster(&[1], &[1]);
        assert_eq!(kinds(single_replicas(&survey)), "single_replica");
        survey.nodes.retain(|id, _| *id == 1);
        assert_eq!(kinds(single_replicas(&survey)), "");
        assert_eq!(kinds(single_replicas(&cluster(&[1, 2], &[1]))), "");
    }

    #[test]
    fn an_internal_topic_has_one_row() {
        let mut survey = cluster(&[3, 4, 5], &[3, 4]);
        let behind = survey.partitions.remove(0);
        for (topic, index) in [("__a", 0), ("__a", 1), ("__a", 2), ("b", 0), ("b", 1)] {
            survey.partitions.push(Partition { topic: topic.into(), index, ..behind.clone() });
        }
        let rows = fold(&health(&survey));
        assert_eq!(rows.len(), 3);
        assert!(rows[2].starts_with("__a-0 ") && rows[2].contains("2 more problems"), "{rows:?}");
    }

    #[test]
    fn nothing_passes_without_a_quorum_or_with_hidden_topics() {
        let healthy = cluster(&[3, 4, 5], &[3, 4, 5]);
        let blind = [
            (Survey { controller: None, ..healthy.clone() }, "no_quorum"),
            (Survey { hidden_topics: 1, ..healthy }, "hidden_topics"),
        ];
        for (survey, kind) in blind {
            assert_eq!(kinds(health(&survey)), kind);
            assert_eq!(stops(&survey), [kind; 5]);
        }
    }
}
