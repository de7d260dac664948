//! `sordini group delete-offsets`: makes a group forget its position in some topics.

use crate::confirm::Confirm;
use crate::connect::BrokerArg;
use crate::output::{count, listing, visible};
use crate::topic::{Selection, selection, selects};
use anyhow::{Result, ensure};
use clap::Args;
use serde_json::json;
use sordini_client::admin::groups::{self, SHARE};
use sordini_client::{
    Cluster, Connection, Str, TopicPartition, check_code, group_offsets, share_offsets,
};
use sordini_wire::message::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};

pub const EXAMPLES: &str = "\
Examples:
  sordini group delete-offsets billing --topic orders --dry-run
  sordini group delete-offsets billing --topic orders:0 --yes

The group then starts there as a new group does. A share group forgets only whole topics.";

/// `sordini group delete-offsets`
#[derive(Args, Debug)]
pub struct DeleteOffsetsArgs {
    /// Name of the group
    #[arg(value_name = "GROUP")]
    name: String,
    /// Topic, optionally with partitions as in orders:0,3; may be repeated
    #[arg(long = "topic", required = true, value_name = "TOPIC[:PARTITIONS]")]
    #[arg(value_parser = selection)]
    topics: Vec<Selection>,
    #[command(flatten)]
    confirm: Confirm,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs the command.
pub fn run(args: &DeleteOffsetsArgs) -> Result<()> {
    let (cluster, wait) = (&mut args.broker.connect()?, args.broker.timeout());
    let name = Str::from(args.name.as_str());
    let group = groups::describe(cluster, [name.clone()].into(), wait)?.remove(&name);
    let is_share = group.expect("it was asked for")?.kind == SHARE;
    let offsets = read(cluster, args, is_share)?;
    for one in args.topics.chunks(1) {
        let has_offset = offsets.iter().any(|((topic, index), _)| selects(one, topic, *index));
        let (group, topic) = (visible(&name), visible(&one[0].0));
        ensure!(has_offset, "the group {group} has no offset in these partitions of {topic}");
    }
    let rows = offsets.iter().map(|((topic, index), offset)| {
        json!({ "topic": &**topic, "partition": index, "offset": offset })
    });
    listing(args.json, &["topic", "partition", "offset"], &Vec::from_iter(rows))?;
    let what = format!("{} of {}", count(offsets.len() as u64, "offset"), visible(&name));
    let is_unchanged = || Ok(read(cluster, args, is_share)? == offsets);
    if !args.confirm.to_shown(&format!("delete {what}"), is_unchanged)? {
        return Ok(());
    }
    let topics = offsets.chunk_by(|a, b| a.0.0 == b.0.0).map(|same| {
        let partitions = same.iter().map(|((_, index), _)| OffsetDeleteRequestPartition {
            partition_index: *index,
            ..Default::default()
        });
        let (name, partitions) = (same[0].0.0.clone(), partitions.collect());
        OffsetDeleteRequestTopic { name, partitions, ..Default::default() }
    });
    if is_share {
        let names = Vec::from_iter(topics.map(|topic| topic.name));
        share_offsets::delete(cluster, &name, &names, wait)?;
    } else {
        let (group_id, topics) = (name.clone(), topics.collect());
        let request = OffsetDeleteRequest { group_id, topics, ..Default::default() };
        let ask = |link: &mut Connection, _| Ok(vec![(name.clone(), delete(link, &request))]);
        let done = cluster.call_coordinators([name.clone()].into(), wait, ask)?;
        done.into_values().collect::<Result<()>>()?;
    }
    eprintln!("deleted {what}");
    Ok(())
}

/// The group's offsets in the selected partitions.
fn read(
    cluster: &mut Cluster,
    args: &DeleteOffsetsArgs,
    is_share: bool,
) -> Result<Vec<(TopicPartition, Option<i64>)>> {
    let (name, wait) = (Str::from(args.name.as_str()), args.broker.timeout());
    let mut offsets: Vec<(TopicPartition, Option<i64>)> = if is_share {
        let is_whole = args.topics.iter().all(|(_, some)| some.is_empty());
        ensure!(is_whole, "a share group forgets only whole topics; omit the partitions");
        let all = share_offsets::of_group(cluster, &name, wait)?.into_iter();
        all.map(|(partition, progress)| (partition, progress.start)).collect()
    } else {
        let all = group_offsets::committed(cluster, [name.clone()].into(), wait)?.remove(&name);
        let all = all.expect("it was asked for")?.into_iter();
        all.map(|(partition, committed)| (partition, Some(committed.offset))).collect()
    };
    offsets.retain(|((topic, index), _)| selects(&args.topics, topic, *index));
    Ok(offsets)
}

fn delete(coordinator: &mut Connection, request: &OffsetDeleteRequest) -> Result<()> {
    let response = coordinator.call(request)?;
    check_code(response.error_code, None, || format!("delete offsets of {}", request.group_id))?;
    for topic in &response.topics {
        for one in &topic.partitions {
            let what = || format!("delete the offset in {}-{}", topic.name, one.partition_index);
            check_code(one.error_code, None, what)?;
        }
    }
    Ok(())
}
