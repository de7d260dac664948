//! `sordini acl`: who may do what.

pub mod check;
pub mod review;

use crate::confirm::Confirm;
use crate::connect::BrokerArg;
use crate::output::{combine_errors, count, json_text, print, remark, table, visible, warn};
use anyhow::{Result, anyhow, bail, ensure};
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sordini_client::{Cluster, check_code};
use sordini_core::acl::filter::{allows, is_prefix, pattern_code, permission_code};
use sordini_core::acl::{ANY, CLUSTER, Kind, Operation};
use sordini_core::auth::Principal;
use sordini_wire::message::create_acls::{AclCreation, CreateAclsRequest};
use sordini_wire::message::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use sordini_wire::message::describe_acls::DescribeAclsRequest;
use sordini_wire::primitive::Str;
use std::collections::BTreeSet;

/// In the numbers of a filter: whatever there is.
const WHATEVER: i8 = 1;
const NO_RESOURCE: &str = "specify a resource: --topic, --group, --transactional-id or --cluster";

/// What to do with access control lists.
#[derive(Debug, Subcommand)]
pub enum AclCommand {
    /// Add ACLs that allow or deny operations
    #[command(after_help = ADD_EXAMPLES)]
    Add(AddArgs),
    /// List ACLs
    #[command(after_help = LIST_EXAMPLES)]
    List(ListArgs),
    /// Show whether a user may do something, and which entry decides
    #[command(after_help = check::EXAMPLES)]
    Check(check::CheckArgs),
    /// Delete matching ACLs
    #[command(after_help = DELETE_EXAMPLES)]
    Delete(DeleteArgs),
}

