//! The handle of a broker that runs on its own thread.

use crate::Monitor;
use crate::server::Setup;
use anyhow::{Context, Result, anyhow, bail};
use sordini_client::{Cluster, LocalBroker, Security};
use sordini_net::LoopWaker;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How often a wait for one broker checks whether another has failed.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Receives the result of a broker's start; disconnected if the broker ends before it is ready.
pub(crate) type Ready = Receiver<Result<()>>;

/// A running broker. Dropping it shuts the broker down.
pub struct Broker {
    addresses: Vec<SocketAddr>,
    pub(crate) local: LocalBroker,
    pub(crate) waker: LoopWaker,
    /// Ends a thread that may not be running the event loop.
    pub(crate) on_stop: Option<Box<dyn Fn() + Send + Sync>>,
    monitor: Monitor,
    thread: Mutex<Option<JoinHandle<Result<()>>>>,
}

impl Broker {
    pub(crate) fn new(setup: &Setup) -> Broker {
        let (addresses, waker) = (setup.addresses.clone(), setup.waker.clone());
        let (local, monitor) = (setup.local(), Monitor::new(setup));
        Broker { addresses, local, waker, on_stop: None, monitor, thread: Mutex::default() }
    }

    /// Runs the event loop `run` on a new thread, within the current tracing span.
    pub(crate) fn spawn(
        mut self,
        run: impl FnOnce(Sender<Result<()>>) -> Result<()> + Send + 'static,
    ) -> Result<(Broker, Ready)> {
        let ((sender, ready), span) = (channel(), tracing::Span::current());
        let thread = std::thread::Builder::new().name(format!("broker {}", self.address().port()));
        let thread = thread.spawn(move || span.in_scope(|| run(sender)));
        self.thread = Mutex::new(Some(thread.context("cannot start a thread")?));
        Ok((self, ready))
    }

    /// The bound address of the first client listener.
    pub fn address(&self) -> SocketAddr {
        self.addresses[0]
    }

    /// The bound address of each client listener.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// The value for a client's `bootstrap.servers`.
    pub fn bootstrap_servers(&self) -> String {
        self.address().to_string()
    }

    /// A client connected inside the process, which needs no credentials for this broker.
    pub fn connect(&self) -> Result<Cluster> {
        if !self.is_running() {
            bail!("the broker at {} has stopped", self.address());
        }
        Cluster::local(&self.local, Security::default())
    }

    /// Access for services in this process, such as an HTTP server.
    pub fn monitor(&self) -> Monitor {
        self.monitor.clone()
    }

    /// False once the broker has stopped or failed.
    pub fn is_running(&self) -> bool {
        let thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner);
        thread.as_ref().is_some_and(|thread| !thread.is_finished())
    }

    /// Shuts the broker down and waits until its ports and directory are free. The first call
    /// returns the error that ended the broker, if any.
    pub fn stop(&self) -> Result<()> {
        self.on_stop.iter().for_each(|on_stop| on_stop());
        self.waker.shutdown();
        // The lock is held while joining, so that concurrent callers also wait.
        let mut thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(thread) = thread.take() else { return Ok(()) };
        thread.join().map_err(|_| anyhow!("the broker panicked"))?
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        if let Err(error) = self.stop() {
            tracing::error!("the broker at {} failed: {error:#}", self.address());
        }
    }
}

/// Waits until all brokers are ready, and fails as soon as one of them ends.
pub(crate) fn wait_until_ready(brokers: &[(&Broker, Ready)], timeout: Duration) -> Result<()> {
    let started = Instant::now();
    let failure = |broker: &Broker| {
        let stopped = || anyhow!("the broker at {} stopped during its start", broker.address());
        Err(broker.stop().err().unwrap_or_else(stopped))
    };
    for (broker, ready) in brokers {
        loop {
            match ready.recv_timeout(POLL_INTERVAL) {
                Ok(result) => break result?,
                Err(RecvTimeoutError::Disconnected) => return failure(broker),
                Err(RecvTimeoutError::Timeout) => {}
            }
            if let Some((ended, _)) = brokers.iter().find(|(other, _)| !other.is_running()) {
                return failure(ended);
            }
            if started.elapsed() > timeout {
                let (address, seconds) = (broker.address(), timeout.as_secs());
                bail!("the broker at {address} was not ready within {seconds} s");
            }
        }
    }
    Ok(())
}
