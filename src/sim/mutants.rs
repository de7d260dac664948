//! `sordini sim mutants`: which check finds each planted bug, and how soon.
//!
//! Each mutant's own scenario must fail with it, and pass without it. The swarm then searches for
//! it from several first seeds, and `--min-found` says how many of all searches must succeed. A
//! seed that also fails without the mutant is reported, and does not count. Times are CPU times.

mod baseline;

use super::hunt::{Run, hunt};
use super::{MutantsArgs, SWARM, Seeds, Verdict, evidence, scenario};
use crate::output::{print_or_stop as print, table};
use anyhow::{Context, Result, ensure};
use baseline::Baseline;
use sordini_mutant::{MUTANTS, Mutant, NONDETERMINISM};
use sordini_sim::progress::NO_HANG;
use std::fmt::Write;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// How far apart the seeds of two bases are.
const BASES_APART: u64 = 100_000_000;

/// What the swarm must do in.
const QUICK: Duration = Duration::from_secs(60);

/// A kill by the swarm.
struct Found {
    check: String,
    /// Seeds that were run until then, the failing one included.
    seeds: u64,
    /// CPU time until then.
    after: Duration,
}

/// What was found of a mutant.
struct Row {
    mutant: &'static Mutant,
    /// By its own scenario; what is wrong if that does not kill it, or fails without.
    script: Option<Result<(String, Run), String>>,
    /// By the swarm, from each base.
    swarm: Vec<Option<Found>>,
}

/// Runs the command.
pub fn run(args: &MutantsArgs) -> Result<Verdict> {
    for id in &args.ids {
        let names: Vec<&str> = MUTANTS.iter().map(|m| m.id).collect();
        ensure!(names.contains(&id.as_str()), "expected one of {}, got {id}", names.join(", "));
    }
    let wanted = |m: &&Mutant| {
        m.id != NONDETERMINISM
            && !m.is_only_costly()
            && (args.ids.is_empty() || args.ids.iter().any(|id| id == m.id))
    };
    let rows = rows(args, &MUTANTS.iter().filter(wanted).collect::<Vec<_>>())?;
    let cells: Vec<Vec<String>> = rows.iter().map(Row::cells).collect();
    let heads = ["MUTANT", "SCRIPT", "SEEDS", "SECONDS", "CHECKS", "CHANGE"];
    print(&format!("\n{}{}", table(&heads, &cells), summary(&rows, args.min_found)))?;
    if let Some(file) = &args.evidence {
        std::fs::write(file, page(args, &rows))
            .with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(if passes(&rows, args.min_found) { Verdict::Held } else { Verdict::Failed })
}

/// Tries the mutants on `--jobs` threads, and returns their rows in the given order.
fn rows(args: &MutantsArgs, mutants: &[&'static Mutant]) -> Result<Vec<Row>> {
    let baseline = args.baseline.as_deref().map(Baseline::open).transpose()?.unwrap_or_default();
    let next = AtomicUsize::new(0);
    let work = || {
        let taken = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        let rows = taken.map_while(|n| {
            mutants.get(n).map(|mutant| row(args, mutant, &baseline).map(|row| (n, row)))
        });
        // After an error, the other threads take no further mutant.
        let stop = |_: &_| next.store(mutants.len(), Ordering::Relaxed);
        rows.collect::<Result<Vec<_>>>().inspect_err(stop)
    };
    let shares = std::thread::scope(|scope| {
        let jobs = args.jobs.min(mutants.len());
        let threads: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        threads.into_iter().map(|t| t.join().expect("no panic")).collect::<Result<Vec<_>>>()
    })?;
    let mut rows: Vec<(usize, Row)> = shares.into_iter().flatten().collect();
    rows.sort_by_key(|(n, _)| *n);
    Ok(rows.into_iter().map(|(_, row)| row).collect())
}

fn row(args: &MutantsArgs, mutant: &'static Mutant, baseline: &Baseline) -> Result<Row> {
    let script = if args.swarm { None } else { Some(script(args, mutant)?) };
    let bases = if args.scripts { 0 } else { args.bases };
    let swarm =
        (0..bases).map(|base| swarm(args, mutant.id, base, baseline)).collect::<Result<_>>()?;
    let row = Row { mutant, script, swarm };
    print(&format!("{}\n", row.cells().join("  ")))?;
    Ok(row)
}

/// The swarm's searches that found their mutant, and all of them.
fn searches(rows: &[Row]) -> (usize, usize) {
    let all = || rows.iter().flat_map(|row| &row.swarm);
    (all().flatten().count(), all().count())
}

/// Whether each scenario, and at least `min_found` percent of the searches, found their mutant.
fn passes(rows: &[Row], min_found: u8) -> bool {
    let (found, all) = searches(rows);
    !rows.iter().any(Row::has_failed_script) && 100 * found >= usize::from(min_found) * all
}

/// Its own scenario with the mutant and without.
fn script(args: &MutantsArgs, mutant: &Mutant) -> Result<Result<(String, Run), String>> {
    let file = args.folder.join(format!("{}.toml", mutant.id));
    let seeds = scenario(&file)?.all_seeds();
    if let Some(check) = hunt(None, &file, seeds.clone())?.check {
        return Ok(Err(format!("FAILS WITHOUT IT ({check})")));
    }
    let run = hunt(Some(mutant.id), &file, seeds)?;
    Ok(run.check.clone().map(|check| (check, run)).ok_or_else(|| "SURVIVED".to_owned()))
}

/// The first failing seed of a swarm from `base` on. Seeds that do not reach the mutant are not
/// rerun, but count with the time of their baseline.
fn swarm(args: &MutantsArgs, id: &str, base: u64, baseline: &Baseline) -> Result<Option<Found>> {
    let [from, to] = [args.seeds.from, args.seeds.to].map(|seed| seed + base * BASES_APART);
    let (mut seeds, mut reruns, mut changed, mut after) = (0, 0, 0, Duration::ZERO);
    for seed in from..to {
        if after > args.time || args.reruns == Some(reruns) {
            break;
        }
        let plain = baseline.run(seed)?;
        seeds += 1;
        if plain.check.is_some() || !plain.reached.iter().any(|reached| reached == id) {
            after += Duration::try_from_secs_f64(plain.cpu_s)?;
            continue;
        }
        let run = hunt(Some(id), Path::new(SWARM), seed..seed + 1)?;
        after += Duration::from_secs_f64(run.cpu_s);
        if let Some(check) = run.check {
            if check == NO_HANG {
                print(&format!("seed {seed} hangs with {id}\n"))?;
            }
            return Ok(Some(Found { check, seeds, after }));
        }
        reruns += 1;
        changed += u64::from(run.trace != plain.trace);
    }
    print(&format!("{reruns} of {seeds} seeds reach {id}, and it changes {changed}\n"))?;
    Ok(None)
}

impl Row {
    fn has_failed_script(&self) -> bool {
        matches!(self.script, Some(Err(_)))
    }

    fn is_killed(&self) -> bool {
        !self.has_failed_script() && self.swarm.iter().all(Option::is_some)
    }

    /// One cell for each base.
    fn bases<'a>(
        &'a self,
        tell: &'a dyn Fn(&Found) -> String,
    ) -> impl Iterator<Item = String> + 'a {
        self.swarm.iter().map(move |k| k.as_ref().map_or_else(|| "survived".to_owned(), tell))
    }

    /// The checks that the swarm failed by.
    fn checks(&self) -> String {
        let mut checks: Vec<&str> = self.swarm.iter().flatten().map(|k| k.check.as_str()).collect();
        checks.sort_unstable();
        checks.dedup();
        checks.join(" ")
    }

    fn cells(&self) -> Vec<String> {
        let list = |tell| self.bases(tell).collect::<Vec<_>>().join(" ");
        let script = match &self.script {
            Some(Ok((what, _)) | Err(what)) => what.clone(),
            None => "-".to_owned(),
        };
        vec![
            self.mutant.id.to_owned(),
            script,
            list(&|k| k.seeds.to_string()),
            list(&|k| format!("{:.1}", k.after.as_secs_f64())),
            self.checks(),
            self.mutant.change.to_owned(),
        ]
    }
}

