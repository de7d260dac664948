//! Turns a failed request into a cause and a remedy.
//!
//! A response's body is not shown: S3 repeats the signed request in it, with its session token.

use super::response::Response;
use super::xml::Document;
use object_store::RetryError;
use sordini_core::seam::store::StoreErrorKind;
use std::error::Error;

const MESSAGE_CHARS_MAX: usize = 400;

/// What is known of a failed request.
pub(super) struct Diagnosis {
    pub kind: StoreErrorKind,
    /// S3's name of the error, if it gave one.
    pub code: String,
    pub cause: String,
    problem: Problem,
}

enum Problem {
    /// A response with this status.
    Status(u16),
    Unreachable,
    Corrupted,
    /// The store lacks this feature.
    Lacks(&'static str),
    Local,
}

impl Diagnosis {
    /// A response that is not the expected one.
    pub fn of(response: &Response) -> Diagnosis {
        let (status, document) = (response.status, response.document("Error"));
        let code = document.as_ref().and_then(|error| code(error, "Code")).unwrap_or_default();
        // These messages say which policy or key is at fault, and repeat nothing of the request.
        let is_shown = code == "AccessDenied" || code.starts_with("KMS.");
        let message = document.as_ref().and_then(|error| error.get("Message")).filter(|_| is_shown);
        let cause = match message {
            _ if code.is_empty() && status.is_redirection() => format!("a redirect ({status})"),
            _ if code.is_empty() => format!("the response ({status}) is not one of S3"),
            Some(text) => {
                let text = text.chars().filter(|c| !c.is_control()).take(MESSAGE_CHARS_MAX);
                format!("{code} ({status}): {}", String::from_iter(text).trim_end_matches('.'))
            }
            None => format!("{code} ({status})"),
        };
        let kind = match status.as_u16() {
            408 => StoreErrorKind::Unknown,
            300..=499 | 501 => StoreErrorKind::Refused,
            _ => StoreErrorKind::Unknown,
        };
        Diagnosis { kind, code: code.into(), cause, problem: Problem::Status(status.as_u16()) }
    }

    pub fn of_transport(error: &reqwest::Error) -> Diagnosis {
        let is_unsent = error.is_connect() || error.is_builder();
        let kind = if is_unsent { StoreErrorKind::Refused } else { StoreErrorKind::Unknown };
        Diagnosis::new(Problem::Unreachable, cause(error)).with_kind(kind)
    }

    pub fn unsent(error: &(dyn Error + 'static)) -> Diagnosis {
        let cause = format!("cannot make the request: {}", cause(error));
        Diagnosis::new(Problem::Local, cause).with_kind(StoreErrorKind::Refused)
    }

    pub fn wrong_etag() -> Diagnosis {
        Diagnosis::new(Problem::Corrupted, "the ETag is not the MD5 of the upload".into())
    }

    pub fn wrong_range() -> Diagnosis {
        let cause = "the response does not have the requested range";
        Diagnosis::new(Problem::Lacks("ranged reads"), cause.into())
    }

    pub fn bad_listing(fault: &str) -> Diagnosis {
        let feature = "ListObjectsV2 with sorted keys, prefix and start-after";
        Diagnosis::new(Problem::Lacks(feature), format!("the listing {fault}"))
    }

    fn new(problem: Problem, cause: String) -> Diagnosis {
        Diagnosis { kind: StoreErrorKind::Unknown, code: String::new(), cause, problem }
    }

    pub fn with_kind(self, kind: StoreErrorKind) -> Diagnosis {
        Diagnosis { kind, ..self }
    }

    pub fn is_from_s3(&self) -> bool {
        !self.code.is_empty()
    }

    /// `action` is the permission that the request needs.
    pub fn remedy(&self, action: &str, credentials: &str, endpoint: &str) -> Option<String> {
        let corrupted =
            || format!("check the network, proxies and memory on the way to {endpoint}");
        let no_store =
            || format!("check that {endpoint} is reachable and serves S3 (AWS_ENDPOINT_URL)");
        let status = match self.problem {
            Problem::Status(status) => status,
            Problem::Unreachable if self.cause.contains("certificate") => {
                return Some(format!(
                    "check the certificate of {endpoint}, or name its CA in AWS_CA_BUNDLE"
                ));
            }
            Problem::Unreachable => return Some(no_store()),
            Problem::Corrupted => return Some(corrupted()),
            Problem::Lacks(feature) => return Some(format!("the store must support {feature}")),
            Problem::Local => return None,
        };
        Some(match (status, self.code.as_str()) {
            (_, "NoSuchBucket") => "create the bucket, or correct its name".into(),
            (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "InvalidToken") => {
                format!("correct the credentials from {credentials}")
            }
            (_, "ExpiredToken") => format!("renew the credentials from {credentials}"),
            (_, "RequestTimeTooSkewed") => "correct this machine's clock".into(),
            (_, "BadDigest" | "InvalidDigest" | "XAmzContentSHA256Mismatch") => corrupted(),
            (_, "InvalidObjectState") => {
                "the object is archived: restore it, copy it to a storage \
                class with immediate reads, and remove the rule that has archived it"
                    .into()
            }
            (_, "PermanentRedirect" | "TemporaryRedirect" | "AuthorizationHeaderMalformed")
            | (_, "IllegalLocationConstraintException") => {
                "set AWS_REGION to the bucket's region".into()
            }
            (429, _) | (_, "SlowDown" | "KMS.ThrottlingException") => {
                "the store is throttling requests".into()
            }
            (_, code) if code.starts_with("KMS.") || self.cause.contains("kms:") => format!(
                "check that the KMS key is enabled, and allow kms:GenerateDataKey and kms:Decrypt \
                 on it for the credentials from {credentials}"
            ),
            (300..=399, _) => {
                "none is followed, so check AWS_REGION, AWS_ENDPOINT_URL and any gateway".into()
            }
            (401 | 403, "AccessDenied" | "Unauthorized" | "Forbidden") => {
                format!("allow {action} for the credentials from {credentials}")
            }
            (501, _) => {
                "the store must support ListObjectsV2, ranges, Content-MD5 and If-None-Match".into()
            }
            (500.., _) => format!("check the health of {endpoint}"),
            (_, "") => no_store(),
            _ => return None,
        })
    }
}

/// The innermost cause, or what a credential service has responded.
pub(super) fn cause(error: &(dyn Error + 'static)) -> String {
    let chain = || std::iter::successors(Some(error), |error| (*error).source());
    let response = chain().find_map(|error| error.downcast_ref::<RetryError>());
    let document = response.and_then(|failed| Document::parse(failed.body()?, "ErrorResponse"));
    let code = document.as_ref().and_then(|error| code(error, "Error/Code"));
    match (response.and_then(RetryError::status), code) {
        (Some(status), Some(code)) => format!("{code} ({status})"),
        (Some(status), None) => status.to_string(),
        // The query of a URL may have a web identity token.
        _ => chain().last().unwrap_or(error).to_string().split('?').take(1).collect(),
    }
}

fn code<'a>(error: &'a Document, path: &'a str) -> Option<&'a str> {
    let code = error.get(path)?.trim();
    let is_name = code.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'.');
    (is_name && code.len() <= 64).then_some(code)
}
