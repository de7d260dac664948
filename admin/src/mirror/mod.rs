//! `sordini mirror`: copies of another cluster's topics, the cut-over to them, and the way back.

mod check;
mod create;
mod describe;
mod findings;
mod manage;
mod pair;
mod reverse;
mod session;
mod source;
mod start;
mod stop;
mod verify;

use anyhow::Result;
use clap::Subcommand;

/// For the help text.
pub const EXAMPLES: &str = "\
Examples:
  sordini mirror check --source kafka:9093 --source-config client.properties
  sordini mirror create old --source kafka:9093 --source-config client.properties
  sordini mirror start old 'orders.*' --wait
  sordini mirror describe old
  sordini mirror verify old --source-config client.properties
  sordini mirror stop old 'orders.*'       the cut-over; --force after a disaster
  sordini mirror reverse old 'orders.*'    the way back

These commands run against the cluster that receives the copies. A pattern is a regular expression
that matches whole topic names; without one, a command concerns all topics.";

/// `sordini mirror`
#[derive(Debug, Subcommand)]
pub enum MirrorCommands {
    /// Say what a mirror of a source would copy, and what not; nothing is changed
    #[command(after_help = check::EXAMPLES)]
    Check(check::CheckArgs),
    /// Name a source cluster, and check that the nodes can use it
    #[command(after_help = create::CREATE_EXAMPLES)]
    Create(create::CreateArgs),
    /// Change the address, the credentials, the throttle or the patterns of a mirror
    #[command(after_help = create::UPDATE_EXAMPLES)]
    Update(create::UpdateArgs),
    /// Copy the topics that match, now and whenever the source gets new ones
    #[command(after_help = start::EXAMPLES)]
    Start(start::StartArgs),
    /// Stop copying for now; the copies stay read-only
    #[command(after_help = manage::PAUSE_EXAMPLES)]
    Pause(manage::Selection),
    /// Continue after a pause, and retry failed partitions
    #[command(after_help = manage::RESUME_EXAMPLES)]
    Resume(manage::ResumeArgs),
    /// Show the state and lag of each topic, failures, and what was not copied
    #[command(after_help = describe::EXAMPLES, visible_alias = "list")]
    Describe(describe::DescribeArgs),
    /// Compare records, transaction outcomes and group offsets with the source's
    #[command(after_help = verify::EXAMPLES)]
    Verify(verify::VerifyArgs),
    /// Cut over: fence the source, copy its last records, and accept writes here
    #[command(after_help = stop::EXAMPLES)]
    Stop(stop::StopArgs),
    /// Go back to the old cluster after a cut-over
    #[command(after_help = reverse::EXAMPLES)]
    Reverse(reverse::ReverseArgs),
    /// Accept writes again to topics that another cluster has taken over
    #[command(after_help = manage::UNFENCE_EXAMPLES)]
    Unfence(manage::UnfenceArgs),
    /// Forget a mirror and its credentials; its topics stay
    #[command(after_help = manage::DELETE_EXAMPLES)]
    Delete(manage::DeleteArgs),
}

/// Runs the command.
pub fn run(command: &MirrorCommands) -> Result<()> {
    match command {
        MirrorCommands::Check(args) => check::run(args),
        MirrorCommands::Create(args) => create::create(args),
        MirrorCommands::Update(args) => create::update(args),
        MirrorCommands::Start(args) => start::run(args),
        MirrorCommands::Pause(args) => manage::pause(args),
        MirrorCommands::Resume(args) => manage::resume(args),
        MirrorCommands::Describe(args) => describe::run(args),
        MirrorCommands::Verify(args) => verify::run(args),
        MirrorCommands::Stop(args) => stop::run(args),
        MirrorCommands::Reverse(args) => reverse::run(args),
        MirrorCommands::Unfence(args) => manage::unfence(args),
        MirrorCommands::Delete(args) => manage::delete(args),
    }
}
