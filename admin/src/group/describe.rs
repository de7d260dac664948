//! `sordini group describe`: how far groups have read, and who reads what.

use super::{all, named, share, streams, word};
use crate::connect::BrokerArg;
use crate::output::{combine_errors, complete, count, json_text, print, story, table, visible};
use anyhow::Result;
use clap::Args;
use serde_json::{Map, Value, json};
use sordini_client::admin::groups::{self, Group, Member, SHARE, STREAMS};
use sordini_client::group_offsets::{self, Offsets};
use sordini_client::share_offsets::{self, ShareOffsets};
use sordini_client::{Cluster, is_disconnected, is_retriable};
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// `sordini group describe`
#[derive(Args, Debug)]
pub struct DescribeArgs {
    /// Group names [default: all groups]
    #[arg(value_name = "GROUP")]
    names: Vec<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// A partition that a group reads or has read.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Row<'a> {
    topic: &'a Str,
    partition: i32,
    /// The offset of the next record that is to be read, if any was committed.
    committed: Option<i64>,
    /// The offset that the next record gets; none if the topic is gone or nobody leads it.
    end: Option<i64>,
    metadata: &'a str,
    /// Who reads it.
    member: Option<(&'a Str, &'a Member)>,
}

impl Row<'_> {
    fn lag(&self) -> Option<i64> {
        Some(self.end? - self.committed?)
    }
}

/// The ends of partitions, by topic and partition.
pub type Ends = BTreeMap<(Str, i32), i64>;

/// The number of partitions of each topic.
type Counts = BTreeMap<Str, i32>;

/// How far a group has read.
enum Positions {
    Committed(Offsets),
    Share(ShareOffsets),
}

/// The sum of a group's lag.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lag {
    pub known: i64,
    /// The number of partitions that the sum lacks.
    pub unknown: u64,
}

impl Lag {
    /// None if no partition is known: brokers hide the topics that the client may not describe.
    fn of(group: &Group, positions: &Positions, ends: &Ends, counts: &Counts) -> Option<Lag> {
        let terms: Vec<Option<i64>> = match positions {
            Positions::Committed(all) => {
                let rows = rows(group, all, ends);
                let mut terms: BTreeMap<(Str, i32), Option<i64>> = BTreeMap::new();
                // Records also wait in the partitions in which the group has never committed.
                for topic in BTreeSet::from_iter(rows.iter().map(|row| row.topic)) {
                    for index in 0..counts.get(topic).copied().unwrap_or(0) {
                        let place = (topic.clone(), index);
                        let lag = ends.get(&place).copied().filter(|end| *end == 0);
                        terms.insert(place, lag);
                    }
                }
                terms.extend(rows.iter().map(|r| ((r.topic.clone(), r.partition), r.lag())));
                terms.into_values().collect()
            }
            Positions::Share(all) => {
                share::rows(group, all).values().map(|row| row.0.lag).collect()
            }
        };
        let unknown = terms.iter().filter(|term| term.is_none()).count() as u64;
        // An offset beyond the end must not cancel the lag of other partitions.
        let known = terms.iter().flatten().fold(0, |sum, &lag| lag.max(0).saturating_add(sum));
        (!terms.is_empty()).then_some(Lag { known, unknown })
    }
}

impl fmt::Display for Lag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.unknown > 0 { ">=" } else { "" }, self.known)
    }
}

/// The lag of those of the groups that can be described.
pub fn lags(
    cluster: &mut Cluster,
    names: BTreeSet<Str>,
    wait: Duration,
) -> Result<BTreeMap<Str, Lag>> {
    let groups = read(cluster, names, wait, &mut Vec::new())?;
    let (ends, counts) = ends(cluster, &groups)?;
    let lag = |(name, group, at)| Some((name, Lag::of(&group, &at, &ends, &counts)?));
    Ok(groups.into_iter().filter_map(lag).collect())
}

