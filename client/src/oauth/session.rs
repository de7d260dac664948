//! A person's login by the device flow (RFC 8628), and the file that keeps its tokens.
//!
//! Providers replace a refresh token at each use, and end the login if an old one comes back. So a
//! process locks the file from reading the token until it has stored the next.

use super::settings::{CLIENT_ID, CLIENT_SECRET, ISSUER, LOGIN, SESSION, Settings};
use super::source::{Token, not_retriable};
use super::{Provider, Refused, explain};
use crate::client_properties::Properties;
use crate::time::now_ms;
use anyhow::{Context, Result, bail, ensure};
use oauth2::basic::{BasicClient, BasicTokenResponse};
use oauth2::url::form_urlencoded;
use oauth2::{ClientId, ClientSecret, RefreshToken, Scope, StandardDeviceAuthorizationResponse};
use oauth2::{SyncHttpClient, TokenResponse, TokenUrl};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{ErrorKind, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::time::Duration;

/// `offline_access` asks for a refresh token.
const DEFAULT_SCOPE: &str = "openid offline_access";
const FILE_BYTES_MAX: u64 = 4 << 20;

/// A login that waits for the user's approval in a browser.
pub struct DeviceLogin {
    settings: Settings,
    provider: Provider,
    pending: StandardDeviceAuthorizationResponse,
}

impl DeviceLogin {
    /// Asks the provider for a code. The properties need [`ISSUER`], [`CLIENT_ID`] and [`SESSION`].
    /// Some providers need further `parameters`, such as an audience.
    pub fn start(given: &Properties, parameters: &[(String, String)]) -> Result<DeviceLogin> {
        let settings = Settings::read(given)?;
        let provider = Provider::discover(&settings.http, settings.require(ISSUER)?)?;
        let url = provider.device_authorization_endpoint.clone();
        let url = url.context("the provider does not offer the device flow; enable it there")?;
        let client = client(settings.require(CLIENT_ID)?, &settings);
        let client = client.set_device_authorization_url(url);
        let scope = settings.scope().unwrap_or_else(|| Scope::new(DEFAULT_SCOPE.into()));
        let mut request = client.exchange_device_code().add_scope(scope);
        for (name, value) in parameters {
            request = request.add_extra_param(name.clone(), value.clone());
        }
        let pending = request.request(&settings.http).map_err(explain)?;
        Ok(DeviceLogin { settings, provider, pending })
    }

    /// The page that the user must open.
    pub fn url(&self) -> &str {
        match self.pending.verification_uri_complete() {
            Some(url) => url.secret().as_str(),
            None => self.pending.verification_uri().as_str(),
        }
    }

    /// The code to enter or compare there.
    pub fn code(&self) -> &str {
        self.pending.user_code().secret()
    }

    /// Waits for the approval, and stores the tokens. Returns whether they can be renewed.
    pub fn finish(self) -> Result<bool> {
        let DeviceLogin { settings, provider, pending } = self;
        let id = settings.require(CLIENT_ID)?;
        let client = client(id, &settings).set_token_uri(provider.token_endpoint.clone());
        let pause = |interval: Duration| std::thread::sleep(interval.max(Duration::from_secs(1)));
        let request = client.exchange_device_access_token(&pending);
        let response = request.request(&settings.http, pause, None).map_err(explain)?;
        let session = Session::open(Path::new(settings.require(SESSION)?), true)?;
        let mut session = session.context("the directory of the login's file does not exist")?;
        // The refresh token goes only to its issuer, whatever the properties say later.
        session.saved = json!({
            "client_id": id,
            "token_endpoint": provider.token_endpoint.as_str(),
            "revocation_endpoint": provider.revocation_endpoint.as_ref().map(|url| url.as_str()),
        });
        session.accept(&response, now_ms())?;
        Ok(response.refresh_token().is_some())
    }
}

fn client(id: &str, settings: &Settings) -> BasicClient {
    let client = BasicClient::new(ClientId::new(id.into()));
    match settings.get(CLIENT_SECRET) {
        Some(secret) => client.set_client_secret(ClientSecret::new(secret.into())),
        None => client,
    }
}

/// The locked file of a login.
struct Session {
    file: File,
    /// Null if the file is damaged.
    saved: Value,
}

impl Session {
    fn open(path: &Path, create: bool) -> Result<Option<Session>> {
        let open = || -> Result<Option<Session>> {
            let mut options = File::options();
            options.read(true).write(true).create(create).truncate(false).mode(0o600);
            let file = match options.open(path) {
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
                file => file?,
            };
            let is_private = file.metadata()?.permissions().mode() & 0o077 == 0;
            ensure!(is_private, "other users have access to it; run chmod 600 on it");
            file.lock()?;
            let mut bytes = Vec::new();
            (&file).take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
            Ok(Some(Session { file, saved: serde_json::from_slice(&bytes).unwrap_or_default() }))
        };
        open().with_context(|| format!("cannot use {}", path.display())).map_err(not_retriable)
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.saved[name].as_str()
    }

    fn token(&self) -> Option<Token> {
        Some(Token {
            text: self.text("access_token")?.into(),
            renew_ms: self.saved["renew_ms"].as_i64()?,
            expires_ms: self.saved["expires_ms"].as_i64()?,
        })
    }

    fn accept(&mut self, response: &BasicTokenResponse, asked_ms: i64) -> Result<Token> {
        if let Some(next) = response.refresh_token() {
            self.saved["refresh_token"] = json!(next.secret());
        }
        self.store(Token::of(response, asked_ms)?)
    }

    /// Writes in place, because other processes wait for the lock of this very file.
    fn store(&mut self, token: Token) -> Result<Token> {
        self.saved["access_token"] = json!(token.text);
        self.saved["renew_ms"] = json!(token.renew_ms);
        self.saved["expires_ms"] = json!(token.expires_ms);
        let text = self.saved.to_string();
        let written = self.file.write_all_at(text.as_bytes(), 0);
        let written = written.and_then(|()| self.file.set_len(text.len() as u64));
        let written = written.and_then(|()| self.file.sync_data());
        written.context("cannot save the login").map_err(not_retriable)?;
        Ok(token)
    }

    fn refresh(&self, settings: &Settings) -> Result<BasicTokenResponse> {
        let saved = ["client_id", "token_endpoint", "refresh_token"].map(|name| self.text(name));
        let [Some(id), Some(url), Some(token)] = saved else {
            bail!("it has expired; run {LOGIN}");
        };
        let client = client(id, settings).set_token_uri(TokenUrl::new(url.into())?);
        let token = RefreshToken::new(token.into());
        client.exchange_refresh_token(&token).request(&settings.http).map_err(explain)
    }
}

/// The access token of a saved login, renewed if that is due.
pub(super) fn token(path: &Path, settings: &Settings) -> Result<Token> {
    let found = Session::open(path, false)?.and_then(|session| Some((session.token()?, session)));
    let (mut token, mut session) = found.with_context(|| format!("there is none; run {LOGIN}"))?;
    let asked_ms = now_ms();
    if asked_ms < token.renew_ms {
        return Ok(token);
    }
    let error = match session.refresh(settings) {
        Ok(response) => return session.accept(&response, asked_ms),
        Err(error) => error,
    };
    if let Some(Refused(why)) = error.downcast_ref::<Refused>() {
        bail!(Refused(format!("{why}; run {LOGIN}")));
    }
    if token.postpone(now_ms()) { session.store(token) } else { Err(error) }
}

/// Deletes the saved login of these properties, and has the provider revoke its refresh token if
/// it offers that. Returns whether there was one.
pub fn log_out(given: &Properties) -> Result<bool> {
    let Some(path) = given.get(SESSION) else { return Ok(false) };
    let Some(session) = Session::open(Path::new(path), false)? else { return Ok(false) };
    ensure!(session.token().is_some(), "{path} holds no login; check {SESSION}");
    session.file.set_len(0).and_then(|()| fs::remove_file(path)).context("cannot delete it")?;
    let saved = ["client_id", "revocation_endpoint", "refresh_token"].map(|key| session.text(key));
    let [Some(id), Some(url), Some(token)] = saved else { return Ok(true) };
    // The crate's own request refuses http://, even on loopback.
    let revoke = || -> Result<bool> {
        let settings = Settings::read(given)?;
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("client_id", id).append_pair("token", token);
        if let Some(secret) = settings.get(CLIENT_SECRET) {
            form.append_pair("client_secret", secret);
        }
        let request = oauth2::http::Request::post(url)
            .header("Content-Type", "application/x-www-form-urlencoded")
            .body(form.finish().into_bytes())?;
        let status = settings.http.call(request)?.status();
        ensure!(status.is_success(), "got status {status}");
        Ok(true)
    };
    revoke().context("the login was deleted here, but not revoked; end it at the provider")
}
