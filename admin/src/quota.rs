//! `sordini quota`: limits for users, client IDs and addresses.

use crate::confirm::Immediate;
use crate::connect::BrokerArg;
use crate::output::{json_text, print, remark, table, visible, warn};
use crate::units::setting;
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sordini_client::{Cluster, Str, check_code};
use sordini_wire::message::alter_client_quotas::{
    AlterClientQuotasRequest, EntityData, EntryData, OpData,
};
use sordini_wire::message::describe_client_quotas::DescribeClientQuotasRequest;
use std::collections::BTreeMap;

/// What to do with quotas.
#[derive(Debug, Subcommand)]
pub enum QuotaCommand {
    /// Set quotas for a user, a client ID, both, or an address
    #[command(after_help = SET_EXAMPLES)]
    Set {
        /// producer_byte_rate, consumer_byte_rate, request_percentage, controller_mutation_rate, or
        /// for an address connection_creation_rate
        #[arg(required = true, value_name = "QUOTA=VALUE", value_parser = limit)]
        limits: Vec<(String, f64)>,
        #[command(flatten)]
        entity: EntityArgs,
        #[command(flatten)]
        broker: BrokerArg,
    },
    /// List the quotas, or those that name a user, a client ID or an address
    #[command(after_help = LIST_EXAMPLES)]
    List {
        #[command(flatten)]
        entity: EntityArgs,
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        broker: BrokerArg,
    },
    /// Delete quotas
    #[command(after_help = DELETE_EXAMPLES)]
    Delete {
        /// The quotas [default: all of this user, client ID or address]
        #[arg(value_name = "QUOTA")]
        keys: Vec<String>,
        #[command(flatten)]
        mode: Immediate,
        #[command(flatten)]
        entity: EntityArgs,
        #[command(flatten)]
        broker: BrokerArg,
    },
}

/// Whom a quota applies to.
#[derive(Args, Debug)]
pub struct EntityArgs {
    /// A user, without `User:`
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Each user that has no quota of its own
    #[arg(long, conflicts_with = "user")]
    default_user: bool,
    /// A client ID
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Each client ID that has no quota of its own
    #[arg(long, conflicts_with = "client_id")]
    default_client_id: bool,
    /// An IP address
    #[arg(long, value_name = "ADDRESS")]
    ip: Option<String>,
    /// Each address that has no quota of its own
    #[arg(long, conflicts_with = "ip")]
    default_ip: bool,
}

/// Names by Kafka's entity types; none for the default.
pub type Entity = BTreeMap<String, Option<String>>;

/// The quotas of one entity.
#[derive(Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Quota {
    pub entity: Entity,
    pub quotas: BTreeMap<String, f64>,
}

impl EntityArgs {
    fn parts(&self) -> Entity {
        let all = [
            ("user", &self.user, self.default_user),
            ("client-id", &self.client_id, self.default_client_id),
            ("ip", &self.ip, self.default_ip),
        ];
        let given = all.into_iter().filter(|(_, name, is_default)| name.is_some() || *is_default);
        given.map(|(kind, name, _)| (kind.to_owned(), name.clone())).collect()
    }

    fn required(&self) -> Result<Entity> {
        let entity = Some(self.parts()).filter(|entity| !entity.is_empty());
        entity.context("say for whom: --user, --client-id, --ip, or a --default-... option")
    }
}

fn limit(text: &str) -> Result<(String, f64)> {
    let (key, value) = setting(text)?;
    let number = value.parse().ok().filter(|number: &f64| number.is_finite());
    Ok((key, number.context("expected a number, or for a byte rate a size such as 1MiB")?))
}

/// Runs a command on quotas.
pub fn run(command: QuotaCommand) -> Result<()> {
    match command {
        QuotaCommand::Set { limits, entity, broker } => {
            let quota = Quota { entity: entity.required()?, quotas: limits.into_iter().collect() };
            broker.connect()?.with_retries(broker.timeout(), |c| quota.alter(c, false))?;
            if let Some(name) = entity.user.filter(|name| crate::acl::has_principal_type(name)) {
                warn(&format!(
                    "{name:?} was taken as a user's name; quotas know no User: or Group:"
                ));
            }
            remark(false, &format!("set {}\n", visible(&quota.to_string())))
        }
        QuotaCommand::List { entity, json, broker } => {
            let (mut all, wanted) = (all(&mut broker.connect()?)?, entity.parts());
            all.retain(|one| wanted.iter().all(|(kind, name)| one.entity.get(kind) == Some(name)));
            Ok(print(&if json { json_text(json!(all)) } else { text(&all) })?)
        }
        QuotaCommand::Delete { keys, mode, entity, broker } => {
            let (entity, mut cluster) =
                (entity.required()?, mode.connect(&broker, "delete quotas")?);
            let quota = all(&mut cluster)?.into_iter().find(|quota| quota.entity == entity);
            let mut quota = quota.context("there is no such quota; see `sordini quota list`")?;
            for key in &keys {
                ensure!(quota.quotas.contains_key(key), "{key} is not set; there is only {quota}");
            }
            quota.quotas.retain(|key, _| keys.is_empty() || keys.contains(key));
            if mode.dry_run {
                return mode.preview("delete", [quota.to_string()]);
            }
            cluster.with_retries(broker.timeout(), |c| quota.alter(c, true))?;
            remark(false, &format!("deleted {}\n", visible(&quota.to_string())))
        }
    }
}