/// Runs the command.
pub fn run(args: DescribeArgs) -> Result<()> {
    let mut cluster = args.broker.connect()?;
    let wait = args.broker.timeout();
    let (names, mut missing) = match args.names.is_empty() {
        true => {
            let all = all(&mut cluster, wait)?;
            (all.found.into_iter().map(|group| group.group_id).collect(), all.missing)
        }
        false => (named(&args.names), Vec::new()),
    };
    if names.is_empty() && missing.is_empty() {
        eprintln!(
            "there are no groups that you may see; `sordini consume TOPIC --group NAME` creates one"
        );
    }
    let mut refused = Vec::new();
    let groups = read(&mut cluster, names, wait, &mut refused)?;
    let (ends, counts) = ends(&mut cluster, &groups)?;
    show(&groups, &ends, &counts, args.json)?;
    let is_outage = |error: &anyhow::Error| is_retriable(error) || is_disconnected(error);
    if refused.iter().all(is_outage) {
        missing.extend(refused.drain(..).map(|error| story(&error)));
    }
    combine_errors(refused).and(complete(missing))
}

fn read(
    cluster: &mut Cluster,
    names: BTreeSet<Str>,
    wait: Duration,
    refused: &mut Vec<anyhow::Error>,
) -> Result<Vec<(Str, Group, Positions)>> {
    let (mut groups, described) = (Vec::new(), groups::describe(cluster, names, wait)?);
    let of_type = |is_share: bool| -> BTreeSet<Str> {
        let found = described.iter().filter_map(|(name, group)| Some((name, group.as_ref().ok()?)));
        found.filter(|(_, g)| (g.kind == SHARE) == is_share).map(|(name, _)| name.clone()).collect()
    };
    let mut positions = BTreeMap::new();
    if let Some(names) = Some(of_type(false)).filter(|names| !names.is_empty()) {
        let found = group_offsets::committed(cluster, names, wait)?.into_iter();
        positions.extend(found.map(|(name, found)| (name, found.map(Positions::Committed))));
    }
    if let Some(names) = Some(of_type(true)).filter(|names| !names.is_empty()) {
        let found = share_offsets::list(cluster, names, wait)?.into_iter();
        positions.extend(found.map(|(name, found)| (name, found.map(Positions::Share))));
    }
    for (name, group) in described {
        match group.and_then(|g| Ok((g, positions.remove(&name).expect("it was asked for")?))) {
            Ok((group, positions)) => groups.push((name, group, positions)),
            Err(error) => refused.push(error),
        }
    }
    Ok(groups)
}

fn show(
    groups: &[(Str, Group, Positions)],
    ends: &Ends,
    counts: &Counts,
    is_json: bool,
) -> Result<()> {
    let as_json = |(name, group, positions): &(Str, Group, Positions)| {
        let mut shown = match positions {
            Positions::Committed(all) => in_json(name, group, &rows(group, all, ends)),
            Positions::Share(all) => {
                let mut shown = in_json(name, group, &[]);
                shown["partitions"] = share::to_json(group, all, ends);
                shown
            }
        };
        let lag = Lag::of(group, positions, ends, counts);
        shown["lag"] = json!(lag.map(|lag| lag.known));
        shown["lag_unknown"] = json!(lag.map(|lag| lag.unknown));
        shown
    };
    let as_text = |(name, group, positions): &(Str, Group, Positions)| {
        let text = match positions {
            Positions::Committed(all) => in_words(name, group, &rows(group, all, ends)),
            Positions::Share(all) => {
                heading(name, group) + &share::to_text(group, all, ends) + &members(group)
            }
        };
        match Lag::of(group, positions, ends, counts) {
            None => text,
            Some(lag @ Lag { unknown: 0, .. }) => format!("{text}\ntotal lag {lag}\n"),
            Some(lag) => {
                format!(
                    "{text}\ntotal lag {lag} (unknown in {})\n",
                    count(lag.unknown, "partition")
                )
            }
        }
    };
    Ok(print(&match is_json {
        true => json_text(Value::from_iter(groups.iter().map(as_json))),
        false => Vec::from_iter(groups.iter().map(as_text)).join("\n"),
    })?)
}