/// `sordini acl add`
#[derive(Args, Debug)]
pub struct AddArgs {
    /// Principal: a user name, '*' for all users, or Group:NAME for a group of OAuth tokens
    user: String,
    /// Operations, separated by commas: all, read, write, create, delete, alter, describe,
    /// cluster-action, describe-configs, alter-configs, idempotent-write
    #[arg(required = true, value_delimiter = ',', value_parser = operation)]
    operations: Vec<Operation>,
    #[command(flatten)]
    things: Things,
    /// Deny instead of allow; a deny takes precedence
    #[arg(long)]
    deny: bool,
    /// Apply only to clients with this IP address, or in this subnet
    #[arg(long, value_name = "ADDRESS", default_value = ANY)]
    host: String,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini acl list`
#[derive(Args, Debug)]
pub struct ListArgs {
    /// Match only this principal
    user: Option<String>,
    #[command(flatten)]
    things: Things,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini acl delete`
#[derive(Args, Debug)]
pub struct DeleteArgs {
    /// Match only this principal
    user: Option<String>,
    /// Match only these operations, separated by commas
    #[arg(value_delimiter = ',', value_parser = operation)]
    operations: Vec<Operation>,
    #[command(flatten)]
    things: Things,
    /// Delete all ACLs
    #[arg(long, conflicts_with_all = ["user", "topic", "group", "transactional_id", "cluster"])]
    all: bool,
    /// Match only allow entries
    #[arg(long, conflicts_with = "deny")]
    allow: bool,
    /// Match only deny entries. Deleting one can give access
    #[arg(long)]
    deny: bool,
    /// Match only entries with this host, as it was written
    #[arg(long, value_name = "ADDRESS")]
    host: Option<String>,
    #[command(flatten)]
    confirm: Confirm,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// With what; a name that ends with a star stands for all that begin so.
#[derive(Args, Debug)]
struct Things {
    /// Topic name, or a prefix ending in '*'; may be repeated
    #[arg(long, value_name = "NAME")]
    topic: Vec<String>,
    /// Consumer group, or a prefix ending in '*'; may be repeated
    #[arg(long, value_name = "NAME")]
    group: Vec<String>,
    /// Transactional ID, or a prefix ending in '*'; may be repeated
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// The cluster resource
    #[arg(long)]
    cluster: bool,
}

/// One thing, or all whose names begin alike.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Thing {
    kind: Kind,
    name: String,
    is_prefix: bool,
}

impl Thing {
    fn new(kind: Kind, text: &str) -> Thing {
        match text.strip_suffix(ANY) {
            Some(begins) if !begins.is_empty() => {
                Thing { kind, name: begins.to_owned(), is_prefix: true }
            }
            _ => Thing { kind, name: text.to_owned(), is_prefix: false },
        }
    }
}

impl Things {
    fn all(&self) -> Vec<Thing> {
        let named = [
            (Kind::Topic, &self.topic),
            (Kind::Group, &self.group),
            (Kind::TransactionalId, &self.transactional_id),
        ];
        let named = named
            .into_iter()
            .flat_map(|(kind, names)| names.iter().map(move |name| Thing::new(kind, name)));
        named.chain(self.cluster.then(|| Thing::new(Kind::Cluster, CLUSTER))).collect()
    }
}

fn operation(text: &str) -> Result<Operation> {
    let known = Operation::ALL.iter().copied();
    let found = known.clone().find(|known| known.word() == text.to_ascii_lowercase());
    found.ok_or_else(|| {
        let words: Vec<&str> = known.map(Operation::word).collect();
        anyhow!("expected one of {}", words.join(", "))
    })
}

/// Whether a name begins with `User:` or `Group:`, in either case.
pub fn has_principal_type(name: &str) -> bool {
    let name = name.to_lowercase();
    name.starts_with("user:") || name.starts_with("group:")
}

/// A principal, if only a name is given that of a user.
fn principal(text: &str) -> String {
    let kinds = [Principal::USER, Principal::GROUP];
    let whole = Principal::parse(text).filter(|principal| kinds.contains(&principal.kind));
    whole.unwrap_or_else(|| Principal::user(text.to_owned())).to_string()
}

/// Runs a command on access control lists.
pub fn run(command: AclCommand) -> Result<()> {
    match command {
        AclCommand::Add(args) => add(&args),
        AclCommand::List(args) => list(&args),
        AclCommand::Check(args) => check::run(&args),
        AclCommand::Delete(args) => delete(&args),
    }
}

/// An entry as people read it.
struct Entry {
    principal: Str,
    allows: bool,
    operation: Operation,
    thing: Thing,
    host: Str,
}

impl Entry {
    fn row(&self) -> Vec<String> {
        let user = self.principal.strip_prefix("User:").filter(|name| !name.starts_with("Group:"));
        let user = user.unwrap_or(&self.principal);
        let name = match self.thing.kind {
            Kind::Cluster => String::new(),
            _ => format!(" {}{}", self.thing.name, if self.thing.is_prefix { ANY } else { "" }),
        };
        let host = if self.host == ANY { "everywhere" } else { &self.host };
        let verb = if self.allows { "may" } else { "may not" };
        let word = |text: &str| text.to_owned();
        let thing = format!("{}{name}", self.thing.kind.word());
        vec![word(user), word(verb), word(self.operation.word()), thing, word(host)]
    }
}

/// An entry out of an answer's numbers.
fn entry(
    (principal, host): (Str, Str),
    (kind, name, pattern): (i8, Str, i8),
    (code, permission): (i8, i8),
) -> Result<Entry> {
    let unknown = || anyhow!("the broker returned an ACL of an unknown type");
    let kind = Kind::from_code(kind).ok_or_else(unknown)?;
    let is_prefix = is_prefix(pattern).ok_or_else(unknown)?;
    Ok(Entry {
        principal,
        allows: allows(permission).ok_or_else(unknown)?,
        operation: Operation::from_code(code).ok_or_else(unknown)?,
        thing: Thing { kind, name: name.to_string(), is_prefix },
        host,
    })
}

fn add(args: &AddArgs) -> Result<()> {
    let things = args.things.all();
    ensure!(!things.is_empty(), NO_RESOURCE);
    let creation = |thing: &Thing, operation: Operation| AclCreation {
        resource_type: thing.kind as i8,
        resource_name: thing.name.as_str().into(),
        resource_pattern_type: pattern_code(thing.is_prefix),
        principal: principal(&args.user).into(),
        host: args.host.as_str().into(),
        operation: operation as i8,
        permission_type: permission_code(!args.deny),
        ..Default::default()
    };
    let of = |thing| args.operations.iter().map(move |operation| creation(thing, *operation));
    let creations: Vec<AclCreation> = things.iter().flat_map(of).collect();
    let request = CreateAclsRequest { creations, ..Default::default() };
    let cluster = &mut args.broker.connect()?;
    let level = review::level(cluster)?;
    let answer = cluster.with_retries(args.broker.timeout(), |c| c.call_controller(&request))?;
    let mut refused = Vec::new();
    for (result, asked) in answer.results.iter().zip(request.creations) {
        if result.error_code == 0 {
            review::warn_if_ineffective(&asked, level);
        }
        let said = sentence(asked)?;
        match check_code(result.error_code, result.error_message.as_deref(), || {
            format!("add the ACL \"{said}\"")
        }) {
            Ok(()) => print(&format!("{}\n", visible(&said)))?,
            Err(error) => refused.push(error),
        }
    }
    if principal(&args.user).starts_with("Group:") {
        check::warn_if_groups_are_unused(cluster);
    } else if has_principal_type(&args.user) && principal(&args.user) != args.user {
        warn(&format!("{:?} was taken as a user's name; write Group:NAME or User:NAME", args.user));
    }
    combine_errors(refused)
}

/// The ACLs of one user or of all.
pub fn all(cluster: &mut Cluster, user: Option<&str>) -> Result<Vec<AclCreation>> {
    let request = DescribeAclsRequest {
        resource_type_filter: WHATEVER,
        resource_name_filter: None,
        pattern_type_filter: WHATEVER,
        principal_filter: user.map(|user| principal(user).into()),
        host_filter: None,
        operation: WHATEVER,
        permission_type: WHATEVER,
        ..Default::default()
    };
    let answer = cluster.call(&request)?;
    check_code(answer.error_code, answer.error_message.as_deref(), || "list ACLs".into())?;
    let mut all = Vec::new();
    for resource in answer.resources {
        all.extend(resource.acls.into_iter().map(|acl| AclCreation {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            resource_pattern_type: resource.pattern_type,
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation,
            permission_type: acl.permission_type,
            ..Default::default()
        }));
    }
    Ok(all)
}

fn entry_of(acl: AclCreation) -> Result<Entry> {
    let names = (acl.resource_type, acl.resource_name, acl.resource_pattern_type);
    entry((acl.principal, acl.host), names, (acl.operation, acl.permission_type))
}

/// An ACL as JSON has it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Acl {
    principal: String,
    allows: bool,
    operation: String,
    kind: String,
    name: String,
    prefix: bool,
    host: String,
}

