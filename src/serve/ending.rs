//! Ends of `serve` that a supervisor must not take for a crash.

use crate::output::story;
use anyhow::{Error, Result};
use sordini_broker::StoppedDuringStartup;
use std::env;
use tokio::signal::unix::{SignalKind, signal};

/// For Kubernetes, which restarts a pod of a StatefulSet after any exit.
const IDLE: &str = "SORDINI_IDLE_WHEN_DECOMMISSIONED";
/// For systemd's `RestartPreventExitStatus`.
const EXIT_CODE: &str = "SORDINI_DECOMMISSIONED_EXIT_CODE";
/// The core gives the reason for a fatal error only as text.
const DECOMMISSIONED: &str = "this node was decommissioned";

/// Turns the error that has ended the broker into the result of the command.
pub fn conclude(error: Error) -> Result<()> {
    if let Some(stopped) = error.downcast_ref::<StoppedDuringStartup>() {
        tracing::info!("{stopped}");
        return Ok(());
    }
    let reason = story(&error);
    if reason.contains(DECOMMISSIONED) {
        if env::var(IDLE).is_ok_and(|value| value == "true") {
            return idle(&reason);
        }
        if let Some(code) = env::var(EXIT_CODE).ok().and_then(|code| code.parse::<u8>().ok()) {
            tracing::error!("{reason}");
            std::process::exit(code.into());
        }
    }
    Err(error)
}

fn idle(reason: &str) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _within = runtime.enter();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tracing::warn!("idle until it is stopped: {reason}");
    runtime.block_on(async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    });
    Ok(())
}
