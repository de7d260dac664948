//! `sordini sim requests`: valid but extreme requests, and how long they hold the event loop.

use super::{INTERRUPTED, Seeds, Verdict};
use crate::interrupt;
use crate::output::{Progress, print_or_stop as print};
use anyhow::{Result, anyhow};
use clap::Args;
use rustix::time::{ClockId, clock_gettime};
use sordini_sim::extreme::timing::{self, Timed};
use sordini_sim::extreme::{self, Tally};

pub const EXAMPLES: &str = "Examples:
  sordini sim requests --seeds 0..1000
  sordini sim requests --timing";

/// `sordini sim requests`
#[derive(Args, Debug)]
pub struct RequestsArgs {
    /// Seed range, FROM..TO (TO is exclusive); each seed sends 1,120 requests
    #[arg(long, default_value = "0..100")]
    seeds: Seeds,
    /// Report every failing seed instead of stopping at the first
    #[arg(long)]
    keep_going: bool,
    /// Measure how long 1 MiB requests block the event loop instead
    #[arg(long, conflicts_with_all = ["seeds", "keep_going"])]
    timing: bool,
    /// With --timing, show all request shapes of this API instead of each API's slowest
    #[arg(long, requires = "timing")]
    api: Option<String>,
}

/// Runs the command.
pub fn run(args: &RequestsArgs) -> Result<Verdict> {
    interrupt::heed(INTERRUPTED);
    if args.timing {
        return time(args.api.as_deref());
    }
    // A panic is reported with its seed below; only its place is missing there.
    std::panic::set_hook(Box::new(|panic| {
        panic.location().into_iter().for_each(|at| tracing::error!("panic at {at}"));
    }));
    let (mut tally, mut verdict) = (Tally::default(), Verdict::Held);
    let mut progress = Progress::pieces(args.seeds.to - args.seeds.from, "seeds");
    for seed in (args.seeds.from..args.seeds.to).take_while(|_| interrupt::came().is_none()) {
        match extreme::run(seed) {
            Ok(run) => tally.add(&run),
            Err(failure) => {
                let again = repeat(seed);
                progress.aside(|| {
                    super::failed(format_args!("seed {seed}: {failure}\n  reproduce: {again}"))
                })?;
                verdict = Verdict::Failed;
                if !args.keep_going {
                    break;
                }
            }
        }
        progress.set(seed + 1 - args.seeds.from);
    }
    drop(progress);
    let Tally { requests, bytes, accepted, restarts } = tally;
    print(&format!(
        "{requests} requests of {} MB passed, with {restarts} restarts; {} got no error, in {} of \
         {} APIs\n",
        bytes / 1_000_000,
        accepted.values().sum::<u64>(),
        accepted.len(),
        timing::apis().len(),
    ))?;
    Ok(verdict)
}

/// The command that runs one seed again.
pub fn repeat(seed: u64) -> String {
    format!("sordini sim requests --seeds {seed}..{}", seed + 1)
}

/// CPU time of this thread, so that other work on the machine does not count.
fn cpu_ns() -> u64 {
    let now = clock_gettime(ClockId::ThreadCPUTime);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}

fn time(only: Option<&str>) -> Result<Verdict> {
    let apis = timing::apis().iter().filter(|api| only.is_none_or(|only| only == api.name));
    let apis: Vec<_> = apis.collect();
    anyhow::ensure!(!apis.is_empty(), "unknown API in --api; use Kafka's name, such as JoinGroup");
    let (mut rows, mut progress) = (Vec::new(), Progress::pieces(apis.len() as u64, "APIs"));
    for (api, done) in apis.into_iter().zip(1..).take_while(|_| interrupt::came().is_none()) {
        let timed = timing::measure(api, cpu_ns).map_err(|why| anyhow!("{}: {why}", api.name))?;
        match only {
            Some(_) => rows.extend(timed),
            None => rows.extend(timed.into_iter().max_by_key(|timed| timed.longest_turn)),
        }
        progress.set(done);
    }
    drop(progress);
    rows.sort_by_key(|timed| std::cmp::Reverse(timed.longest_turn));
    let mut text = format!("{:>8} {:>7} {:>9}  request\n", "turn, ms", "items", "response");
    for Timed { api, version, shape, items, response_bytes, longest_turn } in rows {
        let (ms, bytes) = (longest_turn as f64 / 1e6, response_bytes.unwrap_or(0));
        text += &format!("{ms:>8.1} {items:>7} {bytes:>9}  {api} v{version} {shape}\n");
    }
    print(&text)?;
    Ok(Verdict::Held)
}
