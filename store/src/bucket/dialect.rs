//! What differs between S3, Azure Blob Storage and Google Cloud Storage.

use super::Bucket;
use super::diagnosis::Diagnosis;
use super::listing::{self, Page};
use super::response::Response;
use super::variables::Variables;
use object_store::client::HttpRequest;
use reqwest::header::HeaderMap;
use std::pin::Pin;

pub(crate) type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, Diagnosis>> + Send + 'a>>;
type Open =
    fn(bucket: &str, &Variables, uses_instance_metadata: bool) -> anyhow::Result<Box<dyn Dialect>>;

/// The constants of a service.
#[derive(Debug)]
pub(crate) struct Service {
    pub name: &'static str,
    pub variable_prefix: &'static str,
    pub endpoint_variable: &'static str,
    /// The only error code that proves an object absent.
    pub not_found: &'static str,
    /// Whether other clients of the service obey a variable.
    pub is_setting: fn(&str) -> bool,
    /// Whether a response header shows that the service has responded, and not a proxy.
    pub is_own_header: fn(&str) -> bool,
    /// Validates the settings, and sends no request.
    pub open: Open,
}

impl Service {
    /// The full name of a variable that every service has, such as `CA_BUNDLE`.
    pub fn variable(&self, suffix: &str) -> String {
        format!("{}{suffix}", self.variable_prefix)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Put,
    Create,
    Get,
    List,
    Delete,
}

/// A service, configured for one bucket.
pub(crate) trait Dialect: Send + Sync {
    fn service(&self) -> &'static Service;

    /// The bucket's URL, without credentials or a final slash.
    fn url(&self) -> &str;

    /// Where the credentials come from, for messages.
    fn credential_source(&self) -> &str;

    /// Whether `authorize` needs the SHA-256 of an upload.
    fn signs_bodies(&self) -> bool {
        false
    }

    /// The service's own request headers.
    fn headers(&self, operation: Operation) -> HeaderMap;

    /// Adds the credentials to a complete request, and renews them if necessary.
    fn authorize<'a>(
        &'a self,
        request: &'a mut HttpRequest,
        sha256: Option<&'a [u8]>,
    ) -> Pending<'a, ()>;

    /// Checks that the headers of a successful PUT confirm the body with this MD5.
    fn stored(&self, response: &Response, md5: &[u8]) -> Result<(), Diagnosis>;

    /// Whether a conditional PUT has failed because the key has an object.
    fn already_exists(&self, response: &Response, code: &str) -> bool;

    /// Whether a DELETE has succeeded.
    fn is_deleted(&self, response: &Response) -> bool;

    /// The first keys above `after`. All keys here include the store's prefix.
    fn list<'a>(
        &'a self,
        bucket: &'a Bucket,
        prefix: &'a str,
        after: Option<&'a str>,
    ) -> Pending<'a, Page> {
        Box::pin(listing::list(bucket, prefix, after))
    }

    /// The remedy for an error response, unless it is the same for all services.
    fn remedy(&self, status: u16, found: &Diagnosis, operation: Operation) -> Option<String>;
}
