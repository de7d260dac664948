//! Asks before a change that cannot be undone.

use crate::connect::BrokerArg;
use crate::output::{json_text, print, visible, warn};
use crate::terminal::IsTerminal;
use anyhow::{Result, ensure};
use clap::Args;
use serde_json::{Value, json};
use sordini_client::Cluster;
use std::io::{stderr, stdin};
use std::sync::{Once, OnceLock};

/// The cluster or registry that the command has opened first.
static SERVER: OnceLock<String> = OnceLock::new();

/// Has all questions name this server.
pub fn name_server(address: String) {
    SERVER.get_or_init(|| address);
}

/// Tells a terminal which server is about to be changed. Scripts may parse both outputs.
pub fn announce() {
    static SAID: Once = Once::new();
    if let Some(server) = SERVER.get().filter(|_| stderr().is_terminal()) {
        SAID.call_once(|| eprintln!("on {}:", visible(server)));
    }
}

/// The options of a destructive command that acts without asking.
#[derive(Args, Debug)]
pub struct Immediate {
    /// Do not ask, even if the environment overrides the chosen profile
    #[arg(long, short)]
    yes: bool,
    /// Only show what would be changed
    #[arg(long, conflicts_with = "yes")]
    pub dry_run: bool,
    /// With --dry-run, print JSON
    #[arg(long, requires = "dry_run", conflicts_with = "yes")]
    json: bool,
}

impl Immediate {
    pub fn connect(&self, broker: &BrokerArg, action: &str) -> Result<Cluster> {
        match (self.dry_run, self.yes) {
            (true, _) => broker.connect(),
            (_, true) => broker.connect().inspect(|_| announce()),
            _ => broker.connect_for(action),
        }
    }

    /// Prints the result of a dry run: `verb` would be applied to each of the `targets`.
    pub fn preview(&self, verb: &str, targets: impl IntoIterator<Item = String>) -> Result<()> {
        let server = SERVER.get().map_or("", String::as_str);
        Ok(print(&if self.json {
            let targets = Value::from_iter(targets);
            json_text(json!({ "executed": false, "cluster": server, "targets": targets }))
        } else {
            let line = |target: String| format!("would {verb} {}\n", visible(&target));
            let lines = String::from_iter(targets.into_iter().map(line));
            format!("{lines}nothing was changed on {}\n", visible(server))
        })?)
    }
}

/// The options of a destructive command that only previews its change by default.
#[derive(Args, Debug)]
pub struct Deferred {
    /// Make the change; without this option the command only previews it
    #[arg(long)]
    execute: bool,
    /// Like --execute, and do not ask if the environment overrides the chosen profile
    #[arg(long, short)]
    yes: bool,
    /// Only preview the change, which is the default
    #[arg(long, conflicts_with_all = ["execute", "yes"])]
    dry_run: bool,
}

impl Deferred {
    pub fn executes(&self) -> bool {
        !self.dry_run && (self.execute || self.yes)
    }

    pub fn may_ask(&self) -> bool {
        self.execute && !self.yes
    }

    pub fn connect(&self, broker: &BrokerArg, action: &str) -> Result<Cluster> {
        match self.may_ask() {
            true => broker.connect_for(action),
            false => broker.connect().inspect(|_| announce()),
        }
    }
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
            announce();
            return Ok(self.yes);
        }
        ensure!(stdin().is_terminal(), "nothing was changed; add --yes to {action}");
        ask(action)?;
        Ok(true)
    }

    /// The same, and an error unless `is_unchanged` finds after the question that the preview holds.
    pub fn to_shown(
        &self,
        action: &str,
        is_unchanged: impl FnOnce() -> Result<bool>,
    ) -> Result<bool> {
        let is_confirmed = self.to(action)?;
        ensure!(
            !is_confirmed || self.yes || is_unchanged()?,
            "what was shown no longer holds, so nothing was changed; run the command again"
        );
        Ok(is_confirmed)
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
