//! Why a request over HTTP is refused, as Confluent's servers say it: a number of five digits, whose
//! first three are HTTP's, and a text for people.

use crate::output::story;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::json;

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// HTTP's status, or that with two digits more.
    pub code: u32,
    /// What is wrong, and what to do about it.
    pub message: String,
}

/// Something could not be read or written.
const STORE_FAILED: u32 = 50001;
/// Bytes of a message. Messages quote the request, which may have megabytes.
const MESSAGE_BYTES_MAX: usize = 8 << 10;

impl Refused {
    /// With a number of Confluent's.
    pub fn new(code: u32, message: impl Into<String>) -> Refused {
        Refused { code, message: shorten(message.into(), MESSAGE_BYTES_MAX) }
    }

    /// The HTTP status.
    pub fn status(&self) -> StatusCode {
        let status = if self.code >= 1000 { self.code / 100 } else { self.code };
        StatusCode::from_u16(status as u16).expect("they begin with one")
    }
}

/// Cuts a text to `max` bytes. The middle goes, since the cause usually follows what is quoted.
pub fn shorten(text: String, max: usize) -> String {
    const GAP: &str = " [...] ";
    if text.len() <= max {
        return text;
    }
    let half = (max - GAP.len()) / 2;
    let (head, tail) = (text.floor_char_boundary(half), text.ceil_char_boundary(text.len() - half));
    [&text[..head], GAP, &text[tail..]].concat()
}

impl From<anyhow::Error> for Refused {
    fn from(error: anyhow::Error) -> Refused {
        Refused::new(STORE_FAILED, story(&error))
    }
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        let status = self.status();
        let body = json!({ "error_code": self.code, "message": self.message });
        (status, [(header::CONTENT_TYPE, "application/json")], body.to_string()).into_response()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_keeps_both_ends() {
        let message = Refused::new(422, format!("in {} is wrong", "é".repeat(1 << 20))).message;
        assert!(message.len() <= MESSAGE_BYTES_MAX);
        assert!(message.starts_with("in é") && message.ends_with("é is wrong"));
        assert_eq!(Refused::new(422, "short").message, "short");
    }
}
