//! `sordini transaction`: what the coordinators know of transactions (KIP-664).

mod census;
mod hanging;

use crate::confirm::Confirm;
use crate::connect::BrokerArg;
use crate::output::{combine_errors, complete, listing, story, visible};
use crate::topic::{Selection, selection};
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use sordini_client::producer::Transaction;
use sordini_client::time::rfc3339;
use sordini_client::{AllListed, Cluster, ErrorCode, Str, check_code, error_code};
use sordini_core::metadata::TRANSACTION_TOPIC;
use sordini_wire::message::describe_transactions::{DescribeTransactionsRequest, TransactionState};
use sordini_wire::message::list_transactions::ListTransactionsRequest;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const COLUMNS: [&str; 7] =
    ["id", "state", "producer id", "epoch", "started", "timeout ms", "partitions"];
/// The states of a transaction that has begun and not ended.
const OPEN: [&str; 4] = ["Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];
/// Transactional IDs in one request.
const IDS_MAX: usize = 1000;

/// What to do with transactions.
#[derive(Debug, Subcommand)]
pub enum TransactionCommand {
    /// List the transactional IDs with the state of their last transaction
    #[command(after_help = LIST_EXAMPLES)]
    List {
        /// Only those with an open transaction
        #[arg(long)]
        open: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        broker: BrokerArg,
    },
    /// Show the state, age and partitions of transactions
    #[command(after_help = "Examples:\n  sordini transaction describe payments")]
    Describe {
        /// Transactional IDs
        #[arg(required = true, value_name = "ID")]
        ids: Vec<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        broker: BrokerArg,
    },
    /// Find transactions that are open in a partition, but that no coordinator will end
    #[command(after_help = HANGING_EXAMPLES)]
    FindHanging {
        /// Topic, optionally with partitions as in orders:0,3; may be repeated [default: all]
        #[arg(long = "topic", value_name = "TOPIC[:PARTITIONS]", value_parser = selection)]
        topics: Vec<Selection>,
        /// Also list the open transactions that do not hang
        #[arg(long)]
        all: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        broker: BrokerArg,
    },
    /// Abort the transaction of a transactional ID, or a hanging one in a partition
    #[command(after_help = ABORT_EXAMPLES)]
    Abort(AbortArgs),
}

/// `sordini transaction abort`
#[derive(Args, Debug)]
pub struct AbortArgs {
    /// Transactional ID, whose running producer is fenced
    #[arg(required_unless_present = "topic")]
    #[arg(conflicts_with_all = ["topic", "partition", "start_offset", "force"])]
    id: Option<String>,
    /// Topic of a hanging transaction
    #[arg(long, requires_all = ["partition", "start_offset"])]
    topic: Option<String>,
    /// Its partition
    #[arg(long, short, requires = "topic")]
    partition: Option<i32>,
    /// Its first offset, as `find-hanging` shows it
    #[arg(long, value_name = "OFFSET", requires = "topic")]
    start_offset: Option<i64>,
    /// Abort it there although a coordinator may still commit it elsewhere, which breaks atomicity
    #[arg(long, requires = "topic")]
    force: bool,
    #[command(flatten)]
    confirm: Confirm,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs a command on transactions.
pub fn run(command: TransactionCommand) -> Result<()> {
    let mut missing = Vec::new();
    match command {
        TransactionCommand::List { open, json, broker } => {
            let rows = list(&mut broker.connect()?, open, broker.timeout(), &mut missing)?;
            listing(json, &COLUMNS, &rows)?;
        }
        TransactionCommand::Describe { ids, json, broker } => {
            let ids = ids.into_iter().map(Str::from).collect();
            let (mut rows, mut errors) = (Vec::new(), Vec::new());
            for state in describe(&mut broker.connect()?, ids, broker.timeout())?.into_values() {
                state.map_or_else(|error| errors.push(error), |state| rows.push(row(&state)));
            }
            if json || !rows.is_empty() {
                listing(json, &COLUMNS, &rows)?;
            }
            combine_errors(errors)?;
        }
        TransactionCommand::FindHanging { topics, all, json, broker } => {
            let cluster = &mut broker.connect()?;
            let found = hanging::find(cluster, topics, broker.timeout(), &mut missing)?;
            let shown = found.iter().filter(|open| all || !open.is_coordinated());
            listing(json, &hanging::COLUMNS, &Vec::from_iter(shown.map(hanging::Open::row)))?;
        }
        TransactionCommand::Abort(args) => match &args.id {
            Some(id) => fence(&args, id)?,
            None => hanging::abort(&args)?,
        },
    }
    complete(missing)
}

/// The rows of `transaction list`.
pub fn list(
    cluster: &mut Cluster,
    only_open: bool,
    wait: Duration,
    missing: &mut Vec<String>,
) -> Result<Vec<Value>> {
    let state_filters = OPEN.into_iter().filter(|_| only_open).map(Str::of).collect();
    let request = ListTransactionsRequest { state_filters, ..Default::default() };
    Ok(matching(cluster, &request, wait, missing)?.0.iter().map(row).collect())
}

/// The transactions that pass a request's filters, on the coordinators that are available.
fn matching(
    cluster: &mut Cluster,
    request: &ListTransactionsRequest,
    wait: Duration,
    missing: &mut Vec<String>,
) -> Result<(Vec<TransactionState>, Option<AllListed>)> {
    let ask = |cluster: &mut Cluster, node: i32, unknown_tags| {
        let request = ListTransactionsRequest { unknown_tags, ..request.clone() };
        let response = cluster.broker(node)?.call(&request)?;
        check_code(response.error_code, None, || format!("list the transactions of node {node}"))?;
        Ok((response.transaction_states, response.unknown_tags))
    };
    let (listed, confirmed) = cluster.list_from_coordinators(TRANSACTION_TOPIC, wait, ask)?;
    missing.extend(listed.missing.into_iter().map(|why| why + ", whose transactions are left out"));
    let ids = BTreeSet::from_iter(listed.found.into_iter().flatten().map(|t| t.transactional_id));
    let mut all = Vec::new();
    for some in Vec::from_iter(ids).chunks(IDS_MAX) {
        for state in describe(cluster, some.iter().cloned().collect(), wait)?.into_values() {
            match state {
                Ok(state) => all.push(state),
                // It has expired since it was listed.
                Err(e) if error_code(&e) == Some(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND) => {}
                Err(error) => missing.push(story(&error)),
            }
        }
    }
    Ok((all, confirmed))
}

fn describe(
    cluster: &mut Cluster,
    ids: BTreeSet<Str>,
    wait: Duration,
) -> Result<BTreeMap<Str, Result<TransactionState>>> {
    cluster.call_transaction_coordinators(ids, wait, |link, transactional_ids| {
        let request = DescribeTransactionsRequest { transactional_ids, ..Default::default() };
        let states = link.call(&request)?.transaction_states.into_iter().map(|state| {
            let id = state.transactional_id.clone();
            let checked = check_code(state.error_code, None, || format!("describe {id}"));
            (id, checked.map(|()| state))
        });
        Ok(states.collect())
    })
}

fn is_open(state: &TransactionState) -> bool {
    OPEN.contains(&&*state.transaction_state)
}

fn row(state: &TransactionState) -> Value {
    let partitions = state.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |index| format!("{}-{index}", topic.topic))
    });
    let started = Some(state.transaction_start_time_ms).filter(|ms| *ms >= 0);
    json!({
        "id": &*state.transactional_id, "state": &*state.transaction_state,
        "producer_id": state.producer_id, "epoch": state.producer_epoch,
        "started": started.map(rfc3339), "timeout_ms": state.transaction_timeout_ms,
        "partitions": Vec::from_iter(partitions),
    })
}

