//! The records of `_schemas`, in the format of Confluent's registry.
//!
//! | keytype | magic | value |
//! |---|---|---|
//! | SCHEMA | 1 | a version of a subject, and whether it is soft-deleted |
//! | CONFIG | 0 | the config of a subject or a context, or the global one |
//! | MODE | 0 | the mode of a subject, or the global one |
//! | DELETE_SUBJECT | 0 | all versions up to this one are soft-deleted |
//! | CLEAR_SUBJECT | 0 | soft-deleted versions are removed |
//! | CONTEXT | 0 | a context has subjects; only written, because Confluent's registry needs it |
//! | NOOP | 0 | with the subject `__maxId`, the largest ID of a context; others ignore it |
//!
//! A tombstone removes its key. Other types are ignored.

use super::content::Content;
use super::subject::{context_of, split};
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The unqualified subject of a [`Record::MaxId`].
const MAX_ID: &str = "__maxId";

/// A record of `_schemas`. A subject of `None` means global.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// A version, or its tombstone.
    Schema {
        /// The subject.
        subject: String,
        /// Its number.
        version: i32,
        /// Its content.
        entry: Option<Entry>,
    },
    /// A config, or its tombstone.
    Config {
        /// For which subject.
        subject: Option<String>,
        /// All fields, including those that are not interpreted.
        config: Option<Map<String, Value>>,
    },
    /// A mode, or its tombstone.
    Mode {
        /// For which subject.
        subject: Option<String>,
        /// Its name.
        mode: Option<String>,
    },
    /// Soft-deletes versions.
    DeleteSubject {
        /// Of this subject.
        subject: String,
        /// Up to this one.
        version: i32,
    },
    /// Removes soft-deleted versions.
    ClearSubject {
        /// Of this subject.
        subject: Option<String>,
    },
    /// Announces a context, given by its prefix.
    Context(String),
    /// Keeps an ID from being reused after compaction has removed its versions.
    MaxId {
        /// The prefix of the context.
        context: String,
        /// The largest ID that it has had.
        id: i32,
    },
}

/// The key and the value of a record.
pub type Encoded = (Vec<u8>, Option<Vec<u8>>);

/// A version of a subject.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct Entry {
    /// The subject.
    pub subject: String,
    /// Its number, from 1 on.
    pub version: i32,
    /// The schema ID, which serialized records carry.
    pub id: i32,
    /// The schema.
    #[serde(flatten)]
    pub content: Content,
    /// Whether it is soft-deleted.
    #[serde(default)]
    pub deleted: bool,
}

impl Entry {
    /// The record that stores it.
    pub fn into_record(self) -> Record {
        Record::Schema { subject: self.subject.clone(), version: self.version, entry: Some(self) }
    }

    /// The record that removes it.
    pub fn tombstone(&self) -> Record {
        Record::Schema { subject: self.subject.clone(), version: self.version, entry: None }
    }
}

/// Members are written in this order: compaction compares bytes.
#[derive(Default, Deserialize, Serialize)]
struct Key {
    keytype: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tenant: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    context: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
    #[serde(default)]
    magic: i32,
}

impl Record {
    /// Its key.
    pub fn key(&self) -> Vec<u8> {
        let key = |keytype: &str, subject: Option<&String>| Key {
            keytype: keytype.to_owned(),
            subject: subject.cloned(),
            ..Key::default()
        };
        let key = match self {
            Record::Schema { subject, version, .. } => {
                Key { version: Some(*version), magic: 1, ..key("SCHEMA", Some(subject)) }
            }
            Record::Config { subject, .. } => key("CONFIG", subject.as_ref()),
            Record::Mode { subject, .. } => key("MODE", subject.as_ref()),
            Record::DeleteSubject { subject, .. } => key("DELETE_SUBJECT", Some(subject)),
            Record::ClearSubject { subject } => key("CLEAR_SUBJECT", subject.as_ref()),
            Record::Context(context) => Key {
                tenant: Some("default".to_owned()),
                context: Some(context.trim_matches(':').to_owned()),
                ..key("CONTEXT", None)
            },
            Record::MaxId { context, .. } => key("NOOP", Some(&format!("{context}{MAX_ID}"))),
        };
        serde_json::to_vec(&key).expect("texts and numbers")
    }

    /// Key and value.
    pub fn write(&self) -> Encoded {
        let value = match self {
            Record::Schema { entry, .. } => entry.as_ref().map(|entry| json!(entry)),
            Record::Config { config, .. } => config.clone().map(Value::from),
            Record::Mode { subject, mode } => mode.as_ref().map(|mode| match subject {
                Some(subject) => json!({ "subject": subject, "mode": mode }),
                None => json!({ "mode": mode }),
            }),
            Record::DeleteSubject { subject, version } => {
                Some(json!({ "subject": subject, "version": version }))
            }
            Record::ClearSubject { subject: Some(subject) } => Some(json!({ "subject": subject })),
            Record::ClearSubject { subject: None } => Some(json!({})),
            Record::Context(context) => {
                Some(json!({ "tenant": "default", "context": context.trim_matches(':') }))
            }
            Record::MaxId { id, .. } => Some(json!({ "maxId": id })),
        };
        (self.key(), value.map(|value| value.to_string().into_bytes()))
    }

