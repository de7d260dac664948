//! `sordini store clean`: deletes what the cluster does not need, and does not delete by itself.

use super::job::Session;
use super::survey;
use crate::confirm::Confirm;
use crate::connect::BrokerArg;
use crate::output::{count, table, visible, warn};
use anyhow::{Result, bail};
use clap::Args;
use serde_json::json;
use sordini_core::base::store_status::{FindingKind, StoreCommand, StoreReply};

/// For the help text.
pub const EXAMPLES: &str = "\
Examples:
  sordini store clean --dry-run    count the objects
  sordini store clean --yes

These are the recovery points from before a restore or a move, and the chunks that this cluster does
not list, such as skipped ones. They may have the only copy of records, so check the cluster first.";

/// `sordini store clean`
#[derive(Args, Debug)]
pub struct CleanArgs {
    /// Delete them although a chunk is lost, or the recovery point lacks a partition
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
pub fn run(args: &CleanArgs) -> Result<()> {
    let mut session = Session::open(&args.broker, "clean the store", args.json)?;
    let reply = session.run(StoreCommand::PlanClean)?;
    let StoreReply::Clean { job, points, tails, chunks, more } = reply else {
        bail!("expected a plan from the controller, got {reply:?}");
    };
    let mut kinds = vec![("recovery points".to_owned(), points), ("their tails".to_owned(), tails)];
    kinds.extend(chunks.iter().map(|(topic, number)| (format!("chunks of {topic}"), *number)));
    kinds.retain(|(_, number)| *number > 0);
    let total: u64 = kinds.iter().map(|(_, number)| number).sum();
    let rows: Vec<_> = kinds.into_iter().map(|(kind, n)| vec![kind, n.to_string()]).collect();
    session.say(&match total {
        0 => "no object can be deleted\n".to_owned(),
        _ => table(&["left over", "objects"], &rows),
    })?;
    if more > 0 {
        session.say(&format!("{} more must wait for a later run\n", count(more, "object")))?;
    }
    if !chunks.is_empty() {
        warn(
            "left-over chunks may have the only copy of records that a restore, `store skip` or \
             `store move --accept-data-loss` has given up",
        );
    }
    let chunks = chunks.iter().map(|(topic, number)| json!({ "topic": topic, "objects": number }));
    let plan = json!({ "objects": total, "recovery_points": points, "tails": tails,
                       "chunks": chunks.collect::<Vec<_>>(), "postponed": more });
    let objects = count(total, "object");
    let mut execute = || -> Result<bool> {
        if total > 0 && !args.force {
            refuse_if_incomplete(&mut session)?;
        }
        if total == 0 || !args.confirm.to(&format!("delete {objects} for good"))? {
            return Ok(false);
        }
        // The question may have been open for long.
        if !args.force {
            refuse_if_incomplete(&mut session)?;
        }
        session.run(StoreCommand::Execute { job, local_starts: Vec::new() }).map(|_| true)
    };
    let outcome = execute();
    session.finish(plan, outcome, &format!("deleted {objects}"))
}

/// What the cluster's own objects lack, those that are left over may have.
fn refuse_if_incomplete(session: &mut Session) -> Result<()> {
    let survey = session.cluster.with_retries(session.timeout, survey::take)?;
    let Some(controller) = survey.controller() else {
        bail!("the controller has not reported on the store, so nothing was changed; try again");
    };
    let mut findings = controller.findings.iter();
    match findings.find(|finding| finding.kind != FindingKind::CorruptRecords) {
        None => Ok(()),
        Some(finding) => bail!(
            "the store lacks records of {}-{}, and these objects may have their only copy, so \
             nothing was changed. Resolve what `sordini store status` shows, or add --force",
            visible(&finding.topic),
            finding.partition
        ),
    }
}
