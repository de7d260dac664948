//! `sordini store skip`: turns a lost chunk into a gap.

use super::job::Session;
use super::moving::local_starts;
use super::survey;
use crate::confirm::Confirm;
use crate::connect::BrokerArg;
use crate::output::{count, size, visible};
use anyhow::{Result, bail, ensure};
use clap::Args;
use serde_json::json;
use sordini_client::time::rfc3339;
use sordini_core::base::store_status::{
    Finding, FindingKind, StoreCommand, StoreReply, UNSAFE_SKIP,
};

/// For the help text.
pub const EXAMPLES: &str = "\
Examples:
  sordini store skip events --partition 3 --offset 52000 --dry-run
  sordini store skip events --partition 3 --offset 52000 --yes

`sordini store status` lists the lost chunks. Consumers pass over the skipped offsets as over
compacted ones, and may see only part of a transaction. Records that older chunks still have are
kept.";

/// `sordini store skip`
#[derive(Args, Debug)]
pub struct SkipArgs {
    /// Topic name
    topic: String,
    /// Partition
    #[arg(long, short, default_value_t = 0)]
    partition: i32,
    /// Any offset of the chunk
    #[arg(long)]
    offset: u64,
    /// Skip and delete the chunk although it is not known to be lost, or its records may be elsewhere
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    confirm: Confirm,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs the command.
pub fn run(args: &SkipArgs) -> Result<()> {
    let mut session = Session::open(&args.broker, "skip the chunk", args.json)?;
    let (topic, partition, offset) = (&args.topic, args.partition, args.offset);
    let command = |key| StoreCommand::Skip { topic: topic.clone(), partition, offset, key };
    let reply = session.run(command(None))?;
    let StoreReply::Chunk { key, range } = reply else {
        bail!("expected a chunk from the controller, got {reply:?}");
    };
    let found = findings(&mut session)?;
    let loss = find_loss(&found, &key);
    let is_corrupt = found.iter().any(|one| {
        (one.kind, &one.topic, one.partition) == (FindingKind::CorruptRecords, topic, partition)
            && one.from < range.to
            && range.from < one.to
    });
    let is_lost = loss.is_some();
    let ranges = std::slice::from_ref(&range);
    let starts = session.cluster.with_retries(session.timeout, |c| local_starts(c, ranges))?;
    let is_local = starts.values().any(|start| *start <= range.from);
    let what =
        format!("offsets {} to {} of {}-{partition}", range.from, range.to - 1, visible(topic));
    let time =
        (range.max_timestamp >= 0).then(|| format!(", up to {}", rfc3339(range.max_timestamp)));
    session.say(&format!(
        "{key} has {what}: {}{}\n",
        size(range.bytes),
        time.unwrap_or_default()
    ))?;
    if let Some(detail) = loss {
        session.say(&format!("{}\n", visible(detail)))?;
    }
    // The reply has no field for them.
    let has_remnants = loss.is_some_and(|detail| detail.contains("which a skip keeps"));
    let except = if has_remnants { ", except those that older chunks have" } else { "" };
    let plan = json!({ "key": key, "topic": topic, "partition": partition, "lost": is_lost,
                       "start_offset": range.from, "end_offset": range.to, "bytes": range.bytes,
                       "max_timestamp": range.max_timestamp, "corrupt_on_disk": is_corrupt });
    let mut execute = || -> Result<bool> {
        ensure!(
            !(is_lost && is_local && is_corrupt) || args.force,
            "the leader still has these records, but some are corrupt on a replica, which can \
             block their upload. Nothing was changed. `sordini cluster check` names the remedy for \
             the corrupt ones, and --force gives up the whole chunk"
        );
        ensure!(
            !is_local || args.force,
            "the leader still has these records, and uploads them again if their chunk is lost, so \
             nothing was changed. If it does not, its log says why"
        );
        ensure!(
            is_lost || args.force,
            "the controller has not found this chunk missing or corrupt, so nothing was changed. \
             Check `sordini store status` for an outage. --force gives up the whole chunk, even if \
             it is intact"
        );
        let ensure_searched = |loss: Option<&str>| -> Result<()> {
            ensure!(
                args.force || !loss.is_some_and(|detail| detail.contains(UNSAFE_SKIP)),
                "{UNSAFE_SKIP}, so nothing was changed. `sordini store status` names the cause. \
                 Try again once the store works, or give them up with --force"
            );
            Ok(())
        };
        ensure_searched(loss)?;
        let offsets = count(range.to - range.from, "offset");
        if !args.confirm.to(&format!("give up the records at {offsets} for good{except}"))? {
            return Ok(false);
        }
        // This has the controller read the chunk again, if the question was open for long.
        session.run(command(None))?;
        let found = if args.force { Vec::new() } else { findings(&mut session)? };
        let loss = find_loss(&found, &key);
        ensure_searched(loss)?;
        ensure!(
            args.force || loss.is_some(),
            "the chunk is no longer reported as lost, so nothing was changed. Check `sordini store \
             status`"
        );
        session.run(command(Some(key.clone()))).map(|_| true)
    };
    let outcome = execute();
    session.finish(plan, outcome, &format!("skipped {what}{except}"))
}

fn findings(session: &mut Session) -> Result<Vec<Finding>> {
    let survey = session.cluster.with_retries(session.timeout, survey::take)?;
    Ok(survey.statuses.into_iter().flat_map(|status| status.findings).collect())
}

/// What the controller reports about a lost chunk.
fn find_loss<'a>(findings: &'a [Finding], key: &str) -> Option<&'a str> {
    let mut losses = findings.iter().filter(|one| one.kind == FindingKind::LostChunk);
    losses.find(|one| one.detail.contains(key)).map(|one| one.detail.as_str())
}
