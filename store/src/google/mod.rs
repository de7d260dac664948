//! The dialect of Google Cloud Storage's XML API, which reads and lists as S3 does.

mod credentials;
mod token;

use crate::bucket::address::parse_endpoint;
use crate::bucket::diagnosis::Diagnosis;
use crate::bucket::dialect::{Dialect, Operation, Pending, Service};
use crate::bucket::response::Response;
use crate::bucket::variables::Variables;
use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use object_store::client::HttpRequest;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use token::Tokens;

const ENDPOINT: &str = "GOOGLE_STORAGE_ENDPOINT";
/// How the names of other clients' settings begin, after `GOOGLE_`.
const SETTINGS: [&str; 7] = [
    "APPLICATION_",
    "SERVICE_ACCOUNT",
    "STORAGE_",
    "BEARER_",
    "SKIP_",
    "IMPERSONATE_",
    "ENCRYPTION_",
];

pub(crate) static SERVICE: Service = Service {
    name: "Google Cloud Storage",
    variable_prefix: "GOOGLE_",
    endpoint_variable: ENDPOINT,
    not_found: "NoSuchKey",
    is_setting: |name| {
        SETTINGS.iter().any(|start| name.trim_start_matches("GOOGLE_").starts_with(start))
    },
    is_own_header: |name| name.starts_with("x-goog-") || name == "x-guploader-uploadid",
    open: Google::open,
};

struct Google {
    url: String,
    tokens: Tokens,
    credential_source: String,
}

impl Google {
    fn open(
        bucket: &str,
        variables: &Variables,
        uses_instance_metadata: bool,
    ) -> Result<Box<dyn Dialect>> {
        let given = variables.first(&[ENDPOINT, "GOOGLE_BASE_URL"]);
        // Records that are meant for an emulator must not go to Google.
        ensure!(
            given.is_some() || variables.get("STORAGE_EMULATOR_HOST").is_none(),
            "STORAGE_EMULATOR_HOST is not supported; name a server with the XML API in {ENDPOINT}"
        );
        let (name, server) = given.unwrap_or((ENDPOINT, "https://storage.googleapis.com"));
        let server = parse_endpoint(name, server, variables)?;
        let url = format!("{}/{bucket}", server.as_str().trim_end_matches('/'));
        let (issuer, credential_source) = credentials::choose(variables, uses_instance_metadata)?;
        Ok(Box::new(Google { url, tokens: Tokens::new(issuer), credential_source }))
    }
}

impl Dialect for Google {
    fn service(&self) -> &'static Service {
        &SERVICE
    }

    fn url(&self) -> &str {
        &self.url
    }

    fn credential_source(&self) -> &str {
        &self.credential_source
    }

    fn headers(&self, operation: Operation) -> HeaderMap {
        let mut headers = HeaderMap::new();
        // If-None-Match applies only to reads here.
        if operation == Operation::Create {
            headers.insert("x-goog-if-generation-match", HeaderValue::from_static("0"));
        }
        headers
    }

    fn authorize<'a>(
        &'a self,
        request: &'a mut HttpRequest,
        _: Option<&'a [u8]>,
    ) -> Pending<'a, ()> {
        Box::pin(async move {
            let bearer = self.tokens.bearer().await.map_err(|error| {
                Diagnosis::no_credentials(&self.credential_source, &format!("{error:#}"))
            })?;
            request.headers_mut().insert(AUTHORIZATION, bearer);
            Ok(())
        })
    }

    fn stored(&self, response: &Response, md5: &[u8]) -> Result<(), Diagnosis> {
        let headers = response.headers.get_all("x-goog-hash").into_iter();
        let mut hashes = headers.flat_map(|value| value.to_str().unwrap_or_default().split(','));
        match hashes.find_map(|hash| hash.trim().strip_prefix("md5=")) {
            Some(computed) if computed == BASE64_STANDARD.encode(md5) => Ok(()),
            Some(_) => Err(Diagnosis::wrong_checksum("x-goog-hash")),
            // A customer's key also encrypts the hashes. The service has checked Content-MD5.
            None if response.header("x-goog-generation").is_some() => Ok(()),
            None => Err(Diagnosis::of(response)),
        }
    }

    fn already_exists(&self, response: &Response, code: &str) -> bool {
        response.status == 412 && code == "PreconditionFailed"
    }

    fn is_deleted(&self, response: &Response) -> bool {
        response.status == 204
    }

    fn remedy(&self, status: u16, found: &Diagnosis, operation: Operation) -> Option<String> {
        let source = &self.credential_source;
        let role = match operation {
            Operation::Get | Operation::List => "objectViewer",
            Operation::Put | Operation::Create | Operation::Delete => "objectUser",
        };
        Some(match (status, found.code.as_str()) {
            (_, "") => return None,
            (401, _) | (_, "InvalidSecurity" | "InvalidToken" | "ExpiredToken") => {
                format!("correct the credentials from {source}, and check this machine's clock")
            }
            (_, "AccessDenied") => format!(
                "grant roles/storage.{role} on the bucket to the identity from {source}; on a VM, \
                 check its access scopes too"
            ),
            (_, "InvalidBucketName") => "correct the bucket's name".into(),
            (_, "UserProjectMissing") => "turn off Requester Pays on the bucket".into(),
            (_, "AccountProblem" | "UserProjectAccountProblem") => {
                "check the project's billing account".into()
            }
            (_, "RetentionPolicyNotMet" | "ObjectUnderActiveHold") => {
                "use a bucket without a retention policy or holds".into()
            }
            (_, code) if code.starts_with("CloudKms") => {
                "enable the bucket's KMS key, and let Cloud Storage's service agent use it".into()
            }
            _ => return None,
        })
    }
}
