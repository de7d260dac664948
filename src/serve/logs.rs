//! Logs on standard error: for people on a terminal, plain lines elsewhere, or JSON.

use clap::ValueEnum;
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

/// How log lines look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Human-readable; coloured on a terminal
    #[default]
    Text,
    /// One JSON object per line
    Json,
}

/// Starts logging. What is logged is said by `level`, or else by the environment, as for any
/// program that uses tracing: a level, or a filter.
pub fn start(format: LogFormat, level: Option<&str>) -> anyhow::Result<()> {
    let environment = std::env::var_os("RUST_LOG").filter(|level| !level.is_empty());
    let (source, level) = match (level, &environment) {
        (Some(level), _) => ("--log", level.into()),
        (None, Some(level)) => ("RUST_LOG", level.to_string_lossy()),
        (None, None) => ("--log", "info".into()),
    };
    let filter = filter(&level).map_err(|why| {
        anyhow::anyhow!(
            "{source}={level}: {why}; expected error, warn, info, debug, trace, off, or a filter \
             such as info,sordini_log=debug"
        )
    })?;
    // rustls warns of every failed handshake; the broker's own line for that is rate-limited.
    let filter = match level.contains("rustls") {
        true => filter,
        false => filter.add_directive("rustls=off".parse()?),
    };
    // ureq traces the bytes of its requests and responses, which have secrets and tokens.
    let filter = filter.add_directive("ureq=off".parse()?);
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::stderr);
    // Otherwise a line that cannot be written is reported with `eprintln!`, which panics.
    let lines = lines.log_internal_errors(false);
    let is_coloured = is_coloured(io::stderr().is_terminal(), std::env::var_os("NO_COLOR"));
    match format {
        LogFormat::Text => lines.with_target(false).with_ansi(is_coloured).init(),
        LogFormat::Json => lines.json().flatten_event(true).init(),
    }
    Ok(())
}

/// A filter that lets something through. A word alone that is no level would be taken for the name
/// of a module, and silence all others.
fn filter(text: &str) -> Result<EnvFilter, String> {
    for word in text.split(',').map(str::trim) {
        let is_level = word.parse::<LevelFilter>().is_ok();
        let is_filter = word.starts_with("sordini") || word.contains(['=', '[']);
        if word.is_empty() || !is_level && !is_filter {
            return Err(format!("{word:?} is no level"));
        }
    }
    EnvFilter::builder().parse(text).map_err(|error| error.to_string())
}

/// Colours are for people who have not asked for none (no-color.org).
fn is_coloured(is_terminal: bool, no_color: Option<OsString>) -> bool {
    is_terminal && no_color.is_none_or(|value| value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_that_is_none_is_refused() {
        for good in ["info", "WARN", "off", "info,sordini_log=debug", "sordini_net", "hyper=info"] {
            assert!(filter(good).is_ok(), "{good}");
        }
        for bad in ["warning", "inof", "nonsense", "info,debgu", "info,", "sordini_log=loud", ""] {
            assert!(filter(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn who_wants_no_colours_gets_none() {
        assert!(is_coloured(true, None) && is_coloured(true, Some("".into())));
        assert!(!is_coloured(true, Some("1".into())) && !is_coloured(false, None));
    }
}
