//! `sordini group`: list, describe, configure, reset and delete groups.

pub mod config;
mod delete_offsets;
mod describe;
mod reset;
mod share;
mod streams;

use crate::confirm::Immediate;
use crate::connect::BrokerArg;
use crate::output::{combine_errors, complete, json_text, print, story, table, visible};
use anyhow::{Result, anyhow};
use clap::{Args, Subcommand};
use describe::Lag;
use serde_json::{Value, json};
use sordini_client::admin::groups::{self, list_available};
use sordini_client::{BrokerError, Cluster, Partial, check_code};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::delete_groups::{DeletableGroupResult, DeleteGroupsRequest};
use sordini_wire::message::list_groups::ListedGroup;
use sordini_wire::primitive::Str;
use std::collections::BTreeSet;
use std::time::Duration;

/// What to do with groups.
#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// List the groups with their state, type, protocol and lag
    #[command(after_help = LIST_EXAMPLES)]
    List(ListArgs),
    /// Show offsets, lag and member assignments
    #[command(after_help = DESCRIBE_EXAMPLES)]
    Describe(describe::DescribeArgs),
    /// Show or change a group's configs
    #[command(after_help = CONFIG_EXAMPLES)]
    Config(config::ConfigArgs),
    /// Reset a group's offsets; only previews the change without --execute
    #[command(after_help = RESET_EXAMPLES)]
    Reset(reset::ResetArgs),
    /// Delete a group's offsets in some topics, which its members must not be reading
    #[command(after_help = delete_offsets::EXAMPLES)]
    DeleteOffsets(delete_offsets::DeleteOffsetsArgs),
    /// Delete empty groups and their offsets
    #[command(after_help = DELETE_EXAMPLES)]
    Delete(DeleteArgs),
}

