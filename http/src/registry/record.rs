//! The records of `_schemas`, in the format of Confluent's registry.
//!
//! | keytype | magic | value |
//! |---|---|---|
//! | SCHEMA | 1 | a version of a subject, and whether it is soft-deleted |
//! | CONFIG | 0 | the compatibility level of a subject, or the global one |
//! | MODE | 0 | the mode of a subject, or the global one |
//! | DELETE_SUBJECT | 0 | all versions up to this one are soft-deleted |
//! | CLEAR_SUBJECT | 0 | soft-deleted versions are removed |
//!
//! A tombstone removes its key. Other types (NOOP, CONTEXT) are ignored.

use super::content::Content;
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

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
}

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

/// Members are written in this order: compaction compares bytes.
#[derive(Deserialize, Serialize)]
struct Key {
    keytype: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
    #[serde(default)]
    magic: i32,
}

impl Record {
    /// Key and value.
    pub fn write(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        let key = |keytype: &str, subject: Option<&String>| Key {
            keytype: keytype.to_owned(),
            subject: subject.cloned(),
            version: None,
            magic: 0,
        };
        let (key, value) = match self {
            Record::Schema { subject, version, entry } => {
                let key = Key { version: Some(*version), magic: 1, ..key("SCHEMA", Some(subject)) };
                (key, entry.as_ref().map(|entry| json!(entry)))
            }
            Record::Config { subject, config } => {
                (key("CONFIG", subject.as_ref()), config.clone().map(Value::from))
            }
            Record::Mode { subject, mode } => {
                let value = mode.as_ref().map(|mode| match subject {
                    Some(subject) => json!({ "subject": subject, "mode": mode }),
                    None => json!({ "mode": mode }),
                });
                (key("MODE", subject.as_ref()), value)
            }
            Record::DeleteSubject { subject, version } => {
                let value = json!({ "subject": subject, "version": version });
                (key("DELETE_SUBJECT", Some(subject)), Some(value))
            }
            Record::ClearSubject { subject } => {
                let value = match subject {
                    Some(subject) => json!({ "subject": subject }),
                    None => json!({}),
                };
                (key("CLEAR_SUBJECT", subject.as_ref()), Some(value))
            }
        };
        let key = serde_json::to_vec(&key).expect("texts and numbers");
        (key, value.map(|value| value.to_string().into_bytes()))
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
                let entry =
                    entry.with_context(|| format!("invalid schema of {:?}", key.subject))?;
                let version = key.version.context("the record key has no version")?;
                Record::Schema { subject: subject()?, version, entry }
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
        ];
        let keys = [
            r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#,
            r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#,
            r#"{"keytype":"CONFIG","magic":0}"#,
            r#"{"keytype":"MODE","subject":"a","magic":0}"#,
            r#"{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}"#,
            r#"{"keytype":"CLEAR_SUBJECT","magic":0}"#,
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
