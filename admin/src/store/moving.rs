//! `sordini store move`: claims the store that the nodes now have.

use super::job::{POLL_INTERVAL, SILENCE, Session};
use super::survey::{self, StoreSurvey};
use crate::confirm::Confirm;
use crate::connect::BrokerArg;
use crate::output::{count, table, visible, warn};
use anyhow::{Result, bail, ensure};
use clap::Args;
use serde_json::{Value, json};
use sordini_client::host::{Instant, sleep};
use sordini_client::offsets::{self, EARLIEST_LOCAL};
use sordini_client::time::rfc3339;
use sordini_client::{Cluster, check_code};
use sordini_core::base::store_status::{
    ChunkRange, KEEPS_RECORDS, StoreCommand, StoreReply, StoreState,
};
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};

/// How many ranges the text names; JSON has all.
const ROWS_MAX: usize = 40;

/// For the help text.
pub const EXAMPLES: &str = "\
Examples:
  sordini store move --dry-run                  show what the new store lacks
  sordini store move                            fail if records would be lost
  sordini store move --accept-data-loss --yes   give up the records that no disk has

First restart all running nodes with the new remote.log.storage.url. Records that a leader's disk
still has are uploaded again. Nothing is deleted in either store. A complete copy of the store,
with owner/, needs no command.";

