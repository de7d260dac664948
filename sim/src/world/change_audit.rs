//! The check `changes_audited`: audit events against the metadata log.
//!
//! Each committed administrative change has an event of its own that was written before. A topic's
//! creation or deletion is reported only with its record, and again as unconfirmed if its controller
//! is deposed before the commit.

use super::World;
use crate::check::AUDITED;
use crate::failure::Failure;
use sordini_btree::BTreeMap;
use sordini_core::audit::Outcome;
use sordini_core::metadata::is_internal;
use sordini_core::metadata::settings::WANTED_REPLICAS;
use sordini_core::metadata::{MetadataRecord, ResourceKind};
use sordini_core::node::Node;
use sordini_log::{LogId, Offset};

/// A resource, and the first word of what happens to it.
type Change = (String, String);

/// What the check remembers.
#[derive(Clone, Debug, Default)]
pub(super) struct Audited {
    /// The end of the newest committed metadata. Before any client is served, of any metadata.
    end: Offset,
    has_served: bool,
    /// How often each change was reported, and is not committed yet.
    reported: BTreeMap<Change, u64>,
    nodes: BTreeMap<u32, Uncommitted>,
}

#[derive(Clone, Debug, Default)]
struct Uncommitted {
    life: u32,
    /// The changes in its log after its last turn.
    tail: Vec<(Offset, Change)>,
    /// The creations and deletions that it has reported.
    own: Vec<(Offset, Change)>,
}

impl World {
    /// After a turn whose effects leave.
    pub(super) fn check_audit_events(&mut self, id: u32) -> Result<(), Failure> {
        let fail = |what: String| Err(Failure::new(AUDITED, format!("node {id}: {what}")));
        let (machine, audited) = (&self.nodes[id as usize], &mut self.audited);
        let (node, events) = (machine.shard.node(), machine.shard.audit_events());
        let end = node.metadata().end();
        if !audited.has_served {
            // An image or a restore may bring records whose events were another process's.
            let drafted = node.metadata().tail().last().map_or(end, |(at, _)| Offset(at.0 + 1));
            (audited.end, audited.has_served) = (audited.end.max(drafted), machine.listening);
        }
        let known = audited.nodes.entry(id).or_default();
        if known.life != machine.life {
            *known = Uncommitted { life: machine.life, ..Uncommitted::default() };
        }
        let is_quiet = events.is_empty() && known.tail.is_empty() && known.own.is_empty();
        if is_quiet && node.metadata().tail().len() == 0 {
            audited.end = audited.end.max(end);
            return Ok(());
        }
        let before = std::mem::replace(&mut known.tail, changes(node));
        // A leader is the first to commit a record, and has had it for a turn.
        for (at, change) in before.iter().filter(|(at, _)| (audited.end..end).contains(at)) {
            self.looks.entry(AUDITED).or_default().judge();
            match audited.reported.get_mut(change) {
                Some(count @ 1..) => *count -= 1,
                _ => return fail(format!("{change:?} is committed at {at} without an event")),
            }
        }
        audited.end = audited.end.max(end);
        let parts = |outcome| {
            events.iter().filter(move |event| event.outcome == outcome).flat_map(|event| {
                let words = event.detail.split("; ").filter_map(|part| part.split(' ').next());
                words.map(|word| (event.resource.clone(), word.to_owned()))
            })
        };
        let is_unconfirmed = |change: &Change| parts(Outcome::Unconfirmed).any(|c| c == *change);
        for change in parts(Outcome::Accepted) {
            if change.0.starts_with("topic:") && ["created", "deleted"].contains(&&*change.1) {
                let is_new = |entry: &&(Offset, Change)| !known.own.contains(entry);
                match known.tail.iter().rev().filter(|entry| entry.1 == change).find(is_new) {
                    Some(entry) => known.own.push(entry.clone()),
                    None if is_unconfirmed(&change) => {}
                    None => return fail(format!("{change:?} is reported without a record")),
                }
            }
            *audited.reported.entry(change).or_default() += 1;
        }
        known.own.retain(|(at, change)| *at >= end && !is_unconfirmed(change));
        let is_deposed =
            || node.partitions().get(&LogId::METADATA).is_some_and(|log| log.leads().is_none());
        match known.own.first() {
            Some((_, change)) if self.scenario.cluster && is_deposed() => {
                fail(format!("{change:?} was accepted, and is not reported as unconfirmed"))
            }
            _ => Ok(()),
        }
    }
}

/// The uncommitted records of a node that only a request can cause.
fn changes(node: &Node) -> Vec<(Offset, Change)> {
    let metadata = node.metadata();
    let name_of = |id| {
        let created = metadata.tail().find_map(|(_, record)| match record {
            MetadataRecord::TopicCreated { topic, name } if *topic == id => Some(name.clone()),
            _ => None,
        });
        metadata.topic_by_id(id).map(|topic| topic.name.to_string()).or(created)
    };
    let change = |record: &MetadataRecord| {
        let (kind, name, word) = match record {
            MetadataRecord::TopicCreated { name, .. } => ("topic", name.clone(), "created"),
            MetadataRecord::TopicDeleted { topic } => ("topic", name_of(*topic)?, "deleted"),
            // The controller also sets this one, in an unclean election.
            MetadataRecord::ConfigSet { key, .. } if key == WANTED_REPLICAS => return None,
            MetadataRecord::ConfigSet { resource, .. } if resource.kind == ResourceKind::Topic => {
                ("topic", resource.name.clone(), "set")
            }
            MetadataRecord::AclAdded { acl } => ("acl", acl.principal.to_string(), "added"),
            MetadataRecord::AclRemoved { acl } => ("acl", acl.principal.to_string(), "removed"),
            MetadataRecord::UserSet { name, .. } => ("user", name.clone(), "set"),
            MetadataRecord::UserRemoved { name, .. } => ("user", name.clone(), "removed"),
            MetadataRecord::TokenSet { token } => ("delegation-token", token.id.clone(), "owner"),
            _ => return None,
        };
        (!is_internal(&name)).then(|| (format!("{kind}:{name}"), word.to_owned()))
    };
    metadata.tail().filter_map(|(at, record)| Some((*at, change(record)?))).collect()
}
