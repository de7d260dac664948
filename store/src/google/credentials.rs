//! Chooses the source of Google credentials.
//!
//! `object_store` is not used for these. It lacks workload identity federation, reads the process's
//! home directory unasked, and falls back to a fixed address if the named metadata server fails.

use super::token::{Issuer, SubjectToken, TokenService, read_file};
use crate::bucket::address::{parse, parse_confidential};
use crate::bucket::http::Http;
use crate::bucket::variables::Variables;
use anyhow::{Context, Result, bail, ensure};
use ring::signature::RsaKeyPair;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;
use serde_json::Value;

const KEY: &str = "GOOGLE_SERVICE_ACCOUNT_KEY";
const FILE: &str = "GOOGLE_APPLICATION_CREDENTIALS";
const METADATA_HOST: &str = "GCE_METADATA_HOST";
const INSTANCE_SERVICE: &str = "169.254.169.254";

/// The issuer of tokens, and its name for errors.
pub(super) fn choose(
    variables: &Variables,
    uses_instance_metadata: bool,
) -> Result<(Issuer, String)> {
    if let Some(json) = variables.get(KEY) {
        return Ok((of_json(json, variables).context(KEY)?, KEY.into()));
    }
    if let Some(path) = variables.file(FILE) {
        // The value is not shown, since it may be the key itself by mistake.
        let json = read_file(path).with_context(|| {
            format!("{FILE} must name a readable file; JSON itself goes in {KEY}")
        })?;
        return Ok((of_json(&json, variables).context(FILE)?, FILE.into()));
    }
    ensure!(
        uses_instance_metadata,
        "there are no credentials: set {FILE} or {KEY}. For a VM's service account or GKE's \
         workload identity, set remote.log.storage.instance.metadata.enable=true. See \
         docs/object-store.md"
    );
    let host = variables.get(METADATA_HOST).unwrap_or(INSTANCE_SERVICE);
    let url = format!("http://{host}/computeMetadata/v1/instance/service-accounts/default/token");
    let url = parse(METADATA_HOST, &url).ok().filter(|_| !host.contains('/'));
    let url = url.with_context(|| format!("{METADATA_HOST} must be HOST[:PORT]"))?;
    let service = TokenService { http: Http::direct(&url, variables)?, url };
    Ok((Issuer::Instance(service), "the instance metadata service".into()))
}

fn of_json(json: &str, variables: &Variables) -> Result<Issuer> {
    let json: Value =
        serde_json::from_str(json).ok().context("expected a credentials file's JSON")?;
    let field = |name: &str| {
        let value = json[name].as_str().map(String::from);
        value.with_context(|| format!("the JSON lacks {name}; create the credentials file again"))
    };
    let service = |name: &str| {
        let url = field(name)?;
        // The path has an email address, which the check would take for a login.
        let origin = Vec::from_iter(url.split('/').take(3)).join("/");
        parse_confidential(name, &origin)?;
        let url = url.parse()?;
        anyhow::Ok(TokenService { http: Http::for_credentials(&url, variables)?, url })
    };
    match field("type")?.as_str() {
        "service_account" => {
            let der = PrivatePkcs8KeyDer::from_pem_slice(field("private_key")?.as_bytes()).ok();
            let key = der.and_then(|der| RsaKeyPair::from_pkcs8(der.secret_pkcs8_der()).ok());
            let key = key.context("private_key must be a PKCS#8 RSA key of 2048 to 4096 bits")?;
            Ok(Issuer::ServiceAccount {
                email: field("client_email")?,
                key_id: field("private_key_id")?,
                key,
            })
        }
        "external_account" => {
            const IMPERSONATION: &str = "service_account_impersonation_url";
            let source = &json["credential_source"];
            let file = source["file"]
                .as_str()
                .context("only a credential_source with a file is supported")?;
            let member = source["format"]["subject_token_field_name"]
                .as_str()
                .filter(|_| source["format"]["type"] == "json");
            let subject = SubjectToken {
                file: file.into(),
                member: member.map(String::from),
                kind: field("subject_token_type")?,
                audience: field("audience")?,
            };
            let impersonation = json[IMPERSONATION].is_string().then(|| service(IMPERSONATION));
            Ok(Issuer::Federation {
                subject,
                sts: service("token_url")?,
                impersonation: impersonation.transpose()?,
            })
        }
        _ => bail!("the type must be service_account or external_account, and not a user's login"),
    }
}
