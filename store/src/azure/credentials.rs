//! Chooses the source of Azure credentials.
//!
//! `object_store` asks the instance metadata service whenever another source is incomplete. So the
//! choice is made here, and it is told which source to use.

use super::account::Account;
use crate::bucket::address::{parse, parse_confidential, warn_if_plain};
use crate::bucket::diagnosis::cause;
use crate::bucket::http::Http;
use crate::bucket::variables::Variables;
use crate::location::is_key;
use anyhow::{Context, Result, anyhow, ensure};
use object_store::azure::authority_hosts::AZURE_PUBLIC_CLOUD;
use object_store::azure::{
    AzureAccessKey, AzureConfigKey as Key, AzureCredential, AzureCredentialProvider,
    MicrosoftAzureBuilder, split_sas,
};
use object_store::{RetryConfig, StaticCredentialProvider};
use std::sync::Arc;

const INSTANCE_SERVICE: &str = "http://169.254.169.254/metadata/identity/oauth2/token";
const AUTHORITY: &str = "AZURE_AUTHORITY_HOST";
/// How an application proves itself to Entra ID: the variable, and `object_store`'s names for it.
const PROOFS: [(&str, Key, &str); 2] = [
    ("AZURE_CLIENT_SECRET", Key::ClientSecret, "client_secret"),
    ("AZURE_FEDERATED_TOKEN_FILE", Key::FederatedTokenFile, "workload_identity"),
];

pub(super) struct Credentials {
    pub provider: AzureCredentialProvider,
    /// For errors.
    pub source: String,
    pub is_sas: bool,
}

impl Credentials {
    pub fn choose(
        account: &Account<'_>,
        variables: &Variables,
        uses_instance_metadata: bool,
    ) -> Result<Credentials> {
        // The parsers' errors are dropped, since they quote their input.
        if let Some((name, key)) = account.key {
            let key = AzureAccessKey::try_new(key).ok();
            let key = key.with_context(|| format!("the key in {name} must be Base64, unquoted"))?;
            return Ok(Credentials::fixed(name, AzureCredential::AccessKey(key)));
        }
        if let Some((name, sas)) = account.sas {
            let pairs = split_sas(sas).unwrap_or_default();
            ensure!(
                pairs.iter().any(|(field, _)| field == "sig")
                    && pairs.iter().all(|(field, _)| is_key(field)),
                "the SAS in {name} must be a query such as sv=...&sig=..., without a URL or quotes"
            );
            return Ok(Credentials::fixed(name, AzureCredential::SASToken(pairs)));
        }
        for (name, key, kind) in PROOFS {
            if let Some(proof) = variables.get(name) {
                let settings = [(Key::CredentialType, kind), (key, proof)];
                return Credentials::of_application(name, &settings, variables);
            }
        }
        ensure!(
            uses_instance_metadata,
            "there are no credentials: set AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN, \
             AZURE_CLIENT_SECRET or AZURE_FEDERATED_TOKEN_FILE. For a managed identity, set \
             remote.log.storage.instance.metadata.enable=true. See docs/object-store.md"
        );
        Credentials::of_instance(variables)
    }

    fn fixed(source: &str, credential: AzureCredential) -> Credentials {
        let is_sas = matches!(credential, AzureCredential::SASToken(_));
        let provider = Arc::new(StaticCredentialProvider::new(credential));
        Credentials { provider, source: source.into(), is_sas }
    }

    fn of_application(
        name: &str,
        proof: &[(Key, &str)],
        variables: &Variables,
    ) -> Result<Credentials> {
        let required = |other: &str| {
            variables.get(other).with_context(|| format!("{name} is set, so set {other} too"))
        };
        let (client, tenant) = (required("AZURE_CLIENT_ID")?, required("AZURE_TENANT_ID")?);
        ensure!(is_key(tenant), "AZURE_TENANT_ID must be the tenant's ID or domain");
        let url =
            parse_confidential(AUTHORITY, variables.get(AUTHORITY).unwrap_or(AZURE_PUBLIC_CLOUD))?;
        let host = url.as_str().trim_end_matches('/');
        let identity =
            [(Key::ClientId, client), (Key::AuthorityId, tenant), (Key::AuthorityHost, host)];
        let source = format!("AZURE_CLIENT_ID and {name} at {host}");
        let http = Http::for_credentials(&url, variables)?;
        Credentials::of_service(http, &[proof, &identity].concat(), source)
    }

    fn of_instance(variables: &Variables) -> Result<Credentials> {
        let names = ["AZURE_MSI_ENDPOINT", "IDENTITY_ENDPOINT"];
        let (name, url) = variables.first(&names).unwrap_or((names[0], INSTANCE_SERVICE));
        let url = parse(name, url)?;
        warn_if_plain(name, &url, variables);
        let mut settings =
            vec![(Key::CredentialType, "managed_identity"), (Key::MsiEndpoint, url.as_str())];
        settings.extend(variables.get("AZURE_CLIENT_ID").map(|id| (Key::ClientId, id)));
        let http = Http::direct(&url, variables)?;
        Credentials::of_service(http, &settings, "the instance metadata service".into())
    }

    fn of_service(http: Http, settings: &[(Key, &str)], source: String) -> Result<Credentials> {
        let builder = MicrosoftAzureBuilder::new()
            .with_account("unused")
            .with_container_name("unused")
            .with_http_connector(http)
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() });
        let builder = settings.iter().fold(builder, |all, (key, to)| all.with_config(*key, *to));
        let client = builder.build().map_err(|error| anyhow!("{source}: {}", cause(&error)))?;
        Ok(Credentials { provider: client.credentials().clone(), source, is_sas: false })
    }
}