/// `sordini group list`
#[derive(Args, Debug)]
pub struct ListArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini group delete`
#[derive(Args, Debug)]
pub struct DeleteArgs {
    /// Names of the groups
    #[arg(required = true, value_name = "GROUP")]
    names: Vec<String>,
    /// Do not fail if a group does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    mode: Immediate,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs a command on groups.
pub fn run(command: GroupCommand) -> Result<()> {
    match command {
        GroupCommand::List(args) => list(args),
        GroupCommand::Describe(args) => describe::run(args),
        GroupCommand::Config(args) => config::run(args),
        GroupCommand::Reset(args) => reset::run(args),
        GroupCommand::DeleteOffsets(args) => delete_offsets::run(&args),
        GroupCommand::Delete(args) => delete(args),
    }
}

/// Names as people typed them; one that was given twice counts once.
fn named(names: &[String]) -> BTreeSet<Str> {
    names.iter().map(|name| Str::from(name.as_str())).collect()
}

/// A word of the broker's, which older ones do not say.
fn word(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { text.to_owned() }
}

fn list(args: ListArgs) -> Result<()> {
    let groups = with_lag(&mut args.broker.connect()?, args.broker.timeout())?;
    let row = |(group, lag): &(ListedGroup, Option<Lag>)| {
        let words = [&group.group_state, &group.group_type, &group.protocol_type];
        let lag = lag.map_or("-".to_owned(), |lag| lag.to_string());
        [group.group_id.to_string()]
            .into_iter()
            .chain(words.map(|w| word(w)))
            .chain([lag])
            .collect()
    };
    if args.json {
        print(&json_text(Value::from_iter(groups.found.iter().map(to_json))))?;
    } else if !groups.found.is_empty() {
        let rows: Vec<Vec<String>> = groups.found.iter().map(row).collect();
        print(&table(&["group", "state", "type", "protocol", "lag"], &rows))?;
    } else if groups.missing.is_empty() {
        eprintln!(
            "there are no groups that you may see; `sordini consume TOPIC --group NAME` creates one"
        );
    }
    complete(groups.missing)
}

/// The groups that have a coordinator, sorted by name.
pub fn all(cluster: &mut Cluster, wait: Duration) -> Result<Partial<Vec<ListedGroup>>> {
    let mut all = list_available(cluster, wait)?;
    all.missing.iter_mut().for_each(|why| *why += ", whose groups are left out");
    Ok(all.map(|all| all.into_iter().map(|(_, group)| group).collect()))
}

/// A group, and its lag if the client may describe it.
type Listed = (ListedGroup, Option<Lag>);

/// The same with their lag.
pub fn with_lag(cluster: &mut Cluster, wait: Duration) -> Result<Partial<Vec<Listed>>> {
    let groups = all(cluster, wait)?;
    let names = groups.found.iter().map(|group| group.group_id.clone()).collect();
    let lags = cluster.probing(|c| describe::lags(c, names, wait)).unwrap_or_else(|error| {
        eprintln!("sordini: warning: the lag is unknown: {}", story(&error));
        Default::default()
    });
    let with_lag = |group: ListedGroup| {
        let lag = lags.get(&group.group_id).copied();
        (group, lag)
    };
    Ok(groups.map(|all| all.into_iter().map(with_lag).collect()))
}

/// A row of `group list --json`.
pub fn to_json((group, lag): &Listed) -> Value {
    json!({ "name": &*group.group_id, "state": &*group.group_state, "type": &*group.group_type,
            "protocol": &*group.protocol_type, "lag": lag.map(|lag| lag.known),
            "lag_unknown": lag.map(|lag| lag.unknown) })
}

fn delete(args: DeleteArgs) -> Result<()> {
    let mut cluster =
        args.mode.connect(&args.broker, &format!("delete {}", args.names.join(", ")))?;
    let wait = args.broker.timeout();
    if args.mode.dry_run {
        let (mut found, mut refused) = (Vec::new(), Vec::new());
        for (name, group) in groups::describe(&mut cluster, named(&args.names), wait)? {
            match group {
                Ok(group) if group.members.is_empty() => found.push(name.to_string()),
                Ok(_) => refused.push(anyhow!("{} has members; stop them first", visible(&name))),
                Err(error) if args.if_exists && is_missing(&error) => {}
                Err(error) => refused.push(error),
            }
        }
        return args.mode.preview("delete group", found).and(combine_errors(refused));
    }
    let done = cluster.call_coordinators(named(&args.names), wait, |link, groups_names| {
        let request = DeleteGroupsRequest { groups_names, ..Default::default() };
        let result = |r: DeletableGroupResult| {
            let done =
                check_code(r.error_code, None, || format!("delete the group {}", r.group_id));
            (r.group_id, done)
        };
        Ok(link.call(&request)?.results.into_iter().map(result).collect())
    })?;
    let mut refused = Vec::new();
    for (name, done) in done {
        let name = visible(&name);
        match done {
            Ok(()) => print(&format!("deleted group {name}\n"))?,
            Err(error) if args.if_exists && is_missing(&error) => {
                print(&format!("group {name} does not exist\n"))?;
            }
            Err(error) => refused.push(error),
        }
    }
    combine_errors(refused)
}

fn is_missing(error: &anyhow::Error) -> bool {
    let refusal = error.downcast_ref::<BrokerError>();
    refusal.is_some_and(|refusal| refusal.code == ErrorCode::GROUP_ID_NOT_FOUND)
}

const LIST_EXAMPLES: &str = "\
Examples:
  sordini group list
  sordini group list --json --broker broker1.example:9092

A lag that begins with >= lacks the partitions that are offline or have no committed offset. JSON
counts those as lag_unknown. Topics that you may not describe are invisible, and not counted.";

const DESCRIBE_EXAMPLES: &str = "Examples:
  sordini group describe billing
  sordini group describe billing audit --json
  sordini group describe                                   all groups

The lag is the partition's end offset minus the group's committed offset. In a share group it is
the number of records that are not yet accepted, rejected or out of delivery attempts.";

const CONFIG_EXAMPLES: &str = "\
Examples:
  sordini group config workers
  sordini group config workers --set share.auto.offset.reset=earliest
  sordini group config workers --unset errors.deadletterqueue.topic.name";

const RESET_EXAMPLES: &str = "Examples:
  sordini group reset billing --to beginning               preview the change
  sordini group reset billing --to beginning --execute     apply it
  sordini group reset billing --to @2026-11-20T18:00:00Z --topic orders
  sordini group reset billing --to @-1h                    replay the last hour
  sordini group reset billing --to 1000 --topic orders:0,3 two partitions
  sordini group reset billing --to -10                     replay the last ten of each partition
  sordini group reset billing --shift -100                 go back 100 offsets
  sordini group reset workers --share --topic jobs --to beginning
                                                           for a new share group

The group must be empty, because active members would overwrite the new offsets.";

const DELETE_EXAMPLES: &str = "\
Examples:
  sordini group delete billing
  sordini group delete billing audit --if-exists";
