//! `sordini user`: who may say who he is by a password (SCRAM).
//!
//! A password is hashed here, thousands of times; the broker never sees it.

mod tokens;

use crate::confirm::Immediate;
use crate::connect::BrokerArg;
use crate::output::{print, table, visible};
use crate::terminal::IsTerminal;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::{Args, Subcommand};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde_json::json;
use sordini_client::check_code;
use sordini_core::auth::scram::{Hash, ITERATIONS_MIN, SALT_BYTES};
use sordini_wire::message::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use sordini_wire::message::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use std::fs::File;
use std::io::{self, BufRead, Read};
use std::time::Duration;

/// What to do with users.
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a SCRAM user or change its password, which is read from standard input
    #[command(after_help = ADD_EXAMPLES)]
    Add(AddArgs),
    /// List SCRAM users
    #[command(after_help = LIST_EXAMPLES)]
    List(ListArgs),
    /// Delete the SCRAM credentials of users
    #[command(after_help = DELETE_EXAMPLES)]
    Delete(DeleteArgs),
}

/// `sordini user add`
#[derive(Args, Debug)]
pub struct AddArgs {
    /// Name of the user
    name: String,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini user list`
#[derive(Args, Debug)]
pub struct ListArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini user delete`
#[derive(Args, Debug)]
pub struct DeleteArgs {
    /// Names of the users
    #[arg(required = true)]
    names: Vec<String>,
    /// Also revoke their delegation tokens, which otherwise stay valid; needs a super user
    #[arg(long)]
    revoke_tokens: bool,
    #[command(flatten)]
    mode: Immediate,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs one of them.
pub fn run(command: UserCommand) -> Result<()> {
    match command {
        UserCommand::Add(args) => add(&args),
        UserCommand::List(args) => list(&args),
        UserCommand::Delete(args) => delete(&args),
    }
}

fn add(args: &AddArgs) -> Result<()> {
    let password = password(&format!("Password for {}", visible(&args.name)))?;
    ensure!(!password.is_empty(), "expected a password on standard input, got none");
    let upsertion = |hash: Hash| {
        let mut salt = [0; SALT_BYTES];
        let read = File::open("/dev/urandom").and_then(|mut source| source.read_exact(&mut salt));
        read.context("cannot read /dev/urandom")?;
        let salted = hash.salted(&password, &salt, ITERATIONS_MIN);
        anyhow::Ok(ScramCredentialUpsertion {
            name: args.name.as_str().into(),
            mechanism: hash.code(),
            iterations: ITERATIONS_MIN as i32,
            salt: Bytes::copy_from_slice(&salt),
            salted_password: salted.into(),
            ..Default::default()
        })
    };
    let upsertions = Hash::ALL.into_iter().map(upsertion).collect::<Result<_>>()?;
    alter(&args.broker, AlterUserScramCredentialsRequest { upsertions, ..Default::default() })
}

/// The first line of standard input. A terminal does not show what is typed.
pub fn password(prompt: &str) -> Result<String> {
    let stdin = io::stdin();
    let mut line = String::new();
    if !stdin.is_terminal() {
        stdin.lock().read_line(&mut line).context("cannot read the password")?;
        return Ok(line.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned());
    }
    eprint!("{prompt}: ");
    let shown = tcgetattr(&stdin)?;
    let mut hidden = shown.clone();
    hidden.local_modes.remove(LocalModes::ECHO);
    tcsetattr(&stdin, OptionalActions::Now, &hidden)?;
    let read = stdin.lock().read_line(&mut line);
    tcsetattr(&stdin, OptionalActions::Now, &shown)?;
    eprintln!();
    read.context("cannot read the password")?;
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}

fn list(args: &ListArgs) -> Result<()> {
    let mut cluster = args.broker.connect()?;
    let request =
        DescribeUserScramCredentialsRequest { users: Some(Vec::new()), ..Default::default() };
    let answer = cluster.call(&request)?;
    check_code(answer.error_code, answer.error_message.as_deref(), || "list users".into())?;
    let mechanisms = |codes: &mut dyn Iterator<Item = i8>| {
        let name = |code| Hash::from_code(code).map_or("unknown", Hash::mechanism);
        codes.map(name).collect::<Vec<_>>()
    };
    let users = answer.results.iter().map(|user| {
        (user.user.to_string(), mechanisms(&mut user.credential_infos.iter().map(|i| i.mechanism)))
    });
    if args.json {
        let all = users.map(|(name, mechanisms)| json!({"mechanisms": mechanisms, "name": name}));
        return Ok(print(&format!("{}\n", serde_json::Value::Array(all.collect())))?);
    }
    let rows: Vec<_> = users.map(|(name, mechanisms)| vec![name, mechanisms.join(", ")]).collect();
    Ok(print(&table(&["USER", "MECHANISMS"], &rows))?)
}

fn delete(args: &DeleteArgs) -> Result<()> {
    let mut cluster =
        args.mode.connect(&args.broker, &format!("delete {}", args.names.join(", ")))?;
    let request =
        DescribeUserScramCredentialsRequest { users: Some(Vec::new()), ..Default::default() };
    let known = cluster.call(&request)?;
    check_code(known.error_code, known.error_message.as_deref(), || "list users".into())?;
    let mut deletions = Vec::new();
    for name in &args.names {
        let user = known.results.iter().find(|user| *user.user == **name);
        // The tokens of a user who was deleted earlier can still be revoked.
        if user.is_none() && args.revoke_tokens && !tokens::live(&mut cluster, name)?.is_empty() {
            continue;
        }
        let user = user.with_context(|| format!("there is no SCRAM user {name}"))?;
        deletions.extend(user.credential_infos.iter().map(|info| ScramCredentialDeletion {
            name: name.as_str().into(),
            mechanism: info.mechanism,
            ..Default::default()
        }));
    }
    if args.mode.dry_run {
        let verb = if args.revoke_tokens { "delete, with its tokens, user" } else { "delete user" };
        return args.mode.preview(verb, args.names.clone());
    }
    if !deletions.is_empty() {
        alter(&args.broker, AlterUserScramCredentialsRequest { deletions, ..Default::default() })?;
    }
    match args.revoke_tokens {
        true => {
            let revoke = |name: &String| tokens::revoke(&mut cluster, name).err();
            crate::output::combine_errors(args.names.iter().filter_map(revoke).collect())
        }
        false => {
            tokens::warn(&mut cluster, &args.names);
            Ok(())
        }
    }
}

fn alter(broker: &BrokerArg, request: AlterUserScramCredentialsRequest) -> Result<()> {
    // A deposed controller closes the connection. Setting a password is safe to repeat.
    let wait = if request.deletions.is_empty() { broker.timeout() } else { Duration::ZERO };
    let answer =
        broker.connect()?.with_retries(wait, |cluster| cluster.call_controller(&request))?;
    for result in &answer.results {
        check_code(result.error_code, result.error_message.as_deref(), || {
            format!("change the user {}", result.user)
        })?;
    }
    Ok(())
}

const ADD_EXAMPLES: &str = "Examples:
  sordini user add alice                       prompts for the password
  sordini user add alice < password.txt        the first line is the password

The user can authenticate with SCRAM-SHA-256 and SCRAM-SHA-512 on listeners that enable them.";

const LIST_EXAMPLES: &str = "\
Examples:
  sordini user list
  sordini user list --json";

const DELETE_EXAMPLES: &str = "Examples:
  sordini user delete alice bob
  sordini user delete alice --revoke-tokens    also after alice was deleted

Existing connections stay open. Delegation tokens that stay valid are listed on standard error, as
far as you may describe them.";
