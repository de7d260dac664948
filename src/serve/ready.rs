//! What happens once the broker answers: its topics are made, and whoever waits for it is told.

use crate::output::story;
use anyhow::{Context, Result};
use sordini_broker::topics;
use sordini_client::Connection;
use sordini_client::admin::NewTopic;
use sordini_net::LoopWaker;
use std::fs;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long the broker may take to answer itself.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// See the module.
#[derive(Clone)]
pub struct Announcement {
    /// How the broker is asked for its topics.
    pub broker: LoopWaker,
    /// Where the broker listens; the file has a line for each.
    pub bound: Vec<SocketAddr>,
    /// What standard output says, if anything.
    pub line: Option<String>,
    /// Topics that must be there before.
    pub topics: Vec<NewTopic>,
    /// A file that is there while the broker is ready.
    pub file: Option<PathBuf>,
    /// Whether all this has happened.
    pub is_ready: Arc<AtomicBool>,
}

impl Announcement {
    /// A file of an earlier life says nothing of this one.
    pub fn clear(&self) -> Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        match fs::remove_file(file) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("cannot remove {}", file.display()))
            }
            _ => Ok(()),
        }
    }

    /// Makes the topics and tells everybody. What asks the broker itself has a thread of its own.
    pub fn make(&self) {
        if self.topics.is_empty() {
            return self.tell();
        }
        let this = self.clone();
        std::thread::spawn(move || match this.create() {
            Ok(()) => this.tell(),
            Err(error) => tracing::error!("not ready: {}", story(&error)),
        });
    }

    /// [`Announcement::make`], for the host to call.
    pub fn callback(&self) -> Box<dyn FnOnce() + Send> {
        let this = self.clone();
        Box::new(move || this.make())
    }

    fn create(&self) -> Result<()> {
        topics::create(
            &mut Connection::local(&|| self.broker.visit(), RESPONSE_TIMEOUT)?,
            &self.topics,
        )
    }

    fn tell(&self) {
        let lines: String = self.bound.iter().map(|bound| format!("{bound}\n")).collect();
        if let Some(file) = &self.file
            && let Err(error) = fs::write(file, lines)
        {
            tracing::error!("cannot write {}: {error}", file.display());
        }
        self.is_ready.store(true, Ordering::Release);
        if let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Ready]) {
            tracing::error!("cannot tell systemd that the broker is ready: {error}");
        }
        if let Some(line) = &self.line {
            let mut out = io::stdout().lock();
            // Nobody may be reading; the broker runs all the same.
            let _ = writeln!(out, "{line}").and_then(|()| out.flush());
        }
    }
}
