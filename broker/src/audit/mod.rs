//! The audit log: one line of the broker's log for each event, and optionally a record in a topic.

mod repeats;
mod topic;

pub use sordini_core::audit::{AuditEvent, Outcome, TOPIC};
pub(crate) use topic::TopicWriter;

use repeats::{Repeats, WINDOW};
use sordini_client::time::{now_ms, rfc3339};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use topic::Backlog;

/// The longest name in an event, and its longest detail.
const NAME_BYTES_MAX: usize = 1 << 10;
const DETAIL_BYTES_MAX: usize = 8 << 10;

/// The audit log of one node. Clones share it.
#[derive(Clone)]
pub struct AuditLog(Arc<Shared>);

struct Shared {
    node: i32,
    repeats: Mutex<Repeats>,
    /// `None` without `audit.topic.enable`.
    backlog: Option<Arc<Backlog>>,
}

impl AuditLog {
    pub(crate) fn new(node: i32, has_topic: bool) -> AuditLog {
        let backlog = has_topic.then(Arc::default);
        AuditLog(Arc::new(Shared { node, repeats: Mutex::default(), backlog }))
    }

    /// Writes an event, or counts it if it repeats a recent failure. Never waits for the topic.
    pub fn record(&self, mut event: AuditEvent) {
        let AuditEvent { principal, operation, resource, client, detail, via, .. } = &mut event;
        for name in [principal, operation, resource, client].into_iter().chain(via) {
            shorten(name, NAME_BYTES_MAX);
        }
        shorten(detail, DETAIL_BYTES_MAX);
        event.address = event.address.map(|address| address.to_canonical());
        if matches!(event.outcome, Outcome::Denied | Outcome::LoginFailed) {
            let mut repeats = self.repeats();
            if repeats.is_empty() {
                self.end_window_later();
            }
            if !repeats.admits(&event) {
                return;
            }
        }
        self.write(&event, 1);
    }

    /// Records a login that has failed before the core could see it.
    pub fn failed_login(&self, address: IpAddr, listener: &str, why: &str) {
        let mut event = AuditEvent::new(Outcome::LoginFailed, String::new(), Some(address));
        (event.operation, event.detail) = ("login".into(), why.into());
        event.resource = format!("listener:{listener}");
        self.record(event);
    }

    /// Writes the counts of repeated failures.
    pub(crate) fn end_window(&self) {
        let counted = self.repeats().take();
        counted.iter().for_each(|(event, count)| self.write(event, *count));
    }

    fn end_window_later(&self) {
        let shared = Arc::downgrade(&self.0);
        let wait = move || {
            std::thread::sleep(WINDOW);
            shared.upgrade().into_iter().for_each(|shared| AuditLog(shared).end_window());
        };
        if let Err(error) = std::thread::Builder::new().name("audit-counts".into()).spawn(wait) {
            tracing::warn!("repeated failures are counted until the shutdown: {error}");
        }
    }

    fn repeats(&self) -> MutexGuard<'_, Repeats> {
        self.0.repeats.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self, event: &AuditEvent, count: u64) {
        let text = |address: Option<IpAddr>| address.map(|address| address.to_string());
        let (address, http) = (text(event.address).unwrap_or_default(), text(event.http));
        let AuditEvent { principal, operation, resource, detail, client, via, .. } = event;
        let (outcome, node) = (event.outcome.word(), self.0.node);
        // As fields and not in the message, so that both log formats quote and escape them.
        tracing::info!(
            target: "sordini_audit",
            outcome, principal, address, operation, resource, detail, client, http, via, count,
            node, "audit"
        );
        if let Some(backlog) = &self.0.backlog {
            let record = serde_json::json!({
                "time": rfc3339(now_ms()), "outcome": outcome, "principal": principal,
                "address": address, "operation": operation, "resource": resource,
                "detail": detail, "client": client, "http": http, "via": via, "count": count,
                "node": node,
            });
            backlog.push(record.to_string());
        }
    }
}

fn shorten(text: &mut String, max: usize) {
    if text.len() > max {
        let end = text.floor_char_boundary(max);
        *text = format!("{}[{} bytes omitted]", &text[..end], text.len() - end);
    }
}
