//! `sordini profile`: client properties under a name, each in a file that only its owner can read.

use crate::connect::{self, Bootstrap, variable};
use crate::output::{json_text, listing, print, remark, table, visible, warn};
use crate::registry;
use crate::topic::pair;
use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use serde_json::json;
use sordini_client::client_properties::{self, Properties};
use sordini_client::oauth;
use std::fs::{self, DirBuilder};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The file with the name of the default profile.
const DEFAULT: &str = "default-profile";

/// What to do with profiles.
#[derive(Debug, Subcommand)]
pub enum ProfileCommand {
    /// Create a profile, or change some of its settings
    #[command(after_help = SET_EXAMPLES)]
    Set(SetArgs),
    /// Make a profile the default
    #[command(after_help = USE_EXAMPLES)]
    Use {
        /// Name of the profile
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Have no default profile
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// List the profiles
    #[command(after_help = "Examples:\n  sordini profile list")]
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show a profile's settings, without its secrets
    #[command(after_help = "Examples:\n  sordini profile show prod")]
    Show {
        /// Name of the profile
        name: String,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Delete a profile
    #[command(after_help = "Examples:\n  sordini profile delete prod")]
    Delete {
        /// Name of the profile
        name: String,
        /// Do not ask, which is the default
        #[arg(long = "yes", short = 'y', conflicts_with = "dry_run")]
        _yes: bool,
        /// Only show what would be deleted
        #[arg(long)]
        dry_run: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

/// `sordini profile set`
#[derive(Args, Debug)]
pub struct SetArgs {
    /// Name of the profile: letters, digits, '_' and '-'
    name: String,
    /// Bootstrap brokers, separated by commas; each may begin with a security protocol
    #[arg(long, short, value_name = "HOST:PORT")]
    broker: Option<Bootstrap>,
    /// URLs of the schema registry, separated by commas
    #[arg(long, value_name = "URL")]
    registry: Option<String>,
    /// Copy the connection settings of a client properties file
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// Set a client property; may be repeated
    #[arg(long = "command-property", short = 'X', value_name = "KEY=VALUE", value_parser = pair)]
    properties: Vec<(String, String)>,
    /// Read the value of a property from standard input, without echo; may be repeated
    #[arg(long, value_name = "KEY")]
    ask: Vec<String>,
    /// Remove a property; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
}

/// Runs a command on profiles.
pub fn run(command: ProfileCommand) -> Result<()> {
    match command {
        ProfileCommand::Set(args) => set(args),
        ProfileCommand::Use { name, .. } => {
            name.as_deref().map(load).transpose()?;
            write_private(&directory()?.join(DEFAULT), name.as_deref().unwrap_or_default())?;
            for set in connect::overriding_variables().iter().filter(|_| name.is_some()) {
                warn(&format!("{set} is set, and overrides the default profile; unset it"));
            }
            remark(false, &format!("default profile: {}\n", name.as_deref().unwrap_or("none")))
        }
        ProfileCommand::List { json } => {
            let entries = match fs::read_dir(directory()?.join("profiles")) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
                entries => entries?.collect::<io::Result<_>>()?,
            };
            let name = |entry: &fs::DirEntry| {
                Some(entry.file_name().to_str()?.strip_suffix(".json")?.to_owned())
            };
            let (mut names, mut rows) =
                (Vec::from_iter(entries.iter().filter_map(name)), Vec::new());
            names.sort();
            for name in names {
                let all = load(&name)?;
                rows.push(json!({ "name": name, "default": default_name().as_ref() == Some(&name),
                                  "brokers": client_properties::brokers(&all),
                                  "registry": all.get(registry::URL) }));
            }
            Ok(listing(json, &["name", "default", "brokers", "registry"], &rows)?)
        }
        ProfileCommand::Show { name, json } => {
            let mut all = load(&name)?;
            all.iter_mut().filter(|(key, _)| is_secret(key)).for_each(|(_, v)| *v = HIDDEN.into());
            let rows =
                Vec::from_iter(all.iter().map(|(key, value)| vec![key.clone(), value.clone()]));
            Ok(print(&if json { json_text(json!(all)) } else { table(&["key", "value"], &rows) })?)
        }
        ProfileCommand::Delete { name, dry_run, json, .. } => {
            fs::symlink_metadata(path(&name)?)
                .with_context(|| format!("cannot delete the profile {name}"))?;
            if !dry_run {
                delete(&name)?;
            }
            let verb = if dry_run { "would delete" } else { "deleted" };
            match json {
                true => Ok(print(&json_text(json!({ "executed": !dry_run, "targets": [name] })))?),
                false => remark(false, &format!("{verb} the profile {name}\n")),
            }
        }
    }
}

/// Also ends its login.
fn delete(name: &str) -> Result<()> {
    let mut all = load(name).unwrap_or_default();
    all.insert(oauth::SESSION.into(), session_path(name)?);
    fs::remove_file(path(name)?).with_context(|| format!("cannot delete the profile {name}"))?;
    if let Err(error) = oauth::log_out(&all) {
        warn(&crate::output::story(&error));
    }
    if default_name().as_deref() == Some(name) {
        fs::remove_file(directory()?.join(DEFAULT))?;
    }
    Ok(())
}

/// What stands for a secret.
pub const HIDDEN: &str = "(hidden)";

/// Whether the value of a client's or a broker's key may be or contain a secret.
pub fn is_secret(key: &str) -> bool {
    ["password", "secret", "jaas", "credential."].iter().any(|word| key.contains(word))
        || [".key", ".pem", ".token", ".user.info"].iter().any(|ending| key.ends_with(ending))
}

fn set(args: SetArgs) -> Result<()> {
    let path = path(&args.name)?;
    let mut all = if path.exists() { load(&args.name)? } else { Properties::new() };
    for key in &args.unset {
        all.remove(key).with_context(|| format!("the profile has no property {key}"))?;
    }
    let copied = args.command_config.as_deref().map(connect::read).transpose()?.unwrap_or_default();
    let is_misspelt = |key: &&String| key.starts_with("bootstrap") && !connect::is_supported(key);
    let (misspelt, copied) = (copied.keys().find(is_misspelt).cloned(), settings(copied)?);
    let mut given = Properties::from_iter(args.properties);
    for key in given.keys().chain(&args.ask) {
        ensure!(
            connect::is_supported(key),
            "{key} is not a connection setting; see docs/clients.md"
        );
    }
    for key in args.ask {
        let value = crate::user::password(&visible(&key))?;
        ensure!(!value.is_empty(), "expected the value of {key} on standard input, got none");
        given.insert(key, value);
    }
    if let Some(Bootstrap { brokers, protocol }) = args.broker {
        let brokers = Vec::from_iter(brokers.iter().map(ToString::to_string));
        given.insert("bootstrap.servers".into(), brokers.join(","));
        given.extend(protocol.map(|protocol| ("security.protocol".into(), protocol.into())));
    }
    given.extend(args.registry.map(|urls| (registry::URL.into(), urls)));
    client_properties::merge(&mut all, &copied);
    client_properties::merge(&mut all, &given);
    all.get(registry::URL).map(|urls| registry::urls(urls)).transpose()?;
    let all = settings(all)?;
    if client_properties::brokers(&all).is_none() {
        if let Some(key) = misspelt {
            bail!("the file has {} instead of bootstrap.servers; correct it", visible(&key));
        }
        warn(&format!("the profile {} has no brokers; add them with --broker", args.name));
    }
    save(&args.name, &all)?;
    remark(false, &format!("saved the profile {} in {}\n", args.name, path.display()))
}

/// What a profile keeps of these properties.
pub fn settings(mut all: Properties) -> Result<Properties> {
    all.retain(|key, _| connect::is_supported(key));
    // The profile is used from any directory.
    for (key, value) in &mut all {
        if key.ends_with(".location") && !["", "probe"].contains(&value.as_str()) {
            *value = std::path::absolute(&*value)?.to_string_lossy().into_owned();
        }
    }
    Ok(all)
}

fn directory() -> Result<PathBuf> {
    let home = || Some(Path::new(&variable("HOME")?).join(".config"));
    let base = variable("XDG_CONFIG_HOME").map(PathBuf::from).or_else(home);
    Ok(base.context("profiles need HOME or XDG_CONFIG_HOME")?.join("sordini"))
}

fn path(name: &str) -> Result<PathBuf> {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    let expected = "expected a profile name of letters, digits, '_' and '-'";
    ensure!(is_plain && !name.is_empty(), "{expected}, got {name:?}");
    Ok(directory()?.join("profiles").join(format!("{name}.json")))
}

/// The file with the tokens of `sordini login`.
pub fn session_path(name: &str) -> Result<String> {
    Ok(std::path::absolute(path(name)?.with_extension("login"))?.to_string_lossy().into_owned())
}

/// Replaces a profile's properties.
pub fn save(name: &str, all: &Properties) -> Result<()> {
    write_private(&path(name)?, &json_text(json!(all)))
}

/// The name that `profile use` has set.
pub fn default_name() -> Option<String> {
    if crate::terminal::is_captured() {
        return None;
    }
    let name = fs::read_to_string(directory().ok()?.join(DEFAULT)).ok()?;
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

/// A profile's properties.
pub fn load(name: &str) -> Result<Properties> {
    let path = path(name)?;
    let found = fs::metadata(&path);
    let found =
        found.with_context(|| format!("there is no profile {name}; see `sordini profile list`"))?;
    let shown = path.display();
    let is_private = found.permissions().mode() & 0o077 == 0;
    ensure!(is_private, "other users have access to the profile {name}; run chmod 600 {shown}");
    // The parser's message may quote a secret.
    let all = serde_json::from_str(&sordini_client::text::read(&path)?).ok();
    all.with_context(|| format!("{shown}: expected a JSON object of strings"))
}

/// Replaces a file at once by one with the mode 600.
pub fn write_private(path: &Path, text: &str) -> Result<()> {
    let write = || {
        let path = std::path::absolute(path)?;
        let is_replaceable = !path.exists() || path.is_file();
        ensure!(is_replaceable, "it is not a regular file");
        let parent = path.parent().context("it is no file")?;
        DirBuilder::new().recursive(true).mode(0o700).create(parent)?;
        let mut file = tempfile::NamedTempFile::new_in(parent)?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        anyhow::Ok(file.persist(&path)?)
    };
    write().map(drop).with_context(|| format!("cannot write {}", path.display()))
}

pub const SET_EXAMPLES: &str = "\
Examples:
  sordini profile set prod --command-config admin.properties
  sordini profile set test --broker SASL_SSL://test.example:9092 -X sasl.mechanism=SCRAM-SHA-512
  sordini profile set test -X sasl.username=alice --ask sasl.password < password.txt
  sordini topic list --profile prod

Profiles are files with the mode 600 in ~/.config/sordini/profiles. Other options override their
settings. So do environment variables, with a warning, unless --profile names the profile.";

const USE_EXAMPLES: &str = "\
Examples:
  sordini profile use prod
  sordini profile use --none

The default applies only where neither a flag nor the environment names a server or a file of
properties, so its credentials reach no other cluster. Add --profile to use them with --broker.";
