//! Tells the client and the operator what a request contained that had no effect.

use crate::error::shorten;
use axum::http::{HeaderMap, HeaderValue, header};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The most warnings of a request, and the longest one. Proxies limit the size of headers.
const COUNT_MAX: usize = 8;
const BYTES_MAX: usize = 240;
/// In each period the log gets this many different warnings, once each.
const LOG_PERIOD: Duration = Duration::from_secs(600);
const LOG_LINES_MAX: usize = 20;

/// The warnings of one request. Clones share them.
#[derive(Clone, Default)]
pub struct Warnings(Arc<Mutex<BTreeSet<String>>>);

impl Warnings {
    /// Adds a warning, which may quote the request.
    pub fn add(&self, text: String) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() < COUNT_MAX {
            let printable = |c| match c {
                '"' => '\'',
                ' '..='~' if c != '\\' => c,
                _ => '?',
            };
            all.insert(shorten(text, BYTES_MAX).chars().map(printable).collect());
        }
    }

    /// Moves them into `Warning` headers, and logs those that are new.
    pub fn report(&self, headers: &mut HeaderMap, log: &WarningLog) {
        for text in std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner)) {
            if log.admits(&text, Instant::now()) {
                tracing::warn!("in an HTTP request, {text}");
            }
            let value = HeaderValue::try_from(format!("299 sordini \"{text}\""));
            headers.append(header::WARNING, value.expect("it is printable ASCII"));
        }
    }
}

/// When the current period began, and what was logged in it.
#[derive(Default)]
pub struct WarningLog(Mutex<(Option<Instant>, BTreeSet<String>)>);

impl WarningLog {
    fn admits(&self, text: &str, now: Instant) -> bool {
        let (since, logged) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if since.is_none_or(|since| now >= since + LOG_PERIOD) {
            *since = Some(now);
            logged.clear();
        }
        logged.len() < LOG_LINES_MAX && logged.insert(text.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_few_short_and_printable() {
        let (warnings, mut headers) = (Warnings::default(), HeaderMap::new());
        (0..100).for_each(|n| warnings.add(format!("{n} \"\\\r\né{}", "x".repeat(1000))));
        warnings.report(&mut headers, &WarningLog::default());
        assert_eq!(headers.len(), COUNT_MAX);
        let first = headers[header::WARNING].to_str().unwrap();
        assert!(first.starts_with("299 sordini \"0 '????x") && first.len() < 256, "{first}");
    }

    #[test]
    fn the_log_gets_each_warning_once_in_a_period_and_only_a_few() {
        let (log, now) = (WarningLog::default(), Instant::now());
        assert_eq!([log.admits("a", now), log.admits("a", now)], [true, false]);
        let others = (0..100).filter(|n| log.admits(&n.to_string(), now)).count();
        assert_eq!(others, LOG_LINES_MAX - 1);
        assert!(log.admits("a", now + LOG_PERIOD));
    }
}
