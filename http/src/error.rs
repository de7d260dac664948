//! Error responses in Confluent's format: a code whose first three digits are the HTTP status, and
//! a message.

use crate::caller::TooManyClients;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::json;
use sordini_client::error_chain;

/// An error response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiError {
    /// The HTTP status, optionally followed by two digits.
    pub code: u32,
    /// The cause and the remedy.
    pub message: String,
}

/// Confluent's code for a failure of the backing store.
const STORE_FAILED: u32 = 50001;
/// The longest message. Messages quote the request, which may have megabytes.
const MESSAGE_BYTES_MAX: usize = 8 << 10;

impl ApiError {
    /// An error with one of Confluent's codes.
    pub fn new(code: u32, message: impl Into<String>) -> ApiError {
        ApiError { code, message: shorten(message.into(), MESSAGE_BYTES_MAX) }
    }

    /// The error of a request that the broker's shutdown has overtaken.
    pub fn stopped() -> ApiError {
        ApiError::new(503, "the broker has stopped")
    }

    /// The HTTP status.
    pub fn status(&self) -> StatusCode {
        let status = if self.code >= 1000 { self.code / 100 } else { self.code };
        StatusCode::from_u16(status as u16).expect("they begin with one")
    }
}

/// Shortens a text to `max` bytes by dropping its middle, since the cause usually follows a quote.
pub fn shorten(text: String, max: usize) -> String {
    const GAP: &str = " [...] ";
    if text.len() <= max {
        return text;
    }
    let half = (max - GAP.len()) / 2;
    let (head, tail) = (text.floor_char_boundary(half), text.ceil_char_boundary(text.len() - half));
    [&text[..head], GAP, &text[tail..]].concat()
}

impl From<anyhow::Error> for ApiError {
    fn from(error: anyhow::Error) -> ApiError {
        let code = if error.is::<TooManyClients>() { 503 } else { STORE_FAILED };
        ApiError::new(code, error_chain(&error))
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = self.status();
        let body = json!({ "error_code": self.code, "message": self.message });
        let headers = [
            (header::CONTENT_TYPE, "application/json"),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ];
        let mut response = (status, headers, body.to_string()).into_response();
        if status == StatusCode::UNAUTHORIZED {
            let scheme = HeaderValue::from_static("Basic realm=\"sordini\", charset=\"UTF-8\"");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, scheme);
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_keeps_both_ends() {
        let message = ApiError::new(422, format!("in {} is wrong", "é".repeat(1 << 20))).message;
        assert!(message.len() <= MESSAGE_BYTES_MAX);
        assert!(message.starts_with("in é") && message.ends_with("é is wrong"));
        assert_eq!(ApiError::new(422, "short").message, "short");
    }
}
