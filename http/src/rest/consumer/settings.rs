//! The settings with which an instance is created.

use crate::error::ApiError;
use crate::rest::INVALID_SETTING;
use crate::rest::embedded::{Embedded, resembles};
use serde_json::{Map, Value};
use sordini_client::consumer::Isolation;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The longest name of an instance or a group.
pub const NAME_BYTES_MAX: usize = 1024;
/// Confluent's limit of `fetch.min.bytes`.
const MIN_BYTES_MAX: i64 = 10_000_000;
const KNOWN: &str = "name, format, auto.offset.reset, auto.commit.enable, fetch.min.bytes, \
    consumer.request.timeout.ms, isolation.level and session.timeout.ms";
/// The settings that decide which records are delivered or committed. Others affect only timing.
const DECISIVE: [&str; 5] =
    ["format", "auto.offset.reset", "auto.commit.enable", "enable.auto.commit", "isolation.level"];

/// `auto.offset.reset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reset {
    Earliest,
    Latest,
    /// `none`.
    Fail,
}

/// The settings of an instance.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    pub name: Option<String>,
    pub format: Embedded,
    pub reset: Reset,
    pub auto_commit: bool,
    /// A poll waits until its keys and values have this size.
    pub min_bytes: usize,
    /// How long a poll without a `timeout` waits.
    pub wait: Duration,
    pub isolation: Isolation,
    pub session: Duration,
}

impl Settings {
    /// Ignores unknown settings and values with a warning, unless that could change which records
    /// are delivered or committed. Numbers and booleans may be given as strings.
    pub fn parse(
        given: &Map<String, Value>,
        warn: &mut dyn FnMut(String),
    ) -> Result<Settings, ApiError> {
        let mut settings = Settings {
            name: None,
            format: Embedded::Binary,
            reset: Reset::Latest,
            auto_commit: true,
            min_bytes: 0,
            wait: Duration::from_secs(1),
            isolation: Isolation::ReadUncommitted,
            session: Duration::from_secs(45),
        };
        for (key, value) in given {
            let text = match value {
                Value::Null => continue,
                Value::String(text) => text.clone(),
                Value::Bool(_) | Value::Number(_) => value.to_string(),
                _ if matches!(&**key, "name" | "id") => {
                    return Err(invalid(key, &value.to_string(), "a string"));
                }
                _ => value.to_string(),
            };
            let Err(error) = settings.set(key, &text) else { continue };
            let is_meant = |known: &&str| {
                key == known || (resembles(key, known) && !given.contains_key(*known))
            };
            if key == "name" || DECISIVE.iter().any(is_meant) {
                return Err(error);
            }
            warn(match error.code {
                INVALID_SETTING => format!("a consumer setting is ignored: {}", error.message),
                _ => format!("the unknown consumer setting {key:?} is ignored"),
            });
        }
        Ok(settings)
    }

    fn set(&mut self, key: &str, text: &str) -> Result<(), ApiError> {
        let wrong = |expected: &str| invalid(key, text, expected);
        let number = |range: RangeInclusive<i64>| {
            let expected = || wrong(&format!("{} to {}", range.start(), range.end()));
            text.parse().ok().filter(|number| range.contains(number)).ok_or_else(expected)
        };
        let millis = |min| number(min..=i32::MAX.into()).map(|ms| Duration::from_millis(ms as u64));
        let word = text.to_ascii_lowercase();
        match key {
            "name" | "id" if !(1..=NAME_BYTES_MAX).contains(&text.len()) => {
                return Err(wrong(&format!("1 to {NAME_BYTES_MAX} bytes")));
            }
            // Confluent's deprecated `id` overrides `name`.
            "id" => self.name = Some(text.to_owned()),
            "name" => _ = self.name.get_or_insert_with(|| text.to_owned()),
            "format" => {
                let expected = || wrong("binary, json, avro, jsonschema or protobuf");
                self.format = Embedded::named(&word).ok_or_else(expected)?;
            }
            "auto.offset.reset" => {
                self.reset = match &*word {
                    "earliest" => Reset::Earliest,
                    "latest" => Reset::Latest,
                    "none" => Reset::Fail,
                    _ => return Err(wrong("earliest, latest or none")),
                }
            }
            // If the two spellings disagree, not committing is the safe reading.
            "auto.commit.enable" | "enable.auto.commit" => {
                self.auto_commit &= match &*word {
                    "true" | "yes" | "on" | "1" => true,
                    "false" => false,
                    _ => return Err(wrong("true or false")),
                };
            }
            "fetch.min.bytes" | "responseMinBytes" => {
                self.min_bytes = number(-1..=MIN_BYTES_MAX)?.try_into().unwrap_or(usize::MAX);
            }
            "consumer.request.timeout.ms" | "requestWaitMs" => self.wait = millis(0)?,
            "session.timeout.ms" => self.session = millis(1000)?,
            "isolation.level" => {
                self.isolation = match &*word {
                    "read_uncommitted" => Isolation::ReadUncommitted,
                    "read_committed" => Isolation::ReadCommitted,
                    _ => return Err(wrong("read_uncommitted or read_committed")),
                }
            }
            _ => {
                let why = format!("Unrecognized field: {key}; the settings are {KNOWN}");
                return Err(ApiError::new(422, why));
            }
        }
        Ok(())
    }
}

fn invalid(key: &str, text: &str, expected: &str) -> ApiError {
    ApiError::new(INVALID_SETTING, format!("invalid {key} {text:?}: expected {expected}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn parse(given: Value) -> Result<Settings, u32> {
        Settings::parse(given.as_object().expect("an object"), &mut drop)
            .map_err(|error| error.code)
    }

    #[test]
    fn every_spelling_turns_auto_commit_off() {
        for key in ["auto.commit.enable", "enable.auto.commit"] {
            for value in [json!(false), json!("false"), json!("False")] {
                assert_eq!(parse(json!({ key: value })).map(|one| one.auto_commit), Ok(false));
            }
        }
    }

    #[test]
    fn the_id_overrides_the_name() {
        for given in [json!({ "id": "a", "name": "b" }), json!({ "name": "b", "id": "a" })] {
            assert_eq!(parse(given).map(|one| one.name), Ok(Some("a".into())));
        }
    }

    #[test]
    fn harmless_settings_are_ignored_with_a_warning() {
        for given in [
            json!({ "topic.metadata.refresh.interval.ms": 100 }),
            json!({ "fetch.max.bytes": { "a": 1 } }),
            json!({ "fetch.min.bytes": -2 }),
            json!({ "session.timeout.ms": 1 }),
        ] {
            let mut warnings = Vec::new();
            let read = Settings::parse(given.as_object().unwrap(), &mut |one| warnings.push(one));
            assert_eq!((read.ok(), warnings.len()), (parse(json!({})).ok(), 1), "{given}");
        }
    }

    #[test]
    fn what_could_change_the_records_is_refused() {
        assert_eq!(parse(json!({ "auto_offset_reset": "earliest" })), Err(422));
        assert_eq!(parse(json!({ "auto.comit.enable": false })), Err(422));
        for (key, value) in [
            ("name", json!("")),
            ("format", json!("xml")),
            ("auto.offset.reset", json!("smallest")),
            ("auto.commit.enable", json!("no")),
            ("auto.commit.enable", json!([false])),
            ("isolation.level", json!("serializable")),
        ] {
            assert_eq!(parse(json!({ key: value })), Err(INVALID_SETTING), "{key}");
        }
    }
}
