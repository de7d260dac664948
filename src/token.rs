//! `sordini token`: delegation tokens (KIP-48). They are named by their IDs, so that no HMAC
//! appears on a command line.

use crate::cli::BrokerArg;
use crate::confirm::Confirm;
use crate::output::{json_text, listing, print, remark, table_of, visible};
use crate::units::duration;
use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use sordini_client::time::rfc3339;
use sordini_client::{Cluster, ErrorCode, Str, check_code};
use sordini_wire::message::create_delegation_token::{
    CreatableRenewers, CreateDelegationTokenRequest,
};
use sordini_wire::message::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribedDelegationToken as Token,
};
use sordini_wire::message::expire_delegation_token::ExpireDelegationTokenRequest;
use sordini_wire::message::renew_delegation_token::RenewDelegationTokenRequest;

const COLUMNS: [&str; 6] = ["id", "owner", "requester", "renewers", "expires", "renewable until"];

/// What to do with delegation tokens.
#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Create a token, and print its ID and its secret HMAC
    #[command(after_help = CREATE_EXAMPLES)]
    Create(CreateArgs),
    /// List the tokens that you may describe, without their HMACs
    #[command(after_help = LIST_EXAMPLES)]
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        broker: BrokerArg,
    },
    /// Extend the life of a token, up to its maximum
    #[command(after_help = "Examples:\n  sordini token renew \"$TOKEN_ID\" --period 12h")]
    Renew {
        /// ID of the token
        #[arg(allow_hyphen_values = true)]
        id: String,
        /// How long it is valid from now [default: delegation.token.expiry.time.ms]
        #[arg(long, value_name = "DURATION", value_parser = duration)]
        period: Option<i64>,
        #[command(flatten)]
        broker: BrokerArg,
    },
    /// End a token now; connections that have logged in with it stay open
    #[command(after_help = "Examples:\n  sordini token expire \"$TOKEN_ID\" --yes")]
    Expire {
        /// ID of the token
        #[arg(allow_hyphen_values = true)]
        id: String,
        #[command(flatten)]
        confirm: Confirm,
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        broker: BrokerArg,
    },
}

/// `sordini token create`
#[derive(Args, Debug)]
pub struct CreateArgs {
    /// The user that it acts as [default: you]
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
    /// Another user who may renew it; may be repeated
    #[arg(long, value_name = "USER")]
    renewer: Vec<String>,
    /// How long it can be renewed [default: delegation.token.max.lifetime.ms]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    max_lifetime: Option<i64>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs a command on tokens.
pub fn run(command: TokenCommand) -> Result<()> {
    match command {
        TokenCommand::Create(args) => create(&args),
        TokenCommand::List { json, broker } => {
            let rows = Vec::from_iter(all(&mut broker.connect()?)?.iter().map(row));
            Ok(listing(json, &COLUMNS, &rows)?)
        }
        TokenCommand::Renew { id, period, broker } => {
            let mut cluster = broker.connect()?;
            let (hmac, renew_period_ms) = (find(&mut cluster, &id)?.hmac, period.unwrap_or(-1));
            let request =
                RenewDelegationTokenRequest { hmac, renew_period_ms, ..Default::default() };
            let done = cluster.call(&request)?;
            check_code(done.error_code, None, || format!("renew the token {id}"))?;
            remark(false, &format!("the token expires at {}\n", rfc3339(done.expiry_timestamp_ms)))
        }
        TokenCommand::Expire { id, confirm, json, broker } => {
            let mut cluster = broker.connect()?;
            let token = find(&mut cluster, &id)?;
            listing(json, &COLUMNS, &[row(&token)])?;
            if confirm.to("expire this token")? {
                let request = ExpireDelegationTokenRequest {
                    hmac: token.hmac,
                    expiry_time_period_ms: -1,
                    ..Default::default()
                };
                let code = cluster.call(&request)?.error_code;
                check_code(code, None, || format!("expire the token {id}"))?;
                eprintln!("expired the token {}", visible(&id));
            }
            Ok(())
        }
    }
}

fn create(args: &CreateArgs) -> Result<()> {
    let user = |name: &String| Str::from(name.strip_prefix("User:").unwrap_or(name));
    let renewers = args.renewer.iter().map(|name| CreatableRenewers {
        principal_type: "User".into(),
        principal_name: user(name),
        ..Default::default()
    });
    let request = CreateDelegationTokenRequest {
        owner_principal_type: args.owner.as_ref().map(|_| "User".into()),
        owner_principal_name: args.owner.as_ref().map(user),
        renewers: renewers.collect(),
        max_lifetime_ms: args.max_lifetime.unwrap_or(-1),
        ..Default::default()
    };
    let token = args.broker.connect()?.call(&request)?;
    let is_barred = token.error_code == ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED.0;
    let why = is_barred.then_some(
        "delegation token requests are not allowed on this connection; log in with a password, a \
         certificate, or an OAuth token without groups",
    );
    check_code(token.error_code, why, || "create a delegation token".into())?;
    let shown = json!({
        "id": &*token.token_id, "hmac": STANDARD.encode(&token.hmac),
        "owner": format!("{}:{}", token.principal_type, token.principal_name),
        "expires": rfc3339(token.expiry_timestamp_ms),
        "renewable_until": rfc3339(token.max_timestamp_ms),
    });
    let columns = ["id", "hmac", "owner", "expires", "renewable until"];
    Ok(print(&if args.json { json_text(shown) } else { table_of(&columns, &[shown]) })?)
}

/// The tokens that the client may describe, oldest first.
pub fn all(cluster: &mut Cluster) -> Result<Vec<Token>> {
    let request = DescribeDelegationTokenRequest { owners: None, ..Default::default() };
    let mut response = cluster.call(&request)?;
    check_code(response.error_code, None, || "list delegation tokens".into())?;
    response.tokens.sort_by_key(|token| token.issue_timestamp);
    Ok(response.tokens)
}

fn find(cluster: &mut Cluster, id: &str) -> Result<Token> {
    let token = all(cluster)?.into_iter().find(|token| token.token_id == id);
    token.with_context(|| format!("you have no token {id}; see `sordini token list`"))
}

fn row(token: &Token) -> Value {
    let principal = |kind: &Str, name: &Str| (!name.is_empty()).then(|| format!("{kind}:{name}"));
    let renewers =
        token.renewers.iter().map(|one| principal(&one.principal_type, &one.principal_name));
    let requester =
        principal(&token.token_requester_principal_type, &token.token_requester_principal_name);
    json!({
        "id": &*token.token_id, "owner": principal(&token.principal_type, &token.principal_name),
        "requester": requester, "renewers": Vec::from_iter(renewers),
        "issued": rfc3339(token.issue_timestamp), "expires": rfc3339(token.expiry_timestamp),
        "renewable_until": rfc3339(token.max_timestamp),
    })
}

const CREATE_EXAMPLES: &str = "\
Examples:
  sordini token create --renewer scheduler --max-lifetime 3d

A client logs in with SCRAM: the ID is its username, the HMAC its password, and its JAAS entry has
tokenauth=\"true\".";

pub const LIST_EXAMPLES: &str = "\
Examples:
  sordini token list";
