//! `sordini schema`: the subjects of a schema registry. Only the registry parses schemas.

use crate::confirm::Confirm;
use crate::connect::ClientArgs;
use crate::output::{
    cell, count, json_text, listing, print, remark, table_of, visible, visible_lines,
};
use crate::registry::{Refused, Registry, RegistryArg, segment, split_version, version_path};
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use std::io::IsTerminal;
use std::path::PathBuf;

/// What to do with schemas.
#[derive(Debug, Subcommand)]
pub enum SchemaCommand {
    /// Register a schema as the next version of a subject, unless the subject has it
    #[command(after_help = REGISTER_EXAMPLES)]
    Register(FileArgs),
    /// List the subjects with their latest versions, or all versions of one
    #[command(after_help = LIST_EXAMPLES)]
    List {
        /// Name of a subject
        subject: Option<String>,
        #[command(flatten)]
        common: Common,
    },
    /// Print a schema
    #[command(visible_alias = "get", after_help = SHOW_EXAMPLES)]
    Show {
        /// A subject's latest version, or this one
        #[arg(value_name = "SUBJECT[@VERSION]", required_unless_present = "id")]
        subject: Option<String>,
        /// Schema ID
        #[arg(long, conflicts_with = "subject")]
        id: Option<u32>,
        #[command(flatten)]
        common: Common,
    },
    /// Check whether a subject would accept a schema; exit code 1 if not
    #[command(after_help = "Examples:\n  sordini schema check orders-value order.avsc")]
    Check(FileArgs),
    /// Show or change the compatibility level and the mode, of a subject or of the registry
    #[command(after_help = CONFIG_EXAMPLES)]
    Config {
        /// Name of a subject [default: the whole registry]
        subject: Option<String>,
        /// NONE, BACKWARD, FORWARD or FULL, the last three also with _TRANSITIVE
        #[arg(long, value_name = "LEVEL")]
        compatibility: Option<String>,
        /// READWRITE, READONLY, READONLY_OVERRIDE or IMPORT
        #[arg(long)]
        mode: Option<String>,
        #[command(flatten)]
        common: Common,
    },
    /// Delete a version, or all versions of a subject
    #[command(after_help = DELETE_EXAMPLES)]
    Delete {
        /// All versions of a subject, or this one
        #[arg(value_name = "SUBJECT[@VERSION]")]
        subject: String,
        /// Also forget the IDs, so that records with them can no longer be decoded
        #[arg(long)]
        permanent: bool,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        common: Common,
    },
}

/// The options of all these commands.
#[derive(Args, Debug)]
pub struct Common {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    registry: RegistryArg,
    #[command(flatten)]
    client: ClientArgs,
}

/// A schema for a subject.
#[derive(Args, Debug)]
pub struct FileArgs {
    /// Name of the subject; serializers use TOPIC-value and TOPIC-key
    subject: String,
    /// The schema's file
    file: PathBuf,
    /// Its language [default: from the extension .avsc, .proto or .json]
    #[arg(long = "type", value_name = "TYPE", value_parser = ["avro", "protobuf", "json"])]
    language: Option<String>,
    /// A schema that it imports under a name; may be repeated
    #[arg(long = "reference", value_name = "NAME=SUBJECT[@VERSION]")]
    #[arg(value_parser = crate::topic::pair)]
    references: Vec<(String, String)>,
    #[command(flatten)]
    common: Common,
}

impl Common {
    fn open(&self) -> Result<Registry> {
        self.registry.open(&self.client, false)
    }

    fn print(&self, value: Value, text: &str) -> Result<()> {
        Ok(print(&if self.json { json_text(value) } else { text.to_owned() })?)
    }
}

