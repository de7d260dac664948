//! `sordini topic trim`: deletes the oldest records of a topic.

use crate::confirm::Deferred;
use crate::connect::BrokerArg;
use crate::output::{combine_errors, complete, count, listing, remark};
use anyhow::{Result, ensure};
use clap::Args;
use serde_json::json;
use sordini_client::admin;
use sordini_client::offsets::{self, OffsetRange, Start};

/// `sordini topic trim`
#[derive(Args, Debug)]
pub struct TrimArgs {
    /// Topic name
    name: String,
    /// First record to keep: OFFSET, -N (keep the last N offsets), @TIME (Unix milliseconds, RFC
    /// 3339, or relative such as @-7d), or end (keep nothing)
    #[arg(long, visible_alias = "offset", value_name = "WHERE", allow_hyphen_values = true)]
    before: Start,
    /// Trim only this partition; may be repeated [default: all]
    #[arg(long, short)]
    partition: Vec<i32>,
    #[command(flatten)]
    mode: Deferred,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs the command.
pub fn run(args: &TrimArgs) -> Result<()> {
    let mut cluster =
        args.mode.connect(&args.broker, &format!("delete records of {}", args.name))?;
    let (wanted, wait) = (&args.partition, args.broker.timeout());
    let (topic, ranges) =
        offsets::resolve_available(&mut cluster, &args.name, wanted, args.before, wait)?;
    let (ranges, missing) = (ranges.found, ranges.missing);
    for (index, OffsetRange { end, start, .. }) in &ranges {
        ensure!(
            start <= end,
            "offset {start} is past the end of {}-{index} ({end}), so nothing was deleted; use \
             --before end, or select partitions with --partition",
            topic.name
        );
    }
    let (mut rows, mut errors, mut total) = (Vec::new(), Vec::new(), 0);
    for (index, OffsetRange { first, end, start }) in ranges {
        let mut start = start.max(first);
        if args.mode.executes() && start > first {
            match admin::delete_records(&mut cluster, &topic, index, start) {
                Ok(log_start) => start = log_start,
                Err(error) => {
                    errors.push(error);
                    continue;
                }
            }
        }
        total += (start - first) as u64;
        rows.push(json!({ "partition": index, "old_start_offset": first,
                          "new_start_offset": start, "end_offset": end }));
    }
    let headings = ["partition", "old start offset", "new start offset", "end offset"];
    let mut printed: Result<()> = Ok(());
    if args.json || !rows.is_empty() {
        let total = count(total, "offset");
        let outcome = match args.mode.executes() {
            true => format!("trimmed {total} from {}", topic.name),
            false => format!("nothing was changed; add --execute to trim {total}"),
        };
        printed = listing(args.json, &headings, &rows).map_err(Into::into);
        printed = printed.and(remark(args.json, &format!("\n{outcome}\n")));
    }
    // A failed write must not hide a refusal.
    combine_errors(errors).and(complete(missing)).and(printed)
}

/// Follows the options in `--help`.
pub const EXAMPLES: &str = "\
Examples:
  sordini topic trim orders --before @-7d                  preview: records older than 7 days
  sordini topic trim orders --before @-7d --execute        delete them
  sordini topic trim orders --before 1000 --partition 3 --execute
  sordini topic trim orders --before end --execute         empty the topic";
