//! `sordini group reset`: sets the offsets from which a group goes on.
//!
//! Nothing is set without --execute: the plan is shown, with the old and the new offset of each
//! partition. An offset that the partition does not have becomes the nearest one that it has.

use crate::confirm::Deferred;
use crate::connect::BrokerArg;
use crate::output::{complete, count, json_text, print, table, visible};
use crate::topic::{Selection, selection};
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use serde_json::json;
use sordini_client::admin::groups::{self, Group, SHARE};
use sordini_client::offsets::Start;
use sordini_client::offsets::{OffsetRange, resolve_available};
use sordini_client::{BrokerError, Cluster, TopicPartition, group_offsets, share_offsets};
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How many members are named by their clients.
const NAMED_MAX: usize = 3;

/// `sordini group reset`
#[derive(Args, Debug)]
pub struct ResetArgs {
    /// Group name; a missing group is created
    #[arg(value_name = "GROUP")]
    name: String,
    /// It is a share group; needed only to create one
    #[arg(long)]
    share: bool,
    /// New position: beginning, end, OFFSET, -N (N before the end), or @TIME (Unix milliseconds,
    /// RFC 3339, or relative such as @-1h)
    #[arg(
        long,
        value_name = "WHERE",
        allow_hyphen_values = true,
        required_unless_present = "shift"
    )]
    to: Option<Start>,
    /// Shift the offsets by N, which may be negative
    #[arg(long, value_name = "N", allow_hyphen_values = true, conflicts_with = "to")]
    shift: Option<i64>,
    /// Topic, optionally with partitions as in orders:0,3; may be repeated [default: all partitions
    /// in which the group has an offset]
    #[arg(long = "topic", value_name = "TOPIC[:PARTITIONS]", value_parser = selection)]
    topics: Vec<Selection>,
    #[command(flatten)]
    mode: Deferred,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// What is to become of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Change {
    old: Option<i64>,
    new: i64,
}

/// Committed offsets, or the start offsets of a share group.
type Offsets = BTreeMap<TopicPartition, i64>;
type Plan = BTreeMap<(Str, i32), Change>;

/// Runs the command.
pub fn run(args: ResetArgs) -> Result<()> {
    let mut cluster =
        args.mode.connect(&args.broker, &format!("reset the offsets of {}", args.name))?;
    let wait = args.broker.timeout();
    let name = Str::from(args.name.as_str());
    let group = describe(&mut cluster, &name, wait)?;
    if let Some(Group { kind, .. }) = group.as_ref().filter(|g| args.share && g.kind != SHARE) {
        bail!("{} is a {kind} group, not a share group; remove --share", visible(&name));
    }
    let is_share = group.as_ref().map_or(args.share, |group| group.kind == SHARE);
    // A share group's position is unknown while its partition is offline.
    let mut offline = Vec::new();
    let committed: Offsets = match (is_share, &group) {
        (true, None) => Offsets::new(),
        (true, Some(_)) => {
            let all = share_offsets::of_group(&mut cluster, &name, wait)?;
            let unknown = all.iter().filter(|(_, progress)| progress.start.is_none());
            let unknown = unknown.map(|(partition, _)| partition.clone()).collect();
            let ends = groups::end_offsets(&mut cluster, &unknown)?;
            offline.extend(unknown.into_iter().filter(|partition| !ends.contains_key(partition)));
            all.into_iter()
                .filter_map(|(partition, progress)| Some((partition, progress.start?)))
                .collect()
        }
        (false, _) => {
            // A node that loses its controller closes the connection.
            let read = |c: &mut Cluster| group_offsets::committed(c, [name.clone()].into(), wait);
            let mut all = cluster.with_retries(wait, read)?;
            let mut all = all.remove(&name).expect("it was asked for")?;
            if !all.is_empty() {
                // A mirror's copy of them may be some seconds old.
                let known = Vec::from_iter(all.keys().cloned());
                let read = |c: &mut Cluster| group_offsets::committed_in(c, &name, &known, wait);
                all.extend(cluster.with_retries(wait, read)?);
            }
            let all = all.into_iter();
            all.map(|(partition, committed)| (partition, committed.offset)).collect()
        }
    };
    let in_use = group.filter(|group| !group.members.is_empty());
    let in_use = in_use.map(|group| visible(&busy(&name, &group)));
    if let Some(why) = in_use.as_ref().filter(|_| args.mode.executes()) {
        bail!("{why}");
    }
    let (plan, missing) = plan(&mut cluster, &args, &committed, offline)?;
    if args.mode.executes() && !plan.is_empty() {
        let new = plan.iter().map(|(place, change)| (place.clone(), change.new)).collect();
        let set = if is_share { share_offsets::set } else { group_offsets::set };
        set(&mut cluster, &name, &new, wait).map_err(|error| {
            let refusal = error.downcast_ref::<BrokerError>();
            match refusal.is_some_and(|r| r.code == ErrorCode::UNKNOWN_MEMBER_ID) {
                true => error.context(
                    "a member has joined the group in the meantime; stop its members first",
                ),
                false => error,
            }
        })?;
    }
    show(&plan, args.json)?;
    match in_use {
        _ if args.mode.executes() => {
            eprintln!("{} of {} set", count(plan.len() as u64, "offset"), visible(&name));
        }
        Some(why) => eprintln!("nothing was changed; --execute would fail: {why}"),
        None => eprintln!("nothing was changed; add --execute to set these offsets"),
    }
    complete(missing)
}

