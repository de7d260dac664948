//! `sordini sim replay`: one seed again, or a recorded life of a real broker; with its story if wanted.

use super::summary::Summary;
use super::{ReplayArgs, Verdict, image, on, repeat, subject};
use crate::output::print_or_stop as print;
use anyhow::{Result, ensure};
use sordini_sim::explain::html;
use sordini_sim::progress::NO_HANG;
use sordini_sim::run::{Outcome, Watch, run as run_one};
use std::fmt::Write;

/// Runs the command.
pub fn run(args: &ReplayArgs) -> Result<Verdict> {
    if super::recording::is_one(&args.file) {
        return super::recording::run(args);
    }
    ensure!(
        args.more.is_empty(),
        "{} is not a recording; only recordings can be replayed together",
        args.file.display()
    );
    let image = args.image.as_deref().map(image::open).transpose()?;
    let (scenario, seed) = subject(&args.file, args.seed)?;
    let scenario = on(scenario, image.as_ref())?;
    if args.scenario {
        print(&scenario.text)?;
    }
    let mut summary = Summary::begin();
    let until = args.until.map(|until| until.as_nanos() as u64);
    let story = args.log || args.html.is_some();
    // A panic of the broker is a result, told like any other. Where it was helps its reader; who
    // sets RUST_BACKTRACE wants to know how it came there, too.
    std::panic::set_hook(Box::new(|panic| {
        let way = std::backtrace::Backtrace::capture();
        let at = panic.location().map(|at| format!(" at {at}")).unwrap_or_default();
        eprintln!("the broker panicked{at}");
        if way.status() == std::backtrace::BacktraceStatus::Captured {
            eprintln!("{way}");
        }
    }));
    let outcome = run_one(&scenario, seed, Watch { story, hashes: args.hashes, until });
    drop(std::panic::take_hook());
    if args.hashes && outcome.failure.as_ref().is_none_or(|failure| failure.check != NO_HANG) {
        return hashes(&outcome);
    }
    summary.add(&outcome.report);
    for line in outcome.story.iter().filter(|_| args.log) {
        print(&format!("{line}\n"))?;
    }
    if let Some(file) = &args.html {
        let page = html(&scenario, seed, &outcome.story, outcome.failure.as_ref());
        super::write_page(file, &page)?;
    }
    let verdict = if outcome.failure.is_none() { Verdict::Held } else { Verdict::Failed };
    if let Some(failure) = outcome.failure {
        let (at, again) = (failure.at / 1_000_000, repeat(&args.file, seed, args.image.as_deref()));
        super::failed(format_args!("seed {seed} at {at} ms: {failure}\n  reproduce: {again}"))?;
    }
    if args.cost {
        print(&super::cost::show(&summary.report().costs))?;
    }
    print(&summary.show(&verdict, args.marks))?;
    Ok(verdict)
}

/// The hash after every event of the run, a line each, with what happened if it was written down.
fn hashes(outcome: &Outcome) -> Result<Verdict> {
    let mut text = String::new();
    let mut told = 0;
    for (hash, until) in &outcome.hashes {
        let _ = write!(text, "{hash:016x}");
        for line in &outcome.story[told..*until] {
            let _ = write!(text, "\t{}", line.to_string().replace('\n', " "));
        }
        told = *until;
        text.push('\n');
        if text.len() > 1 << 16 {
            print(&std::mem::take(&mut text))?;
        }
    }
    let end = outcome.failure.as_ref().map(|f| f.to_string().replace('\n', " "));
    print(&format!("{text}{}\n", end.unwrap_or_else(|| "passed".into())))?;
    Ok(Verdict::Held)
}
