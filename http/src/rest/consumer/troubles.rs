//! Failures of background work and of retried fetches, which polls report.

use super::nodes::{is_transient, to_api_error};
use crate::error::ApiError;
use anyhow::Error;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Transient errors are reported once they have lasted this long.
const OUTAGE: Duration = Duration::from_secs(20);

/// What is failing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    Group,
    Positions,
    Commit,
    /// Fetching from this leader.
    Fetch(i32),
}

struct Trouble {
    since: Instant,
    error: ApiError,
    is_transient: bool,
    is_due: bool,
    is_reported: bool,
}

/// The latest error of everything that has not succeeded since.
#[derive(Default)]
pub struct Troubles(BTreeMap<Source, Trouble>);

impl Troubles {
    /// Records a failure, and returns whether it is news.
    pub fn fail(&mut self, source: Source, error: &Error, now: Instant) -> bool {
        let (is_transient, error) = (is_transient(error), to_api_error(error));
        let old = self.0.remove(&source).filter(|old| old.is_transient == is_transient);
        let since = old.as_ref().map_or(now, |old| old.since);
        let is_reported = old.as_ref().is_some_and(|old| old.is_reported);
        let is_due = !is_transient || now - since >= OUTAGE;
        self.0.insert(source, Trouble { since, error, is_transient, is_due, is_reported });
        old.is_none()
    }

    /// Whether the last attempt has failed.
    pub fn has(&self, source: Source) -> bool {
        self.0.contains_key(&source)
    }

    /// Keeps the failures of these sources only.
    pub fn retain(&mut self, keeps: impl Fn(Source) -> bool) {
        self.0.retain(|source, _| keeps(*source));
    }

    /// Forgets failed logins, since a request has brought valid credentials.
    pub fn forget_logins(&mut self) {
        self.0.retain(|_, trouble| trouble.error.code != 401);
    }

    /// An error that no poll has reported. It goes before records, which could hide it forever.
    pub fn unreported(&mut self) -> Option<ApiError> {
        self.report(|trouble| !trouble.is_reported)
    }

    /// The error of a poll without records. An outage does not end the poll early.
    pub fn current(&mut self, is_time_up: bool) -> Option<ApiError> {
        self.report(|trouble| is_time_up || !trouble.is_transient)
    }

    fn report(&mut self, wanted: impl Fn(&Trouble) -> bool) -> Option<ApiError> {
        let trouble = self.0.values_mut().find(|trouble| trouble.is_due && wanted(trouble))?;
        trouble.is_reported = true;
        Some(trouble.error.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_client::connection::Disconnected;

    #[test]
    fn an_outage_is_reported_once_it_lasts() {
        let (mut troubles, start) = (Troubles::default(), Instant::now());
        troubles.fail(Source::Positions, &Disconnected.into(), start);
        assert_eq!((troubles.unreported(), troubles.current(true)), (None, None));
        troubles.fail(Source::Positions, &Disconnected.into(), start + OUTAGE);
        assert_eq!(troubles.unreported().map(|error| error.code), Some(50003));
        assert_eq!((troubles.unreported(), troubles.current(false)), (None, None));
        assert!(troubles.current(true).is_some());
    }
}
