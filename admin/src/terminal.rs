//! Runs a command line as a script would: with captured output, and without a terminal, an
//! environment or a default profile.

use crate::{acl, broker, cluster, group, mirror, output, quota, store, topic, transaction};
use anyhow::{Result, bail};
use clap::{Args, Command, FromArgMatches, Subcommand};
use serde_json::Value;
use std::cell::RefCell;

thread_local! {
    static CAPTURED: RefCell<Option<Exit>> = const { RefCell::new(None) };
}

/// The result of a command.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Exit {
    pub code: u8,
    pub stdout: String,
    pub stderr: String,
}

impl Exit {
    /// The exit code for a command line that is not understood.
    pub const USAGE: u8 = 2;

    /// Standard output as JSON; null if it is none.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_default()
    }
}

/// Runs a command on this thread. `args` begin after the program's name.
pub fn run(args: &[String]) -> Exit {
    CAPTURED.set(Some(Exit::default()));
    let code = dispatch(args).err().map_or(0, |error| {
        eprintln!("sordini: {}", output::story(&error));
        if error.is::<clap::Error>() { Exit::USAGE } else { output::exit_code(&error) }
    });
    Exit { code, ..CAPTURED.take().unwrap_or_default() }
}

/// Builds only the named command's parser, since the simulator runs thousands.
fn dispatch(args: &[String]) -> Result<()> {
    match args.first().map_or("", String::as_str) {
        "acl" => acl::run(subcommand(args)?),
        "broker" => broker::run(subcommand(args)?),
        "cluster" => cluster::run(&parse(cluster::ClusterArgs::augment_args, args)?),
        "group" => group::run(subcommand(args)?),
        "mirror" => mirror::run(&subcommand(args)?),
        "quota" => quota::run(subcommand(args)?),
        "reassignment" => cluster::reassign::run(subcommand(args)?),
        "store" => store::run(&subcommand(args)?),
        "topic" => topic::run(subcommand(args)?),
        "transaction" => transaction::run(subcommand(args)?),
        _ => bail!(clap::Error::new(clap::error::ErrorKind::InvalidSubcommand)),
    }
}

fn subcommand<T: Subcommand>(args: &[String]) -> Result<T> {
    parse(T::augment_subcommands, args)
}

fn parse<T: FromArgMatches>(augment: fn(Command) -> Command, args: &[String]) -> Result<T> {
    Ok(T::from_arg_matches(&augment(Command::new("sordini")).try_get_matches_from(args)?)?)
}

/// Whether this thread is within [`run`].
pub(crate) fn is_captured() -> bool {
    CAPTURED.with_borrow(Option::is_some)
}

/// Keeps text for standard output. False if it is to be printed.
pub(crate) fn capture(text: &str) -> bool {
    CAPTURED.with_borrow_mut(|exit| exit.as_mut().map(|exit| exit.stdout += text).is_some())
}

pub(crate) fn write_error(text: &str) {
    CAPTURED.with_borrow_mut(|exit| match exit {
        Some(exit) => exit.stderr += text,
        None => std::eprint!("{text}"),
    });
}

/// Like the standard trait, but false within [`run`].
pub(crate) trait IsTerminal {
    fn is_terminal(&self) -> bool;
}

impl<T: std::io::IsTerminal> IsTerminal for T {
    fn is_terminal(&self) -> bool {
        !is_captured() && std::io::IsTerminal::is_terminal(self)
    }
}
