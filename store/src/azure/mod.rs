//! The dialect of Azure Blob Storage. Each object is a block blob, written in one request.

mod account;
mod credentials;
mod listing;

use crate::bucket::Bucket;
use crate::bucket::diagnosis::{Diagnosis, cause};
use crate::bucket::dialect::{Dialect, Operation, Pending, Service};
use crate::bucket::listing::Page;
use crate::bucket::response::Response;
use crate::bucket::variables::Variables;
use account::Account;
use anyhow::Result;
use base64::prelude::{BASE64_STANDARD, Engine};
use credentials::Credentials;
use listing::Lister;
use object_store::azure::{AzureAuthorizer, AzureConfigKey};
use object_store::client::HttpRequest;
use reqwest::header::{HeaderMap, HeaderValue, IF_NONE_MATCH};

pub(crate) static SERVICE: Service = Service {
    name: "Azure Blob Storage",
    variable_prefix: "AZURE_",
    endpoint_variable: account::ENDPOINT,
    not_found: "BlobNotFound",
    is_setting: |name| {
        name.to_lowercase().parse::<AzureConfigKey>().is_ok()
            || name.starts_with("AZURE_STORAGE_")
            || name.starts_with("AZURE_CLIENT_")
    },
    is_own_header: |name| name == "x-ms-request-id",
    open: Azure::open,
};

struct Azure {
    account: String,
    url: String,
    credentials: Credentials,
    lister: Lister,
}

impl Azure {
    fn open(
        container: &str,
        variables: &Variables,
        uses_instance_metadata: bool,
    ) -> Result<Box<dyn Dialect>> {
        let account = Account::new(variables)?;
        Ok(Box::new(Azure {
            url: format!("{}/{container}", account.endpoint.as_str().trim_end_matches('/')),
            credentials: Credentials::choose(&account, variables, uses_instance_metadata)?,
            account: account.name.into(),
            lister: Lister::default(),
        }))
    }
}

impl Dialect for Azure {
    fn service(&self) -> &'static Service {
        &SERVICE
    }

    fn url(&self) -> &str {
        &self.url
    }

    fn credential_source(&self) -> &str {
        &self.credentials.source
    }

    fn headers(&self, operation: Operation) -> HeaderMap {
        let mut headers = HeaderMap::new();
        if matches!(operation, Operation::Put | Operation::Create) {
            headers.insert("x-ms-blob-type", HeaderValue::from_static("BlockBlob"));
        }
        if operation == Operation::Create {
            headers.insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
        }
        headers
    }

    fn authorize<'a>(
        &'a self,
        request: &'a mut HttpRequest,
        _: Option<&'a [u8]>,
    ) -> Pending<'a, ()> {
        Box::pin(async move {
            let Credentials { provider, source, .. } = &self.credentials;
            let credential = provider.get_credential().await;
            let credential =
                credential.map_err(|error| Diagnosis::no_credentials(source, &cause(&error)))?;
            let authorizer = AzureAuthorizer::new(&credential, &self.account);
            authorizer.try_authorize(request).map_err(|error| Diagnosis::unsent(&error))
        })
    }

    fn stored(&self, response: &Response, md5: &[u8]) -> Result<(), Diagnosis> {
        // A server that only echoes the request's headers has a Content-MD5 too.
        match response.header("content-md5").filter(|_| response.has_store_header()) {
            Some(computed) if computed == BASE64_STANDARD.encode(md5) => Ok(()),
            Some(_) => Err(Diagnosis::wrong_checksum("returned Content-MD5")),
            None => Err(Diagnosis::of(response)),
        }
    }

    fn already_exists(&self, response: &Response, code: &str) -> bool {
        matches!(
            (response.status.as_u16(), code),
            (409, "BlobAlreadyExists") | (412, "ConditionNotMet")
        )
    }

    fn is_deleted(&self, response: &Response) -> bool {
        response.status == 202 && response.is_blank() && response.has_store_header()
    }

    fn list<'a>(
        &'a self,
        bucket: &'a Bucket,
        prefix: &'a str,
        after: Option<&'a str>,
    ) -> Pending<'a, Page> {
        Box::pin(self.lister.list(bucket, prefix, after))
    }

    fn remedy(&self, status: u16, found: &Diagnosis, operation: Operation) -> Option<String> {
        let source = &self.credentials.source;
        let (permission, role) = match operation {
            Operation::Put | Operation::Create => ("write", "Contributor"),
            Operation::Delete => ("delete", "Contributor"),
            Operation::Get => ("read", "Reader"),
            Operation::List => ("list", "Reader"),
        };
        Some(match (status, found.code.as_str()) {
            (_, "ContainerNotFound" | "ContainerBeingDeleted" | "InvalidResourceName") => {
                "create the container, or correct its name".into()
            }
            (_, "AuthenticationFailed" | "InvalidAuthenticationInfo") => format!(
                "correct or renew the credentials from {source}, and check the account's name and \
                 this machine's clock"
            ),
            (_, "AuthorizationFailure" | "AuthorizationSourceIPMismatch") => format!(
                "allow this machine in the account's network rules, or correct the credentials \
                 from {source}"
            ),
            (403, code) if code.starts_with("Authorization") && self.credentials.is_sas => {
                format!("put a container SAS with the {permission} permission in {source}")
            }
            (_, "AuthorizationPermissionMismatch") => {
                format!("assign the role Storage Blob Data {role} to the identity from {source}")
            }
            (_, "KeyBasedAuthenticationNotPermitted") => {
                "use an Entra ID identity, or allow shared key access on the account".into()
            }
            (_, "AccountIsDisabled" | "InsufficientAccountPermissions") => {
                "enable the account, and use its primary endpoint".into()
            }
            (_, "AccountRequiresHttps") => "use an endpoint with https://".into(),
            (_, "BlobArchived" | "BlobBeingRehydrated") => {
                "the blob is archived: rehydrate it, and remove the rule that archived it".into()
            }
            (_, "SnapshotsPresent" | "LeaseIdMissing") => {
                "remove the blob's snapshots and lease".into()
            }
            (_, code) if code.starts_with("BlobImmutable") => {
                "use a container without an immutability policy or legal hold".into()
            }
            (_, code) if code.starts_with("KeyVault") => {
                "check that the account can use its encryption key in Key Vault".into()
            }
            (_, "ResourceNotFound" | "InvalidUri" | "NoAuthenticationInformation") => format!(
                "check the account and container in {}, and the credentials from {source}",
                self.url
            ),
            _ => return None,
        })
    }
}
