//! `sordini config check`: what `serve` would make of a configuration, without starting anything.
//!
//! No value is printed but in the reason for a refusal, and never that of a secret.

use super::overrides::OverrideArgs;
use crate::output::{count, json_text, print, story, table};
use anyhow::{Context, Result, ensure};
use clap::Subcommand;
use serde_json::json;
use sordini_broker::config::{self, ConfigError, ConfigReport, StoreReport};
use std::path::PathBuf;

/// `sordini config`
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Show whether each key is applied, ignored or rejected, and which ports have no
    /// authentication
    #[command(after_help = EXAMPLES)]
    Check {
        /// Kafka's server.properties, or TOML
        file: PathBuf,
        #[command(flatten)]
        overrides: Box<OverrideArgs>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print the data directory that a file names in log.dirs or log.dir, or nothing
    #[command(after_help = "Examples:\n  sordini config data-dir server.properties")]
    DataDir {
        /// Kafka's server.properties, or TOML
        file: PathBuf,
    },
}

/// For the help.
pub const EXAMPLES: &str = "\
Examples:
  sordini config check server.properties
  sordini config check server.properties --node 2 --peers 1@a:9093,2@b:9093,3@c:9093

Run it where the broker will run: it reads the environment, certificates and data directory that
`serve` would. With tiered storage, it also puts, gets and deletes a small object. Exit code 1 means
that `serve` would refuse the configuration, or that the object store does not work.";

/// Runs the command.
pub fn run(command: &ConfigCommand) -> Result<()> {
    match command {
        ConfigCommand::Check { file, overrides, json } => print_check(file, overrides, *json),
        ConfigCommand::DataDir { file } => {
            if let Some(dir) = config::data_dir(file)? {
                print(&format!("{}\n", dir.display()))?;
            }
            Ok(())
        }
    }
}

fn print_check(file: &std::path::Path, overrides: &OverrideArgs, json: bool) -> Result<()> {
    let (report, store, http) = check(file, overrides)?;
    let ConfigReport { keys: mut fates, errors, ports } = report;
    let mut general = String::new();
    for ConfigError { key, error } in &errors {
        match key.is_empty() {
            true => general += &format!("\nrefused: {}\n", story(error)),
            false => drop(fates.insert(key.clone(), ("refused", story(error)))),
        }
    }
    if json {
        let keys = fates
            .iter()
            .map(|(key, (fate, why))| json!({ "key": key, "fate": fate, "reason": why }));
        let refusals =
            errors.iter().map(|one| json!({ "key": one.key, "message": story(&one.error) }));
        let of_http = http.as_ref().map(config::HttpSettings::port);
        let listeners = ports.iter().flatten().chain(&of_http).map(|port| {
            json!({ "name": port.name, "address": port.address.to_string(),
                    "protocol": port.protocol.to_string(), "authenticates": !port.is_open })
        });
        let store = store.as_ref().map(|StoreReport { url, outcome, .. }| {
            let message = outcome.as_ref().map_or_else(story, ToString::to_string);
            json!({ "url": url, "ok": outcome.is_ok(), "message": message })
        });
        let is_ok = errors.is_empty() && store.as_ref().is_none_or(|store| store["ok"] == true);
        let printed = print(&json_text(json!({
            "ok": is_ok, "keys": Vec::from_iter(keys), "errors": Vec::from_iter(refusals),
            "listeners": Vec::from_iter(listeners), "object_store": store,
        })));
        ensure!(is_ok, "the check of {} has failed; see above", file.display());
        return Ok(printed?);
    }
    let rows = fates.into_iter().map(|(key, (fate, why))| vec![key, fate.into(), why]);
    let mut text = table(&["KEY", "FATE", "REASON"], &rows.collect::<Vec<_>>()) + &general + "\n";
    match ports {
        None => text += "The ports are not known until this is corrected.\n",
        Some(ports) => {
            let rows = ports.iter().map(|port| {
                let authentication = match port.protocol.sasl {
                    _ if port.is_open => "NONE",
                    true => "SASL",
                    false => "certificate",
                };
                let (address, protocol) = (port.address.to_string(), port.protocol.to_string());
                vec![port.name.clone(), address, protocol, authentication.into()]
            });
            let headings = ["LISTENER", "ADDRESS", "PROTOCOL", "AUTHENTICATION"];
            text += &table(&headings, &rows.chain(http.as_ref().map(http_row)).collect::<Vec<_>>());
            for port in ports.iter().filter(|port| port.is_open) {
                text += &format!("\nwarning: {}\n", port.warning());
            }
        }
    }
    let printed = print(&text);
    let refused = count(errors.len() as u64, "setting");
    ensure!(errors.is_empty(), "`sordini serve` would refuse {refused} in {}", file.display());
    if let Some(StoreReport { url, outcome }) = store {
        let found = outcome.with_context(|| format!("the object store {url} does not work"))?;
        print(&format!("\nobject store {url}: {found}\n"))?;
    }
    printed?;
    Ok(())
}

/// The broker's report, completed with the judgement of the HTTP port.
fn check(
    file: &std::path::Path,
    overrides: &OverrideArgs,
) -> Result<(ConfigReport, Option<StoreReport>, Option<config::HttpSettings>)> {
    let mut http = None;
    let (mut report, store) =
        config::check_with_http(file, &overrides.get(), |settings, report| {
            http = Some(overrides.http.judge(settings, report));
        })?;
    if http.is_none() && report.errors.is_empty() {
        let refusal = overrides.http.require_no_port().err();
        report.errors.extend(refusal.map(|error| ConfigError { key: String::new(), error }));
    }
    Ok((report, store, http))
}

/// The HTTP port in the table of ports.
fn http_row(http: &config::HttpSettings) -> Vec<String> {
    let port = http.port();
    let authentication = match http.has_users {
        _ if port.is_open && http.is_secured => "NONE for local reads",
        _ if port.is_open => "NONE",
        true if http.token.is_some() || http.metrics_token.is_some() => "SASL user or token",
        true => "SASL user",
        false => "token",
    };
    let protocol = if http.tls { "HTTPS" } else { "HTTP" };
    vec![port.name, port.address.to_string(), protocol.into(), authentication.into()]
}
