//! Lets a local process request a checkpoint by creating a file in the data directory.
//!
//! This needs no authentication: write access to the directory already allows anything. The file is
//! polled, which works on every file system, and removed once the request is passed on.

use anyhow::{Context, Result};
use sordini_core::seam::Event;
use sordini_net::LoopWaker;
use std::fs;
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

/// The name of the file in a data directory that requests a checkpoint.
pub const CHECKPOINT_REQUEST: &str = ".checkpoint-wanted";
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Polls for requests until the returned guard is dropped.
pub fn follow(data: &Path, broker: &LoopWaker) -> Result<Sender<()>> {
    let (path, broker) = (data.join(CHECKPOINT_REQUEST), broker.clone());
    // Nobody waits for a request that was left from an earlier run.
    let _ = fs::remove_file(&path);
    let (guard, dropped) = channel();
    let poll = move || {
        while dropped.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            if path.exists() {
                broker.tell(Event::Checkpoint);
                let _ = fs::remove_file(&path); // if it stays, there is an extra checkpoint
            }
        }
    };
    let thread = std::thread::Builder::new().name("checkpoint".into());
    thread.spawn(poll).context("cannot start a thread")?;
    Ok(guard)
}
