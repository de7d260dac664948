//! `sordini store clean`: deletes what the cluster does not need, and does not delete by itself.

use super::job::Session;
use crate::cli::BrokerArg;
use crate::confirm::Confirm;
use crate::output::{count, table};
use anyhow::{Result, bail};
use clap::Args;
use serde_json::json;
use sordini_core::base::store_status::{StoreCommand, StoreReply};

/// For the help text.
pub const EXAMPLES: &str = "\
Examples:
  sordini store clean --dry-run    count the objects
  sordini store clean --yes

These are the recovery points from before a restore or a move, and the chunks that this cluster does
not list. They may have the only copy of records, so check the restored cluster first.";

/// `sordini store clean`
#[derive(Args, Debug)]
pub struct CleanArgs {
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
    let chunks = chunks.iter().map(|(topic, number)| json!({ "topic": topic, "objects": number }));
    let plan = json!({ "objects": total, "recovery_points": points, "tails": tails,
                       "chunks": chunks.collect::<Vec<_>>(), "postponed": more });
    let objects = count(total, "object");
    let mut execute = || -> Result<bool> {
        if total == 0 || !args.confirm.to(&format!("delete {objects} for good"))? {
            return Ok(false);
        }
        session.run(StoreCommand::Execute { job, local_starts: Vec::new() }).map(|_| true)
    };
    let outcome = execute();
    session.finish(plan, outcome, &format!("deleted {objects}"))
}