/// How many survived, and how many hunts were quick.
fn summary(rows: &[Row], min_found: u8) -> String {
    let survived: Vec<&str> =
        rows.iter().filter(|row| !row.is_killed()).map(|row| row.mutant.id).collect();
    let mut out = match &survived[..] {
        [] => format!("{} mutants, none survived\n", rows.len()),
        _ => {
            let (all, some) = (rows.len(), survived.len());
            format!("{all} mutants, {some} survived: {}\n", survived.join(" "))
        }
    };
    let hunts: Vec<&Option<Found>> = rows.iter().flat_map(|row| &row.swarm).collect();
    let quick = hunts.iter().filter(|k| k.as_ref().is_some_and(|k| k.after < QUICK)).count();
    if !hunts.is_empty() {
        let (all, s) = (hunts.len(), QUICK.as_secs());
        let _ = writeln!(out, "{quick} of {all} swarm searches finished within {s} s on one core");
        let (found, _) = searches(rows);
        let percent = 100 * found / all;
        let _ = writeln!(out, "{found} found their mutant ({percent} %); {min_found} % must");
    }
    out
}

/// Everything as a page that can be kept.
fn page(args: &MutantsArgs, rows: &[Row]) -> String {
    let (bases, seconds, Seeds { from, to }) = (args.bases, args.time.as_secs(), args.seeds);
    let reruns = args.reruns.map_or(String::new(), |reruns| format!(" --reruns {reruns}"));
    let mut out = format!(
        "# Planted bugs that the simulator must find\n\nWritten by `cargo run --release \
         --features mutants -- sim mutants --bases {bases} --time {seconds}s \
         --seeds {from}..{to}{reruns} --evidence FILE`.\n\
         Sources: {}. Each mutant is one small change (`core/mutant/src/table.rs`). Its \
         own scenario\n(`scenarios/mutants`) passes without it; the table shows the failed check, \
         events and time with it.\nThe swarm searches from {bases} first seeds, {BASES_APART} \
         apart; the table shows the seeds and single-core seconds needed.\nA seed that also fails \
         without a mutant does not count.\n\n{}\n",
        evidence::commit(),
        summary(rows, args.min_found)
    );
    let heads = (1..=bases).map(|n| format!(" base {n} |")).collect::<String>();
    let lines = "---|".repeat(bases as usize);
    let _ = writeln!(
        out,
        "| mutant | what it plants | known from | script |{heads} the swarm's checks |"
    );
    let _ = writeln!(out, "|---|---|---|---|{lines}---|");
    for row in rows {
        let script = match &row.script {
            Some(Ok((check, run))) => {
                format!("{check}, {} events, {:.0} ms", run.events, (run.cpu_s * 1e3).max(1.0))
            }
            Some(Err(what)) => what.clone(),
            None => "-".to_owned(),
        };
        let tell = |k: &Found| format!("{} seeds, {:.1} s", k.seeds, k.after.as_secs_f64());
        let hunts = row.bases(&tell).collect::<Vec<_>>().join(" | ");
        let Mutant { id, change, known_from } = row.mutant;
        let _ = writeln!(
            out,
            "| {id} | {change} | {known_from} | {script} | {hunts} | {} |",
            row.checks()
        );
    }
    out
}
