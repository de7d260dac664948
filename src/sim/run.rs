//! `sordini sim run`: a scenario, or a folder of them, each with its seeds.

use super::summary::Summary;
use super::swarm::Workers;
use super::{RunArgs, Seeds, Verdict, image, on, scenario};
use crate::interrupt;
use crate::output::{count, print_or_stop as print};
use anyhow::{Context, Result, ensure};
use sordini_sim::run::Report;
use std::path::{Path, PathBuf};

/// Runs the command.
pub fn run(args: &RunArgs) -> Result<Verdict> {
    all(args).map(|(verdict, _)| verdict)
}

/// Runs every file, and says what all their runs came to.
pub fn all(args: &RunArgs) -> Result<(Verdict, Report)> {
    let files = files(&args.file)?;
    let image = args.image.as_deref().map(image::open).transpose()?;
    let mut all = Vec::new();
    for file in &files {
        all.push((file, on(scenario(file)?, image.as_ref())?));
    }
    let (mut broken, mut sum) = (Vec::new(), Report::default());
    for (file, scenario) in &all {
        let seeds = match args.seed {
            Some(seed) => Seeds { from: seed, to: seed + 1 },
            None => Seeds { from: scenario.all_seeds().start, to: scenario.all_seeds().end },
        };
        print(&format!("{}: {}\n", file.display(), scenario.title))?;
        let mut summary = Summary::begin();
        let image = args.image.as_deref();
        let crew = Workers { file, image, seeds, time: None, jobs: args.jobs, keep_going: false };
        let failed = crew.work(&|_| scenario.clone(), &mut summary)?;
        let report = summary.report();
        let did_harm = scenario.faults.is_empty() || report.struck.iter().sum::<u64>() > 0;
        let mut verdict = if failed { Verdict::Failed } else { Verdict::Held };
        if !failed && !did_harm && interrupt::came().is_none() {
            // Each run found something to harm, or it had failed; but nothing came to what was harmed.
            verdict = super::failed(format_args!(
                "{}: no fault took effect in {}, so the scenario tests nothing",
                file.display(),
                count(report.runs, "run")
            ))?;
        }
        if args.cost {
            print(&super::cost::show(&summary.report().costs))?;
        }
        print(&summary.show(&verdict, args.marks))?;
        if matches!(verdict, Verdict::Failed) {
            broken.push(file.display().to_string());
        }
        sum.add(report);
        if interrupt::came().is_some() {
            break;
        }
    }
    let verdict = if broken.is_empty() { Verdict::Held } else { Verdict::Failed };
    if all.len() > 1 {
        let (number, tried) = (count(all.len() as u64, "scenario"), sum.faults());
        let said = match verdict {
            _ if interrupt::came().is_some() => format!("interrupted; {} failed", broken.len()),
            Verdict::Held => "all passed".into(),
            Verdict::Failed => format!("FAILED: {}", broken.join(" ")),
        };
        print(&format!(
            "{number}, {}: {said}; faults injected: {tried}\n",
            count(sum.runs, "run")
        ))?;
    }
    Ok((verdict, sum))
}

/// The file itself, or every TOML file below a folder, sorted.
fn files(path: &Path) -> Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut found = Vec::new();
    let mut folders = vec![path.to_owned()];
    while let Some(folder) = folders.pop() {
        let entries = std::fs::read_dir(&folder).with_context(|| folder.display().to_string())?;
        for entry in entries {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|e| e == "toml") {
                found.push(path);
            }
        }
    }
    ensure!(!found.is_empty(), "{}: no scenarios (*.toml) in this directory", path.display());
    found.sort();
    Ok(found)
}
