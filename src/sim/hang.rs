//! Reports a run that the watchdog has found stuck, in the form of any other failure.

use super::{SWARM, SimCommand, failed, planted, quoted, repeat};
use sordini_sim::watchdog::{self, Hang};
use std::path::Path;

/// Installs the report that fits the command.
pub fn report(command: &SimCommand) {
    let (image, shrunk) = match command {
        SimCommand::Run(args) => (args.image.clone(), None),
        SimCommand::Replay(args) => (args.image.clone(), None),
        SimCommand::Shrink(args) => (None, Some(quoted(&args.file))),
        #[cfg(feature = "mutants")]
        SimCommand::Hunt(_) => return watchdog::report_with(super::hunt::report_hang),
        _ => (None, None),
    };
    watchdog::report_with(move |Hang { file, seed, failure, .. }| {
        let at = failure.at / 1_000_000;
        let Some(seed) = *seed else {
            return drop(failed(format_args!("{file} at {at} ms: {failure}")));
        };
        let file = if file.starts_with("swarm seed") { SWARM } else { file };
        let again = match &shrunk {
            // The run may be a reduced one, which no file holds.
            Some(file) => format!("{}sordini sim shrink {file} --seed {seed}", planted()),
            None if file == "requests" => super::requests::repeat(seed),
            None => repeat(Path::new(file), seed, image.as_deref()),
        };
        drop(failed(format_args!("seed {seed} at {at} ms: {failure}\n  reproduce: {again}")));
    });
}
