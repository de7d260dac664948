//! The storage account, from a connection string or from separate variables.

use crate::bucket::address::parse_endpoint;
use crate::bucket::variables::Variables;
use anyhow::{Context, Result, ensure};
use reqwest::Url;

pub(super) const ENDPOINT: &str = "AZURE_STORAGE_ENDPOINT";
const CONNECTION_STRING: &str = "AZURE_STORAGE_CONNECTION_STRING";
// The names of Azure's CLI come first, and then those of `object_store`.
const NAME: [&str; 2] = ["AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT_NAME"];
const KEY: [&str; 3] =
    ["AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_ACCESS_KEY"];
const SAS: [&str; 2] = ["AZURE_STORAGE_SAS_TOKEN", "AZURE_STORAGE_SAS_KEY"];

/// The variable that has a value, and that value.
type Setting<'a> = Option<(&'static str, &'a str)>;

/// Not `Debug`, since it has secrets.
pub(super) struct Account<'a> {
    /// May be empty if there is no key, since only a key's signature includes it.
    pub name: &'a str,
    pub endpoint: Url,
    pub key: Setting<'a>,
    pub sas: Setting<'a>,
}

impl<'a> Account<'a> {
    /// A variable that the connection string overrides stays unread, and so causes a warning.
    pub fn new(variables: &'a Variables) -> Result<Account<'a>> {
        let connection = variables.get(CONNECTION_STRING);
        let field = |wanted: &str| -> Setting<'a> {
            let mut fields = connection?.split(';').filter_map(|field| field.split_once('='));
            let (_, value) = fields.find(|(name, _)| name.trim().eq_ignore_ascii_case(wanted))?;
            Some((CONNECTION_STRING, value.trim()))
        };
        ensure!(
            connection.is_none() || field("AccountName").or(field("BlobEndpoint")).is_some(),
            "{CONNECTION_STRING} must have AccountName or BlobEndpoint"
        );
        let (key, sas) = match (field("AccountKey"), field("SharedAccessSignature")) {
            (None, None) => match variables.first(&KEY) {
                None => (None, variables.first(&SAS)),
                key => (key, None),
            },
            given => given,
        };
        let server =
            field("BlobEndpoint").or_else(|| variables.first(&[ENDPOINT, "AZURE_ENDPOINT"]));
        let name = match field("AccountName").or_else(|| variables.first(&NAME)) {
            None if server.is_some() && key.is_none() => "",
            named => validate(named)?,
        };
        let endpoint = match server {
            Some((variable, url)) => parse_endpoint(variable, url, variables)?,
            None => {
                // Records that are meant for an emulator must not go to Azure.
                ensure!(
                    !variables.flag("AZURE_STORAGE_USE_EMULATOR")?.unwrap_or_default(),
                    "AZURE_STORAGE_USE_EMULATOR is not supported; name the emulator in {ENDPOINT}"
                );
                let suffix = field("EndpointSuffix").map_or("core.windows.net", |(_, value)| value);
                let url = format!("https://{name}.blob.{suffix}");
                parse_endpoint(CONNECTION_STRING, &url, variables)?
            }
        };
        Ok(Account { name, endpoint, key, sas })
    }
}

/// The name becomes part of a host name, where a dot or a slash would select another host.
fn validate(name: Setting<'_>) -> Result<&str> {
    let (variable, name) = name.context("set AZURE_STORAGE_ACCOUNT to the account's name")?;
    ensure!(
        (3..=24).contains(&name.len())
            && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit()),
        "the account's name in {variable} must have 3 to 24 lowercase letters and digits"
    );
    Ok(name)
}
