//! Sends a command about the store to the controller, and follows its job.

use crate::connect::BrokerArg;
use crate::output::{Progress, json_text, print, visible};
use anyhow::{Result, bail, ensure};
use serde_json::Value;
use sordini_client::Cluster;
use sordini_client::admin::commands::{self, Command, CommandReply};
use sordini_client::host::{Instant, sleep};
use sordini_core::base::store_status::{StoreCommand, StoreReply};
use std::time::Duration;

pub const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A wait or a listing is mentioned after so long.
pub const SILENCE: Duration = Duration::from_secs(2);

/// The connection of a command, and its output.
pub struct Session {
    pub cluster: Cluster,
    pub timeout: Duration,
    /// Completes "cannot ...".
    operation: &'static str,
    is_json: bool,
}

impl Session {
    pub fn open(broker: &BrokerArg, operation: &'static str, is_json: bool) -> Result<Session> {
        Ok(Session { cluster: broker.connect()?, timeout: broker.timeout(), operation, is_json })
    }

    /// Prints text for people, unless JSON is wanted.
    pub fn say(&self, text: &str) -> Result<()> {
        if self.is_json { Ok(()) } else { Ok(print(text)?) }
    }

    /// Prints the JSON of a plan with whether it was carried out, and returns the outcome.
    pub fn finish(&self, mut plan: Value, outcome: Result<bool>, done: &str) -> Result<()> {
        let is_executed = matches!(outcome, Ok(true));
        plan["executed"] = is_executed.into();
        let printed = match (self.is_json, &outcome) {
            (true, _) => print(&json_text(plan)),
            (false, Ok(true)) => print(&format!("{done}\n")),
            (false, Ok(false)) => print("nothing was changed\n"),
            (false, Err(_)) => Ok(()),
        };
        outcome?;
        Ok(printed?)
    }

    /// The reply once the command's job has a plan or has ended.
    pub fn run(&mut self, mut command: StoreCommand) -> Result<StoreReply> {
        let (began, mut has_spoken) = (Instant::now(), false);
        let (mut cause, mut bar) = (String::from("the controller is checking its store"), None);
        loop {
            let may_speak = !has_spoken && began.elapsed() > SILENCE;
            match self.call(&command)? {
                StoreReply::Waiting { why } => {
                    cause = if why.is_empty() { cause } else { why };
                    ensure!(began.elapsed() < self.timeout, "cannot {}: {cause}", self.operation);
                    if may_speak {
                        eprintln!("sordini: {}; waiting (--timeout)", visible(&cause));
                    }
                }
                StoreReply::Working { job, done, total } => {
                    command = StoreCommand::Poll { job };
                    bar.take_if(|(of, _): &mut (u64, Progress)| *of != total);
                    if total > 0 {
                        let new = || (total, Progress::pieces(total, "requests"));
                        bar.get_or_insert_with(new).1.set(done);
                    } else if may_speak {
                        eprintln!("sordini: the controller is working on it");
                    }
                }
                reply => return Ok(reply),
            }
            has_spoken |= may_speak;
            sleep(POLL_INTERVAL);
        }
    }

    fn call(&mut self, command: &StoreCommand) -> Result<StoreReply> {
        let operation = self.operation;
        self.cluster.with_retries(self.timeout, |cluster| {
            let command = Command::Store(command.clone());
            match commands::call(cluster.controller_link()?, command, operation)? {
                Some(CommandReply::Store(reply)) => Ok(reply),
                _ => bail!("cannot {operation}: the controller's release lacks this command"),
            }
        })
    }
}
