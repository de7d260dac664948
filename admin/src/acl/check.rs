//! `sordini acl check`: runs the broker's authorizer on the cluster's ACLs and settings.

use super::{Thing, Things, operation, principal, review};
use crate::connect::BrokerArg;
use crate::output::{count, json_text, print, visible, warn};
use anyhow::{Context, Result, anyhow, ensure};
use clap::Args;
use serde_json::json;
use sordini_client::Cluster;
use sordini_client::admin::ConfigResource;
use sordini_core::acl::{ANY, Acl, Acls, Asker, Authorizer, Operation, Reason};
use sordini_core::auth::{Groups, Principal};
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use std::collections::BTreeMap;
use std::net::IpAddr;

const GROUPS_CLAIM: &str = "sasl.oauthbearer.groups.claim.name";

/// `sordini acl check`
#[derive(Args, Debug)]
pub struct CheckArgs {
    /// A user name, or Group:NAME for a member without ACLs of its own
    user: String,
    /// Operations, separated by commas
    #[arg(required = true, value_delimiter = ',', value_parser = operation)]
    operations: Vec<Operation>,
    #[command(flatten)]
    things: Things,
    /// A group in the user's OAuth token; may be repeated
    #[arg(long, value_name = "GROUP")]
    member_of: Vec<String>,
    /// The client's IP address [default: unknown, which every deny entry matches]
    #[arg(long, value_name = "ADDRESS")]
    host: Option<IpAddr>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// The configuration of one broker. A key without a value is empty.
struct Settings(BTreeMap<String, String>);

impl Settings {
    fn read(cluster: &mut Cluster) -> Result<Settings> {
        let (entry, nodes) = (cluster.bootstrap_address().clone(), cluster.nodes()?);
        let node = nodes.iter().min_by_key(|(_, address)| **address != entry);
        let node = *node.context("the cluster lists no broker")?.0;
        let all = ConfigResource::Broker(node).describe(cluster, None)?;
        let shown = all.into_iter().filter(|config| !config.is_sensitive);
        let pairs = shown.map(|c| (c.name.to_string(), c.value.unwrap_or_default().to_string()));
        Ok(Settings(pairs.collect()))
    }

    fn get(&self, key: &str) -> Result<&str> {
        let value = self.0.get(key).map(|value| value.trim());
        value.with_context(|| format!("the broker does not show {key}, so the result is unknown"))
    }

    fn authorizer(&self) -> Result<Option<Authorizer>> {
        if self.get("authorizer.class.name")?.is_empty() {
            return Ok(None);
        }
        let super_users = Authorizer::super_users(self.get("super.users")?);
        let is_open = self.get("allow.everyone.if.no.acl.found")?;
        Ok(Some(Authorizer {
            super_users: super_users.map_err(|name| anyhow!("invalid super user {name:?}"))?,
            allows_without_acl: is_open.eq_ignore_ascii_case("true"),
        }))
    }

