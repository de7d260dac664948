//! The `sordini` program: the command line, and the only place that knows every crate.
//!
//! | module | what |
//! |---|---|
//! | [`cli`] | the table of commands and their options; help and completion are made of it |
//! | [`connect`] | the options that select a cluster |
//! | [`serve`] | one broker, with its HTTP server |
//! | [`dev`] | a whole cluster in one process |
//! | [`test_broker`] | brokers for tests, in memory, that fail on demand |
//! | [`topic`], [`group`], [`acl`], [`produce`], [`consume`] | those commands |
//! | [`broker`], [`quota`], [`schema`], [`token`], [`transaction`], [`client_metrics`] | others |
//! | [`definitions`] | topics, configs, ACLs and quotas, from one cluster to another |
//! | [`profile`], [`registry`] | named connection settings; the client of a schema registry |
//! | [`login`] | a person's OAuth login |
//! | [`confirm`], [`units`] | asking before a deletion; durations and sizes in values |
//! | [`mod@bench`] | loads on any broker, and the machine's limits beside them |
//! | [`watch`] | whether a running cluster keeps what it acknowledges |
//! | [`dump`], [`check`] | a data directory, printed and verified |
//! | [`backup`] | a running broker's data, copied, and put back |
//! | [`mod@import`] | what a stopped Kafka node has, into a data directory |
//! | [`export`] | the groups of a stopped broker, for Kafka |
//! | [`private`] | file modes of what those commands write |
//! | [`sim`] | the simulator: scenarios, swarms, replays |
//! | [`store`] | the object store of a running cluster |
//! | [`mirror`] | copies of another cluster's topics, the cut-over, and the way back |
//! | [`kubernetes`] | the Jobs and the init container of the Helm chart |
//! | [`health`] | whether a broker answers |
//! | [`interrupt`] | Ctrl-C in the middle of long work |
//! | [`output`] | tables, sizes and progress as people see them |
//! | [`build`] | which build this is |
//! | `missing` | errors for the parts that a build without default features lacks |
//!
//! The commands that administer a running cluster are in [`sordini_admin`].
//!
//! A command returns an error with its whole story as context; here it is printed, and becomes the
//! exit code: 0 done, 1 failed, 2 not understood (for `sim` also a scenario that cannot be read),
//! 3 incomplete, 130 or 143 interrupted.

mod allocator;
mod backup;
mod bench;
mod build;
mod check;
mod cli;
mod client_metrics;
mod consume;
mod cpu;
mod definitions;
mod dev;
mod diagnostics;
mod dump;
mod export;
mod health;
mod import;
mod interrupt;
mod kubernetes;
mod login;
#[cfg(not(all(feature = "sim", feature = "test-broker", feature = "tiered")))]
mod missing;
mod private;
mod produce;
mod registry;
mod schema;
mod serve;
#[cfg(feature = "sim")]
mod sim;
#[cfg(feature = "test-broker")]
mod test_broker;
mod token;
mod watch;

use clap::Parser;
use sordini_admin::{
    acl, broker, cluster, confirm, connect, group, mirror, output, profile, quota, store, topic,
    transaction, units, user,
};
use std::io::Write;
use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(feature = "http")]
    if let Some(code) = sordini_http::run_schema_worker() {
        return code;
    }
    let cli = cli::Cli::parse();
    allocator::restore_huge_pages();
    #[cfg(feature = "sim")]
    if let Some(command) = cli.sim() {
        allocator::keep_freed_memory();
        return sim::run(command);
    }
    match cli.run() {
        // What ends in order after Ctrl-C was interrupted all the same.
        Ok(()) => interrupt::came().map_or(ExitCode::SUCCESS, ExitCode::from),
        // Whoever read our output has seen enough: `sordini consume t | head`.
        Err(error) if output::reader_left(&error) => ExitCode::SUCCESS,
        Err(error) => {
            // Unlike `eprintln!`, this keeps the exit code if standard error is unwritable.
            let _ = writeln!(std::io::stderr(), "sordini: {}", output::story(&error));
            // That it was interrupted is no news where the cluster lost something.
            let is_verdict = error.is::<watch::Broken>();
            let code = output::exit_code(&error);
            interrupt::came().filter(|_| !is_verdict).unwrap_or(code).into()
        }
    }
}