impl FileArgs {
    fn body(&self, registry: &mut Registry) -> Result<Value> {
        let extension = self.file.extension().map(|ending| ending.to_ascii_lowercase());
        let of_extension = match extension.as_ref().and_then(|ending| ending.to_str()) {
            Some("avsc" | "avro") => Some("avro"),
            Some("proto") => Some("protobuf"),
            Some("json") => Some("json"),
            _ => None,
        };
        let language = self.language.as_deref().or(of_extension);
        let language = language.context("the extension tells no language; add --type")?;
        let (schema, mut references) = (sordini_client::text::read(&self.file)?, Vec::new());
        // As a JSON Schema, such a file would allow everything.
        let is_body = |json: Value| json["schema"].is_string() && json.get("type").is_none();
        ensure!(
            self.language.is_some() || !serde_json::from_str(&schema).is_ok_and(is_body),
            "the file is a registry's request body; extract the schema with `jq -r .schema`, or \
             add --type if it is one"
        );
        for (name, subject) in &self.references {
            let found = registry.get(&version_path(subject))?;
            references.push(json!({ "name": name, "subject": found["subject"],
                                    "version": found["version"] }));
        }
        Ok(json!({ "schemaType": language.to_uppercase(), "schema": schema,
                   "references": references }))
    }
}

/// Runs a command on schemas.
pub fn run(command: SchemaCommand) -> Result<()> {
    match command {
        SchemaCommand::Register(args) => {
            let mut registry = args.common.open()?;
            let (path, body) = (versions_path(&args.subject), args.body(&mut registry)?);
            let id = registry.call("POST", &path, Some(&body))?["id"].take();
            let text = format!("{} has this schema with the ID {id}\n", visible(&args.subject));
            args.common.print(json!({ "subject": args.subject, "id": id }), &text)
        }
        SchemaCommand::List { subject, common } => {
            let mut registry = common.open()?;
            let rows = match subject {
                Some(subject) => versions(&mut registry, &subject, "")?,
                None => {
                    let subjects: Vec<String> = serde_json::from_value(registry.get("/subjects")?)?;
                    let latest =
                        |name: &String| registry.get(&version_path(&format!("{name}@latest")));
                    subjects
                        .iter()
                        .map(latest)
                        .map(|found| Ok(row(&found?)))
                        .collect::<Result<_>>()?
                }
            };
            Ok(listing(common.json, &COLUMNS, &rows)?)
        }
        SchemaCommand::Show { subject, id, common } => {
            let by_id = || format!("/schemas/ids/{}", id.expect("one is required"));
            let found = common.open()?.get(&subject.as_deref().map_or_else(by_id, version_path))?;
            let text = format!("{}\n", found["schema"].as_str().unwrap_or_default().trim_end());
            // A file must get the exact text.
            let is_shown = std::io::stdout().is_terminal();
            common.print(found, &if is_shown { visible_lines(&text) } else { text })
        }
        SchemaCommand::Check(args) => check(&args),
        SchemaCommand::Config { subject, compatibility, mode, common } => {
            let mut registry = common.open()?;
            let of = subject.as_deref().map_or(String::new(), |name| format!("/{}", segment(name)));
            for (path, key, value) in
                [("config", "compatibility", compatibility), ("mode", "mode", mode)]
            {
                if let Some(value) = value {
                    let body = json!({ key: value.to_uppercase() });
                    registry.call("PUT", &format!("/{path}{of}"), Some(&body))?;
                }
            }
            let mut get = |path| registry.get(&format!("/{path}{of}?defaultToGlobal=true"));
            let shown = json!({ "subject": subject, "mode": get("mode")?["mode"],
                                "compatibility": get("config")?["compatibilityLevel"] });
            let text =
                table_of(&["subject", "compatibility", "mode"], std::slice::from_ref(&shown));
            common.print(shown, &text)
        }
        SchemaCommand::Delete { subject, permanent, confirm, common } => {
            delete(&subject, permanent, &confirm, &common)
        }
    }
}

const COLUMNS: [&str; 4] = ["subject", "version", "id", "type"];

fn row(found: &Value) -> Value {
    json!({ "subject": found["subject"], "version": found["version"], "id": found["id"],
            "type": found["schemaType"].as_str().unwrap_or("AVRO") })
}

fn versions_path(subject: &str) -> String {
    format!("/subjects/{}/versions", segment(subject))
}

