//! Error codes returned by a broker, and their classification.

use anyhow::bail;
use sordini_core::base::commands::READ_ONLY_COPY;
use sordini_wire::error::ErrorCode;
use std::fmt;

/// A broker rejected a request. Client errors can be downcast to it; see [`error_code`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerError {
    /// Kafka's error code.
    pub code: ErrorCode,
    /// The failed operation, completing "cannot ...": "create the topic orders".
    pub operation: String,
    /// The broker's error message, if it sent one.
    pub message: Option<String>,
}

impl BrokerError {
    /// Whether the topic is a mirror's copy. Kafka has no error code for that.
    pub(crate) fn is_of_copy(&self) -> bool {
        self.code == ErrorCode::NOT_ENOUGH_REPLICAS
            && self.message.as_deref() == Some(READ_ONLY_COPY)
    }
}

impl fmt::Display for BrokerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let message = self.message.as_deref().filter(|message| !message.is_empty());
        write!(f, "cannot {}: {}", self.operation, message.unwrap_or(self.code.message()))?;
        write!(f, " ({} {})", self.code.name(), self.code.0)?;
        match remedy(self.code, message.is_some()).filter(|_| !self.is_of_copy()) {
            Some(remedy) => write!(f, "; {remedy}"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for BrokerError {}

/// Turns a response's error code into a [`BrokerError`], unless it is zero.
pub fn check_code(
    code: i16,
    message: Option<&str>,
    operation: impl FnOnce() -> String,
) -> anyhow::Result<()> {
    match ErrorCode(code) {
        ErrorCode::NONE => Ok(()),
        code => {
            Err(BrokerError { code, operation: operation(), message: message.map(str::to_owned) }
                .into())
        }
    }
}

/// Whether an error is a [`BrokerError`] with a retriable code.
pub fn is_retriable(error: &anyhow::Error) -> bool {
    error.downcast_ref::<BrokerError>().is_some_and(|error| error.code.is_retriable())
}

/// The broker's error code, if an error is a [`BrokerError`].
pub fn error_code(error: &anyhow::Error) -> Option<ErrorCode> {
    error.downcast_ref::<BrokerError>().map(|error| error.code)
}

/// Formats an error and its causes as one line, omitting causes that are already quoted.
pub fn error_chain(error: &anyhow::Error) -> String {
    let mut text = String::new();
    for cause in error.chain().map(ToString::to_string) {
        if text.is_empty() {
            text = cause;
        } else if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

/// Combines several errors into one, with a line for each.
pub fn combine_errors(mut errors: Vec<anyhow::Error>) -> anyhow::Result<()> {
    match errors.len() {
        0 => Ok(()),
        1 => Err(errors.remove(0)),
        _ => bail!(
            "{}",
            errors.iter().map(|e| format!("\n  {}", error_chain(e))).collect::<String>()
        ),
    }
}

/// Advice for errors whose message does not suggest a remedy.
fn remedy(code: ErrorCode, is_explained: bool) -> Option<&'static str> {
    Some(match code {
        ErrorCode::KAFKA_STORAGE_ERROR if !is_explained => {
            "the disk may be full or a file unreadable, or the object store failed; see the broker's log"
        }
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => "`sordini topic list` shows the existing topics",
        ErrorCode::TOPIC_ALREADY_EXISTS => "use another name, or --if-not-exists",
        ErrorCode::INVALID_CONFIG => "docs/config-reference.md lists the keys and their values",
        ErrorCode::MESSAGE_TOO_LARGE => "send smaller records, or raise that limit",
        ErrorCode::OFFSET_OUT_OF_RANGE => "`sordini topic describe NAME` shows the valid offsets",
        ErrorCode::NOT_ENOUGH_REPLICAS => {
            "the partition has fewer in-sync replicas than the topic's min.insync.replicas"
        }
        ErrorCode::GROUP_ID_NOT_FOUND => "`sordini group list` shows the existing groups",
        ErrorCode::NON_EMPTY_GROUP => {
            "stop its members first; `sordini group describe NAME` lists them"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_shown_once() {
        let cause = anyhow::anyhow!("no such file").context("cannot open x: no such file");
        let text = error_chain(&cause.context("cannot start"));
        assert_eq!(text, "cannot start: cannot open x: no such file");
    }

    #[test]
    fn an_error_names_the_operation_the_message_and_the_code() {
        let errors =
            check_code(36, Some("Topic 'a' already exists."), || "create the topic a".into());
        assert_eq!(
            errors.unwrap_err().to_string(),
            "cannot create the topic a: Topic 'a' already exists. (TOPIC_ALREADY_EXISTS 36); use \
             another name, or --if-not-exists"
        );
        let full = |message| check_code(56, message, || "produce".into()).unwrap_err().to_string();
        assert!(full(None).ends_with("see the broker's log"));
        assert!(
            full(Some("the disk is full")).ends_with("the disk is full (KAFKA_STORAGE_ERROR 56)")
        );
        assert!(check_code(0, None, || unreachable!()).is_ok());
    }
}
