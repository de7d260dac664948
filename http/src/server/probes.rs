//! `/health`, `/ready` and `/metrics`, which share no thread or queue with other requests.

use crate::error::ApiError;
use crate::lag;
use crate::lane::Lane;
use crate::metrics::{self, ScrapeState};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use sordini_broker::Monitor;
use sordini_broker::readiness::StatusCell;
use sordini_broker::report::ReportChannel;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// A broker whose event loop stalls this long is unhealthy.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);
/// Concurrent scrapes; each may wait for leaders that do not respond.
pub const SCRAPES_MAX: usize = 8;

/// Whether the event loop is responsive.
pub async fn health(reports: &ReportChannel) -> Response {
    let why = match tokio::time::timeout(HEALTH_TIMEOUT, reports.ping()).await {
        Ok(true) => return "ok\n".into_response(),
        Ok(false) => "the broker has stopped\n".into(),
        Err(_) => {
            let seconds = HEALTH_TIMEOUT.as_secs();
            format!("the broker's event loop has not responded for {seconds} s\n")
        }
    };
    (StatusCode::SERVICE_UNAVAILABLE, why).into_response()
}

/// Whether the broker is ready, and its event loop responsive.
pub async fn ready(reports: &ReportChannel, status: &StatusCell) -> Response {
    let pinged = tokio::time::timeout(HEALTH_TIMEOUT, reports.ping()).await;
    let why = match status.get() {
        status if !status.is_ready() => status.to_string(),
        _ if pinged == Ok(true) => return "ready\n".into_response(),
        _ => "the event loop does not respond".into(),
    };
    (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {why}\n")).into_response()
}

/// Serves `/metrics`.
pub struct Scraper {
    monitor: Monitor,
    state: Arc<Mutex<ScrapeState>>,
    lane: Lane,
}

impl Scraper {
    /// For one broker.
    pub fn new(monitor: Monitor) -> Scraper {
        let lane = Lane::new("scrapes", SCRAPES_MAX, Arc::default());
        Scraper { monitor, state: Arc::default(), lane }
    }

    /// The metrics in Prometheus's format.
    pub async fn scrape(&self) -> Result<Response, ApiError> {
        let mut report = self.monitor.reports.request(true).await.ok_or_else(ApiError::stopped)?;
        let (monitor, state) = (self.monitor.clone(), self.state.clone());
        let page = self.lane.run(move || {
            lag::complete(&mut report, &monitor.local);
            let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
            Ok(metrics::page(&report, monitor.status.get().is_ready(), &mut state, &monitor))
        });
        Ok(([(header::CONTENT_TYPE, metrics::KIND)], page.await?).into_response())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_broker_that_does_nothing_is_neither_healthy_nor_ready() {
        // No event loop serves this channel.
        let (reports, status) = (ReportChannel::new(Default::default()), StatusCell::default());
        let (health, ready) = tokio::join!(health(&reports), ready(&reports, &status));
        let unavailable = StatusCode::SERVICE_UNAVAILABLE;
        assert_eq!((health.status(), ready.status()), (unavailable, unavailable));
    }
}