/// The ends of all partitions of the topics that these groups read or have read.
fn ends(cluster: &mut Cluster, groups: &[(Str, Group, Positions)]) -> Result<(Ends, Counts)> {
    let mut wanted: BTreeSet<(Str, i32)> = BTreeSet::new();
    for (_, group, positions) in groups {
        match positions {
            Positions::Committed(all) => wanted.extend(all.keys().cloned()),
            Positions::Share(all) => wanted.extend(all.keys().cloned()),
        }
        for (topic, partitions) in group.members.values().flat_map(|member| &member.owns) {
            wanted.extend(partitions.iter().map(|partition| (topic.clone(), *partition)));
        }
    }
    let topics = BTreeSet::from_iter(wanted.iter().map(|(topic, _)| topic.clone()));
    let mut counts = Counts::new();
    if !topics.is_empty() {
        for topic in cluster.metadata(Some(topics.into_iter().collect()), false)?.topics {
            let (name, count) = (topic.name.unwrap_or_default(), topic.partitions.len() as i32);
            wanted.extend((0..count).map(|index| (name.clone(), index)));
            counts.insert(name, count);
        }
    }
    Ok((groups::end_offsets(cluster, &wanted)?, counts))
}

/// All partitions of a group, sorted.
fn rows<'a>(group: &'a Group, committed: &'a Offsets, ends: &Ends) -> Vec<Row<'a>> {
    let mut rows: BTreeMap<(&Str, i32), Row<'a>> = BTreeMap::new();
    let row = |topic: &'a Str, partition: i32| Row {
        topic,
        partition,
        committed: None,
        end: ends.get(&(topic.clone(), partition)).copied(),
        metadata: "",
        member: None,
    };
    for ((topic, partition), known) in committed {
        let (committed, metadata) = (Some(known.offset), &*known.metadata);
        let row = Row { committed, metadata, ..row(topic, *partition) };
        rows.insert((topic, *partition), row);
    }
    for (id, member) in &group.members {
        for (topic, partitions) in &member.owns {
            for partition in partitions {
                let place = (topic, *partition);
                let row = rows.entry(place).or_insert_with(|| row(topic, *partition));
                row.member = Some((id, member));
            }
        }
    }
    // A task's partition need not exist in every topic that its subtopology reads.
    rows.retain(|_, row| group.kind != STREAMS || row.committed.or(row.end).is_some());
    rows.into_values().collect()
}

fn heading(name: &Str, group: &Group) -> String {
    let mut text = format!("group {name}, {}, type {}", group.state, group.kind);
    if !group.protocol.is_empty() {
        text += &format!(", protocol {}", group.protocol);
    }
    if !group.assignor.is_empty() {
        text += &format!(", assignor {}", group.assignor);
    }
    format!("{}, {}\n", visible(&text), count(group.members.len() as u64, "member"))
}

/// A figure that may be unknown.
pub fn number(number: Option<i64>) -> String {
    number.map_or("-".to_owned(), |n| n.to_string())
}

fn in_words(name: &Str, group: &Group, rows: &[Row<'_>]) -> String {
    let mut text = heading(name, group);
    let headings =
        ["topic", "partition", "committed", "end", "lag", "client", "host", "member", "metadata"];
    let cells = |row: &Row<'_>| {
        let member = row.member;
        vec![
            row.topic.to_string(),
            row.partition.to_string(),
            number(row.committed),
            number(row.end),
            number(row.lag()),
            member.map_or("-".to_owned(), |(_, member)| member.client.to_string()),
            member.map_or("-".to_owned(), |(_, member)| member.host.to_string()),
            member.map_or("-".to_owned(), |(id, _)| id.to_string()),
            row.metadata.to_owned(),
        ]
    };
    if rows.is_empty() {
        text += "\nno committed offsets and no assigned partitions\n";
    } else {
        text += "\n";
        text += &table(&headings, &rows.iter().map(cells).collect::<Vec<_>>());
    }
    text + &if group.kind == STREAMS { streams::to_text(group) } else { members(group) }
}

