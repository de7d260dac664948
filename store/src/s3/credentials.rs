//! Chooses the source of S3 credentials.
//!
//! `object_store` reads no credentials file, and asks the instance metadata service whenever
//! another source is missing or incomplete. So the choice is made here, and it gets the settings of
//! that one source.

use super::endpoint::Endpoint;
use super::profile::Profile;
use crate::bucket::address::{self, warn_if_plain};
use crate::bucket::diagnosis::cause;
use crate::bucket::http::Http;
use crate::bucket::variables::Variables;
use anyhow::{Result, anyhow, bail, ensure};
use object_store::RetryConfig;
use object_store::aws::{
    AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider,
};
use reqwest::Url;
use std::sync::Arc;

const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
/// What `object_store` puts before a relative URI.
const CONTAINER_SERVICE: &str = "http://169.254.170.2";
const INSTANCE_SERVICE: &str = "http://169.254.169.254";

pub(super) struct Credentials {
    provider: Provider,
    /// For errors.
    pub source: String,
}

enum Provider {
    Keys(Arc<AwsCredential>),
    File(Profile),
    Service(AwsCredentialProvider),
}

impl Credentials {
    pub fn choose(
        variables: &Variables,
        endpoint: &Endpoint,
        uses_instance_metadata: bool,
    ) -> Result<Credentials> {
        if let Some((id, secret)) = pair(variables, "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")? {
            let keys = credential(id, secret, variables.get("AWS_SESSION_TOKEN"))?;
            let source = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY".into();
            return Ok(Credentials { provider: Provider::Keys(keys.into()), source });
        }
        if let Some((file, role)) = pair(variables, "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN")?
        {
            let sts = endpoint.sts(variables)?;
            let mut settings = vec![
                (Key::WebIdentityTokenFile, file),
                (Key::RoleArn, role),
                (Key::StsEndpoint, sts.as_str()),
            ];
            settings
                .extend(variables.get("AWS_ROLE_SESSION_NAME").map(|n| (Key::RoleSessionName, n)));
            let source = format!("AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN at {sts}");
            return Credentials::of_service(&sts, &settings, source, variables);
        }
        let profile = Profile::new(variables);
        let skipped = match profile.read() {
            Ok(_) => {
                let source = profile.to_string();
                return Ok(Credentials { provider: Provider::File(profile), source });
            }
            Err(error) if profile.is_named => return Err(error),
            Err(error) => profile.file.exists().then_some(error),
        };
        let role = match Credentials::of_container(variables)? {
            None if uses_instance_metadata => Some(Credentials::of_instance(variables)?),
            role => role,
        };
        match (role, skipped) {
            (Some(role), None) => Ok(role),
            (Some(role), Some(error)) => {
                let why = format!("Credentials come from {}, since {error:#}.", role.source);
                variables.warn("~/.aws/credentials", &why);
                Ok(role)
            }
            (None, skipped) => {
                let missing = "there are no credentials: set AWS_ACCESS_KEY_ID and \
                     AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE. For the role of an EC2 \
                     instance, set remote.log.storage.instance.metadata.enable=true. See \
                     docs/object-store.md";
                let cause = skipped.map(|error| format!("{error:#}. So ")).unwrap_or_default();
                bail!("{cause}{missing}")
            }
        }
    }

    fn of_container(variables: &Variables) -> Result<Option<Credentials>> {
        let source = "the container's credentials endpoint".into();
        if let Some(path) = variables.get(RELATIVE_URI) {
            // Anything else would change the host.
            ensure!(path.starts_with('/'), "{RELATIVE_URI} must begin with a slash");
            let (url, settings) =
                (CONTAINER_SERVICE.parse()?, [(Key::ContainerCredentialsRelativeUri, path)]);
            return Credentials::of_service(&url, &settings, source, variables).map(Some);
        }
        let Some((uri, file)) =
            pair(variables, FULL_URI, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?
        else {
            return Ok(None);
        };
        let url = address::parse(FULL_URI, uri.split('?').next().unwrap_or(uri))?;
        warn_if_plain(FULL_URI, &url, variables);
        let settings =
            [(Key::ContainerCredentialsFullUri, uri), (Key::ContainerAuthorizationTokenFile, file)];
        Credentials::of_service(&url, &settings, source, variables).map(Some)
    }

    fn of_instance(variables: &Variables) -> Result<Credentials> {
        ensure!(
            !variables.flag("AWS_EC2_METADATA_DISABLED")?.unwrap_or_default(),
            "there are no credentials: unset AWS_EC2_METADATA_DISABLED to use the instance's role"
        );
        let names = ["AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_METADATA_ENDPOINT"];
        let (name, url) = variables.first(&names).unwrap_or((names[0], INSTANCE_SERVICE));
        let url = address::parse(name, url)?;
        warn_if_plain(name, &url, variables);
        let falls_back = variables.flag("AWS_IMDSV1_FALLBACK")?.unwrap_or_default().to_string();
        let settings = [
            (Key::MetadataEndpoint, url.as_str().trim_end_matches('/')),
            (Key::ImdsV1Fallback, falls_back.as_str()),
        ];
        Credentials::of_service(&url, &settings, "the instance metadata service".into(), variables)
    }

    fn of_service(
        url: &Url,
        settings: &[(Key, &str)],
        source: String,
        variables: &Variables,
    ) -> Result<Credentials> {
        let builder = AmazonS3Builder::new()
            .with_bucket_name("unused")
            .with_http_connector(Http::for_credentials(url, variables)?)
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() });
        let builder = settings.iter().fold(builder, |all, (key, to)| all.with_config(*key, *to));
        let client = builder.build().map_err(|error| anyhow!("{source}: {}", cause(&error)))?;
        Ok(Credentials { provider: Provider::Service(client.credentials().clone()), source })
    }

    /// The current keys, or why there are none.
    pub async fn get(&self) -> Result<Arc<AwsCredential>, String> {
        match &self.provider {
            Provider::Keys(keys) => Ok(keys.clone()),
            Provider::File(profile) => profile.read().map(Arc::new).map_err(|e| format!("{e:#}")),
            Provider::Service(service) => service.get_credential().await.map_err(|e| cause(&e)),
        }
    }
}

fn pair<'a>(
    variables: &'a Variables,
    first: &str,
    second: &str,
) -> Result<Option<(&'a str, &'a str)>> {
    match (variables.get(first), variables.get(second)) {
        (Some(_), None) => bail!("{first} is set, so set {second} too"),
        (None, Some(_)) => bail!("{second} is set, so set {first} too"),
        (first, second) => Ok(first.zip(second)),
    }
}

pub(super) fn credential(id: &str, secret: &str, token: Option<&str>) -> Result<AwsCredential> {
    let sent = || id.bytes().chain(token.unwrap_or_default().bytes());
    ensure!(
        sent().all(|byte| byte.is_ascii_graphic()),
        "the access key ID and the session token must be ASCII, without spaces or line breaks"
    );
    ensure!(
        !sent().any(|byte| b"\"'".contains(&byte)),
        "the access key ID or the session token has quotes; remove them, also from the secret key"
    );
    Ok(AwsCredential { key_id: id.into(), secret_key: secret.into(), token: token.map(Into::into) })
}
