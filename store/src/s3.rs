//! A prefix in an S3 bucket.

use crate::diagnosis::Diagnosis;
use crate::variables::Variables;
use crate::{credentials, failure};
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{Certificate, ClientOptions, ObjectStore, ObjectStoreExt, PutMode, RetryConfig};
use sordini_core::seam::store::{
    LIST_KEYS_MAX, StoreErrorKind, StoreOk, StoreRequest, StoreResult,
};

pub(crate) struct Bucket {
    client: AmazonS3,
    name: String,
    prefix: String,
    /// For errors, as is the source of the credentials.
    endpoint: String,
    credentials: String,
}

impl Bucket {
    pub fn open(
        name: &str,
        prefix: &str,
        variables: &Variables,
        uses_instance_metadata: bool,
    ) -> Result<Bucket> {
        // reqwest uses the process's provider. One that the application has installed stays.
        #[allow(deprecated)] // ring has no post-quantum algorithms
        let _ = rustls::crypto::ring::default_provider().install_default();
        let endpoint = endpoint(variables)?;
        let is_plain = endpoint.is_some_and(|url| url.starts_with("http://"));
        ensure!(
            !is_plain || variables.is_true("AWS_ALLOW_HTTP"),
            "the endpoint is not encrypted: use https://, or set AWS_ALLOW_HTTP=true"
        );
        let mut builder = AmazonS3Builder::new()
            .with_client_options(client_options(variables, is_plain)?)
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() })
            .with_disable_bulk_delete(true)
            // TLS protects the body already, and SHA-256 would be most of an upload's CPU time.
            .with_unsigned_payload(!is_plain);
        for (name, value) in variables.of_aws() {
            if let Ok(key) = name.to_ascii_lowercase().parse() {
                builder = builder.with_config(key, value);
            }
        }
        let (builder, credentials) =
            credentials::choose(builder, variables, uses_instance_metadata)?;
        let client = builder.with_bucket_name(name).build().map_err(|error| {
            anyhow::anyhow!("{}; check the AWS_* variables", Diagnosis::of(&error).cause)
        })?;
        let endpoint = endpoint.unwrap_or("the endpoint of AWS_REGION").into();
        Ok(Bucket { client, name: name.into(), prefix: prefix.into(), endpoint, credentials })
    }

    pub async fn execute(&self, request: StoreRequest) -> StoreResult {
        // Apart from the request, so that a provider's status is not taken for the store's.
        if let Err(error) = self.client.credentials().get_credential().await {
            let cause = Diagnosis::of(&error).cause;
            let why = format!("cannot get credentials from {}: {cause}", self.credentials);
            return Err(failure(StoreErrorKind::Refused, why));
        }
        let (action, key, result) = match &request {
            StoreRequest::Put { key, body } => {
                ("s3:PutObject", key, self.put(key, body, PutMode::Overwrite).await)
            }
            StoreRequest::Create { key, body } => {
                ("s3:PutObject", key, self.put(key, body, PutMode::Create).await)
            }
            StoreRequest::Get { key, at, len } => {
                // Servers parse the range as signed numbers.
                let range = *at..at.saturating_add(*len).min(i64::MAX as u64);
                let bytes = self.client.get_range(&self.path(key), range).await;
                ("s3:GetObject", key, bytes.map(StoreOk::Bytes))
            }
            StoreRequest::List { prefix, after } => {
                ("s3:ListBucket", prefix, self.list(prefix, after.as_deref()).await)
            }
            StoreRequest::Delete { key } => ("s3:DeleteObject", key, self.delete(key).await),
        };
        result.map_err(|error| {
            let (found, Bucket { name, prefix, .. }) = (Diagnosis::of(&error), self);
            let remedy = found.remedy(action, &self.credentials, &self.endpoint);
            let remedy = remedy.map(|text| format!("; {text}")).unwrap_or_default();
            failure(found.kind(), format!("s3://{name}/{prefix}{key}: {}{remedy}", found.cause))
        })
    }

    fn path(&self, key: &str) -> Path {
        format!("{}{key}", self.prefix).into()
    }

    async fn put(&self, key: &str, body: &[Bytes], mode: PutMode) -> object_store::Result<StoreOk> {
        self.client.put_opts(&self.path(key), body.iter().cloned().collect(), mode.into()).await?;
        Ok(StoreOk::Done)
    }

    async fn delete(&self, key: &str) -> object_store::Result<StoreOk> {
        match self.client.delete(&self.path(key)).await {
            Err(error) if !Diagnosis::of(&error).is_missing_object() => Err(error),
            _ => Ok(StoreOk::Done),
        }
    }

    async fn list(&self, prefix: &str, after: Option<&str>) -> object_store::Result<StoreOk> {
        let within = format!("{}{prefix}", self.prefix);
        let mut options = PaginatedListOptions {
            offset: after.filter(|key| *key > prefix).map(|key| format!("{}{key}", self.prefix)),
            max_keys: Some(LIST_KEYS_MAX),
            ..PaginatedListOptions::default()
        };
        // A page may be empty although more follow.
        loop {
            let page = self.client.list_paginated(Some(&within), options.clone()).await?;
            let mut keys: Vec<String> = (page.result.objects.iter())
                .filter_map(|object| object.location.as_ref().strip_prefix(&self.prefix))
                .filter(|key| key.starts_with(prefix) && Some(*key) > after)
                .map(String::from)
                .collect();
            keys.sort();
            options.page_token = page.page_token.filter(|token| !token.is_empty());
            let has_more = options.page_token.is_some();
            if !has_more || !keys.is_empty() {
                return Ok(StoreOk::Keys { keys, has_more });
            }
        }
    }
}

fn endpoint(variables: &Variables) -> Result<Option<&str>> {
    for name in ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"] {
        let Some(url) = variables.get(name) else { continue };
        let is_http = url.starts_with("https://") || url.starts_with("http://");
        ensure!(
            is_http && !url.contains(['@', '?', ' ']) && reqwest::Url::parse(url).is_ok(),
            "{name} must be https://HOST[:PORT], without credentials"
        );
        return Ok(Some(url));
    }
    Ok(None)
}

fn client_options(variables: &Variables, is_plain: bool) -> Result<ClientOptions> {
    // Each request brings its own timeout.
    let options = ClientOptions::new().with_timeout_disabled();
    let Some(file) = variables.get("AWS_CA_BUNDLE") else {
        // Loading the system's CAs fails where there are none.
        let needs_none = is_plain && variables.get("AWS_ACCESS_KEY_ID").is_some();
        return Ok(options.with_no_system_certificates(needs_none));
    };
    let pem = std::fs::read(file).with_context(|| format!("cannot read AWS_CA_BUNDLE, {file}"))?;
    let authorities = Certificate::from_pem_bundle(&pem).unwrap_or_default();
    ensure!(!authorities.is_empty(), "AWS_CA_BUNDLE, {file}, must have certificates in PEM format");
    let options = options.with_no_system_certificates(true);
    Ok(authorities.into_iter().fold(options, ClientOptions::with_root_certificate))
}
