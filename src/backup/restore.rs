//! `sordini restore`: its options.

use super::{System, store};
use crate::import::{TargetArgs, list, show};
use crate::output::{count, json_text, print, size};
use anyhow::{Context, Result, ensure};
use clap::Args;
use sordini_backup::restore::{Access, Plan, Point};
use sordini_client::time::parse_time;
use std::ops::Range;
use std::path::PathBuf;

/// As seconds these are the years 2001 to 2286, as milliseconds a few months of 1970.
const UNIX_SECONDS: Range<i64> = 1_000_000_000..10_000_000_000;

/// A topic and a partition index.
type Place = (String, u32);

/// `sordini restore`
#[derive(Args, Debug)]
pub struct RestoreArgs {
    /// A backup, the data directory of a stopped broker, those of a cluster's surviving nodes, or
    /// the URL of a cluster's object store (s3://BUCKET/PREFIX, az://..., gs://..., file:///DIRECTORY)
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// The new data directory
    #[arg(long, short, value_name = "DIR", default_value = "sordini-data")]
    data: PathBuf,
    /// Point in time to restore to; later records, offset commits and transactions are omitted.
    /// Unix milliseconds, RFC 3339 (2026-11-20T18:00:00Z), or relative (-2h)
    #[arg(long, value_name = "TIME", value_parser = time, allow_hyphen_values = true)]
    until: Option<i64>,
    /// Omit a partition's records from this offset on, such as orders-0=1234; may be repeated
    #[arg(long = "offset", value_name = "PARTITION=OFFSET", value_parser = place)]
    offsets: Vec<(Place, u64)>,
    /// Restore a copy that only reads the object store, as a drill. The source may keep running
    #[arg(long, conflicts_with_all = ["force", "take_over"])]
    read_only: bool,
    /// With one data directory whose object store is lost: restore only the records on its disk
    #[arg(long, conflicts_with_all = ["force", "take_over", "read_only"])]
    local_only: bool,
    /// With data directories: make the result the writer of their object store
    #[arg(long, value_name = "URL")]
    take_over: Option<String>,
    /// Take the object store over without checking that its cluster has stopped, or that the
    /// directories have all its records
    #[arg(long)]
    force: bool,
    /// Verify the source, run the checks, and show what would be lost. Nothing is written
    #[arg(long)]
    dry_run: bool,
    /// Restore without asking, which is the default
    #[arg(long = "yes", short = 'y', conflicts_with = "dry_run")]
    _yes: bool,
    /// With --dry-run, print JSON
    #[arg(long, requires = "dry_run")]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

/// Runs the command.
pub fn run(args: &RestoreArgs) -> Result<()> {
    let point = Point { time_ms: args.until, offsets: args.offsets.iter().cloned().collect() };
    let target = args.target.prepare(&args.data)?;
    let source_url =
        args.dirs.iter().filter_map(|dir| dir.to_str()).find(|dir| dir.contains("://"));
    let url = source_url.or(args.take_over.as_deref());
    ensure!(
        url.is_some() || !args.force,
        "--force applies to an object store: add --take-over URL, or omit it"
    );
    ensure!(
        !args.local_only || args.dirs.len() == 1 && source_url.is_none(),
        "--local-only reads one data directory: restore each node's on its own"
    );
    if source_url.is_some() {
        let is_alone = args.dirs.len() == 1 && args.take_over.is_none();
        ensure!(is_alone, "an object store is restored alone: omit other sources and --take-over");
        ensure!(point.offsets.is_empty(), "a recovery point is restored whole: omit --offset");
    }
    let access = match (args.read_only || url.is_none(), args.force) {
        (true, _) => Access::ReadOnly,
        (false, true) => Access::Force,
        (false, false) => Access::TakeOver,
    };
    let mut system = System::default();
    if let Some(url) = url {
        let is_read_only = args.read_only || args.dry_run;
        system = system.with_store(store::open(url, is_read_only, &target.config)?);
    }
    let mut plan = match source_url {
        Some(_) => Plan::from_store(&system, args.until, &target, access)?,
        None if args.local_only => Plan::from_disk(&system, &args.dirs[0], &point, &target)?,
        None => Plan::from_dirs(&system, &args.dirs, &point, &target, access)?,
    };
    // Otherwise damaged files end the copy, before anything is lost.
    if args.dry_run || args.take_over.is_some() && target.skip_damaged {
        plan.verify(&system)?;
    }
    if args.dry_run {
        return preview(&plan, args, access);
    }
    if url.is_some() && !plan.notes().is_empty() {
        eprint!(
            "sordini: nothing is written yet. This restore will leave out or change:\n{}",
            list(plan.notes())
        );
    }
    show(&plan.execute(&system)?, &args.data)
}

fn preview(plan: &Plan, args: &RestoreArgs, access: Access) -> Result<()> {
    if args.json {
        return Ok(print(&json_text(serde_json::json!({
            "topics": plan.topics(), "partitions": plan.partitions(), "bytes": plan.bytes(),
            "notes": plan.notes(), "takes_over": access != Access::ReadOnly,
        })))?);
    }
    let notes = match plan.notes() {
        [] => "No record would be left out.\n".into(),
        notes => format!("Left out or changed:\n{}", list(notes)),
    };
    Ok(print(&format!(
        "would copy {} with {} (up to {}) to {}{}\n{notes}Nothing was written. The restore also \
         reports open transactions, and what retention will delete.\n",
        count(plan.topics(), "topic"),
        count(plan.partitions(), "partition"),
        size(plan.bytes()),
        args.data.display(),
        if access == Access::ReadOnly { "" } else { ", and take the object store over" },
    ))?)
}

fn time(text: &str) -> Result<i64> {
    let is_seconds = text.parse().is_ok_and(|number| UNIX_SECONDS.contains(&number));
    ensure!(!is_seconds, "expected milliseconds, but this looks like seconds; use {text}000");
    parse_time(text)
}

/// `orders-0=1234`
fn place(text: &str) -> Result<(Place, u64)> {
    let (name, offset) = text.split_once('=').context("expected PARTITION=OFFSET")?;
    let offset = offset.parse().ok().context("the offset must be a non-negative number")?;
    let place = name.rsplit_once('-').and_then(|(t, p)| Some((t.to_owned(), p.parse().ok()?)));
    Ok((place.context("expected a partition such as orders-0")?, offset))
}
