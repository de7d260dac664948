//! What happened on a test broker: the request log, the report and the timeline.
//!
//! Each request is an [`Exchange`], which writes a line of the bounded [`log`] and tells the
//! [`ledger`] what clients sent, received and committed. The [`report`] compares the ledger with
//! what the partitions hold.

mod activity;
mod decode;
mod exchange;
mod lag;
mod ledger;
mod log;
mod readers;
mod records;
mod report;
mod resets;
mod scan;
mod timeline;

pub(super) use exchange::Exchange;
pub use lag::{Lag, PartitionLag};
pub use log::{LogEntry, LogPartition};
pub use records::{NewRecord, RecordQuery, StoredRecord};
pub use report::{Bug, BugKind, Cause, Finding, Report, ReportedFault};

use super::TestBroker;
use super::responses::Subject;
use ledger::Ledger;
use log::Log;
use serde_json::{Value, json};
use sordini_btree::BTreeMap;
use sordini_wire::api::ApiKey;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// An incoming request.
pub(super) struct IncomingRequest<'a> {
    /// The node that received it.
    pub node: i32,
    /// The connection, which is unique until the node restarts.
    pub connection: u64,
    /// The client ID.
    pub client: &'a str,
    /// The API.
    pub key: ApiKey,
    /// The API version.
    pub version: i16,
    /// The resources that it names.
    pub subject: &'a Subject,
}

/// The history of all nodes of a test broker.
pub struct History {
    started: Instant,
    state: Mutex<State>,
    since: Mutex<Since>,
    /// Lets a test pass time without waiting.
    #[cfg(test)]
    skipped_ms: std::sync::atomic::AtomicU64,
}

#[derive(Default)]
struct State {
    log: Log,
    ledger: Ledger,
}

/// Where the report begins. A broker that a test's runs share reports on the current run.
#[derive(Clone, Copy, Default)]
struct Since {
    tick: ledger::Tick,
    line: u64,
    /// The number of the latest fault before it.
    fault: u64,
}

impl History {
    pub(super) fn new() -> History {
        History {
            started: Instant::now(),
            state: Mutex::default(),
            since: Mutex::default(),
            #[cfg(test)]
            skipped_ms: Default::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn since(&self) -> MutexGuard<'_, Since> {
        self.since.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now_ms(&self) -> u64 {
        let ms = self.started.elapsed().as_millis() as u64;
        #[cfg(test)]
        let ms = ms + self.skipped_ms.load(std::sync::atomic::Ordering::Relaxed);
        ms
    }

    /// Notes the end of a client's connection. Only the first call counts.
    pub(super) fn closed(&self, node: i32, connection: u64, is_by_client: bool) {
        let end = activity::End { ms: self.now_ms(), is_by_client };
        self.lock().ledger.activity.closed((node, connection), end);
    }

    /// Tells whether a transaction without a marker in a later read was already committed or
    /// aborted at the time of this call.
    fn decisions(&self) -> impl Fn(decode::ProducerId) -> Option<bool> {
        let now = self.lock().ledger.now();
        move |producer| self.lock().ledger.decided(producer, now)
    }

    /// Logs something that is no request, such as an `action` or a `restart`.
    pub fn event(&self, kind: &str, details: Value) {
        let State { log, ledger } = &mut *self.lock();
        let ms = self.now_ms();
        // Programs that know only requests should not take it for one that failed.
        let line = log.begin(LogEntry {
            ms,
            node: details["node"].as_i64().unwrap_or(0) as i32,
            handled: true,
            delivered: true,
            event: Some(kind.to_owned()),
            details: Some(details.clone()),
            ..LogEntry::default()
        });
        log.complete(line, ms);
        ledger.event(line, ms, kind, &details);
    }

    /// The log entries with a number above `after`, without their `effect`.
    pub fn log(&self, after: u64) -> Vec<LogEntry> {
        self.lock().log.after(after)
    }
}

impl TestBroker {
    /// The log entries with a number above `after`. Those that are `pending` will still change.
    pub fn log(&self, after: u64) -> Vec<LogEntry> {
        self.with_effects(self.history().log(after))
    }

    /// The entries whose `completion` is above `after`, in that order. They no longer change.
    pub fn completed_log(&self, after: u64) -> Vec<LogEntry> {
        let entries = self.history().lock().log.completed_after(after);
        self.with_effects(entries)
    }

    /// Makes reports leave out what has happened so far.
    pub(super) fn report_from_now(&self) {
        let fault = self.faults().ever().last().map_or(0, |(number, ..)| *number);
        let (tick, line) = {
            let State { log, ledger } = &*self.history().lock();
            (ledger.now(), log.last_line())
        };
        *self.history().since() = Since { tick, line, fault };
    }

    /// Makes reports cover the whole history again.
    pub(super) fn report_from_start(&self) {
        *self.history().since() = Since::default();
    }

    fn with_effects(&self, mut entries: Vec<LogEntry>) -> Vec<LogEntry> {
        let faults = self.faults().ever().into_iter();
        let effect = |fault: Value| json!({ "when": fault["when"], "do": fault["do"] });
        let effects: BTreeMap<_, _> = faults.map(|(n, f, _)| (n, effect(json!(f)))).collect();
        for entry in &mut entries {
            entry.effect = entry.fault.and_then(|number| effects.get(&number).cloned());
        }
        entries
    }
}
