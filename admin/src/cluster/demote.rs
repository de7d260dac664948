//! `sordini cluster demote`: takes the leaderships off a node, which keeps its replicas.

use crate::cluster::visibility::Visibility;
use crate::connect::BrokerArg;
use crate::output::{Progress, complete, count, json_text, print, visible};
use anyhow::Result;
use clap::Args;
use serde_json::json;
use sordini_client::Cluster;
use sordini_client::admin::balance::{self, BalanceStatus};
use sordini_client::admin::describe_topics;
use sordini_client::host::{Instant, sleep};
use std::time::Duration;

/// For the help text.
pub const EXAMPLES: &str = "\
Examples:
  sordini cluster demote 2                  returns once the node has handed over what it can
  sordini cluster demote 2 --cancel         its preferred leaderships return

Only replicas that are in sync take over, so no record is lost. The node stays demoted through
restarts, and in every balance.mode.";

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How many partitions a message names.
const NAMED_MAX: usize = 5;

/// `sordini cluster demote`
#[derive(Args, Debug)]
pub struct DemoteArgs {
    /// ID of the node, which may be down
    node: i32,
    /// Let the node lead again
    #[arg(long)]
    cancel: bool,
    /// Return once the controller has stored the change
    #[arg(long, conflicts_with = "cancel")]
    no_wait: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// A partition that the node still leads.
struct Led {
    name: String,
    /// Whether an unmarked replica is in sync.
    has_successor: bool,
}

/// Runs the command. It is incomplete if the node keeps a leadership.
pub fn run(args: &DemoteArgs) -> Result<()> {
    let (cluster, timeout, node) = (&mut args.broker.connect()?, args.broker.timeout(), args.node);
    let status = cluster.with_retries(timeout, |c| balance::set_demoted(c, node, !args.cancel))?;
    let waits = !args.cancel && !args.no_wait;
    let left = waits.then(|| wait(cluster, timeout, node, &status)).transpose()?;
    let names = left.as_ref().map(|left| Vec::from_iter(left.iter().map(|led| &led.name)));
    print(&match &left {
        _ if args.json => {
            json_text(json!({ "node": node, "demoted": !args.cancel, "leads": names }))
        }
        None if args.cancel => format!("node {node} is no longer demoted\n"),
        None => format!("node {node} is demoted\n"),
        Some(left) => {
            format!("node {node} is demoted, and leads {}\n", count(left.len() as u64, "partition"))
        }
    })?;
    let explain = |(has_successor, why): (bool, &str)| {
        let some = left.iter().flatten().filter(|led| led.has_successor == has_successor);
        let names = Vec::from_iter(some.map(|led| visible(&led.name)));
        let more = if names.len() > NAMED_MAX { " and others" } else { "" };
        let first = names[..names.len().min(NAMED_MAX)].join(", ");
        (!names.is_empty()).then(|| format!("it still leads {first}{more}, {why}"))
    };
    let causes = [
        (false, "where no other node that may lead is in sync; it hands over once one is"),
        (true, "which it is handing over; run the command again to wait longer"),
    ];
    if waits {
        Visibility::of(cluster).warn();
    }
    complete(causes.into_iter().filter_map(explain).collect())
}

/// What the node leads once nothing more can be handed over, or after `timeout` without progress.
fn wait(
    cluster: &mut Cluster,
    timeout: Duration,
    node: i32,
    status: &BalanceStatus,
) -> Result<Vec<Led>> {
    let is_marked = |id: i32| {
        let mut marks = status.nodes.iter().filter(|n| n.node == id).flat_map(|n| &n.marks);
        id == node || marks.any(|mark| mark.is_in_effect)
    };
    let (mut progress, mut fewest, mut advanced_at) = (None, usize::MAX, Instant::now());
    loop {
        let mut left = Vec::<Led>::new();
        for topic in cluster.with_retries(timeout, describe_topics)? {
            left.extend(topic.partitions.iter().filter(|one| one.leader == node).map(|one| Led {
                name: format!("{}-{}", topic.name, one.index),
                has_successor: one.in_sync.iter().any(|id| !is_marked(*id)),
            }));
        }
        let pending = left.iter().filter(|led| led.has_successor).count();
        if pending < fewest {
            (fewest, advanced_at) = (pending, Instant::now());
        }
        if pending == 0 || advanced_at.elapsed() >= timeout {
            return Ok(left);
        }
        let (bar, total) = progress
            .get_or_insert_with(|| (Progress::pieces(pending as u64, "leaderships"), pending));
        bar.set(total.saturating_sub(pending) as u64);
        sleep(POLL_INTERVAL);
    }
}
