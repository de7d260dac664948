//! Tests a bucket when this process first writes to it.
//!
//! A claim precedes all records, so it waits for the test, and fails with it. Any other write comes
//! from a cluster that already depends on the store: it goes ahead, and a failure is only logged.

use super::conformance::{self, Conditions, IGNORES_CONDITIONS};
use anyhow::{Context, Result, ensure};
use sordini_core::metadata::remote::OWNER_PREFIX;
use sordini_core::seam::store::{
    StoreCompletion, StoreError, StoreErrorKind, StoreOp, StoreRequest,
};
use sordini_net::StoreReply;
use sordini_store::{Location, Store};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// The pause before a failed test is repeated, unless a claim needs it.
const RETEST_INTERVAL: Duration = Duration::from_secs(600);

/// The handle of the thread that tests. That ends when this is dropped.
pub struct Gate(Sender<Write>);

enum Write {
    Claim { op: StoreOp, reply: StoreReply, since: Instant },
    Other,
}

struct Tester {
    /// Weak, so that queued claims are dropped with the node.
    store: Weak<Store>,
    /// The same for each attempt, which bounds what failed ones leave behind.
    directory: String,
    /// Earlier releases founded clusters on S3 servers without conditional writes.
    requires_conditions: bool,
    has_passed: bool,
    tested_at: Option<Instant>,
}

impl Gate {
    pub fn start(store: &Arc<Store>, url: &str) -> Result<Gate> {
        let tester = Tester {
            store: Arc::downgrade(store),
            directory: conformance::unique_name(),
            requires_conditions: !matches!(url.parse(), Ok(Location::S3 { .. })),
            has_passed: false,
            tested_at: None,
        };
        let (sender, writes) = channel();
        let thread = std::thread::Builder::new().name("store-test".into());
        thread.spawn(move || tester.run(writes)).context("cannot start a thread")?;
        Ok(Gate(sender))
    }

    pub fn submit(&self, store: &Store, op: StoreOp, reply: StoreReply) {
        match &op.request {
            StoreRequest::Create { key, .. } if key.starts_with(OWNER_PREFIX) => {
                // The core times out a request without a reply.
                _ = self.0.send(Write::Claim { op, reply, since: Instant::now() });
            }
            StoreRequest::Put { .. } => {
                _ = self.0.send(Write::Other);
                store.submit(op, reply);
            }
            _ => store.submit(op, reply),
        }
    }
}

impl Tester {
    fn run(mut self, writes: Receiver<Write>) {
        for write in writes {
            let Some(store) = self.store.upgrade() else { return };
            match write {
                Write::Claim { op, reply, since } => match self.admit(&store, &op, since) {
                    Ok(()) => store.submit(op, reply),
                    Err(error) => {
                        let detail = format!("it must pass a test before it is claimed: {error:#}");
                        let result = Err(StoreError { kind: StoreErrorKind::Refused, detail });
                        reply(StoreCompletion { id: op.id, result });
                    }
                },
                Write::Other if self.tested_at.is_some_and(|at| at.elapsed() < RETEST_INTERVAL) => {
                }
                Write::Other => {
                    if let Err(error) = self.test(&store) {
                        tracing::warn!("the object store has failed a test: {error:#}");
                    }
                }
            }
        }
    }

    /// A slow store may outlast the claim's timeout. The core's next attempt then finds it tested.
    fn admit(&mut self, store: &Store, claim: &StoreOp, since: Instant) -> Result<()> {
        let is_awaited = || since.elapsed() < Duration::from_millis(claim.timeout_ms);
        if is_awaited() {
            self.test(store)?;
        }
        ensure!(is_awaited(), "the test has timed out");
        Ok(())
    }

    fn test(&mut self, store: &Store) -> Result<()> {
        if self.has_passed {
            return Ok(());
        }
        self.tested_at = Some(Instant::now());
        let outcome = conformance::run(store, &self.directory);
        if outcome.tested? == Conditions::Ignored {
            ensure!(!self.requires_conditions, IGNORES_CONDITIONS);
            tracing::warn!("{IGNORES_CONDITIONS}");
        }
        if let Err(error) = outcome.deleted {
            tracing::warn!("a test has left objects in the store: {error:#}");
        }
        self.has_passed = true;
        Ok(())
    }
}
