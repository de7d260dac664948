//! `sordini cluster skip-producer-ids`: keeps a cluster from reusing the IDs in copied logs.
//!
//! Kafka has no setting for its next producer ID, so the IDs are requested and discarded. A new
//! producer with an old ID would have its first batches acknowledged as duplicates, and dropped.

use crate::connect::BrokerArg;
use crate::output::{Progress, print, warn};
use anyhow::{Context, Result, ensure};
use clap::Args;
use sordini_client::{Connection, check_code};
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use sordini_wire::message::init_producer_id::InitProducerIdRequest;

/// Shown after the options.
pub const EXAMPLES: &str = "Examples:
  sordini cluster skip-producer-ids 5000 --broker kafka:9092

The script that `sordini export-groups` writes runs this with the right ID; see docs/moving.md.";

/// Requests that are pipelined.
const IN_FLIGHT: usize = 50;

/// `sordini cluster skip-producer-ids`
#[derive(Args, Debug)]
pub struct SkipArgs {
    /// The lowest ID that new producers may get
    #[arg(value_name = "ID", value_parser = clap::value_parser!(i64).range(0..))]
    next: i64,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs the command. Each running broker has its own block of IDs; a stopped one gets a new block.
pub fn run(args: &SkipArgs) -> Result<()> {
    let mut cluster = args.broker.connect()?;
    let nodes: Vec<i32> = cluster.nodes()?.keys().copied().collect();
    ensure!(!nodes.is_empty(), "the cluster lists no broker yet; try again");
    let mut progress = Progress::pieces(args.next as u64, "producer IDs");
    for &node in &nodes {
        let mut next = 0;
        while next < args.next {
            let last = cluster
                .with_retries(args.broker.timeout(), |cluster| take_ids(cluster.broker(node)?))
                .with_context(|| format!("broker {node} may still reuse producer IDs"))?;
            next = last + 1;
            progress.set(next as u64);
        }
    }
    drop(progress);
    // A broker that is only cut off keeps its block.
    let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    let remedy = "unless it is stopped, repeat this once it is back";
    match cluster.call(&request) {
        Ok(all) if all.error_code == 0 => {
            for id in all.brokers.iter().map(|b| b.broker_id).filter(|id| !nodes.contains(id)) {
                warn(&format!("broker {id} was left out; {remedy}"));
            }
        }
        _ => warn(&format!("a fenced broker would have been left out; {remedy}")),
    }
    Ok(print(&format!("new producers get IDs from {} on\n", args.next))?)
}

/// Takes some IDs, and returns the highest. It fails only if it got none.
fn take_ids(broker: &mut Connection) -> Result<i64> {
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: i32::MAX,
        ..Default::default()
    };
    let version = broker.version::<InitProducerIdRequest>(4)?;
    let sent = (0..IN_FLIGHT).map(|_| broker.send(&request, version));
    let (mut highest, mut code) = (None, 0);
    for handle in sent.collect::<Result<Vec<_>>>()? {
        let response = broker.receive::<InitProducerIdRequest>(handle)?;
        match response.error_code {
            0 => highest = highest.max(Some(response.producer_id)),
            error => code = error,
        }
    }
    if highest.is_none() {
        check_code(code, None, || "obtain a producer ID".into())?;
    }
    highest.context("the broker returned no producer ID")
}
