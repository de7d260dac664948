//! Announces that a broker is ready: on standard output, in a file, and to systemd.

use crate::output::story;
use anyhow::{Context, Result};
use std::fs;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;

/// What is announced, and where.
#[derive(Clone)]
pub struct Announcement {
    /// The line for standard output.
    pub line: String,
    /// The client listeners; the file has a line for each.
    pub addresses: Vec<SocketAddr>,
    /// A file that exists while the broker is ready.
    pub file: Option<PathBuf>,
}

impl Announcement {
    /// Removes the file, which may be left from an earlier run.
    pub fn clear(&self) -> Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        match fs::remove_file(file) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("cannot remove {}", file.display()))
            }
            _ => Ok(()),
        }
    }

    /// Announces readiness, or logs why the broker is not ready.
    pub fn make(&self, ready: Result<()>) {
        if let Err(error) = ready {
            return tracing::error!("not ready: {}", story(&error));
        }
        let lines: String = self.addresses.iter().map(|address| format!("{address}\n")).collect();
        if let Some(file) = &self.file
            && let Err(error) = fs::write(file, lines)
        {
            tracing::error!("cannot write {}: {error}", file.display());
        }
        notify_systemd();
        let mut out = io::stdout().lock();
        // The broker keeps running even if nobody reads its output.
        let _ = writeln!(out, "{}", self.line).and_then(|()| out.flush());
    }
}

/// Reports readiness to systemd, if it started the process.
pub fn notify_systemd() {
    if let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Ready]) {
        tracing::error!("cannot notify systemd that the broker is ready: {error}");
    }
}
