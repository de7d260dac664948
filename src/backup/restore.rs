//! `sordini restore`: its options.

use super::System;
use crate::import::{TargetArgs, show};
use anyhow::{Context, Result, ensure};
use clap::Args;
use sordini_backup::restore::{self, Point};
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
    /// A backup, the data directory of a stopped broker, or those of a cluster's surviving nodes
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
    #[command(flatten)]
    target: TargetArgs,
}

/// Runs the command.
pub fn run(args: &RestoreArgs) -> Result<()> {
    let point = Point { time_ms: args.until, offsets: args.offsets.iter().cloned().collect() };
    let target = args.target.prepare(&args.data)?;
    show(&restore::run(&System::default(), &args.dirs, &point, &target)?, &args.data)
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
