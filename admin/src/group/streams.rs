//! What `sordini group describe` shows of a streams group's topology and tasks.

use super::describe::places;
use super::word;
use crate::output::table;
use serde_json::{Value, json};
use sordini_client::Str;
use sordini_client::admin::groups::{Group, Task};
use std::collections::{BTreeMap, BTreeSet};

fn names(topics: &[Str]) -> Vec<&str> {
    topics.iter().map(|topic| &**topic).collect()
}

fn by_subtopology(tasks: &BTreeSet<Task>) -> BTreeMap<Str, Vec<i32>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    tasks.iter().for_each(|(id, index)| all.entry(id.clone()).or_default().push(*index));
    all
}

pub fn to_text(group: &Group) -> String {
    let mut text = String::new();
    if let Some(topology) = &group.topology {
        let rows = topology.subtopologies.iter().map(|(id, part)| {
            let topics = [&part.sources, &part.repartition_sinks, &part.changelogs];
            let topics = topics.map(|topics| word(&names(topics).join(",")));
            [id.to_string()].into_iter().chain(topics).collect()
        });
        let rows: Vec<Vec<String>> = rows.collect();
        text += &format!("\ntopology epoch {}\n", topology.epoch);
        if !rows.is_empty() {
            text += &table(&["subtopology", "reads", "repartitions to", "changelogs"], &rows);
        }
    }
    let rows = group.members.iter().map(|(id, member)| {
        let tasks = member.tasks.clone().unwrap_or_default();
        let instance = member.instance.as_deref().unwrap_or_default();
        let ids = [id, instance, &member.client, &member.host, &tasks.process].map(word);
        let tasks = [&tasks.active, &tasks.standby, &tasks.warmup];
        ids.into_iter().chain(tasks.map(|tasks| word(&places(&by_subtopology(tasks))))).collect()
    });
    let rows: Vec<Vec<String>> = rows.collect();
    if !rows.is_empty() {
        let headings =
            ["member", "instance", "client", "host", "process", "active", "standby", "warm-up"];
        text += &format!("\n{}", table(&headings, &rows));
    }
    text
}

/// Adds the topology and the members' tasks to what all groups have.
pub fn add_json(group: &Group, shown: &mut Value) {
    shown["topology"] = json!(group.topology.as_ref().map(|topology| {
        let parts = topology.subtopologies.iter().map(|(id, part)| {
            json!({
                "id": &**id, "sources": names(&part.sources),
                "repartition_sinks": names(&part.repartition_sinks),
                "changelogs": names(&part.changelogs),
            })
        });
        json!({ "epoch": topology.epoch, "subtopologies": parts.collect::<Value>() })
    }));
    let list = |tasks: &BTreeSet<Task>| -> Value {
        tasks
            .iter()
            .map(|(id, index)| json!({ "subtopology": &**id, "partition": index }))
            .collect()
    };
    for (at, member) in group.members.values().enumerate() {
        let Some(tasks) = &member.tasks else { continue };
        shown["members"][at]["process"] = json!(&*tasks.process);
        shown["members"][at]["tasks"] = json!({
            "active": list(&tasks.active), "standby": list(&tasks.standby),
            "warmup": list(&tasks.warmup),
        });
    }
}