impl Acl {
    fn of(entry: &Entry) -> Acl {
        Acl {
            principal: entry.principal.to_string(),
            allows: entry.allows,
            operation: entry.operation.word().into(),
            kind: entry.thing.kind.word().into(),
            name: entry.thing.name.clone(),
            prefix: entry.thing.is_prefix,
            host: entry.host.to_string(),
        }
    }

    /// From the numbers of the protocol.
    pub fn decode(acl: AclCreation) -> Result<Acl> {
        Ok(Acl::of(&entry_of(acl)?))
    }

    /// To those numbers.
    pub fn encode(&self) -> Result<AclCreation> {
        let kind = Kind::ALL.iter().find(|kind| kind.word() == self.kind);
        Ok(AclCreation {
            resource_type: *kind.ok_or_else(|| anyhow!("unknown ACL kind {:?}", self.kind))? as i8,
            resource_name: self.name.as_str().into(),
            resource_pattern_type: pattern_code(self.prefix),
            principal: self.principal.as_str().into(),
            host: self.host.as_str().into(),
            operation: operation(&self.operation)? as i8,
            permission_type: permission_code(self.allows),
            ..Default::default()
        })
    }
}

/// An ACL as a sentence.
pub fn sentence(acl: AclCreation) -> Result<String> {
    Ok(entry_of(acl)?.row().join(" "))
}

fn list(args: &ListArgs) -> Result<()> {
    let (cluster, wanted) = (&mut args.broker.connect()?, args.things.all());
    let (level, mut entries) = (review::level(cluster)?, Vec::new());
    for acl in all(cluster, args.user.as_deref())? {
        let entry = entry_of(acl.clone())?;
        if wanted.is_empty() || wanted.contains(&entry.thing) {
            review::warn_if_ineffective(&acl, level);
            entries.push(entry);
        }
    }
    entries.sort_by_key(Entry::row);
    if args.json {
        let entries = json!(Vec::from_iter(entries.iter().map(Acl::of)));
        return Ok(print(&json_text(entries))?);
    }
    let rows: Vec<Vec<String>> = entries.iter().map(Entry::row).collect();
    Ok(print(&table(&["user", "", "operation", "with", "from"], &rows))?)
}

impl DeleteArgs {
    fn permission(&self) -> Option<bool> {
        (self.allow || self.deny).then_some(self.allow)
    }

    /// The entries that would be deleted.
    fn matching(&self, cluster: &mut Cluster) -> Result<Vec<Entry>> {
        let (all, things) = (all(cluster, self.user.as_deref())?, self.things.all());
        let mut entries = all.into_iter().map(entry_of).collect::<Result<Vec<_>>>()?;
        entries.retain(|entry| {
            (things.is_empty() || things.contains(&entry.thing))
                && (self.operations.is_empty() || self.operations.contains(&entry.operation))
                && self.permission().is_none_or(|allows| allows == entry.allows)
                && self.host.as_deref().is_none_or(|host| host == &*entry.host)
        });
        Ok(entries)
    }