fn versions(registry: &mut Registry, subject: &str, query: &str) -> Result<Vec<Value>> {
    let path = versions_path(subject);
    let numbers: Vec<u32> = serde_json::from_value(registry.get(&format!("{path}{query}"))?)?;
    numbers.iter().map(|n| Ok(row(&registry.get(&format!("{path}/{n}{query}"))?))).collect()
}

fn check(args: &FileArgs) -> Result<()> {
    let mut registry = args.common.open()?;
    let path = format!("/compatibility{}?verbose=true", versions_path(&args.subject));
    let body = args.body(&mut registry)?;
    let found = registry.call("POST", &path, Some(&body))?;
    let reasons = found["messages"].as_array().cloned().unwrap_or_default();
    let is_compatible = found["is_compatible"] == true;
    let text = match is_compatible {
        true => "the schema is compatible\n".to_owned(),
        false => reasons.iter().map(|reason| visible(&cell(reason)) + "\n").collect(),
    };
    let printed = args.common.print(json!({ "ok": is_compatible, "reasons": reasons }), &text);
    // A failed write must not hide the verdict.
    ensure!(is_compatible, "the schema is not compatible with {}", args.subject);
    printed
}

fn delete(text: &str, permanent: bool, confirm: &Confirm, common: &Common) -> Result<()> {
    let (mut registry, (subject, version)) = (common.open()?, split_version(text));
    let query = if permanent { "?deleted=true" } else { "" };
    let (rows, path) = match version {
        None => {
            (versions(&mut registry, subject, query)?, format!("/subjects/{}", segment(subject)))
        }
        Some(_) => {
            // By its number, since `latest` is another version after the first step.
            let found = row(&registry.get(&(version_path(text) + query))?);
            let path =
                format!("{}/{}", versions_path(subject), found["version"].as_u64().unwrap_or(0));
            (vec![found], path)
        }
    };
    listing(common.json, &COLUMNS, &rows)?;
    let what = count(rows.len() as u64, "version") + if permanent { " permanently" } else { "" };
    if !confirm.to(&format!("delete {what}"))? {
        return Ok(());
    }
    ensure!(
        version.is_some() || versions(&mut registry, subject, query)? == rows,
        "the subject has changed since it was shown, so nothing was deleted; run the command again"
    );
    match registry.call("DELETE", &path, None) {
        // It was soft-deleted before.
        Err(e) if permanent && matches!(e.downcast_ref(), Some(Refused { status: 404, .. })) => {}
        done => drop(done?),
    }
    if permanent {
        registry.call("DELETE", &format!("{path}?permanent=true"), None)?;
    }
    remark(true, &format!("deleted {what}\n"))
}

pub const EXAMPLES: &str = "\
Examples:
  sordini schema register orders-value order.avsc --registry http://127.0.0.1:8081
  sordini schema list

Credentials are client properties, given with -X, --command-config or a profile:
  basic.auth.credentials.source=SASL_INHERIT    the brokers' SASL password or OAuth token
  basic.auth.user.info=NAME:PASSWORD            another login
  bearer.auth.token=TOKEN                       an OAuth token, or that of --http-token
An https:// URL uses the brokers' ssl.* settings, unless schema.registry.ssl.* overrides them.";

const REGISTER_EXAMPLES: &str = "\
Examples:
  sordini schema register orders-value order.avsc
  sordini schema register money money.proto
  sordini schema register bills-value bill.proto --reference money.proto=money@1";

const LIST_EXAMPLES: &str = "\
Examples:
  sordini schema list
  sordini schema list orders-value --json";

const SHOW_EXAMPLES: &str = "\
Examples:
  sordini schema show orders-value
  sordini schema show --id 1 --json";

const CONFIG_EXAMPLES: &str = "\
Examples:
  sordini schema config
  sordini schema config orders-value --compatibility full";

const DELETE_EXAMPLES: &str = "\
Examples:
  sordini schema delete orders-value@1 --yes               its ID still decodes records
  sordini schema delete orders-value --permanent --yes";
