//! The dialect of S3 and of compatible servers.

mod credentials;
mod encryption;
mod endpoint;
mod profile;

use crate::bucket::diagnosis::Diagnosis;
use crate::bucket::dialect::{Dialect, Operation, Pending, Service};
use crate::bucket::response::Response;
use crate::bucket::variables::Variables;
use anyhow::{Result, ensure};
use credentials::Credentials;
use encryption::Encryption;
use endpoint::Endpoint;
use object_store::aws::{AmazonS3ConfigKey, AwsAuthorizer};
use object_store::client::HttpRequest;
use reqwest::header::{HeaderMap, HeaderValue, IF_NONE_MATCH};

pub(crate) static SERVICE: Service = Service {
    name: "S3",
    variable_prefix: "AWS_",
    endpoint_variable: "AWS_ENDPOINT_URL",
    not_found: "NoSuchKey",
    is_setting: |name| name.to_lowercase().parse::<AmazonS3ConfigKey>().is_ok(),
    // CloudFront adds `x-amz-cf-*` to its own pages too.
    is_own_header: |name| {
        name.starts_with("x-amz-") && !name.starts_with("x-amz-cf-") || name.starts_with("x-goog-")
    },
    open: S3::open,
};

struct S3 {
    endpoint: Endpoint,
    credentials: Credentials,
    encryption: Encryption,
    signs_requests: bool,
    signs_bodies: bool,
    is_requester_paying: bool,
}

impl S3 {
    fn open(
        name: &str,
        variables: &Variables,
        uses_instance_metadata: bool,
    ) -> Result<Box<dyn Dialect>> {
        ensure!(
            !variables.flag("AWS_S3_EXPRESS")?.unwrap_or_default(),
            "AWS_S3_EXPRESS: a directory bucket does not list its keys in order; unset it, and use \
             a general purpose bucket"
        );
        let signs_requests = !variables.flag("AWS_SKIP_SIGNATURE")?.unwrap_or_default();
        if !signs_requests {
            variables.warn("AWS_SKIP_SIGNATURE", "Requests to the object store are anonymous.");
        }
        let endpoint = Endpoint::new(name, variables)?;
        let has_tls = endpoint.address.scheme() == "https";
        let payer = "AWS_REQUEST_PAYER";
        Ok(Box::new(S3 {
            credentials: Credentials::choose(variables, &endpoint, uses_instance_metadata)?,
            encryption: Encryption::new(variables)?,
            signs_requests,
            // TLS and Content-MD5 protect the body already.
            signs_bodies: !variables.flag("AWS_UNSIGNED_PAYLOAD")?.unwrap_or(has_tls),
            is_requester_paying: variables
                .get(payer)
                .is_some_and(|value| value.eq_ignore_ascii_case("requester"))
                || variables.flag(payer)?.unwrap_or_default(),
            endpoint,
        }))
    }
}

impl Dialect for S3 {
    fn service(&self) -> &'static Service {
        &SERVICE
    }

    fn url(&self) -> &str {
        &self.endpoint.url
    }

    fn credential_source(&self) -> &str {
        &self.credentials.source
    }

    fn signs_bodies(&self) -> bool {
        self.signs_bodies
    }

    fn headers(&self, operation: Operation) -> HeaderMap {
        let mut headers = match operation {
            Operation::Put | Operation::Create => self.encryption.of_puts.clone(),
            Operation::Get => self.encryption.of_gets.clone(),
            Operation::List | Operation::Delete => HeaderMap::new(),
        };
        if operation == Operation::Create {
            headers.insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
        }
        headers
    }

    fn authorize<'a>(
        &'a self,
        request: &'a mut HttpRequest,
        sha256: Option<&'a [u8]>,
    ) -> Pending<'a, ()> {
        Box::pin(async move {
            let keys = self.credentials.get().await;
            let keys =
                keys.map_err(|why| Diagnosis::no_credentials(&self.credentials.source, &why))?;
            if !self.signs_requests {
                return Ok(());
            }
            AwsAuthorizer::new(&keys, "s3", &self.endpoint.region)
                .with_sign_payload(self.signs_bodies)
                .with_request_payer(self.is_requester_paying)
                .try_authorize(request, sha256)
                .map_err(|error| Diagnosis::unsent(&error))
        })
    }

    fn stored(&self, response: &Response, md5: &[u8]) -> Result<(), Diagnosis> {
        let etag = response.etag().ok_or_else(|| Diagnosis::of(response))?;
        let is_encrypted = response.headers.keys().any(|name| name.as_str().contains("encryption"));
        // The ETag of an encrypted object looks like an MD5, but is none.
        let is_md5 = etag.len() == 32 && etag.bytes().all(|byte| byte.is_ascii_hexdigit());
        if response.has_md5(md5) || response.has_store_header() && (is_encrypted || !is_md5) {
            return Ok(());
        }
        Err(if is_md5 { Diagnosis::wrong_checksum("ETag") } else { Diagnosis::of(response) })
    }

    fn already_exists(&self, response: &Response, code: &str) -> bool {
        // Not 409: the other write of such a conflict may still fail.
        matches!(response.status.as_u16(), 304 | 412)
            && (!code.is_empty() || response.has_store_header())
    }

    fn is_deleted(&self, response: &Response) -> bool {
        response.status == 204
            || response.status == 200 && response.is_blank() && response.has_store_header()
    }

    fn remedy(&self, status: u16, found: &Diagnosis, operation: Operation) -> Option<String> {
        let credentials = &self.credentials.source;
        let action = match operation {
            Operation::Put | Operation::Create => "s3:PutObject",
            Operation::Get => "s3:GetObject",
            Operation::List => "s3:ListBucket",
            Operation::Delete => "s3:DeleteObject",
        };
        Some(match (status, found.code.as_str()) {
            (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "InvalidToken") => {
                format!("correct the credentials from {credentials}")
            }
            (_, "ExpiredToken") => format!("renew the credentials from {credentials}"),
            (_, "InvalidObjectState") => {
                "the object is archived: restore it, copy it to a storage \
                class with immediate reads, and remove the rule that has archived it"
                    .into()
            }
            (_, "PermanentRedirect" | "TemporaryRedirect" | "AuthorizationHeaderMalformed")
            | (_, "IllegalLocationConstraintException") => {
                "set AWS_REGION to the bucket's region".into()
            }
            (429, _) | (_, "KMS.ThrottlingException") => return None,
            (_, code) if code.starts_with("KMS.") || found.cause.contains("kms:") => format!(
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
            _ => return None,
        })
    }
}