/// `sordini store move`
#[derive(Args, Debug)]
pub struct MoveArgs {
    /// Give up the records that are neither in this store nor on their leader's disk
    #[arg(long)]
    accept_data_loss: bool,
    #[command(flatten)]
    confirm: Confirm,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// The first offset on each leader's disk.
pub(super) type Starts = BTreeMap<(String, i32), u64>;
/// Topics and partitions.
type Places = BTreeSet<(String, i32)>;

/// Chunks that the store lacks.
struct Missing {
    range: ChunkRange,
    /// The records from here on are uploaded again.
    resume: u64,
    has_leader: bool,
}

/// Runs the command.
pub fn run(args: &MoveArgs) -> Result<()> {
    let mut session = Session::open(&args.broker, "move to this store", args.json)?;
    let reply = session.run(StoreCommand::PlanMove)?;
    let StoreReply::Move { job, chunks, missing, keeps_points, warning } = reply else {
        session.say("the cluster already owns the store in the controller's configuration\n")?;
        return session.finish(json!({ "needed": false }), Ok(false), "");
    };
    let starts = local_starts(&mut session, &missing)?;
    let ranges = missing;
    let missing = Vec::from_iter(ranges.iter().map(|range| place(range.clone(), &starts)));
    let lost: u64 = missing.iter().map(|one| one.resume - one.range.from).sum();
    session.say(&preview(chunks, &missing, keeps_points, !warning.is_empty()))?;
    if !warning.is_empty() {
        eprintln!("sordini: warning: {warning}");
    }
    if lost > 0 {
        warn_of_other_copies(&session.cluster.with_retries(session.timeout, survey::take)?);
    }
    let plan = json!({
        "needed": true, "chunks": chunks, "lost_offsets": lost, "warning": warning,
        "keeps_recovery_points": keeps_points,
        "missing": missing.iter().map(as_json).collect::<Vec<_>>(),
    });
    let mut execute = || -> Result<bool> {
        let lost_text = count(lost, "offset");
        ensure!(
            lost == 0 || args.accept_data_loss,
            "the records at {lost_text} would be lost, so nothing was changed. Copy their objects \
             into this store, or give them up with --accept-data-loss"
        );
        let action = if lost == 0 { String::new() } else { format!(" and give up {lost_text}") };
        // A new leader's disk may begin later.
        let is_unchanged = || {
            let now = local_starts(&mut session, &ranges)?;
            Ok(missing.iter().all(|one| place(one.range.clone(), &now).resume <= one.resume))
        };
        if !args.confirm.to_shown(&format!("claim this store{action}"), is_unchanged)? {
            return Ok(false);
        }
        let local_starts = starts.iter().map(|((t, p), start)| (t.clone(), *p, *start)).collect();
        session.run(StoreCommand::Execute { job, local_starts })?;
        await_uploads(&mut session).map(|()| true)
    };
    let outcome = execute();
    session.finish(plan, outcome, "the cluster now owns this store")
}

/// Once records are given up, a follower that was away trims its log to its leader's.
pub(super) fn warn_of_other_copies(survey: &StoreSurvey) {
    let silent = survey.down.iter().chain(survey.failures.iter().map(|(node, _)| node));
    let keeping = survey.statuses.iter().filter(|status| status.detail.contains(KEEPS_RECORDS));
    let silent = silent.map(|node| (*node, "does not respond"));
    for (node, state) in silent.chain(keeping.map(|status| (status.node, "was away"))) {
        warn(&format!(
            "node {node} {state}. It may still have some of these records, and delete them later: \
             first copy its data directory while it is stopped, for `sordini restore --local-only`"
        ));
    }
}

/// A leader that does not own its store deletes no segment, so these do not advance meanwhile.
///
/// A partition counts as leaderless only if no leader serves it in the second half of the timeout,
/// so that an election costs no records. That is no error: its majority may need a follower that
/// waits for this command.
pub(super) fn local_starts(session: &mut Session, missing: &[ChunkRange]) -> Result<Starts> {
    let places: Places = missing.iter().map(|r| (r.topic.clone(), r.partition)).collect();
    let unserved = |starts: &Starts| {
        let (topic, index) = places.iter().find(|place| !starts.contains_key(place))?;
        Some(format!("{}-{index}", visible(topic)))
    };
    let (began, mut has_spoken) = (Instant::now(), false);
    // With the time since which no request has failed and no partition has lost its leader.
    let mut latest: Option<(Starts, Instant)> = None;
    let outcome = session.cluster.with_retries(session.timeout, |cluster| {
        let previous = latest.take();
        let starts = list_local_starts(cluster, &places)?;
        let steady = previous.filter(|(old, _)| old.keys().all(|place| starts.contains_key(place)));
        let name = unserved(&starts);
        latest = Some((starts, steady.map_or_else(Instant::now, |(_, since)| since)));
        let Some(name) = name else { return Ok(()) };
        if !has_spoken && began.elapsed() > SILENCE {
            eprintln!("sordini: no leader serves {name}; waiting (--timeout)");
            has_spoken = true;
        }
        check_code(ErrorCode::LEADER_NOT_AVAILABLE.0, None, || format!("find the start of {name}"))
    });
    let (starts, since) = latest.ok_or_else(|| outcome.expect_err("a success leaves starts"))?;
    if let Some(name) = unserved(&starts).filter(|_| since.elapsed() < session.timeout / 2) {
        bail!("no leader serves {name} while leaders are changing. Nothing was changed; try again");
    }
    Ok(starts)
}

/// Omits the partitions that no leader serves.
fn list_local_starts(cluster: &mut Cluster, places: &Places) -> Result<Starts> {
    let names: BTreeSet<Str> = places.iter().map(|(topic, _)| Str::from(&**topic)).collect();
    let (mut wanted, mut starts) = (Vec::new(), Starts::new());
    for topic in cluster.metadata(Some(names.into_iter().collect()), false)?.topics {
        let name = topic.name.unwrap_or_default();
        check_code(topic.error_code, None, || format!("describe topic {name}"))?;
        for partition in topic.partitions.iter().filter(|partition| partition.leader_id >= 0) {
            if places.contains(&(name.to_string(), partition.partition_index)) {
                wanted.push((partition.leader_id, name.clone(), partition.partition_index));
            }
        }
    }
    for ((topic, index), found) in offsets::list_all(cluster, wanted, EARLIEST_LOCAL)? {
        if ErrorCode(found.error_code) == ErrorCode::NOT_LEADER_OR_FOLLOWER {
            continue;
        }
        check_code(found.error_code, None, || format!("find the local start of {topic}-{index}"))?;
        let start = u64::try_from(found.offset).ok();
        starts.extend(start.map(|start| ((topic.to_string(), index), start)));
    }
    Ok(starts)
}

fn place(range: ChunkRange, starts: &Starts) -> Missing {
    let start = starts.get(&(range.topic.clone(), range.partition)).copied();
    let resume = start.unwrap_or(range.to).clamp(range.from, range.to);
    Missing { range, resume, has_leader: start.is_some() }
}

fn as_json(Missing { range, resume, has_leader }: &Missing) -> Value {
    json!({ "topic": range.topic, "partition": range.partition, "start_offset": range.from,
            "end_offset": range.to, "uploaded_again_from": resume, "has_leader": has_leader,
            "bytes": range.bytes, "max_timestamp": range.max_timestamp })
}

fn preview(chunks: u64, missing: &[Missing], keeps_points: bool, has_warning: bool) -> String {
    let span = |from: u64, to: u64| match from < to {
        true => format!("{from} to {}", to - 1),
        false => "-".to_owned(),
    };
    let row = |Missing { range, resume, has_leader }: &Missing| {
        vec![
            format!("{}-{}", range.topic, range.partition),
            crate::output::size(range.bytes),
            if range.max_timestamp < 0 { "-".into() } else { rfc3339(range.max_timestamp) },
            span(range.from, *resume),
            if *has_leader { span(*resume, range.to) } else { "unknown: no leader".into() },
        ]
    };
    let mut worst: Vec<&Missing> = missing.iter().collect();
    worst.sort_by_key(|one| one.resume == one.range.from);
    let rows: Vec<Vec<String>> = worst.into_iter().take(ROWS_MAX).map(row).collect();
    let headings = ["partition", "missing", "newest record", "offsets lost", "uploaded again"];
    let mut text = match (chunks, missing.len()) {
        (0, _) => "the cluster has no tiered records\n".to_owned(),
        (_, 0) if has_warning => "the move gives up no records\n".to_owned(),
        (_, 0) => format!("this store has the cluster's {}\n", count(chunks, "chunk")),
        _ => table(&headings, &rows),
    };
    if missing.len() > ROWS_MAX {
        text += &format!("and {} more; --json lists all\n", missing.len() - ROWS_MAX);
    }
    if !keeps_points {
        text += "recovery points begin anew\n";
    }
    text
}

/// Waits until the controller may upload, which takes a majority.
fn await_uploads(session: &mut Session) -> Result<()> {
    let until = Instant::now() + session.timeout;
    loop {
        let survey = session.cluster.with_retries(session.timeout, survey::take)?;
        if survey.controller().is_some_and(|status| status.state == StoreState::Ready) {
            return Ok(());
        } else if Instant::now() > until {
            bail!("the store is claimed, but uploads have not begun; see `sordini store status`");
        }
        sleep(POLL_INTERVAL);
    }
}
