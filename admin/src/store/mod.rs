//! `sordini store`: the object store of tiered storage, as the cluster sees it.

mod clean;
pub mod issues;
mod job;
pub mod last_copy;
mod moving;
mod skip;
pub mod status;
pub mod survey;

use anyhow::Result;
use clap::Subcommand;

/// For the help text.
pub const EXAMPLES: &str = "\
Examples:
  sordini store status           each node's access to the store, and what is lost or left over
  sordini store move             continue in a new or emptied store
  sordini store clean            delete what a restore has left out";

/// `sordini store`
#[derive(Debug, Subcommand)]
pub enum StoreCommand {
    /// Show each node's access to the store, the recovery point, and lost or left-over objects
    #[command(after_help = status::EXAMPLES)]
    Status(status::StatusArgs),
    /// Claim the store that the nodes now have: a new or emptied one, or one that lost its claim
    #[command(after_help = moving::EXAMPLES)]
    Move(moving::MoveArgs),
    /// Delete the objects that are left over from a restore, a move or a skip
    #[command(after_help = clean::EXAMPLES)]
    Clean(clean::CleanArgs),
    /// Give up the records of a lost chunk, so that consumers can pass it
    #[command(after_help = skip::EXAMPLES)]
    Skip(skip::SkipArgs),
}

/// Runs the command.
pub fn run(command: &StoreCommand) -> Result<()> {
    match command {
        StoreCommand::Status(args) => status::run(args),
        StoreCommand::Move(args) => moving::run(args),
        StoreCommand::Clean(args) => clean::run(args),
        StoreCommand::Skip(args) => skip::run(args),
    }
}