fn text(all: &[Quota]) -> String {
    let mut rows = Vec::new();
    for Quota { entity, quotas } in all {
        let name = |kind| entity.get(kind).map_or("-", |name| name.as_deref().unwrap_or(DEFAULT));
        let names = ["user", "client-id", "ip"].map(|kind| name(kind).to_owned());
        let row = |(key, value): (&String, &f64)| {
            [&names[..], &[key.clone(), value.to_string()]].concat()
        };
        rows.extend(quotas.iter().map(row));
    }
    table(&["user", "client id", "ip", "quota", "value"], &rows)
}

const DEFAULT: &str = "(default)";

/// All quotas, sorted.
pub fn all(cluster: &mut Cluster) -> Result<Vec<Quota>> {
    let response = cluster.call(&DescribeClientQuotasRequest::default())?;
    check_code(response.error_code, response.error_message.as_deref(), || "list quotas".into())?;
    let all = response.entries.into_iter().flatten().map(|entry| Quota {
        entity: Entity::from_iter(entry.entity.iter().map(|part| {
            (part.entity_type.to_string(), part.entity_name.as_deref().map(str::to_owned))
        })),
        quotas: entry.values.iter().map(|one| (one.key.to_string(), one.value)).collect(),
    });
    let mut all = Vec::from_iter(all);
    all.sort_by(|a, b| a.entity.cmp(&b.entity));
    Ok(all)
}

impl Quota {
    /// Sets or removes these quotas.
    pub fn alter(&self, cluster: &mut Cluster, remove: bool) -> Result<()> {
        self.send(cluster, remove, false)
    }

    /// Asks the controller whether it would set them.
    pub fn validate(&self, cluster: &mut Cluster) -> Result<()> {
        self.send(cluster, false, true)
    }

    fn send(&self, cluster: &mut Cluster, remove: bool, validate_only: bool) -> Result<()> {
        let entity = self.entity.iter().map(|(kind, name)| EntityData {
            entity_type: kind.as_str().into(),
            entity_name: name.as_deref().map(Str::from),
            ..Default::default()
        });
        let ops = self.quotas.iter().map(|(key, value)| OpData {
            key: key.as_str().into(),
            value: *value,
            remove,
            ..Default::default()
        });
        let entry =
            EntryData { entity: entity.collect(), ops: ops.collect(), ..Default::default() };
        let request =
            AlterClientQuotasRequest { entries: vec![entry], validate_only, ..Default::default() };
        cluster.call_controller(&request)?.entries.iter().try_for_each(|done| {
            check_code(done.error_code, done.error_message.as_deref(), || format!("change {self}"))
        })
    }
}

impl std::fmt::Display for Quota {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.quotas.iter().try_for_each(|(key, value)| write!(f, "{key}={value} "))?;
        f.write_str("for")?;
        let mut parts = self.entity.iter().rev();
        parts.try_for_each(|(kind, name)| {
            write!(f, " {kind} {}", name.as_deref().unwrap_or(DEFAULT))
        })
    }
}

pub const SET_EXAMPLES: &str = "\
Examples:
  sordini quota set --user alice producer_byte_rate=1MiB consumer_byte_rate=10MiB
  sordini quota set --default-user --client-id batch request_percentage=25
  sordini quota set --default-ip connection_creation_rate=1000

The most specific quota applies, on each broker separately.";

const LIST_EXAMPLES: &str = "\
Examples:
  sordini quota list
  sordini quota list --user alice --json";

const DELETE_EXAMPLES: &str = "\
Examples:
  sordini quota delete --user alice producer_byte_rate
  sordini quota delete --default-ip";
