//! Obtains Google's access tokens, and renews them before they expire.

use crate::bucket::diagnosis::{NO_TOKEN, cause, rejection};
use crate::bucket::http::{BODY_BYTES_MAX, Http};
use crate::bucket::query;
use anyhow::{Context, Result, anyhow, ensure};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use object_store::client::HttpRequest;
use reqwest::header::HeaderValue;
use reqwest::{Method, Url};
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use serde_json::{Value, json};
use std::fs::File;
use std::io::{self, Read};
use std::time::{Duration, Instant, UNIX_EPOCH};
use tokio::sync::Mutex;

const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
/// The lifetime that is requested, and the longest that is relied on.
const LIFETIME_SECONDS: u64 = 3600;
/// Renewal begins this long before expiry. A metadata server has a new token by then.
const MARGIN: Duration = Duration::from_secs(200);
/// The timeout of a token request, and the pause between early renewals.
const ATTEMPT: Duration = Duration::from_secs(10);

/// Not `Debug`, since it has secrets.
pub(super) enum Issuer {
    /// Signs its own tokens (AIP-4111).
    ServiceAccount {
        email: String,
        key_id: String,
        key: RsaKeyPair,
    },
    /// Exchanges another provider's token (AIP-4117).
    Federation {
        subject: SubjectToken,
        sts: TokenService,
        impersonation: Option<TokenService>,
    },
    Instance(TokenService),
}

pub(super) struct SubjectToken {
    /// Read for each exchange, since the provider rotates it.
    pub file: String,
    /// The member with the token, if the file is JSON.
    pub member: Option<String>,
    pub kind: String,
    pub audience: String,
}

pub(super) struct TokenService {
    pub url: Url,
    pub http: Http,
}

pub(super) struct Tokens {
    issuer: Issuer,
    current: Mutex<Option<Token>>,
}

struct Token {
    bearer: HeaderValue,
    expires_at: Instant,
    /// The earliest time of the next early renewal.
    renews_at: Instant,
}

impl Tokens {
    pub fn new(issuer: Issuer) -> Tokens {
        Tokens { issuer, current: Mutex::default() }
    }

    /// The Authorization header. While a token is valid, a failed renewal fails no request, and a
    /// slow one delays only the request that began it.
    pub async fn bearer(&self) -> Result<HeaderValue> {
        let mut current = self.current.lock().await;
        let now = Instant::now();
        let Some(token) = current.as_mut().filter(|token| now < token.expires_at) else {
            let token = self.issuer.issue().await?;
            return Ok(current.insert(token).bearer.clone());
        };
        let bearer = token.bearer.clone();
        if now + MARGIN < token.expires_at || now < token.renews_at {
            return Ok(bearer);
        }
        token.renews_at = now + ATTEMPT;
        drop(current);
        let Ok(token) = self.issuer.issue().await else { return Ok(bearer) };
        let token = Token { renews_at: now + ATTEMPT, ..token };
        Ok(self.current.lock().await.insert(token).bearer.clone())
    }
}

impl Issuer {
    async fn issue(&self) -> Result<Token> {
        match self {
            Issuer::ServiceAccount { email, key_id, key } => {
                // Signed anew after a minute, so that a token from a wrong clock does not last.
                Token::new(&sign(email, key_id, key)?, MARGIN.as_secs() + 60)
            }
            Issuer::Instance(service) => {
                let headers = [("metadata-flavor", "Google")];
                Token::of_oauth(&service.call(Method::GET, &headers, String::new()).await?)
            }
            Issuer::Federation { subject, sts, impersonation } => {
                let headers = [("content-type", "application/x-www-form-urlencoded")];
                let form = subject.form()?;
                let response = sts.call(Method::POST, &headers, form).await?;
                let token = Token::of_oauth(&response)?;
                let Some(service) = impersonation else { return Ok(token) };
                let headers = [
                    ("content-type", "application/json"),
                    ("authorization", token.bearer.to_str()?),
                ];
                let body = json!({ "scope": [SCOPE], "lifetime": format!("{LIFETIME_SECONDS}s") });
                let response = service.call(Method::POST, &headers, body.to_string()).await;
                let response = response
                    .context("impersonation, which needs roles/iam.workloadIdentityUser")?;
                Token::new(response["accessToken"].as_str().context(NO_TOKEN)?, LIFETIME_SECONDS)
            }
        }
    }
}

