//! The `--http` options of `sordini serve`, which override the `http.*` keys.

#[cfg_attr(not(feature = "http"), path = "http/absent.rs")]
mod server;

use anyhow::{Result, bail};
use clap::Args;
pub use server::{HttpServer, bind_for_development};
use sordini_broker::config::{ConfigError, ConfigReport, HttpSettings};
use sordini_client::Address;

/// The variables that hold the tokens, which a command line would show to other users.
pub const TOKEN_VARIABLE: &str = "SORDINI_HTTP_TOKEN";
const METRICS_TOKEN_VARIABLE: &str = "SORDINI_HTTP_METRICS_TOKEN";

/// The HTTP options of `sordini serve`.
#[derive(Args, Clone, Debug)]
pub struct HttpArgs {
    /// Address for the web console, Prometheus metrics, health checks and the schema registry;
    /// off unless this or http.address is set
    #[arg(long, value_name = "HOST:PORT")]
    #[cfg_attr(not(feature = "http"), arg(help = crate::missing::HELP))]
    http: Option<Address>,
    /// Use HTTPS, with the broker's certificate or that of listener.name.http.ssl.*
    #[arg(long)]
    http_tls: bool,
    /// Let the console show records
    #[arg(long)]
    http_messages: bool,
    /// Let the console create topics, produce records and reset offsets
    #[arg(long)]
    http_writes: bool,
    /// Like --http-writes, and let the console configure and delete topics, delete groups and
    /// records, and edit ACLs, users, quotas and schemas; without either it is read-only
    #[arg(long)]
    http_admin: bool,
    /// Enable the REST proxy (Confluent's API)
    #[arg(long)]
    http_rest: bool,
    /// Token that grants every HTTP request, regardless of ACLs; SASL users can log in without it
    /// [default: $SORDINI_HTTP_TOKEN, http.token]
    #[arg(long, value_name = "TEXT")]
    http_token: Option<String>,
    /// Token that grants only /metrics [default: $SORDINI_HTTP_METRICS_TOKEN, http.metrics.token]
    #[arg(long, value_name = "TEXT")]
    http_metrics_token: Option<String>,
}

impl HttpArgs {
    /// Each switch: whether it is given, its name and its key.
    fn switches(&self) -> [(bool, &'static str, &'static str); 5] {
        [
            (self.http_tls, "--http-tls", HttpSettings::TLS),
            (self.http_messages, "--http-messages", HttpSettings::MESSAGES),
            (self.http_writes, "--http-writes", HttpSettings::WRITES),
            (self.http_admin, "--http-admin", HttpSettings::ADMIN),
            (self.http_rest, "--http-rest", HttpSettings::REST),
        ]
    }

    /// The keys that these options set. Tokens are not among them, since a key's value is searched
    /// for placeholders.
    pub fn keys(&self) -> Vec<(String, String)> {
        let address = self.http.iter().map(|address| (HttpSettings::ADDRESS, address.to_string()));
        let given = self.switches().into_iter().filter(|(is_given, ..)| *is_given);
        let all = address.chain(given.map(|(.., key)| (key, "true".to_owned())));
        all.map(|(key, value)| (key.to_owned(), value)).collect()
    }

    /// Puts the tokens of options and variables in place of those of keys. Returns the keys that
    /// they replace, each with its warning.
    fn apply_tokens(&self, settings: &mut HttpSettings) -> Vec<(&'static str, String)> {
        let tokens = [
            (&mut settings.token, &self.http_token, TOKEN_VARIABLE, HttpSettings::TOKEN),
            (
                &mut settings.metrics_token,
                &self.http_metrics_token,
                METRICS_TOKEN_VARIABLE,
                HttpSettings::METRICS_TOKEN,
            ),
        ];
        let mut replaced = Vec::new();
        for (token, option, variable, key) in tokens {
            // An empty one, as from an unset shell variable, must not remove the key's token.
            let given = option.clone().or_else(|| std::env::var(variable).ok());
            let Some(given) = given.filter(|given| !given.is_empty()) else { continue };
            if token.replace(given).is_some() {
                let winner = if option.is_some() { "the option" } else { variable };
                replaced.push((key, format!("It has no effect: {winner} wins.")));
            }
        }
        replaced
    }

    /// Fails if a port is requested from a build without HTTP, before other errors can hide that.
    pub fn check_build(&self) -> Result<()> {
        #[cfg(not(feature = "http"))]
        self.http.as_ref().map(bind_for_development).transpose()?;
        Ok(())
    }

    /// Fails if an option needs the port. Call it if there is none.
    pub fn require_no_port(&self) -> Result<()> {
        let switches = self.switches().map(|(is_given, name, _)| (is_given, name));
        let tokens = [
            (self.http_token.is_some(), "--http-token"),
            (self.http_metrics_token.is_some(), "--http-metrics-token"),
        ];
        match switches.into_iter().chain(tokens).find(|(is_given, _)| *is_given) {
            Some((_, name)) => bail!("{name} needs --http HOST:PORT, or the key http.address"),
            None => Ok(()),
        }
    }

    /// Binds the port, if the configuration has one.
    pub fn bind(&self, settings: Option<&HttpSettings>) -> Result<Option<HttpServer>> {
        warn_of_unused_variables(settings.is_some(), &[TOKEN_VARIABLE, METRICS_TOKEN_VARIABLE]);
        let Some(mut settings) = settings.cloned() else {
            return self.require_no_port().map(|()| None);
        };
        for (key, why) in self.apply_tokens(&mut settings) {
            tracing::warn!("{key}: {why}");
        }
        server::bind(&settings).map(Some)
    }

    /// Adds to a report what [`HttpArgs::bind`] would warn of or refuse, and returns the settings
    /// that it would use.
    pub fn judge(&self, mut settings: HttpSettings, report: &mut ConfigReport) -> HttpSettings {
        for (key, why) in self.apply_tokens(&mut settings) {
            report.keys.insert(key.into(), ("warning", why));
        }
        if let Err(error) = server::check(&settings) {
            report.errors.push(ConfigError { key: HttpSettings::ADDRESS.into(), error });
        }
        settings
    }
}

/// Warns of each `SORDINI_HTTP_*` variable, unless there is an HTTP port and it is one of `read`.
pub fn warn_of_unused_variables(has_port: bool, read: &[&str]) {
    for (name, _) in std::env::vars_os().filter(|(_, value)| !value.is_empty()) {
        let Some(name) = name.to_str().filter(|name| name.starts_with("SORDINI_HTTP_")) else {
            continue;
        };
        // Kubernetes sets these for a service called sordini-http.
        if name.contains("_PORT") || name.ends_with("_SERVICE_HOST") {
            continue;
        }
        if cfg!(not(feature = "http")) {
            tracing::warn!("{name} has no effect: this build lacks the Cargo feature http");
        } else if !read.contains(&name) {
            tracing::warn!("{name} has no effect: this command reads only {}", read.join(" and "));
        } else if !has_port {
            tracing::warn!("{name} has no effect without --http");
        }
    }
}
