//! Turns a failed request into a cause and a remedy.
//!
//! A response's body is not shown: S3 repeats the signed request in it, with its session token.

use super::dialect::{Dialect, Operation};
use super::response::Response;
use super::xml::Document;
use object_store::RetryError;
use reqwest::StatusCode;
use serde_json::Value;
use sordini_core::seam::store::StoreErrorKind;
use std::error::Error;

pub(crate) const NO_TOKEN: &str = "the response has no valid token";
const MESSAGE_CHARS_MAX: usize = 400;

/// What is known of a failed request.
pub(crate) struct Diagnosis {
    pub kind: StoreErrorKind,
    /// The store's name of the error, if it gave one.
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
    NoCredentials,
    Local,
}

impl Diagnosis {
    /// A response that is not the expected one.
    pub fn of(response: &Response) -> Diagnosis {
        let (status, document) = (response.status, response.document("Error"));
        let code = document.as_ref().and_then(|error| code(error.get("Code")?)).unwrap_or_default();
        // These messages say which policy or key is at fault, and repeat nothing of the request.
        let is_shown = code == "AccessDenied" || code.starts_with("KMS.");
        let message = document.as_ref().and_then(|error| error.get("Message")).filter(|_| is_shown);
        let cause = match message {
            _ if code.is_empty() && status.is_redirection() => format!("a redirect ({status})"),
            _ if code.is_empty() => {
                format!("the response ({status}) is not one of {}", response.service.name)
            }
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

    pub fn no_credentials(source: &str, cause: &str) -> Diagnosis {
        let cause = format!("cannot get credentials from {source}: {cause}");
        Diagnosis::new(Problem::NoCredentials, cause).with_kind(StoreErrorKind::Refused)
    }

    pub fn wrong_checksum(header: &str) -> Diagnosis {
        Diagnosis::new(Problem::Corrupted, format!("the {header} is not the MD5 of the upload"))
    }

    pub fn wrong_range() -> Diagnosis {
        let cause = "the response does not have the requested range";
        Diagnosis::new(Problem::Lacks("ranged reads"), cause.into())
    }

    pub fn bad_listing(fault: &str, feature: &'static str) -> Diagnosis {
        Diagnosis::new(Problem::Lacks(feature), format!("the listing {fault}"))
    }

    fn new(problem: Problem, cause: String) -> Diagnosis {
        Diagnosis { kind: StoreErrorKind::Unknown, code: String::new(), cause, problem }
    }

    pub fn with_kind(self, kind: StoreErrorKind) -> Diagnosis {
        Diagnosis { kind, ..self }
    }

    pub fn remedy(&self, dialect: &dyn Dialect, operation: Operation) -> Option<String> {
        let (service, endpoint) = (dialect.service(), dialect.url());
        let (name, variable) = (service.name, service.endpoint_variable);
        let corrupted =
            || format!("check the network, proxies and memory on the way to {endpoint}");
        let no_store =
            || format!("check that {endpoint} is reachable and serves {name} ({variable})");
        let status = match self.problem {
            Problem::Status(status) => status,
            Problem::Unreachable if self.cause.contains("certificate") => {
                let bundle = service.variable("CA_BUNDLE");
                return Some(format!(
                    "check the certificate of {endpoint}, or name its CA in {bundle}"
                ));
            }
            Problem::Unreachable => return Some(no_store()),
            Problem::Corrupted => return Some(corrupted()),
            Problem::Lacks(feature) => return Some(format!("the store must support {feature}")),
            Problem::NoCredentials => {
                return Some("check that this source is available and knows the identity".into());
            }
            Problem::Local => return None,
        };
        if let Some(remedy) = dialect.remedy(status, self, operation) {
            return Some(remedy);
        }
        Some(match (status, self.code.as_str()) {
            (_, "NoSuchBucket") => "create the bucket, or correct its name".into(),
            (_, "RequestTimeTooSkewed") => "correct this machine's clock".into(),
            (_, "BadDigest" | "InvalidDigest" | "XAmzContentSHA256Mismatch" | "Md5Mismatch") => {
                corrupted()
            }
            (429, _) | (_, "SlowDown" | "KMS.ThrottlingException" | "ServerBusy") => {
                "the store is throttling requests".into()
            }
            (300..=399, _) => format!("none is followed, so check {variable} and any gateway"),
            (500.., _) => format!("check the health of {endpoint}"),
            (_, "") => no_store(),
            _ => return None,
        })
    }
}

/// The innermost cause, or what a credential service has responded.
pub(crate) fn cause(error: &(dyn Error + 'static)) -> String {
    let chain = || std::iter::successors(Some(error), |error| (*error).source());
    let response = chain().find_map(|error| error.downcast_ref::<RetryError>());
    match response.and_then(|failed| Some((failed.status()?, failed.body()))) {
        Some((status, body)) => rejection(status, body.unwrap_or_default()),
        // The parser's message may quote a token.
        _ if chain().any(|error| error.is::<serde_json::Error>()) => NO_TOKEN.into(),
        // The query of a URL may have a web identity token.
        _ => chain().last().unwrap_or(error).to_string().split('?').take(1).collect(),
    }
}

/// The error codes in a response of STS or of an OAuth service. Its prose may quote a secret.
pub(crate) fn rejection(status: StatusCode, body: &str) -> String {
    let xml = Document::parse(body, "ErrorResponse");
    let json: Value = serde_json::from_str(body).unwrap_or_default();
    let of_oauth = json["error"].as_str().or(json["error"]["status"].as_str());
    let name = xml.as_ref().and_then(|error| error.get("Error/Code")).or(of_oauth);
    match (name.and_then(code), json["error_codes"][0].as_u64()) {
        (Some(name), Some(number)) => format!("{name}, AADSTS{number} ({status})"),
        (Some(name), None) => format!("{name} ({status})"),
        (None, _) => status.to_string(),
    }
}

fn code(text: &str) -> Option<&str> {
    let code = text.trim();
    let is_name = code.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._".contains(&byte));
    (is_name && code.len() <= 64).then_some(code)
}
