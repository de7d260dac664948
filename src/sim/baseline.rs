//! `sordini sim cost`: saves the costs of each seed, and compares another build's with them.

use super::swarm::Workers;
use super::{SWARM, Seeds, Verdict, failed, jobs, scenario};
use crate::interrupt;
use crate::output::{count, print_or_stop as print, table};
use anyhow::{Context, Result, ensure};
use clap::{ArgGroup, Args};
use serde::{Deserialize, Serialize};
use sordini_sim::cost::{COMPARED, COUNTS, Change, Count, Totals};
use sordini_sim::digest::Digest;
use sordini_sim::scenario::{Scenario, draw};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub const EXAMPLES: &str = "\
Examples:
  sordini sim cost --seeds 0..1000 --save before.json      with the parent commit's build
  sordini sim cost --against before.json                   exits with 1 if a cost has risen";

const SWARM_SEEDS: Seeds = Seeds { from: 0, to: 1000 };
/// With fewer, not even a rise in every run is significant.
const RUNS_MIN: usize = 10;

/// `sordini sim cost`
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("baseline").required(true).args(["save", "against"])))]
pub struct CostArgs {
    /// Scenario file, or `swarm` for random scenarios
    #[arg(default_value = SWARM)]
    file: PathBuf,
    /// Write each seed's costs to FILE, as a baseline
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    /// Run the seeds of this baseline, and fail if a cost rises in significantly many
    #[arg(long, value_name = "FILE")]
    against: Option<PathBuf>,
    /// Seed range, FROM..TO (TO is exclusive) [default: the scenario's, or 0..1000]
    #[arg(long, conflicts_with = "against")]
    seeds: Option<Seeds>,
    /// Number of parallel runs
    #[arg(long, default_value_t = 1, value_parser = jobs)]
    jobs: usize,
}

/// The runs of consecutive seeds.
#[derive(Debug, Deserialize, Serialize)]
struct Baseline {
    first_seed: u64,
    runs: Vec<Run>,
}

#[derive(Debug, Deserialize, Serialize)]
struct Run {
    /// The hash of its scenario: another build may draw a different one from the seed.
    scenario: String,
    costs: BTreeMap<String, u64>,
}

/// Runs the command.
pub fn run(args: &CostArgs) -> Result<Verdict> {
    let given = (args.file != Path::new(SWARM)).then(|| scenario(&args.file)).transpose()?;
    let scenario_of = |seed| given.clone().unwrap_or_else(|| Arc::new(draw(seed)));
    let own = given.as_ref().map(|scenario| scenario.all_seeds());
    let own = own.map_or(SWARM_SEEDS, |seeds| Seeds { from: seeds.start, to: seeds.end });
    let before = args.against.as_deref().map(Baseline::read).transpose()?;
    let seeds = before.as_ref().map_or(args.seeds.unwrap_or(own), Baseline::seeds);
    if let Some(before) = &before {
        let mut runs = (seeds.from..seeds.to).zip(&before.runs);
        ensure!(
            runs.any(|(seed, run)| run.scenario == hash(&scenario_of(seed))),
            "no seed has the same scenario as in the baseline; name the scenario file that it was \
             saved with, or renew it with --save"
        );
    }

    let (file, jobs) = (&*args.file, args.jobs);
    let workers = Workers { file, image: None, seeds, time: None, jobs, keep_going: false };
    let mut runs = BTreeMap::new();
    let has_failed = workers.report_each(&scenario_of, &mut |seed, report| {
        let costs = COMPARED.iter().map(|count| (key(*count), report.costs.totals[*count]));
        runs.insert(seed, Run { scenario: hash(&scenario_of(seed)), costs: costs.collect() });
    })?;
    if has_failed || interrupt::came().is_some() {
        print("not all seeds have passed, so nothing was saved or compared\n")?;
        return Ok(if has_failed { Verdict::Failed } else { Verdict::Held });
    }
    let now = Baseline { first_seed: seeds.from, runs: runs.into_values().collect() };
    if let Some(file) = &args.save {
        std::fs::write(file, serde_json::to_string(&now)? + "\n").with_context(|| {
            format!("cannot write {}; pass a writable path to --save", file.display())
        })?;
        print(&format!("saved {} to {}\n", count(now.runs.len() as u64, "run"), file.display()))?;
    }
    before.map_or(Ok(Verdict::Held), |before| compare(&before, &now))
}

fn compare(before: &Baseline, now: &Baseline) -> Result<Verdict> {
    let same = before.runs.iter().zip(&now.runs).filter(|(a, b)| a.scenario == b.scenario);
    let pairs: Vec<_> = same.map(|(a, b)| (a.totals(), b.totals())).collect();
    let (mut rows, mut risen) = (Vec::new(), Vec::new());
    for (count, unit) in COUNTS.iter().filter(|(count, _)| COMPARED.contains(count)) {
        let change = Change::of(*count, &pairs);
        let mut row = vec![unit.to_string()];
        row.extend(
            [change.before, change.after, change.rises, change.falls].map(|n| n.to_string()),
        );
        row.push(format!("{:.4}", change.p_value()));
        rows.push(row);
        risen.extend(change.has_risen().then_some(*unit));
    }
    print(&table(&["COST", "BEFORE", "NOW", "RISES", "FALLS", "P"], &rows))?;
    let (compared, skipped) = (count(pairs.len() as u64, "run"), now.runs.len() - pairs.len());
    print(&format!("\n{compared} compared, {skipped} skipped for a changed scenario\n"))?;
    let is_flat = COMPARED.iter().all(|count| Change::of(*count, &pairs).rises == 0);
    ensure!(
        is_flat || pairs.len() >= RUNS_MIN,
        "it takes {RUNS_MIN} runs to tell a rise from chance; save a baseline with more --seeds"
    );
    if risen.is_empty() {
        print("no cost has risen significantly\n")?;
        return Ok(Verdict::Held);
    }
    let risen = risen.join(", ");
    failed(format_args!("more {risen}; if that is intended, renew the baseline with --save"))
}

impl Baseline {
    fn read(file: &Path) -> Result<Baseline> {
        let read = || -> Result<Baseline> {
            let reader = std::io::BufReader::new(std::fs::File::open(file)?);
            let baseline: Baseline = serde_json::from_reader(reader)?;
            for key in COMPARED.iter().copied().map(key) {
                let has_it = baseline.runs.iter().all(|run| run.costs.contains_key(&key));
                ensure!(has_it, "it lacks the cost {key}");
            }
            Ok(baseline)
        };
        read().with_context(|| format!("{} is no baseline; write one with --save", file.display()))
    }

    fn seeds(&self) -> Seeds {
        Seeds { from: self.first_seed, to: self.first_seed.saturating_add(self.runs.len() as u64) }
    }
}

impl Run {
    fn totals(&self) -> Totals {
        let mut totals = Totals::default();
        COMPARED.iter().for_each(|count| totals[*count] = self.costs[&key(*count)]);
        totals
    }
}

fn key(count: Count) -> String {
    format!("{count:?}")
}

fn hash(scenario: &Scenario) -> String {
    let mut digest = Digest::default();
    digest.bytes(scenario.text.as_bytes());
    format!("{:016x}", digest.finish())
}
