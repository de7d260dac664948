//! `sordini sim nightly`: everything that can be run without thinking, for as long as one has time.
//!
//! Every scenario with its seeds; the swarm, then its clusters alone, on seeds that nobody has run before; and some of
//! these seeds in two processes.
//! What none of all these runs ever came to is named, and is a failure if there were enough of them. The first seed is printed, so that a night can be had again. With `--evidence` what the swarm came to is written down, on
//! top of what the same program wrote there before.

use super::evidence::Evidence;
use super::{
    DeterminismArgs, NightlyArgs, RunArgs, SWARM, Seeds, SwarmArgs, Verdict, determinism, swarm,
};
use crate::interrupt;
use crate::output::print_or_stop as print;
use anyhow::Result;
use sordini_sim::fault::FAULTS;
use sordini_sim::run::Report;
use sordini_sim::scenario::FIRST_CLUSTER;
use std::time::{SystemTime, UNIX_EPOCH};

/// Runs the command. A part or seed that fails does not keep the others from running.
pub fn run(args: &NightlyArgs) -> Result<Verdict> {
    let from = args.from.unwrap_or_else(fresh);
    // What cannot be written down is better known before a night than after it.
    args.evidence.as_deref().map(Evidence::before).transpose()?;
    print(&format!("all scenarios in {}\n", args.folder.display()))?;
    let jobs = args.jobs;
    let (scenarios, mut sum) = super::run::all(&RunArgs {
        file: args.folder.clone(),
        seed: None,
        jobs,
        image: None,
        marks: false,
        cost: false,
    })?;
    let mut verdicts = vec![scenarios];
    for (clusters, of_what) in [(false, "single nodes and clusters"), (true, "clusters")] {
        let time = args.time / 2;
        print(&format!(
            "\nswarm of {of_what} for {} s, starting at seed {from}\n",
            time.as_secs()
        ))?;
        let seeds = Seeds { from, to: FIRST_CLUSTER };
        let (failed, summary) = swarm::hunt(&SwarmArgs {
            seeds,
            time: Some(time),
            jobs,
            marks: false,
            cost: false,
            clusters,
            keep_going: true,
        })?;
        if let Some(file) = &args.evidence {
            summary.evidence(from, failed).write(Evidence::before(file)?, file)?;
        }
        sum.add(summary.report());
        verdicts.push(if failed { Verdict::Failed } else { Verdict::Held });
    }
    let missed = missed(&sum);
    if missed.is_empty() {
        print("every mark was reached\n")?;
    }
    for what in missed {
        if sum.runs >= RUNS_MIN {
            verdicts.push(super::failed(what)?);
        } else {
            print(&format!("not reached yet: {what}\n"))?;
        }
    }
    if interrupt::came().is_some() {
        return Ok(all(&verdicts));
    }
    print(&format!("\n{} of these seeds in two processes\n", args.twice))?;
    let half = (args.twice / 2).max(1);
    for from in [from, FIRST_CLUSTER + from] {
        let seeds = Seeds { from, to: from + half };
        verdicts.push(determinism::run(&DeterminismArgs { file: SWARM.into(), seeds, jobs })?);
    }
    Ok(all(&verdicts))
}

/// One that failed is enough.
fn all(verdicts: &[Verdict]) -> Verdict {
    let failed = verdicts.iter().any(|verdict| matches!(verdict, Verdict::Failed));
    if failed { Verdict::Failed } else { Verdict::Held }
}

/// So many runs come to every place, and a swarm that does not has lost its way. In fewer, a rare one may be missed by chance.
const RUNS_MIN: u64 = 20_000;

/// The marks that the runs never reached, and the faults that never did harm.
fn missed(sum: &Report) -> Vec<String> {
    let struck = FAULTS.iter().zip(&sum.struck).map(|(row, n)| (row.name.into(), "a fault", *n));
    let never = sum.reaches().chain(struck).filter(|(.., count)| *count == 0);
    never.map(|(name, about, _)| format!("{name} ({about}): never in {} runs", sum.runs)).collect()
}

/// A seed from which nobody has gone on before: a million for each second since 1970.
fn fresh() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_secs() * 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_and_faults_that_no_run_reached_are_named() {
        let mut report = Report { runs: 5, struck: vec![1; FAULTS.len()], ..Report::default() };
        report.struck[0] = 0;
        let mut missed = missed(&report);
        assert_eq!(missed.pop(), Some(format!("{} (a fault): never in 5 runs", FAULTS[0].name)));
        assert_eq!(missed.len(), report.reaches().count());
    }
}
