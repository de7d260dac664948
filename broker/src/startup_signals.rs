//! Lets SIGTERM and SIGINT end a starting broker that is process 1.
//!
//! Until the event loop handles these signals, their default action ends the process. The first
//! process of a container has no default actions (pid_namespaces(7)), so it would ignore them
//! while it waits for its own name or for other nodes.

use anyhow::{Context, Result, ensure};
use sordini_net::LoopWaker;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

/// How often blocking work is checked on.
const POLL: Duration = Duration::from_millis(10);

/// The error of a startup that SIGTERM or SIGINT has ended.
#[derive(Debug)]
#[non_exhaustive]
pub struct StoppedDuringStartup;

impl fmt::Display for StoppedDuringStartup {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("stopped by a signal during startup")
    }
}

impl std::error::Error for StoppedDuringStartup {}

/// Fails the waits of the startup once a signal has come. The default notices none.
#[derive(Default)]
pub struct StartupSignals {
    has_come: Arc<AtomicBool>,
    /// Dropping it ends the thread that listens.
    listening: Option<oneshot::Sender<()>>,
}

impl StartupSignals {
    /// Listens if this is process 1. A signal after the last wait stops the loop as it starts.
    pub fn watch(waker: LoopWaker) -> Result<StartupSignals> {
        if std::process::id() != 1 {
            return Ok(StartupSignals::default());
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let (mut terminate, mut interrupt) = {
            let _within = runtime.enter();
            (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?)
        };
        let (has_come, (listening, dropped)) = (Arc::<AtomicBool>::default(), oneshot::channel());
        let noted = has_come.clone();
        let listen = async move {
            tokio::select! {
                _ = dropped => return,
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
            noted.store(true, Ordering::Relaxed);
            waker.shutdown();
        };
        let thread = thread::Builder::new().name("signals".into());
        thread.spawn(move || runtime.block_on(listen)).context("cannot start a thread")?;
        Ok(StartupSignals { has_come, listening: Some(listening) })
    }

    /// Sleeps, and fails if a signal has come.
    pub fn pause(&self, time: Duration) -> Result<()> {
        thread::sleep(time);
        ensure!(!self.has_come.load(Ordering::Relaxed), StoppedDuringStartup);
        Ok(())
    }

    /// Runs blocking work, which is abandoned if a signal comes.
    pub fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
        if self.listening.is_none() {
            return Ok(work());
        }
        let thread = thread::Builder::new().spawn(work).context("cannot start a thread")?;
        while !thread.is_finished() {
            self.pause(POLL)?;
        }
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    }
}
