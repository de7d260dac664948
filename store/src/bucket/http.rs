//! The HTTP client of the store and of its credential services. It follows no redirect, repeats no
//! request, and bounds each response.

use super::address::is_local;
use super::dialect::Service;
use super::response::Response;
use super::variables::Variables;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use reqwest::{Body, Certificate, Client, ClientBuilder, NoProxy, Proxy, Url, redirect, retry};
use std::io;
use std::pin::Pin;
use std::time::Duration;

/// The most that is read of an error, or of credentials.
pub(crate) const BODY_BYTES_MAX: u64 = 256 << 10;
/// The most that is allocated on the word of a Content-Length.
const RESERVED_BYTES_MAX: u64 = 64 << 20;
/// The rest of a request is under its own timeout.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const PROXIES: [&str; 4] = ["HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"];

#[derive(Clone, Debug)]
pub(crate) struct Http {
    client: Client,
    service: &'static Service,
}

impl Http {
    /// A client for the server at `url`, through the configured proxy.
    pub fn new(url: &Url, variables: &Variables) -> Result<Http> {
        let mut builder = builder(url, variables)?;
        let [address, excludes, authority] =
            ["PROXY_URL", "PROXY_EXCLUDES", "PROXY_CA_CERTIFICATE"]
                .map(|name| variables.service.variable(name));
        if let Some(proxy) = variables.get(&address) {
            // It may have a password.
            let proxy = Proxy::all(proxy)
                .ok()
                .with_context(|| format!("{address} must be http://HOST:PORT"))?;
            let excluded = variables.get(&excludes).and_then(NoProxy::from_string);
            builder = builder.proxy(proxy.no_proxy(excluded));
            if let Some(pem) = variables.get(&authority) {
                builder = builder.tls_certs_merge(certificates(&authority, pem.as_bytes())?);
            }
        }
        Http::build(builder, variables.service)
    }

    /// A client for a service of this machine, whose secrets no proxy may see.
    pub fn direct(url: &Url, variables: &Variables) -> Result<Http> {
        Http::build(builder(url, variables)?.no_proxy(), variables.service)
    }

    /// A client for a credential service, which is direct if that is local.
    pub fn for_credentials(url: &Url, variables: &Variables) -> Result<Http> {
        if is_local(url) { Http::direct(url, variables) } else { Http::new(url, variables) }
    }

    fn build(builder: ClientBuilder, service: &'static Service) -> Result<Http> {
        let bundle = service.variable("CA_BUNDLE");
        let client = builder.build().with_context(|| {
            format!("cannot set up TLS; install the system's CAs, or name one in {bundle}")
        })?;
        Ok(Http { client, service })
    }

    /// A body is cut off just beyond `bytes_max`, or beyond [`BODY_BYTES_MAX`] if it is an error's.
    pub async fn send(&self, request: HttpRequest, bytes_max: u64) -> reqwest::Result<Response> {
        let (head, body) = request.into_parts();
        let request = self.client.request(head.method, head.uri.to_string()).headers(head.headers);
        let body = body.as_bytes().cloned().map_or_else(|| Body::wrap(body), Body::from);
        // The query of a URL may have a web identity token or a SAS.
        let mut response = request.body(body).send().await.map_err(reqwest::Error::without_url)?;
        let (status, headers) = (response.status(), std::mem::take(response.headers_mut()));
        let bytes_max = if status.is_success() { bytes_max } else { BODY_BYTES_MAX };
        let announced = response.content_length().unwrap_or_default();
        let mut body =
            Vec::with_capacity(announced.min(bytes_max).min(RESERVED_BYTES_MAX) as usize);
        while body.len() as u64 <= bytes_max
            && let Some(part) = response.chunk().await.map_err(reqwest::Error::without_url)?
        {
            body.extend_from_slice(&part);
        }
        Ok(Response { service: self.service, status, headers, body: Bytes::from(body) })
    }
}

fn builder(url: &Url, variables: &Variables) -> Result<ClientBuilder> {
    // reqwest uses the process's provider. One that the application has installed stays.
    #[allow(deprecated)] // ring has no post-quantum algorithms
    let _ = rustls::crypto::ring::default_provider().install_default();
    let has_tls = url.scheme() == "https";
    let name = |suffix| variables.service.variable(suffix);
    let (waiver, bundle) = (name("ALLOW_INVALID_CERTIFICATES"), name("CA_BUNDLE"));
    let trusts_anyone = variables.flag(&waiver)?.unwrap_or_default();
    if trusts_anyone {
        let why = format!(
            "Certificates are not verified, so anyone on the network can pose as the object store, \
             and read or drop records. Unset it, and name the store's CA in {bundle}."
        );
        variables.warn(&waiver, &why);
    }
    let builder = Client::builder()
        .user_agent(concat!("sordini/", env!("CARGO_PKG_VERSION")))
        .redirect(redirect::Policy::none())
        .retry(retry::never())
        .connect_timeout(CONNECT_TIMEOUT)
        .https_only(has_tls)
        .tls_danger_accept_invalid_certs(trusts_anyone)
        .http1_only()
        // An application may enable these features, which would change the bytes of a range.
        .no_gzip()
        .no_brotli()
        .no_zstd()
        .no_deflate();
    let skips_system = variables.flag(&name("DISABLE_SYSTEM_CERTIFICATES"))?.unwrap_or_default();
    if let Some(file) = variables.file(&bundle) {
        let name = format!("{bundle}, {file},");
        let pem = std::fs::read(file).with_context(|| format!("{name} cannot be read"))?;
        return Ok(builder.tls_certs_only(certificates(&name, &pem)?));
    }
    let own = variables.get(&name("PROXY_URL"));
    let mut proxies = PROXIES.iter().filter_map(|name| variables.get(name)).chain(own);
    let needs_any = has_tls || proxies.any(|url| url.starts_with("https://"));
    // Loading the system's CAs fails where there are none.
    Ok(if needs_any && !skips_system { builder } else { builder.tls_certs_only([]) })
}

fn certificates(name: &str, pem: &[u8]) -> Result<Vec<Certificate>> {
    let all = Certificate::from_pem_bundle(pem).unwrap_or_default();
    ensure!(!all.is_empty(), "{name} must have certificates in PEM format");
    Ok(all)
}

impl HttpConnector for Http {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl HttpService for Http {
    fn call<'a: 'b, 'b>(
        &'a self,
        request: HttpRequest,
    ) -> Pin<Box<dyn Future<Output = Result<HttpResponse, HttpError>> + Send + 'b>>
    where
        Self: 'b,
    {
        Box::pin(async move {
            let sent = self.send(request, BODY_BYTES_MAX).await;
            let Response { status, headers, body, .. } =
                sent.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
            if status.is_redirection() {
                let why = format!("a redirect ({status}) is not followed; name the final address");
                return Err(HttpError::new(HttpErrorKind::Unknown, io::Error::other(why)));
            }
            let mut response = HttpResponse::new(body.into());
            *response.status_mut() = status;
            *response.headers_mut() = headers;
            Ok(response)
        })
    }
}
