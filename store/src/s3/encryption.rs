//! The headers that ask for server-side encryption. Without them, the bucket's default applies.

use crate::bucket::variables::Variables;
use anyhow::{Context, Result, bail};
use base64::prelude::{BASE64_STANDARD, Engine};
use md5::{Digest, Md5};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

const METHOD: &str = "AWS_SERVER_SIDE_ENCRYPTION";
const CUSTOMER_KEY: &str = "AWS_SSE_CUSTOMER_KEY_BASE64";

#[derive(Default)]
pub(super) struct Encryption {
    pub of_puts: HeaderMap,
    pub of_gets: HeaderMap,
}

impl Encryption {
    pub fn new(variables: &Variables) -> Result<Encryption> {
        let mut headers = HeaderMap::new();
        let mut add = |suffix: &str, value: &str| {
            let name = HeaderName::try_from(format!("x-amz-server-side-encryption{suffix}"))?;
            let mut value = HeaderValue::from_str(value).context("AWS_SSE_* must be one line")?;
            value.set_sensitive(true);
            headers.insert(name, value);
            anyhow::Ok(())
        };
        match variables.get(METHOD) {
            None => Ok(Encryption::default()),
            Some(method @ ("AES256" | "aws:kms" | "aws:kms:dsse")) => {
                add("", method)?;
                if let Some(id) = variables.get("AWS_SSE_KMS_KEY_ID") {
                    add("-aws-kms-key-id", id)?;
                }
                if let Some(is_enabled) = variables.flag("AWS_SSE_BUCKET_KEY_ENABLED")? {
                    add("-bucket-key-enabled", &is_enabled.to_string())?;
                }
                Ok(Encryption { of_puts: headers, of_gets: HeaderMap::new() })
            }
            Some("sse-c") => {
                let text = variables.get(CUSTOMER_KEY).unwrap_or_default();
                let key = BASE64_STANDARD.decode(text).ok().filter(|key| !key.is_empty());
                let key =
                    key.with_context(|| format!("set {CUSTOMER_KEY} to the key in Base64"))?;
                add("-customer-algorithm", "AES256")?;
                add("-customer-key", text)?;
                add("-customer-key-md5", &BASE64_STANDARD.encode(Md5::digest(key)))?;
                Ok(Encryption { of_puts: headers.clone(), of_gets: headers })
            }
            Some(_) => bail!("{METHOD} must be AES256, aws:kms, aws:kms:dsse or sse-c"),
        }
    }
}
