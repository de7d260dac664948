//! Asks before a change that cannot be undone.

use crate::output::{visible, warn};
use anyhow::{Result, ensure};
use clap::Args;
use std::io::{IsTerminal, stderr, stdin};
use std::sync::OnceLock;

/// The cluster or registry that the command has opened first.
static SERVER: OnceLock<String> = OnceLock::new();

/// Has all questions name this server.
pub fn name_server(address: String) {
    SERVER.get_or_init(|| address);
}

/// Whether to go on after the preview.
#[derive(Args, Debug, Default)]
pub struct Confirm {
    /// Do not ask for confirmation
    #[arg(long, short, alias = "execute")]
    yes: bool,
    /// Only show what would be changed
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
}

impl Confirm {
    /// Whether a question that scripts must not meet would be asked.
    pub fn is_interactive(&self) -> bool {
        !self.yes && stdin().is_terminal() && stderr().is_terminal()
    }

    pub fn is_dry_run(&self) -> bool {
        self.dry_run
    }

    /// False for a dry run, and an error unless the user agrees to `action`.
    pub fn to(&self, action: &str) -> Result<bool> {
        if self.yes || self.dry_run {
            return Ok(self.yes);
        }
        ensure!(stdin().is_terminal(), "nothing was changed; add --yes to {action}");
        ask(action)?;
        Ok(true)
    }
}

/// Warns of a `risk`, and asks only on a terminal, since scripts rely on this change being made.
pub fn despite(risk: &str, action: &str) -> Result<()> {
    warn(risk);
    if stdin().is_terminal() && stderr().is_terminal() { ask(action) } else { Ok(()) }
}

fn ask(action: &str) -> Result<()> {
    let server = SERVER.get().map(|server| format!("{server}: ")).unwrap_or_default();
    eprint!("{}? [y/N] ", visible(&(server + action)));
    let mut answer = String::new();
    stdin().read_line(&mut answer)?;
    ensure!(["y", "yes"].contains(&&*answer.trim().to_lowercase()), "nothing was changed");
    Ok(())
}
