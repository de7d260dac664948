//! What `sordini group describe` shows of a share group's partitions.

use super::describe::{Ends, number};
use crate::output::table;
use serde_json::{Value, json};
use sordini_client::admin::groups::Group;
use sordini_client::share_offsets::{Progress, ShareOffsets};
use sordini_client::{Str, TopicPartition};
use std::collections::BTreeMap;

/// The partitions that the group reads or has read, each with the members that read it.
pub fn rows<'a>(
    group: &'a Group,
    offsets: &ShareOffsets,
) -> BTreeMap<TopicPartition, (Progress, Vec<&'a Str>)> {
    let mut rows: BTreeMap<_, _> =
        offsets.iter().map(|(id, progress)| (id.clone(), (*progress, Vec::new()))).collect();
    for (id, member) in &group.members {
        for (topic, indexes) in &member.owns {
            for index in indexes {
                rows.entry((topic.clone(), *index)).or_default().1.push(id);
            }
        }
    }
    rows
}

pub fn to_text(group: &Group, offsets: &ShareOffsets, ends: &Ends) -> String {
    let cells = |(id, (progress, members)): (TopicPartition, (Progress, Vec<&Str>))| {
        vec![
            id.0.to_string(),
            id.1.to_string(),
            number(progress.start),
            number(ends.get(&id).copied()),
            number(progress.lag),
            number(progress.in_flight),
            number(progress.redelivering),
            members.len().to_string(),
        ]
    };
    let rows: Vec<_> = rows(group, offsets).into_iter().map(cells).collect();
    let headings =
        ["topic", "partition", "start", "end", "lag", "in flight", "redelivering", "members"];
    match rows.is_empty() {
        true => "\nno start offsets and no assigned partitions\n".into(),
        false => format!("\n{}", table(&headings, &rows)),
    }
}

pub fn to_json(group: &Group, offsets: &ShareOffsets, ends: &Ends) -> Value {
    let rows = rows(group, offsets).into_iter().map(|(id, (progress, members))| {
        json!({
            "topic": &*id.0, "partition": id.1, "start": progress.start, "end": ends.get(&id),
            "lag": progress.lag, "in_flight": progress.in_flight,
            "redelivering": progress.redelivering,
            "members": Vec::from_iter(members.into_iter().map(|id| &**id)),
        })
    });
    rows.collect()
}
