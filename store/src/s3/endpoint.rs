//! The addresses of the bucket and of STS.

use crate::bucket::address::{parse, parse_confidential};
use crate::bucket::variables::Variables;
use anyhow::{Context, Result, bail, ensure};
use reqwest::Url;

const FIPS: &str = "AWS_USE_FIPS_ENDPOINT";
/// The domain of AWS's regions, by the start of their names.
const DOMAINS: [(&str, &str); 5] = [
    ("cn-", "amazonaws.com.cn"),
    ("eusc-", "amazonaws.eu"),
    ("us-iso-", "c2s.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov"),
    ("", "amazonaws.com"),
];

pub(super) struct Endpoint {
    /// The bucket's, without a final slash.
    pub url: String,
    pub region: String,
    /// The same, parsed.
    pub address: Url,
    /// The variable that names a server outside AWS.
    foreign: Option<&'static str>,
    uses_fips: bool,
}

impl Endpoint {
    pub fn new(bucket: &str, variables: &Variables) -> Result<Endpoint> {
        let named = variables.first(&["AWS_REGION", "AWS_DEFAULT_REGION"]);
        let (region_name, region) = named.unwrap_or(("AWS_REGION", "us-east-1"));
        let given = variables.first(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]);
        let server = given.map(|(name, url)| parse(name, url)).transpose()?;
        let is_aws = server.as_ref().is_none_or(is_of_aws);
        // At AWS it is part of a host name, where a dot or a slash would name another host.
        let is_valid = |byte: u8| match is_aws {
            true => byte.is_ascii_alphanumeric() || byte == b'-',
            false => byte.is_ascii_graphic() && !b"\"'/,".contains(&byte),
        };
        ensure!(region.bytes().all(is_valid), "{region_name} must be a name such as eu-west-1");
        let uses_fips = variables.flag(FIPS)?.unwrap_or_default();
        let is_virtual = variables.flag("AWS_VIRTUAL_HOSTED_STYLE_REQUEST")?.unwrap_or_default();
        let allows_http = variables.flag("AWS_ALLOW_HTTP")?.unwrap_or_default();
        let url = match &server {
            Some(server) => {
                ensure!(
                    server.scheme() == "https" || allows_http,
                    "the endpoint is not encrypted: use https://, or set AWS_ALLOW_HTTP=true"
                );
                if uses_fips {
                    variables.warn(FIPS, "It has no effect on S3, whose endpoint is given.");
                }
                let server = server.as_str().trim_end_matches('/');
                if is_virtual { server.into() } else { format!("{server}/{bucket}") }
            }
            None => {
                let is_dual = variables.flag("AWS_USE_DUALSTACK_ENDPOINT")?.unwrap_or_default();
                let service = if uses_fips { "s3-fips" } else { "s3" };
                let stack = if is_dual { ".dualstack" } else { "" };
                let host = format!("{service}{stack}.{region}.{}", domain(region));
                ensure!(
                    !uses_fips || !region.starts_with("cn-"),
                    "{region} has none: unset {FIPS}"
                );
                // FIPS endpoints take no bucket in the path.
                match is_virtual || uses_fips {
                    true => format!("https://{bucket}.{host}"),
                    false => format!("https://{host}/{bucket}"),
                }
            }
        };
        let address = Url::parse(&url).context("the bucket's name is not valid in a host name")?;
        let foreign = given.map(|(name, _)| name).filter(|_| !is_aws);
        Ok(Endpoint { url, region: region.into(), address, foreign, uses_fips })
    }

    /// The service that gets the web identity token. Beside a store outside AWS, the token may be
    /// meant for either, and each could replay it to the other.
    pub fn sts(&self, variables: &Variables) -> Result<Url> {
        const STS: &str = "AWS_ENDPOINT_URL_STS";
        if let Some(url) = variables.get(STS) {
            return parse_confidential(STS, url);
        }
        let region = &self.region;
        // GovCloud's ordinary endpoints are its FIPS ones.
        let is_special = self.uses_fips && !region.starts_with("us-gov-");
        let service = if is_special { "sts-fips" } else { "sts" };
        let of_aws = format!("https://{service}.{region}.{}", domain(region));
        if let Some(name) = self.foreign {
            bail!(
                "{name} is not at AWS, so set {STS} to the service that may see the web identity \
                 token: the store's own, or {of_aws}"
            );
        }
        parse("AWS_REGION", &of_aws)
    }
}

fn domain(region: &str) -> &'static str {
    DOMAINS.iter().find(|(start, _)| region.starts_with(start)).expect("the last matches all").1
}

fn is_of_aws(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    DOMAINS.iter().any(|(_, domain)| host.ends_with(&format!(".{domain}")))
}