/// Has the coordinator abort, as it does when a producer restarts.
fn fence(args: &AbortArgs, id: &str) -> Result<()> {
    let (cluster, wait) = (&mut args.broker.connect()?, args.broker.timeout());
    let mut read = || {
        let state = describe(cluster, [id.into()].into(), wait)?.into_values().next();
        state.context("the response omits the transactional ID")?
    };
    let state = read()?;
    listing(args.json, &COLUMNS, &[row(&state)])?;
    let (id, name) = (visible(id), &state.transaction_state);
    ensure!(*name == "Ongoing", "{id} has no undecided transaction: its state is {name}");
    let action = format!("abort the transaction of {id}, and fence its producer");
    if args.confirm.to_shown(&action, || Ok(row(&read()?) == row(&state)))? {
        let timeout = Duration::from_millis(state.transaction_timeout_ms.max(1) as u64);
        cluster.with_retries(wait, |c| Transaction::begin(c, &state.transactional_id, timeout))?;
        eprintln!("fenced {id}; its transaction is aborted, unless it had just committed");
    }
    Ok(())
}

pub const LIST_EXAMPLES: &str = "\
Examples:
  sordini transaction list
  sordini transaction list --open --json";

const HANGING_EXAMPLES: &str = "\
Examples:
  sordini transaction find-hanging
  sordini transaction find-hanging --topic orders --all    whatever holds up read_committed

It needs Read on the topics, and Describe on the cluster. The verdict is `unknown` if a coordinator
is unavailable, or if the transaction may belong to an ID that you may not describe.";

const ABORT_EXAMPLES: &str = "\
Examples:
  sordini transaction abort --topic orders --partition 0 --start-offset 1 --yes
  sordini transaction abort payments --yes";
