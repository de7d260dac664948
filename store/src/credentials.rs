//! Chooses the source of S3 credentials.
//!
//! `object_store` reads no credentials file, and asks the instance metadata service whenever
//! another source is missing or incomplete. So the choice is made here.

use crate::variables::Variables;
use anyhow::{Context, Result, bail, ensure};
use object_store::aws::{AmazonS3Builder, AwsCredential};
use object_store::{CredentialProvider, StaticCredentialProvider};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;

/// Completes a builder that has all variables. Also returns the name of the source, for errors.
pub(crate) fn choose(
    builder: AmazonS3Builder,
    variables: &Variables,
    uses_instance_metadata: bool,
) -> Result<(AmazonS3Builder, String)> {
    let pair = |first, second| match (variables.get(first), variables.get(second)) {
        (Some(_), None) => bail!("{first} is set, so set {second} too"),
        (None, Some(_)) => bail!("{second} is set, so set {first} too"),
        (first, second) => Ok(first.zip(second)),
    };
    if let Some((id, secret)) = pair("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")? {
        let keys = credential(id, secret, variables.get("AWS_SESSION_TOKEN"))?;
        let builder = builder.with_credentials(Arc::new(StaticCredentialProvider::new(keys)));
        return Ok((builder, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY".into()));
    }
    if pair("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN")?.is_some() {
        return Ok((builder, "AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN".into()));
    }
    if let Some(profile) = Profile::find(variables)? {
        let source = format!("the profile [{}] in {}", profile.name, profile.file.display());
        return Ok((builder.with_credentials(Arc::new(profile)), source));
    }
    if variables.get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").is_some()
        || pair("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?
            .is_some()
    {
        return Ok((builder, "the container's credentials endpoint".into()));
    }
    ensure!(
        uses_instance_metadata,
        "there are no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
         AWS_SHARED_CREDENTIALS_FILE. For the role of an EC2 instance, set \
         remote.log.storage.instance.metadata.enable=true. See docs/object-store.md"
    );
    ensure!(
        !variables.is_true("AWS_EC2_METADATA_DISABLED"),
        "there are no credentials: unset AWS_EC2_METADATA_DISABLED to use the instance's role"
    );
    let builder = match variables.get("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        Some(endpoint) => builder.with_metadata_endpoint(endpoint.trim_end_matches('/')),
        None => builder,
    };
    Ok((builder, "the instance metadata service".into()))
}

fn credential(id: &str, secret: &str, token: Option<&str>) -> Result<AwsCredential> {
    ensure!(
        id.bytes().chain(token.unwrap_or_default().bytes()).all(|byte| byte.is_ascii_graphic()),
        "the access key ID and the session token must be ASCII, without spaces or line breaks"
    );
    Ok(AwsCredential { key_id: id.into(), secret_key: secret.into(), token: token.map(Into::into) })
}

/// A section of a shared credentials file. It is read for each request, so keys can be rotated.
#[derive(Debug)]
struct Profile {
    file: PathBuf,
    name: String,
}

impl Profile {
    /// The profile that the variables name, or else the default one if it has keys.
    fn find(variables: &Variables) -> Result<Option<Profile>> {
        let (file, name) =
            (variables.get("AWS_SHARED_CREDENTIALS_FILE"), variables.get("AWS_PROFILE"));
        let home = Path::new(variables.get("HOME").unwrap_or("/"));
        let profile = Profile {
            file: file.map_or_else(|| home.join(".aws/credentials"), PathBuf::from),
            name: name.unwrap_or("default").into(),
        };
        match profile.read() {
            Err(_) if file.or(name).is_none() => Ok(None),
            read => read.map(|_| Some(profile)),
        }
    }

    fn read(&self) -> Result<AwsCredential> {
        let (file, name) = (self.file.display(), &self.name);
        let text = std::fs::read_to_string(&self.file)
            .with_context(|| format!("cannot read the credentials file {file}"))?;
        let (mut is_inside, mut keys) = (false, BTreeMap::new());
        for line in text.lines().map(str::trim) {
            if let Some((section, _)) = line.strip_prefix('[').and_then(|l| l.split_once(']')) {
                is_inside = section.trim() == name;
            } else if let Some((key, value)) = line.split_once('=').filter(|_| is_inside) {
                keys.insert(key.trim().to_ascii_lowercase(), value.trim());
            }
        }
        let get = |key: &str| keys.get(key).copied().filter(|value| !value.is_empty());
        ensure!(
            get("role_arn").is_none(),
            "[{name}] in {file} assumes a role, which is not supported; use keys or a web identity"
        );
        let Some((id, secret)) = get("aws_access_key_id").zip(get("aws_secret_access_key")) else {
            bail!(
                "{file} has no [{name}] with aws_access_key_id and aws_secret_access_key; add \
                 them, or correct AWS_PROFILE"
            );
        };
        credential(id, secret, get("aws_session_token"))
    }
}

impl CredentialProvider for Profile {
    type Credential = AwsCredential;

    fn get_credential<'a: 'b, 'b>(
        &'a self,
    ) -> Pin<Box<dyn Future<Output = object_store::Result<Arc<AwsCredential>>> + Send + 'b>>
    where
        Self: 'b,
    {
        let wrap = |error: anyhow::Error| object_store::Error::Generic {
            store: "S3",
            source: error.into(),
        };
        Box::pin(std::future::ready(self.read().map(Arc::new).map_err(wrap)))
    }
}