    fn reads_groups(&self) -> bool {
        self.0.iter().any(|(key, value)| key.ends_with(GROUPS_CLAIM) && !value.is_empty())
    }
}

/// Whether the brokers have a groups claim.
pub fn reads_groups(cluster: &mut Cluster) -> Result<bool> {
    Ok(Settings::read(cluster)?.reads_groups())
}

/// Warns if the broker is known to read no groups, so that an ACL for one matches nobody.
pub fn warn_if_groups_are_unused(cluster: &mut Cluster) {
    // Asking without the permission would leave a denial in the audit log.
    let request = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    let operations = cluster.call(&request).map_or(0, |said| said.cluster_authorized_operations);
    let is_unset = |all: Settings| all.get(GROUPS_CLAIM).is_ok() && !all.reads_groups();
    if operations & (1 << Operation::DescribeConfigs as i32) != 0
        && Settings::read(cluster).is_ok_and(is_unset)
    {
        warn(&format!("an ACL for a group matches nobody until the brokers set {GROUPS_CLAIM}"));
    }
}

pub fn run(args: &CheckArgs) -> Result<()> {
    let things = args.things.all();
    ensure!(!things.is_empty(), super::NO_RESOURCE);
    let is_one = |thing: &Thing| !thing.is_prefix && thing.name != ANY;
    ensure!(things.iter().all(is_one), "a check needs whole names, without '*'");
    let who = Principal::parse(&principal(&args.user)).context("the user name is empty")?;
    // LDAP names contain commas, so these cannot separate groups.
    for name in args.member_of.iter().filter(|name| name.contains(',') && !name.contains('=')) {
        warn(&format!("{name:?} was taken as one group; repeat --member-of for several"));
    }
    let is_group = who.kind == Principal::GROUP;
    let named = args.member_of.iter().map(|name| name.strip_prefix("Group:").unwrap_or(name));
    let named = Groups::new(named.chain(is_group.then_some(&*who.name)));
    let user = if is_group { Principal::user("") } else { who.clone() };

    let cluster = &mut args.broker.connect()?;
    let settings = cluster.with_retries(args.broker.timeout(), Settings::read)?;
    let (authorizer, level) = (settings.authorizer()?, review::level(cluster)?);
    let (entries, mut acls) = (review::enforced(cluster)?, Acls::default());
    acls.set_level(level);
    for (_, acl) in &entries {
        acls.add(acl);
    }
    let groups = if settings.reads_groups() { named.at(level) } else { Groups::default() };
    if groups != named {
        warn(&format!("groups do not count here; they need {GROUPS_CLAIM} and feature level 5"));
    }
    let asker = Asker::new(&user, &groups, args.host);
    let covers = |acl: &&Acl| things.iter().any(|one| acl.pattern.covers(one.kind, &one.name));
    let covering = Vec::from_iter(entries.iter().map(|(_, acl)| acl).filter(covers));
    warn_of_assumptions(asker, &covering);

    let mut results = Vec::new();
    for Thing { kind, name, .. } in &things {
        let is_all = args.operations.contains(&Operation::Every);
        for &operation in if is_all { kind.operations() } else { &args.operations[..] } {
            let found =
                authorizer.as_ref().map(|a| a.explain(&acls, asker, operation, *kind, name));
            let is_allowed = found.as_ref().is_none_or(|(is_allowed, _)| *is_allowed);
            let (code, why) = describe(found.as_ref());
            let entry = match &found {
                Some((_, Reason::Entry(acl))) => entries.iter().find(|(_, one)| one == acl),
                _ => None,
            };
            let entry = entry.map(|(sent, _)| super::Acl::decode(sent.clone())).transpose()?;
            let (operation, kind) = (operation.word(), kind.word());
            if !args.json {
                let verb = if is_allowed { "may" } else { "may not" };
                let line = visible(&format!("{who} {verb} {operation} {kind} {name}: {why}"));
                print(&format!("{line}\n"))?;
            }
            results.push(json!({ "operation": operation, "kind": kind, "name": name,
                                 "allowed": is_allowed, "reason": code, "acl": entry }));
        }
    }
    let denied = results.iter().filter(|result| result["allowed"] == false).count() as u64;
    if args.json {
        print(&json_text(json!(results)))?;
    }
    ensure!(denied == 0, "{} denied", count(denied, "operation"));
    Ok(())
}

/// The cluster knows neither a user's groups nor its address before it logs in.
fn warn_of_assumptions(asker: Asker<'_>, covering: &[&Acl]) {
    let is_own = |acl: &Acl| asker.principals().any(|own| *own == acl.principal);
    if asker.host.is_none() && covering.iter().any(|acl| is_own(acl) && acl.grant.host != ANY) {
        warn("the result may depend on the client's address; add --host");
    }
    let has_groups = covering.iter().any(|acl| acl.principal.kind == Principal::GROUP);
    if asker.groups.is_empty() && has_groups {
        warn("this assumes a user without groups; --member-of names those of its token");
    }
}

/// A reason for programs, and for people.
fn describe(found: Option<&(bool, Reason)>) -> (&'static str, String) {
    match found {
        None => ("no-authorizer", "authorizer.class.name is not set".into()),
        Some((_, Reason::SuperUser(who))) => ("super-user", format!("{who} is in super.users")),
        Some((_, Reason::Entry(acl))) => ("acl", acl.to_string()),
        Some((_, Reason::AuditTopic)) => ("audit-topic", "only super users may change it".into()),
        Some((true, Reason::NoEntry)) => {
            ("no-acl", "it has no ACL, and allow.everyone.if.no.acl.found is set".into())
        }
        Some((false, Reason::NoEntry)) => ("no-acl", "no ACL allows it".into()),
    }
}

pub const EXAMPLES: &str = "\
Examples:
  sordini acl check alice read --topic orders --group billing
  sordini acl check bob write --topic orders --member-of ops --host 10.1.2.3

The exit code is 1 for a denial. You need describe and describe-configs on the cluster.";
