//! `sordini store skip`: turns a lost chunk into a gap.

use super::job::Session;
use super::moving::{local_starts, warn_of_other_copies};
use super::survey::{self, StoreSurvey};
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
compacted ones, and may see only part of a transaction. An older chunk that begins within the lost
one is kept, with its records. So is a corrupt chunk, or a missing one that returns, until
`sordini store clean`; below feature level 5, only while its gap lasts. The gap stays, so first
rule out an unmounted volume.";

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
    /// Skip the chunk although its records may be elsewhere, or its partition has no leader. If it
    /// is not known to be missing or corrupt, skip and delete it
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
    let force = Some(args.force);
    let command = |key| StoreCommand::Skip { topic: topic.clone(), partition, offset, key, force };
    let reply = session.run(command(None))?;
    let StoreReply::Chunk { key, range } = reply else {
        bail!("expected a chunk from the controller, got {reply:?}");
    };
    let starts = local_starts(&mut session, std::slice::from_ref(&range))?;
    let survey = session.cluster.with_retries(session.timeout, survey::take)?;
    let found = findings(&survey);
    let loss = find_loss(&found, &key);
    let is_corrupt = found.iter().any(|one| {
        (one.kind, &one.topic, one.partition) == (FindingKind::CorruptRecords, topic, partition)
            && one.from < range.to
            && range.from < one.to
    });
    let is_lost = loss.is_some();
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
    warn_of_other_copies(&survey);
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
            !starts.is_empty() || args.force,
            "the partition has no leader, and a replica may still have these records, so nothing \
             was changed. Start its nodes, put the object back, or give the records up with --force, which \
             also deletes the chunk unless it was found missing or corrupt"
        );
        ensure!(
            is_lost || args.force,
            "the controller has not found this chunk missing or corrupt, so nothing was changed. \
             Check `sordini store status` for an outage. --force gives up and deletes the whole \
             chunk, even if it is intact"
        );
        ensure!(
            !loss.is_some_and(|detail| detail.contains(UNSAFE_SKIP)) || args.force,
            "{UNSAFE_SKIP}, so nothing was changed. `sordini store status` or the controller's log \
             names the cause. Try again once the store works, or give them up with --force, which also \
             deletes an unreadable chunk"
        );
        let offsets = count(range.to - range.from, "offset");
        if !args.confirm.to(&format!("give up the records at {offsets} for good{except}"))? {
            return Ok(false);
        }
        // This has the controller read the chunk again, if the question was open for long.
        session.run(command(None))?;
        // Even --force accepts only the loss that was shown, and a new controller may know less.
        if let Some(shown) = loss {
            let survey = session.cluster.with_retries(session.timeout, survey::take)?;
            ensure_unchanged(shown, find_loss(&findings(&survey), &key))?;
        }
        session.run(command(Some(key.clone()))).map(|_| true)
    };
    let outcome = execute();
    session.finish(plan, outcome, &format!("skipped {what}{except}"))
}

fn ensure_unchanged(shown: &str, current: Option<&str>) -> Result<()> {
    let Some(current) = current else {
        bail!(
            "the chunk is no longer reported as lost, so nothing was changed. Check `sordini store \
             status`"
        );
    };
    ensure!(
        current == shown,
        "the controller now reports that {}. Nothing was changed; run the command again",
        visible(current)
    );
    Ok(())
}

fn findings(survey: &StoreSurvey) -> Vec<Finding> {
    survey.statuses.iter().flat_map(|status| status.findings.clone()).collect()
}

/// What the controller reports about a lost chunk.
fn find_loss<'a>(findings: &'a [Finding], key: &str) -> Option<&'a str> {
    let mut losses = findings.iter().filter(|one| one.kind == FindingKind::LostChunk);
    losses.find(|one| one.detail.contains(key)).map(|one| one.detail.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skip_stops_if_the_loss_has_changed_since_its_plan() {
        let shown = "key is missing; older chunks have 3 of its offsets, which a skip keeps";
        assert!(ensure_unchanged(shown, Some(shown)).is_ok());
        assert!(ensure_unchanged(shown, Some("key is missing")).is_err());
        assert!(ensure_unchanged(shown, None).is_err());
    }
}
