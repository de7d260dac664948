//! Announces a broker's status: on standard output, in a file, and to systemd.

use anyhow::{Context, Result};
use sd_notify::NotifyState;
use sordini_broker::readiness::{Readiness, Status};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Text to print after the broker's own line. The image sets it to what Testcontainers waits for.
const MESSAGE: &str = "SORDINI_READY_MESSAGE";

/// What is announced, and where.
pub struct Announcement {
    /// The line for standard output, until it is printed.
    line: Option<String>,
    /// A file that exists while the broker is ready, and its content.
    file: Option<(PathBuf, String)>,
    is_ready: bool,
    /// Whether systemd shows a status text, which must then be kept current.
    has_status: bool,
}

impl Announcement {
    /// Removes the file, which may be left from an earlier run.
    pub fn new(line: String, file: Option<(PathBuf, String)>) -> Result<Announcement> {
        file.iter().try_for_each(|(path, _)| remove(path))?;
        let line = match std::env::var(MESSAGE) {
            Ok(message) => format!("{line}\n{message}"),
            Err(_) => line,
        };
        Ok(Announcement { line: Some(line), file, is_ready: false, has_status: false })
    }

    /// Takes a change of the status.
    pub fn update(&mut self, status: &Status) {
        let is_ready = status.is_ready();
        if std::mem::replace(&mut self.is_ready, is_ready) != is_ready
            && let Some((path, content)) = &self.file
            && let Err(error) = if is_ready { write(path, content) } else { remove(path) }
        {
            tracing::error!("{error:#}");
        }
        if let Some(line) = self.line.take_if(|_| is_ready) {
            notify_systemd();
            let mut out = io::stdout().lock();
            // The broker keeps running even if nobody reads its output.
            let _ = writeln!(out, "{line}").and_then(|()| out.flush());
        }
        // systemd cannot take readiness back, but `systemctl status` shows this text.
        self.has_status |= !matches!(status.node, Readiness::Ready | Readiness::Stopping);
        if self.has_status {
            let _ = sd_notify::notify(&[NotifyState::Status(&status.to_string())]);
        }
    }
}

/// Creates a file so that nobody finds it without its content.
pub fn write(path: &Path, content: &str) -> Result<()> {
    let mut partial = path.as_os_str().to_owned();
    partial.push(".partial");
    let written = fs::write(&partial, content).and_then(|()| fs::rename(&partial, path));
    written.with_context(|| format!("cannot write {}", path.display()))
}

/// Removes a file, if it exists.
pub fn remove(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("cannot remove {}", path.display()))
        }
        _ => Ok(()),
    }
}

/// Reports readiness to systemd, if it started the process.
pub fn notify_systemd() {
    if let Err(error) = sd_notify::notify(&[NotifyState::Ready]) {
        tracing::error!("cannot notify systemd that the broker is ready: {error}");
    }
}