/// The group, unless it does not exist.
fn describe(cluster: &mut Cluster, name: &Str, wait: Duration) -> Result<Option<Group>> {
    let group = groups::describe(cluster, [name.clone()].into(), wait)?.remove(name);
    match group.expect("it was asked for") {
        Err(error) if super::is_missing(&error) => Ok(None),
        group => group.map(Some),
    }
}

/// Why the offsets cannot be set now.
fn busy(name: &Str, group: &Group) -> String {
    let clients: BTreeSet<String> =
        group.members.values().map(|m| format!("{} on {}", m.client, m.host)).collect();
    let more = if clients.len() > NAMED_MAX { ", ..." } else { "" };
    let clients = clients.into_iter().take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    format!(
        "the group {name} is in use by {} ({clients}{more}), which would overwrite the new \
         offsets; stop them first",
        count(group.members.len() as u64, "member")
    )
}

/// The partitions that are meant, with their offsets, and why some are left out.
fn plan(
    cluster: &mut Cluster,
    args: &ResetArgs,
    committed: &Offsets,
    offline: Vec<TopicPartition>,
) -> Result<(Plan, Vec<String>)> {
    let mut wanted: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
    for (topic, partitions) in &args.topics {
        wanted.entry(topic).or_default().extend(partitions);
    }
    let whole = args.topics.iter().filter(|(_, partitions)| partitions.is_empty());
    let whole: BTreeSet<&str> = whole.map(|(topic, _)| topic.as_str()).collect();
    if args.topics.is_empty() {
        for (topic, partition) in committed.keys().chain(&offline) {
            wanted.entry(topic).or_default().insert(*partition);
        }
        ensure!(
            !wanted.is_empty(),
            "the group {} has no committed offsets; select topics with --topic",
            args.name
        );
    }
    let (mut plan, mut missing) = (Plan::new(), Vec::new());
    for (name, partitions) in wanted {
        let indexes = Vec::from_iter(partitions.into_iter().filter(|_| !whole.contains(name)));
        let (start, wait) = (args.to.unwrap_or(Start::Beginning), args.broker.timeout());
        let (topic, places) = resolve_available(cluster, name, &indexes, start, wait)?;
        missing.extend(places.missing);
        for (index, place) in places.found {
            let at = (topic.name.clone(), index);
            let old = committed.get(&at).copied();
            let new = match args.shift {
                None => place.start,
                Some(shift) => {
                    let old = old.with_context(|| {
                        format!(
                            "the group has no committed offset to --shift for partition {index} of \
                             {name}; use --to"
                        )
                    })?;
                    old.saturating_add(shift)
                }
            };
            plan.insert(at, Change { old, new: nearest(new, place) });
        }
    }
    Ok((plan, missing))
}

/// The nearest offset from which the partition can be read.
fn nearest(offset: i64, place: OffsetRange) -> i64 {
    offset.clamp(place.first, place.end.max(place.first))
}

fn show(plan: &Plan, as_json: bool) -> Result<()> {
    if as_json {
        let change = |((topic, partition), change): (&(Str, i32), &Change)| {
            json!({ "topic": &**topic, "partition": partition, "old": change.old,
                    "new": change.new })
        };
        let changes: Vec<_> = plan.iter().map(change).collect();
        return Ok(print(&json_text(changes))?);
    }
    let row = |((topic, partition), change): (&(Str, i32), &Change)| {
        vec![
            topic.to_string(),
            partition.to_string(),
            change.old.map_or("-".to_owned(), |old| old.to_string()),
            change.new.to_string(),
        ]
    };
    let rows: Vec<Vec<String>> = plan.iter().map(row).collect();
    Ok(print(&table(&["topic", "partition", "old offset", "new offset"], &rows))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_that_is_not_there_becomes_the_nearest() {
        let place = OffsetRange { first: 10, end: 20, start: 0 };
        assert_eq!([0, 15, 99].map(|offset| nearest(offset, place)), [10, 15, 20]);
    }
}
