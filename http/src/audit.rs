//! The audit events of one HTTP request.
//!
//! What a service does as a Kafka client, the brokers report; its requests name their
//! [origin](Trace::origin) for that. Only what is decided here is reported here.

use crate::error::ApiError;
use sordini_broker::audit::{AuditEvent, AuditLog, Outcome};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

/// What is known of a request.
pub struct Trace {
    log: AuditLog,
    address: IpAddr,
    /// The method and the path, without the query: that may quote records.
    operation: String,
    number: u64,
    /// The resource of the last refusal that was decided here.
    refused: Mutex<Option<String>>,
    has_used_kafka: AtomicBool,
}

impl Trace {
    /// For a request from `address`.
    pub fn new(log: AuditLog, address: IpAddr, operation: String) -> Trace {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let (refused, has_used_kafka) = Default::default();
        Trace { log, address, operation, number, refused, has_used_kafka }
    }

    /// The address and the number of the request, for its Kafka requests.
    pub fn origin(&self) -> (IpAddr, u64) {
        self.has_used_kafka.store(true, Ordering::Relaxed);
        (self.address, self.number)
    }

    /// Whether it is for a page of the console, which shows whatever its user may see. Brokers do
    /// not report its denied lookups.
    pub fn is_probing(&self) -> bool {
        self.operation.starts_with("GET /console/")
    }

    /// Notes a failed check. It is reported only if the request fails, since some have alternatives.
    pub fn note_refusal(&self, resource: String) {
        *self.refused.lock().unwrap_or_else(PoisonError::into_inner) = Some(resource);
    }

    /// Reports an error if it is a denial that no broker has reported.
    pub fn report_error(&self, principal: String, error: &ApiError) {
        let refused = self.refused.lock().unwrap_or_else(PoisonError::into_inner).take();
        let is_own =
            refused.is_some() || self.is_probing() || !self.has_used_kafka.load(Ordering::Relaxed);
        if error.status() == 403 && is_own {
            let resource = refused.unwrap_or_else(|| "listener:HTTP".into());
            self.report(Outcome::Denied, principal, resource, error.message.clone());
        }
    }

    /// Writes an event.
    pub fn report(&self, outcome: Outcome, principal: String, resource: String, detail: String) {
        let mut event = AuditEvent::new(outcome, principal, Some(self.address));
        (event.resource, event.detail) = (resource, detail);
        (event.operation, event.http) = (self.operation.clone(), Some(self.address));
        self.log.record(event);
    }
}
