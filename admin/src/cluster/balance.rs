//! `sordini cluster balance`: what the controller moves by itself, and why.

pub mod show;

use crate::connect::BrokerArg;
use crate::output::{Progress, count, json_text, print};
use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use sordini_client::Cluster;
use sordini_client::admin::balance::{self, Mode, Plan, WhatIf};
use std::time::Duration;

/// For the help text.
pub const EXAMPLES: &str = "\
Examples:
  sordini cluster balance                     each node's load and marks
  sordini cluster balance --json

`sordini broker config --set balance.mode=full` selects what the controller does by itself: off,
advise, repair (lost nodes, racks, full disks, slow nodes) or full (also traffic and disk fill).";

const EXPLAIN_EXAMPLES: &str = "\
Examples:
  sordini cluster balance explain                    the next moves, and the goals that are blocked
  sordini cluster balance explain --without 3        what a decommission of node 3 would copy
  sordini cluster balance explain --add 2            what two more nodes would take over
  sordini cluster balance explain --all-goals --json";

const HISTORY_EXAMPLES: &str = "\
Examples:
  sordini cluster balance history
  sordini cluster balance history --json";

const PAUSE_EXAMPLES: &str = "\
Examples:
  sordini cluster balance pause               before maintenance; running moves finish";

const RESUME_EXAMPLES: &str = "\
Examples:
  sordini cluster balance resume";

/// `sordini cluster balance`
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub struct BalanceArgs {
    #[command(subcommand)]
    command: Option<BalanceCommand>,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Subcommand)]
enum BalanceCommand {
    /// Show the controller's plan with the reason for each move, and what blocks other goals
    #[command(after_help = EXPLAIN_EXAMPLES)]
    Explain(ExplainArgs),
    /// Show the latest moves and marks, oldest first
    #[command(after_help = HISTORY_EXAMPLES)]
    History(CommonArgs),
    /// Begin no further moves, not even to replace a lost node
    #[command(after_help = PAUSE_EXAMPLES)]
    Pause(CommonArgs),
    /// End a pause
    #[command(after_help = RESUME_EXAMPLES)]
    Resume(CommonArgs),
}

#[derive(Args, Debug)]
struct CommonArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

#[derive(Args, Debug)]
struct ExplainArgs {
    /// Plan as if these nodes were decommissioned, separated by commas
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    without: Vec<i32>,
    /// Plan as if this many empty nodes had joined, with the median disk size
    #[arg(long, value_name = "COUNT")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=WhatIf::ADDED_MAX as i64))]
    add: Option<u16>,
    /// Rack of the added nodes [default: for each, the rack with the fewest nodes]
    #[arg(long, value_name = "NAME", requires = "add")]
    rack: Option<String>,
    /// Also plan for even traffic and disk fill, whatever balance.mode is
    #[arg(long)]
    all_goals: bool,
    #[command(flatten)]
    common: CommonArgs,
}

impl CommonArgs {
    fn call<T>(&self, call: impl FnMut(&mut Cluster) -> Result<T>) -> Result<T> {
        self.broker.connect()?.with_retries(self.broker.timeout(), call)
    }

    fn print(&self, json: Value, text: &str) -> Result<()> {
        Ok(if self.json { print(&json_text(json)) } else { print(text) }?)
    }
}

/// Runs the command.
pub fn run(args: &BalanceArgs) -> Result<()> {
    match &args.command {
        None => {
            let status = args.common.call(balance::status)?;
            args.common.print(balance::json::status(&status), &show::status(&status))
        }
        Some(BalanceCommand::Explain(args)) => explain(args),
        Some(BalanceCommand::History(args)) => {
            let events = args.call(balance::history)?;
            args.print(events.iter().map(balance::json::event).collect(), &show::history(&events))
        }
        Some(BalanceCommand::Pause(args)) => set_paused(args, true),
        Some(BalanceCommand::Resume(args)) => set_paused(args, false),
    }
}

fn explain(args: &ExplainArgs) -> Result<()> {
    ensure!(args.rack.as_deref() != Some(""), "--rack needs a name");
    let mut what_if = WhatIf::default();
    what_if.without.clone_from(&args.without);
    what_if.add = vec![args.rack.clone().unwrap_or_default(); args.add.unwrap_or(0).into()];
    what_if.all_goals = args.all_goals;
    let broker = &args.common.broker;
    let plan = plan(&mut broker.connect()?, broker.timeout(), &what_if)?;
    args.common.print(balance::json::plan(&plan), &show::plan(&plan, &what_if))
}

/// Has the controller compute a plan, with a progress bar if that takes long.
pub fn plan(cluster: &mut Cluster, timeout: Duration, what_if: &WhatIf) -> Result<Plan> {
    let mut progress = Progress::pieces(100, "percent planned");
    cluster.with_retries(timeout, |cluster| {
        balance::explain(cluster, what_if, |done, total| {
            progress.set(done.saturating_mul(100) / total.max(1));
            Ok(())
        })
    })
}

fn set_paused(args: &CommonArgs, is_paused: bool) -> Result<()> {
    let before = args.call(|cluster| balance::set_paused(cluster, is_paused))?;
    let mode = before.mode.name();
    let text = match (is_paused, before.mode) {
        (true, _) if before.running > 0 => {
            let running = count(before.running, "reassignment");
            format!("balancing is paused; {running} in progress will finish\n")
        }
        (true, _) => "balancing is paused\n".to_owned(),
        (false, Mode::Off | Mode::Advise) => {
            format!("balancing is not paused, but balance.mode={mode} moves nothing\n")
        }
        (false, _) => format!("balancing runs, in mode {mode}\n"),
    };
    args.print(json!({ "paused": is_paused, "mode": mode, "running": before.running }), &text)
}
