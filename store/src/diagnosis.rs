//! Turns the S3 client's errors into a cause and a remedy.
//!
//! The client's own text is not shown: it has the response's body, in which S3 repeats the signed
//! request with its session token.

use object_store::RetryError;
use object_store::client::{HttpError, HttpErrorKind};
use sordini_core::seam::store::StoreErrorKind;
use std::error::Error;

/// What is known of a failed request.
pub(crate) struct Diagnosis {
    /// The HTTP status, or 0 without a response.
    status: u16,
    /// S3's name of the error, if it gave one.
    code: String,
    is_unsent: bool,
    pub cause: String,
}

impl Diagnosis {
    pub fn of(error: &(dyn Error + 'static)) -> Diagnosis {
        let chain = || std::iter::successors(Some(error), |error| (*error).source());
        let response = chain().find_map(|error| error.downcast_ref::<RetryError>());
        let status = response.and_then(RetryError::status);
        let code = response.and_then(|response| code_in(response.body()?));
        let cause = match (status, code) {
            (Some(status), Some(code)) => format!("{code} ({status})"),
            (Some(status), None) => status.to_string(),
            // The query of a URL may have a web identity token.
            _ => chain().last().unwrap_or(error).to_string().split('?').take(1).collect(),
        };
        let transport = chain().find_map(|error| error.downcast_ref::<HttpError>());
        Diagnosis {
            // S3's redirect to another region has no Location, and the client drops its status.
            status: status.map_or(if cause.contains("redirect") { 301 } else { 0 }, u16::from),
            code: code.unwrap_or_default().into(),
            is_unsent: transport.is_some_and(|error| error.kind() == HttpErrorKind::Connect),
            cause,
        }
    }

    pub fn is_missing_object(&self) -> bool {
        self.status == 404 && self.code == "NoSuchKey"
    }

    pub fn kind(&self) -> StoreErrorKind {
        match self.status {
            404 => StoreErrorKind::NotFound,
            // Not 409: the other write of such a conflict may still fail.
            304 | 412 => StoreErrorKind::Exists,
            408 => StoreErrorKind::Unknown,
            300..=499 | 501 => StoreErrorKind::Refused,
            _ if self.is_unsent => StoreErrorKind::Refused,
            _ => StoreErrorKind::Unknown,
        }
    }

    /// `action` is the permission that the request needs.
    pub fn remedy(&self, action: &str, credentials: &str, endpoint: &str) -> Option<String> {
        const REGION: &str = "set AWS_REGION to the bucket's region";
        Some(match (self.status, self.code.as_str()) {
            (_, "NoSuchBucket") => "create the bucket, or correct its name".into(),
            (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "InvalidToken") => {
                format!("correct the credentials from {credentials}")
            }
            (_, "ExpiredToken") => format!("renew the credentials from {credentials}"),
            (_, "RequestTimeTooSkewed") => "correct this machine's clock".into(),
            (301 | 307, _) | (_, "AuthorizationHeaderMalformed") => REGION.into(),
            (401 | 403, _) => format!("allow {action} for the credentials from {credentials}"),
            (429, _) | (_, "SlowDown") => "the store is throttling requests".into(),
            (501, _) => "the store must support ListObjectsV2, ranges and If-None-Match".into(),
            (500.., _) => format!("check the health of {endpoint}"),
            (0, _) if self.cause.contains("certificate") => {
                format!("check the certificate of {endpoint}, or name its CA in AWS_CA_BUNDLE")
            }
            (0, _) | (400 | 404 | 405, "") => {
                format!("check that {endpoint} is reachable and serves S3 (AWS_ENDPOINT_URL)")
            }
            _ => return None,
        })
    }
}

fn code_in(body: &str) -> Option<&str> {
    let (code, _) = body.split_once("<Code>")?.1.split_once("</Code>")?;
    let is_name = code.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'.');
    (is_name && code.len() <= 64).then_some(code)
}