fn members(group: &Group) -> String {
    let mut text = String::new();
    if !group.members.is_empty() {
        let cells = |(id, member): (&Str, &Member)| {
            vec![
                id.to_string(),
                word(member.instance.as_deref().unwrap_or_default()),
                member.client.to_string(),
                member.host.to_string(),
                word(&member.wants.iter().map(|topic| &**topic).collect::<Vec<_>>().join(",")),
                word(&places(&member.owns)),
            ]
        };
        text += "\n";
        let headings = ["member", "instance", "client", "host", "subscribed to", "reads"];
        text += &table(&headings, &group.members.iter().map(cells).collect::<Vec<_>>());
    }
    text
}

/// Partitions as `orders:0-2,5 payments:1`.
pub fn places(owns: &BTreeMap<Str, Vec<i32>>) -> String {
    let topic = |(topic, partitions): (&Str, &Vec<i32>)| {
        let mut sorted = partitions.clone();
        sorted.sort_unstable();
        let ranges = sorted.chunk_by(|a, b| a + 1 == *b).map(|range| match range {
            [one] => one.to_string(),
            [first, .., last] => format!("{first}-{last}"),
            [] => unreachable!("a chunk has at least one"),
        });
        format!("{topic}:{}", ranges.collect::<Vec<_>>().join(","))
    };
    let read = owns.iter().filter(|(_, partitions)| !partitions.is_empty());
    read.map(topic).collect::<Vec<_>>().join(" ")
}

fn in_json(name: &Str, group: &Group, rows: &[Row<'_>]) -> Value {
    let partition = |row: &Row<'_>| {
        json!({ "topic": &**row.topic, "partition": row.partition, "committed": row.committed,
                "end": row.end, "lag": row.lag(), "metadata": row.metadata,
                "member": row.member.map(|(id, _)| &**id) })
    };
    let member = |(id, member): (&Str, &Member)| {
        let reads = member.owns.iter().map(|(topic, all)| (topic.to_string(), json!(all)));
        let subscribed: Vec<&str> = member.wants.iter().map(|topic| &**topic).collect();
        json!({ "member": &**id, "instance": member.instance.as_deref(),
                "client": &*member.client, "host": &*member.host, "subscribed": subscribed,
                "reads": reads.collect::<Map<_, _>>() })
    };
    let mut shown = json!({
        "name": &**name, "state": &*group.state, "type": group.kind,
        "protocol": &*group.protocol, "assignor": &*group.assignor,
        "partitions": rows.iter().map(partition).collect::<Vec<_>>(),
        "members": group.members.iter().map(member).collect::<Vec<_>>(),
    });
    if group.kind == STREAMS {
        streams::add_json(group, &mut shown);
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_client::group_offsets::Committed;

    #[test]
    fn a_partition_is_shown_whether_it_was_committed_or_is_only_read() {
        let owns = BTreeMap::from([("orders".into(), vec![2, 0, 1, 7])]);
        let member = Member { client: "app".into(), owns, ..Default::default() };
        let group = Group {
            state: "Stable".into(),
            kind: "classic",
            protocol: "consumer".into(),
            assignor: "range".into(),
            members: BTreeMap::from([("m".into(), member)]),
            topology: None,
        };
        let committed = Committed { offset: 5, metadata: "note".into() };
        let committed = Offsets::from([
            (("orders".into(), 1), committed.clone()),
            (("gone".into(), 0), committed),
        ]);
        let ends = Ends::from([(("orders".into(), 1), 12), (("orders".into(), 0), 3)]);
        let rows = rows(&group, &committed, &ends);
        let shown: Vec<_> =
            rows.iter().map(|r| (&**r.topic, r.partition, r.lag(), r.member.is_some())).collect();
        let expected = [
            ("gone", 0, None, false),
            ("orders", 0, None, true),
            ("orders", 1, Some(7), true),
            ("orders", 2, None, true),
            ("orders", 7, None, true),
        ];
        assert_eq!(shown, expected);
        let text = in_words(&"billing".into(), &group, &rows);
        assert!(text.contains("orders:0-2,7"), "{text}");
        assert!(text.contains("orders  1          5          12   7"), "{text}");
    }
}
