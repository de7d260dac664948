//! Racks in `cluster check`. The nodes of one machine or zone share a rack, and stop together.

use crate::cluster::status::survey::Survey;
use crate::output::{count, visible};
use crate::store::issues::Issue;
use anyhow::{Result, ensure};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

/// What `--can-stop` names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    Node(i32),
    Rack(String),
}

impl FromStr for Target {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Target, &'static str> {
        match text.strip_prefix("rack:") {
            Some(name) => Ok(Target::Rack(name.to_owned())),
            None => text.parse().map(Target::Node).or(Err("expected a node ID or rack:NAME")),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Node(id) => write!(f, "node {id}"),
            Target::Rack(name) => write!(f, "rack {}", visible(name)),
        }
    }
}

impl Target {
    /// Its nodes.
    pub fn nodes(&self, survey: &Survey) -> Result<Vec<i32>> {
        let known: Vec<i32> = survey.nodes.keys().copied().collect();
        match self {
            Target::Node(id) => {
                ensure!(known.contains(id), "there is no node {id}; the nodes are {known:?}");
                Ok(vec![*id])
            }
            Target::Rack(name) => {
                let racks = racks(survey);
                let is_known = racks.contains(name.as_str());
                ensure!(is_known, "there is no {self}; broker.rack has the values {racks:?}");
                Ok(known.into_iter().filter(|id| rack(survey, *id) == Some(name)).collect())
            }
        }
    }
}

/// The metadata quorum and the topics that lose their majority with one of several racks.
pub fn majorities(survey: &Survey) -> Vec<Issue> {
    if racks(survey).len() < 2 {
        return Vec::new();
    }
    let voters: BTreeSet<i32> = survey.voters.iter().map(|voter| voter.node).collect();
    let quorum = crowded(survey, &Vec::from_iter(voters)).map(|rack| {
        let message = format!(
            "the metadata quorum has no majority without rack {rack}; use at least three racks"
        );
        Issue::new("rack_quorum", message)
    });
    let mut topics = BTreeMap::<(&str, &str), u64>::new();
    for partition in &survey.partitions {
        if let Some(rack) = crowded(survey, &partition.target()) {
            *topics.entry((&partition.topic, rack)).or_default() += 1;
        }
    }
    let warn = |((topic, rack), partitions): ((&str, &str), u64)| {
        let message = format!(
            "{topic} has {} with no majority without rack {rack}; use at least three racks, and \
             reassign the replicas",
            count(partitions, "partition")
        );
        Issue { topic: Some(topic.to_owned()), ..Issue::new("rack_majority", message) }
    };
    quorum.into_iter().chain(topics.into_iter().map(warn)).collect()
}

/// A rack with several of these nodes, without which they have no majority.
fn crowded<'a>(survey: &'a Survey, nodes: &[i32]) -> Option<&'a str> {
    let racks = || nodes.iter().filter_map(|node| rack(survey, *node));
    racks().find(|name| {
        let members = racks().filter(|other| other == name).count();
        members > 1 && 2 * members >= nodes.len()
    })
}

fn rack(survey: &Survey, node: i32) -> Option<&str> {
    survey.nodes.get(&node)?.rack.as_deref()
}

fn racks(survey: &Survey) -> BTreeSet<&str> {
    survey.nodes.values().filter_map(|node| node.rack.as_deref()).collect()
}
