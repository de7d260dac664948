//! `sordini group config`: show and change a group's configs.

use crate::broker::not_set;
use crate::connect::BrokerArg;
use crate::output::{count, json_text, print, table, visible};
use crate::units::setting;
use anyhow::Result;
use clap::Args;
use serde_json::{Map, json};
use sordini_client::admin::{alter_group_configs, describe_group_configs};

/// The source of a config that is set on the group itself.
pub const DYNAMIC_GROUP_CONFIG: i8 = 8;

/// `sordini group config`
#[derive(Args, Debug)]
pub struct ConfigArgs {
    /// Name of the group, which need not exist yet
    name: String,
    /// Set a config; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<(String, String)>,
    /// Reset a config to the broker's default; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// Print JSON
    #[arg(long, conflicts_with_all = ["set", "unset"])]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs the command.
pub fn run(args: ConfigArgs) -> Result<()> {
    let mut cluster = args.broker.connect()?;
    let changes = (args.set.len() + args.unset.len()) as u64;
    if changes > 0 {
        let describe = || describe_group_configs(&mut cluster, &args.name);
        let changes = changes - not_set(&args.unset, DYNAMIC_GROUP_CONFIG, describe) as u64;
        let set = args.set.iter().map(|(name, value)| (name.as_str(), Some(value.as_str())));
        let unset = args.unset.iter().map(|name| (name.as_str(), None));
        alter_group_configs(&mut cluster, &args.name, set.chain(unset))?;
        return Ok(print(&format!(
            "group {}: {} changed\n",
            visible(&args.name),
            count(changes, "config")
        ))?);
    }
    let mut configs = describe_group_configs(&mut cluster, &args.name)?;
    configs.sort_by(|a, b| a.name.cmp(&b.name));
    let rows = configs.iter().map(|config| {
        let source = if config.config_source == DYNAMIC_GROUP_CONFIG { "group" } else { "broker" };
        (config.name.to_string(), config.value.as_deref().unwrap_or_default(), source)
    });
    if args.json {
        let entry = |(name, value, source)| (name, json!({ "value": value, "source": source }));
        return Ok(print(&json_text(rows.map(entry).collect::<Map<_, _>>()))?);
    }
    let rows: Vec<_> =
        rows.map(|(name, value, source)| vec![name, value.into(), source.into()]).collect();
    Ok(print(&table(&["config", "value", "source"], &rows))?)
}
