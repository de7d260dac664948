//! `sordini sim list`: the tables of the simulator, with the parameters of each row.

use super::{ListArgs, Seeds, Verdict};
use crate::output::{Progress, print_or_stop as print, table};
use anyhow::{Result, bail};
use sordini_sim::check::{AVAILABLE, CHECKS, CONVERGED, COSTS, OF_THE_RUN, Wanted};
use sordini_sim::cost::{BOUNDS, Bound};
use sordini_sim::fault::{self, FAULTS};
use sordini_sim::load::{self, LOADS};
use sordini_sim::run::Report;
use sordini_sim::scenario::{EXCLUSIONS, Pairs, Parameter, show};

/// Stands for the name above the parameters that all faults or loads have.
const ALL: &str = "(all)";

/// A name with its description, followed by a row for each of its parameters.
type Entry = Vec<Vec<String>>;

/// Runs the command.
pub fn run(args: &ListArgs) -> Result<Verdict> {
    if args.pairs {
        return pairs(args);
    }
    let mut sections = sections();
    let is_listed = |name| sections.iter().flat_map(|s| &s.1).any(|entry| entry[0][0] == name);
    if let Some(name) = args.names.iter().find(|name| !is_listed(name.as_str())) {
        bail!("unknown fault, workload, check or mark {name}; `sordini sim list` shows all");
    }
    if !args.names.is_empty() {
        for (_, entries) in &mut sections {
            let has_match = entries.iter().any(|entry| args.names.contains(&entry[0][0]));
            entries.retain(|e| args.names.contains(&e[0][0]) || has_match && e[0][0] == ALL);
        }
    }
    let shown = sections.iter().filter(|(_, entries)| !entries.is_empty());
    let text: Vec<_> = shown.map(|(name, entries)| table(&[name, ""], &entries.concat())).collect();
    print(&text.join("\n"))?;
    Ok(Verdict::Held)
}

/// The coverage of pairs of features.
fn pairs(args: &ListArgs) -> Result<Verdict> {
    let mut pairs = Pairs::default();
    if let Some(name) = args.names.iter().find(|name| !pairs.features().contains(&name.as_str())) {
        bail!("unknown feature {name}; expected one of {}", pairs.features().join(", "));
    }
    let Seeds { from, to } = args.seeds;
    let mut progress = Progress::pieces(to - from, "seeds");
    for seed in from..to {
        pairs.add(seed);
        progress.set(seed + 1 - from);
    }
    drop(progress);
    print(&pairs.show(&args.names))?;
    Ok(Verdict::Held)
}

fn sections() -> [(&'static str, Vec<Entry>); 6] {
    let mut faults = vec![entry(ALL, "parameters of every [[fault]]", fault::COMMON)];
    faults.extend(FAULTS.iter().map(|row| entry(row.name, row.about, row.parameters)));
    let mut loads = vec![entry(ALL, "parameters of every [[load]]", load::COMMON)];
    loads.extend(LOADS.iter().map(|row| entry(row.name, row.about, row.parameters)));
    let of_the_run = OF_THE_RUN.iter().map(|(name, about)| {
        let limit = match *name {
            AVAILABLE => Some(Wanted::default().available_within),
            CONVERGED => Some(Wanted::default().converged_within),
            _ => None,
        };
        let within = |limit| parameter("within", &format!("\"{}\"", show(limit)), "time limit");
        let bounds = BOUNDS.iter().filter(|_| *name == COSTS).flat_map(bound);
        entry(name, about, &[]).into_iter().chain(limit.map(within)).chain(bounds).collect()
    });
    let report = Report::default();
    let excluded = EXCLUSIONS.iter().map(|row| {
        entry(row.runs.name(), &format!("{}: {}", row.names.join(", "), row.reason), &[])
    });
    [
        ("FAULT", faults),
        ("LOAD", loads),
        ("CHECK", CHECKS.iter().map(|row| entry(row.name, row.demands, &[])).collect()),
        ("CHECK OF THE RUN", of_the_run.collect()),
        ("MARK", report.reaches().map(|(name, about, _)| entry(&name, about, &[])).collect()),
        ("EXCLUDED FROM", excluded.collect()),
    ]
}

fn entry(name: &str, about: &str, parameters: &[Parameter]) -> Entry {
    let rows = parameters.iter().map(|(name, default, about)| parameter(name, default, about));
    [vec![name.to_owned(), about.to_owned()]].into_iter().chain(rows).collect()
}

fn bound(bound: &Bound) -> [Vec<String>; 2] {
    [parameter(bound.name, "", &bound.rule.describe()), parameter("", "", bound.reason)]
}

fn parameter(name: &str, default: &str, about: &str) -> Vec<String> {
    let equals = if default.is_empty() { "" } else { " = " };
    vec![format!("  {name}{equals}{default}"), format!("  {about}")]
}