impl SubjectToken {
    /// The request of RFC 8693.
    fn form(&self) -> Result<String> {
        let file = &self.file;
        let mut token = read_file(file).with_context(|| format!("cannot read {file}"))?;
        if let Some(member) = &self.member {
            let json: Value = serde_json::from_str(&token).unwrap_or_default();
            token = json[member].as_str().with_context(|| format!("{file} lacks {member}"))?.into();
        }
        Ok(query(&[
            ("grant_type", Some("urn:ietf:params:oauth:grant-type:token-exchange")),
            ("requested_token_type", Some("urn:ietf:params:oauth:token-type:access_token")),
            ("scope", Some(SCOPE)),
            ("audience", Some(&self.audience)),
            ("subject_token_type", Some(&self.kind)),
            ("subject_token", Some(token.trim())),
        ]))
    }
}

impl TokenService {
    async fn call(
        &self,
        method: Method,
        headers: &[(&'static str, &str)],
        body: String,
    ) -> Result<Value> {
        let mut request = HttpRequest::new(body.into());
        *request.uri_mut() = self.url.as_str().parse()?;
        *request.method_mut() = method;
        for (name, value) in headers {
            request.headers_mut().insert(*name, value.parse()?);
        }
        let sent = tokio::time::timeout(ATTEMPT, self.http.send(request, BODY_BYTES_MAX)).await;
        let sent = sent.ok().with_context(|| format!("no response within {ATTEMPT:?}"))?;
        let response = sent.map_err(|error| anyhow!(cause(&error)))?;
        let (status, body) = (response.status, String::from_utf8_lossy(&response.body));
        ensure!(!status.is_redirection(), "a redirect ({status}) is not followed");
        ensure!(status.is_success(), "{}", rejection(status, &body));
        serde_json::from_str(&body).ok().context(NO_TOKEN)
    }
}

impl Token {
    fn new(token: &str, seconds: u64) -> Result<Token> {
        let mut bearer = HeaderValue::try_from(format!("Bearer {token}")).context(NO_TOKEN)?;
        bearer.set_sensitive(true);
        let (now, lifetime) = (Instant::now(), Duration::from_secs(seconds.min(LIFETIME_SECONDS)));
        Ok(Token { bearer, expires_at: now + lifetime, renews_at: now })
    }

    fn of_oauth(response: &Value) -> Result<Token> {
        let fields = response["access_token"].as_str().zip(response["expires_in"].as_u64());
        let (token, seconds) = fields.context(NO_TOKEN)?;
        Token::new(token, seconds)
    }
}

fn sign(email: &str, key_id: &str, key: &RsaKeyPair) -> Result<String> {
    let now = UNIX_EPOCH.elapsed()?.as_secs();
    let expiry = now + LIFETIME_SECONDS;
    let header = json!({ "alg": "RS256", "typ": "JWT", "kid": key_id });
    let claims = json!({ "iss": email, "sub": email, "scope": SCOPE, "iat": now, "exp": expiry });
    let signed =
        [header, claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let mut signature = vec![0; key.public().modulus_len()];
    key.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), signed.as_bytes(), &mut signature)
        .map_err(|_| anyhow!("private_key is damaged"))?;
    Ok(format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature)))
}

/// Reads a file of credentials, in bounded memory.
pub(super) fn read_file(path: &str) -> io::Result<String> {
    io::read_to_string(File::open(path)?.take(BODY_BYTES_MAX))
}