    /// Decodes a record; `None` for an ignored type.
    pub fn read(key: &[u8], value: Option<&[u8]>) -> Result<Option<Record>> {
        let key: Key = serde_json::from_slice(key).context("invalid record key")?;
        let value = value.map(serde_json::from_slice::<Value>).transpose();
        let value = value.with_context(|| format!("invalid {} value", key.keytype))?;
        let value = value.filter(|value| !value.is_null());
        let subject = || key.subject.clone().context("the record key has no subject");
        Ok(Some(match key.keytype.as_str() {
            "SCHEMA" => {
                let entry = value.map(serde_json::from_value::<Entry>).transpose();
                let mut entry =
                    entry.with_context(|| format!("invalid schema of {:?}", key.subject))?;
                let version = key.version.context("the record key has no version")?;
                let subject = subject()?;
                if let Some(entry) = &mut entry {
                    (entry.subject, entry.version) = (subject.clone(), version);
                    entry.content.context = context_of(&subject).to_owned();
                }
                Record::Schema { subject, version, entry }
            }
            "CONFIG" => {
                let config = value.and_then(|value| value.as_object().cloned());
                Record::Config { subject: key.subject, config }
            }
            "MODE" => {
                let mode = value.and_then(|value| value["mode"].as_str().map(str::to_owned));
                Record::Mode { subject: key.subject, mode }
            }
            "DELETE_SUBJECT" => {
                let Some(version) = value.and_then(|value| value["version"].as_i64()) else {
                    return Ok(None);
                };
                Record::DeleteSubject { subject: subject()?, version: i32::try_from(version)? }
            }
            "CLEAR_SUBJECT" if value.is_some() => Record::ClearSubject { subject: key.subject },
            "NOOP" => {
                let id = value.and_then(|value| value["maxId"].as_i64());
                let (Some((context, MAX_ID)), Some(id)) = (key.subject.as_deref().map(split), id)
                else {
                    return Ok(None);
                };
                Record::MaxId { context: context.to_owned(), id: i32::try_from(id)? }
            }
            _ => return Ok(None),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::content::Reference;

    #[test]
    fn records_look_as_confluents_do_and_are_read_again() {
        let content = Content {
            references: vec![Reference { name: "a.B".into(), subject: "b".into(), version: 2 }],
            schema: "\"string\"".into(),
            ..Content::default()
        };
        let entry = Entry { subject: "a".into(), version: 1, id: 7, content, deleted: false };
        let schema = |entry| Record::Schema { subject: "a".into(), version: 1, entry };
        let config = json!({ "compatibilityLevel": "FULL" }).as_object().cloned();
        let records = [
            schema(Some(entry)),
            schema(None),
            Record::Config { subject: None, config },
            Record::Mode { subject: Some("a".into()), mode: Some("READONLY".into()) },
            Record::DeleteSubject { subject: "a".into(), version: 1 },
            Record::ClearSubject { subject: None },
            Record::MaxId { context: ":.x:".into(), id: 7 },
        ];
        let keys = [
            r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#,
            r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#,
            r#"{"keytype":"CONFIG","magic":0}"#,
            r#"{"keytype":"MODE","subject":"a","magic":0}"#,
            r#"{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}"#,
            r#"{"keytype":"CLEAR_SUBJECT","magic":0}"#,
            r#"{"keytype":"NOOP","subject":":.x:__maxId","magic":0}"#,
        ];
        for (record, expected) in records.iter().zip(keys) {
            let (key, value) = record.write();
            assert_eq!(std::str::from_utf8(&key), Ok(expected));
            let read = Record::read(&key, value.as_deref()).expect("it can be read");
            assert_eq!(read.as_ref(), Some(record));
        }
        let noop = Record::read(br#"{"keytype":"NOOP","magic":0}"#, None);
        assert_eq!(noop.expect("it can be read"), None);
        // Older registries name the subject that is none, and leave out what they do not know.
        let old = Record::read(
            br#"{"keytype":"CONFIG","subject":null,"magic":0}"#,
            Some(br#"{"compatibilityLevel":"NONE"}"#),
        );
        assert!(matches!(old, Ok(Some(Record::Config { subject: None, config: Some(_) }))));
        let old = br#"{"subject":"a","version":1,"id":3,"schema":"\"int\"","deleted":true}"#;
        let old = Record::read(keys[0].as_bytes(), Some(old)).expect("it can be read");
        assert!(matches!(old, Some(Record::Schema { entry: Some(entry), .. }) if entry.deleted));
    }
}
