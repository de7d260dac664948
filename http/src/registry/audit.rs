//! Reports the registry's changes. The brokers see only its writer, and not who has asked.

use super::Store;
use super::record::Record;
use super::state::State;
use crate::caller::Caller;
use crate::error::ApiError;
use sordini_broker::audit::Outcome;
use std::cell::RefCell;
use std::collections::BTreeMap;

impl Store {
    /// [`Store::change`] in the name of a caller, with one audit event for each subject. Blocks.
    pub(super) fn change_by<T>(
        &self,
        caller: &Caller,
        decide: impl Fn(&State) -> Result<(Vec<Record>, T), ApiError>,
    ) -> Result<T, ApiError> {
        let changes = RefCell::new(BTreeMap::<String, Vec<String>>::new());
        let result = self.change(|state| {
            let mut changes = changes.borrow_mut();
            changes.clear();
            let (records, done) = decide(state)?;
            for (subject, detail) in records.iter().filter_map(describe) {
                changes.entry(subject.to_owned()).or_default().push(detail);
            }
            Ok((records, done))
        });
        let outcome = match &result {
            Ok(_) => Outcome::Accepted,
            Err(error) if error.status().is_server_error() => Outcome::Unconfirmed,
            Err(_) => return result,
        };
        for (subject, details) in changes.into_inner() {
            caller.audit(outcome, format!("subject:{subject}"), details.join("; "));
        }
        result
    }
}

/// The subject, which is empty for the whole registry, and what happens to it.
fn describe(record: &Record) -> Option<(&str, String)> {
    let (subject, detail) = match record {
        Record::Schema { subject, version, entry } => {
            let detail = match entry {
                None => format!("deleted version {version} permanently"),
                Some(entry) if entry.deleted => format!("deleted version {version}"),
                Some(entry) => format!("registered version {version} with ID {}", entry.id),
            };
            return Some((subject, detail));
        }
        Record::DeleteSubject { subject, version } => {
            return Some((subject, format!("deleted versions up to {version}")));
        }
        Record::Config { subject, config: Some(config) } => {
            let level = config.get(super::state::settings::LEVEL).and_then(|level| level.as_str());
            (subject, format!("set config with compatibility {}", level.unwrap_or("inherited")))
        }
        Record::Config { subject, config: None } => (subject, "unset config".into()),
        Record::Mode { subject, mode: Some(mode) } => (subject, format!("set mode {mode}")),
        Record::Mode { subject, mode: None } => (subject, "unset mode".into()),
        Record::ClearSubject { subject } => (subject, "removed deleted versions".into()),
        Record::Context(_) | Record::MaxId { .. } => return None,
    };
    Some((subject.as_deref().unwrap_or_default(), detail))
}