    /// False for a dry run. On a terminal, it asks before deny entries go without `--deny`.
    fn is_confirmed(&self, cluster: &mut Cluster) -> Result<bool> {
        let is_dry_run = self.confirm.is_dry_run();
        if !is_dry_run && (self.permission().is_some() || !self.confirm.is_interactive()) {
            return Ok(true);
        }
        let entries = self.matching(cluster)?;
        let denying = entries.iter().filter(|entry| !entry.allows).count() as u64;
        if !is_dry_run && denying == 0 {
            return Ok(true);
        }
        for entry in &entries {
            remark(self.json, &format!("would delete: {}\n", visible(&entry.row().join(" "))))?;
        }
        remark(self.json, &format!("would delete {}\n", count(entries.len() as u64, "ACL")))?;
        if is_dry_run && self.json {
            print(&deletion_json(&entries, false))?;
        }
        let action = format!("delete {} too, which can give access", count(denying, "deny ACL"));
        let shown = BTreeSet::from_iter(entries.iter().map(Acl::of));
        self.confirm.to_shown(&action, || {
            Ok(self.matching(cluster)?.iter().all(|entry| shown.contains(&Acl::of(entry))))
        })
    }
}

fn deletion_json(entries: &[Entry], is_executed: bool) -> String {
    let acls = Vec::from_iter(entries.iter().map(Acl::of));
    json_text(json!({ "acls": acls, "executed": is_executed }))
}

fn delete(args: &DeleteArgs) -> Result<()> {
    let things = args.things.all();
    if !args.all && args.user.is_none() && things.is_empty() {
        bail!("specify what to delete: a user, a resource such as --topic, or --all");
    }
    let filter = |thing: Option<&Thing>, operation: Option<Operation>| DeleteAclsFilter {
        resource_type_filter: thing.map_or(WHATEVER, |thing| thing.kind as i8),
        resource_name_filter: thing.map(|thing| thing.name.as_str().into()),
        pattern_type_filter: thing.map_or(WHATEVER, |thing| pattern_code(thing.is_prefix)),
        principal_filter: args.user.as_deref().map(|user| principal(user).into()),
        host_filter: args.host.as_deref().map(Str::from),
        operation: operation.map_or(WHATEVER, |operation| operation as i8),
        permission_type: args.permission().map_or(WHATEVER, permission_code),
        ..Default::default()
    };
    let some = |things: &[Thing]| -> Vec<Option<Thing>> {
        if things.is_empty() { vec![None] } else { things.iter().cloned().map(Some).collect() }
    };
    let operations: Vec<Option<Operation>> = match &args.operations[..] {
        [] => vec![None],
        some => some.iter().copied().map(Some).collect(),
    };
    let things = some(&things);
    let of = |thing: &Option<Thing>| {
        operations.iter().map(|operation| filter(thing.as_ref(), *operation)).collect::<Vec<_>>()
    };
    let filters = things.iter().flat_map(of).collect();
    let request = DeleteAclsRequest { filters, ..Default::default() };
    let cluster = &mut args.broker.connect()?;
    if !args.is_confirmed(cluster)? {
        return Ok(());
    }
    let answer = cluster.call_controller(&request)?;
    let mut gone = Vec::new();
    for result in answer.filter_results {
        check_code(result.error_code, result.error_message.as_deref(), || "delete ACLs".into())?;
        for acl in result.matching_acls {
            let names = (acl.resource_type, acl.resource_name, acl.pattern_type);
            let numbers = (acl.operation, acl.permission_type);
            let deleted = entry((acl.principal, acl.host), names, numbers)?;
            let said = deleted.row().join(" ");
            remark(args.json, &format!("deleted: {}\n", visible(&said)))?;
            if !args.deny && allows(acl.permission_type) == Some(false) {
                eprintln!(
                    "sordini: warning: deleted the deny ACL \"{}\", which can give access; --allow \
                     spares such entries",
                    visible(&said)
                );
            }
            gone.push(deleted);
        }
    }
    if args.json {
        return Ok(print(&deletion_json(&gone, true))?);
    }
    Ok(print(&format!("deleted {}\n", count(gone.len() as u64, "ACL")))?)
}

const ADD_EXAMPLES: &str = "Examples:
  sordini acl add alice read --topic orders --group billing
  sordini acl add bob write,create --topic 'bob-*'         all topics with this prefix
  sordini acl add '*' read --topic news                    all users
  sordini acl add Group:ops read --topic '*'               needs sasl.oauthbearer.groups.claim.name
  sordini acl add mallory all --topic '*' --deny
  sordini acl add app read --topic orders --host 10.1.0.0/16

Read, write, delete and alter imply describe. ACLs are enforced only if the broker sets
authorizer.class.name.";

const LIST_EXAMPLES: &str = "\
Examples:
  sordini acl list
  sordini acl list alice --json
  sordini acl list --topic orders";

const DELETE_EXAMPLES: &str = "Examples:
  sordini acl delete alice read --topic orders --allow
  sordini acl delete alice --deny --host 10.1.0.0/16 --dry-run
  sordini acl delete alice                                 all ACLs of this user";
