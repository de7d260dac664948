//! `sordini mirror reverse`: the way back to the cluster that a mirror has copied from.
//!
//! "Here" is the cluster that has taken over, and "there" the old one. All state is in the two
//! clusters, so the command continues wherever an earlier run has ended.

mod diverged;
pub mod groups;
mod kafka;
pub mod records;
mod sordini;

use super::manage::Selection;
use super::pair::Pair;
use super::session::{Patterns, Session};
use super::source::Source;
use crate::confirm::Confirm;
use crate::connect::Bootstrap;
use crate::output::{json_text, print, remark};
use anyhow::{Result, bail};
use clap::Args;
use serde_json::{Value, json};
use sordini_client::admin::mirror::{
    Fence, MirrorCommand, MirrorReply, Phase, TopicEnds, TopicStatus,
};
use sordini_client::{Str, check_code};
use sordini_core::acl::{ANY, Kind, Operation};
use sordini_core::metadata::FeatureLevel;
use sordini_wire::message::api_versions::ApiVersionsRequest;
use sordini_wire::message::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use std::path::PathBuf;

pub const EXAMPLES: &str = "\
Examples:
  sordini mirror reverse old --source-config old.properties --dry-run
  sordini mirror reverse old 'orders.*' --source-config old.properties
  sordini mirror reverse old --target new1:9093,new2:9093 --target-config mirror.properties

An old Sordini becomes a mirror of this cluster, and `sordini mirror stop` there moves back. If it
has other records, as after --force, they are first saved in a topic TOPIC.diverged.

An old Kafka gets the new records and the groups' offsets once, and the topics here are fenced. That
keeps offsets only without transactions and compaction gaps; other topics need MirrorMaker 2.

If the command is interrupted, run it again.";

/// The most topics in one command, which must fit a metadata batch.
const TOPICS_MAX: usize = 100;

/// `sordini mirror reverse`
#[derive(Args, Debug)]
pub struct ReverseArgs {
    /// The old cluster, as this machine reaches it [default: the mirror's source]
    #[arg(long, value_name = "HOST:PORT")]
    source: Option<Bootstrap>,
    /// Client properties of an administrator of the old cluster
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// This cluster, as the nodes of an old Sordini reach it [default: --broker]
    #[arg(long, value_name = "HOST:PORT")]
    target: Option<Bootstrap>,
    /// The client properties that they use for it [default: this command's own]
    #[arg(long, value_name = "FILE")]
    target_config: Option<PathBuf>,
    /// The name of their mirror [default: NAME]
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<String>,
    #[command(flatten)]
    confirm: Confirm,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    selection: Selection,
}

pub fn run(args: &ReverseArgs) -> Result<()> {
    let Selection { name, patterns, broker } = &args.selection;
    let selector = Patterns::new(patterns)?;
    let source = Source::read(args.source.as_ref(), args.source_config.as_deref())?;
    let pair = &mut Pair::open(broker, name, &source)?;
    let is_chosen = |t: &&TopicStatus| t.phase == Phase::Stopped && selector.matches(&t.topic);
    let stopped = Vec::from_iter(pair.mirror.topics.iter().filter(is_chosen).cloned());
    if can_mirror(&mut pair.there)? {
        return sordini::run(pair, args, &stopped);
    }
    let overview = pair.here.overview()?;
    let fenced = overview.fenced.into_iter().filter(|(topic, _)| selector.matches(topic));
    kafka::run(pair, args, &stopped, fenced.collect())
}

fn no_match(name: &str) -> String {
    format!(
        "no stopped topic of the mirror {name} matches. Only a topic that was cut over can be \
         reversed; `sordini mirror describe {name}` lists them"
    )
}

fn can_mirror(session: &mut Session) -> Result<bool> {
    let request = ApiVersionsRequest {
        client_software_name: Str::of("sordini"),
        client_software_version: Str::of(env!("CARGO_PKG_VERSION")),
        ..Default::default()
    };
    let features = session.retry(|cluster| cluster.call(&request))?.finalized_features;
    let level = features.iter().find(|feature| feature.name == FeatureLevel::NAME);
    Ok(level.is_some_and(|level| level.max_version_level >= FeatureLevel::MIRRORING.0 as i16))
}

impl ReverseArgs {
    fn say(&self, text: &str) -> Result<()> {
        remark(self.json, text)
    }

    /// Prints the result: the plan as JSON, or a text. Without one, the plan was not carried out.
    fn finish(&self, plan: Value, done: Option<&str>) -> Result<()> {
        Ok(match self.json {
            true => print(&json_text(json!({ "executed": done.is_some(), "topics": plan }))),
            false => print(done.unwrap_or("nothing was changed\n")),
        }?)
    }
}

/// Fences topics for the cluster `by`, and waits until their transactions have ended.
fn fence(session: &mut Session, topics: &[String], by: &str) -> Result<Vec<TopicEnds>> {
    let mut all = Vec::new();
    for some in topics.chunks(TOPICS_MAX) {
        let command = MirrorCommand::Fence { topics: some.to_vec(), by: by.into(), attempt: 0 };
        match session.ask(&command, None)? {
            MirrorReply::Fenced { topics } => all.extend(topics),
            other => bail!("expected the final offsets, got {other:?}"),
        }
    }
    Ok(all)
}

/// Deletes the ACLs with which the cut-over has fenced a topic, if it has.
fn delete_fence_acls(there: &mut Session, topic: &str, fence: Fence) -> Result<()> {
    const LITERAL: i8 = 3;
    const DENY_WRITE: (i8, i8) = (2, Operation::Write as i8);
    const ALLOW_ALL: (i8, i8) = (3, Operation::Every as i8);
    let acls: &[(i8, i8)] = match fence {
        Fence::Acl => &[DENY_WRITE],
        Fence::FirstAcl => &[DENY_WRITE, ALLOW_ALL],
        _ => return Ok(()),
    };
    let filter = |(permission_type, operation): &(i8, i8)| DeleteAclsFilter {
        resource_type_filter: Kind::Topic as i8,
        resource_name_filter: Some(topic.into()),
        pattern_type_filter: LITERAL,
        principal_filter: Some(Str::of("User:*")),
        host_filter: Some(Str::of(ANY)),
        operation: *operation,
        permission_type: *permission_type,
        ..Default::default()
    };
    let filters = acls.iter().map(filter).collect();
    let request = DeleteAclsRequest { filters, ..Default::default() };
    there.retry(|cluster| {
        cluster.call(&request)?.filter_results.iter().try_for_each(|result| {
            let operation = || format!("lift the fence of {topic} on the old cluster");
            check_code(result.error_code, result.error_message.as_deref(), operation)?;
            result.matching_acls.iter().try_for_each(|acl| {
                check_code(acl.error_code, acl.error_message.as_deref(), operation)
            })
        })
    })
}
