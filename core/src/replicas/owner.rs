//! Whose data directory this is. Checked after recovery has read it and before its first write.

use crate::base::Incarnation;
use crate::context::Local;
use crate::metadata::{Committed, FeatureLevel, Metadata, MetadataRecord, batch_level};
use crate::partition::hard_state::Kept;
use crate::peers::history::History;
use crate::seam::Fact;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::format::section;
use sordini_log::{LogId, Recovered, Replayed};
use sordini_raft::NodeId;

/// Part of the message with which another node's directory is refused.
pub const OTHER_NODE: &str = "the data directory belongs to node";

pub(super) const NEEDS_PEERS: &str =
    "the data directory belongs to a cluster node: pass the same --peers as before";

/// The fatal fact that refuses a foreign directory, or one of an unsupported feature level.
pub(super) fn check_owner(local: &Local, found: &Recovered) -> Option<Fact> {
    refusal(local, found).or_else(|| unsupported(local, found)).map(Fact::Fatal)
}

fn refusal(local: &Local, found: &Recovered) -> Option<String> {
    if let Some(wanted) = &local.config.cluster_id
        && let Some(id) = cluster_id(found).filter(|id| id != wanted)
    {
        return Some(other_cluster(&id, wanted));
    }
    let logs = found.logs.iter();
    let states: BTreeMap<LogId, Kept> =
        logs.filter_map(|log| Some((log.dir.log, Kept::decode(&log.hard_state)?))).collect();
    let metadata = states.get(&LogId::METADATA)?;
    if !local.is_clustered() && metadata.life > 0 {
        return Some(NEEDS_PEERS.into());
    }
    let owners = match History::decode(metadata.history.clone()) {
        Some(history) => vec![history.node],
        None => states.iter().flat_map(|(log, kept)| inferred_owners(*log, kept)).collect(),
    };
    match owners.first() {
        Some(owner) if !owners.contains(&local.me()) => Some(other_node(*owner, local.me())),
        _ if local.is_clustered() => without_state(found).map(|name| {
            format!(
                "the checkpoint lacks the epochs, producers and transactions of {name}: an \
                 earlier release dropped them while another node ran on this directory. \
                 Restore a copy, or move the directory away and start with an empty one to \
                 copy its replicas from the other nodes"
            )
        }),
        _ => None,
    }
}

/// Formats before 3 store no node id, but a replica finds its incarnation in its replica set.
fn inferred_owners(log: LogId, kept: &Kept) -> Vec<NodeId> {
    let members = &kept.hard.configuration;
    if members.version == 0 && log != LogId::METADATA {
        // Format 1 has single replicas, which vote for themselves.
        return kept.hard.voted_for.iter().map(|id| id.node).collect();
    }
    // Voters first: a node that once ran on this directory by mistake may be listed as a learner.
    let all = members.voters.iter().chain(&members.incoming).chain(&members.learners);
    let own = all.filter(|id| Incarnation::of(**id) == kept.incarnation()).map(|id| id.node);
    own.take(1).collect()
}

fn cluster_id(found: &Recovered) -> Option<String> {
    if let Some(saved) = found.sections.iter().find(|s| s.name == section::METADATA)
        && let Some(id) = Committed::load(saved.version, &saved.bytes).ok()?.cluster_id()
    {
        return Some(id.to_owned());
    }
    // The id is the first record of the metadata log.
    let replays = found.replay.iter().rev().filter(|replay| replay.log == LogId::METADATA);
    let mut firsts = replays.filter_map(|replay| match &replay.what {
        Replayed::Batch { batch, .. } if batch.base_offset() == 0 => Some(batch),
        _ => None,
    });
    let batch = firsts.next()?;
    let value = batch.records(batch.bytes().len()).ok()?.next()?.ok()?.value?;
    match MetadataRecord::decode(&value).ok()? {
        MetadataRecord::ClusterId { id } => Some(id),
        _ => None,
    }
}

/// Refuses a level above `feature.level.max`. One above this build's levels does not parse.
fn unsupported(local: &Local, found: &Recovered) -> Option<String> {
    let max = Some(local.supported_levels().max).filter(|max| *max < FeatureLevel::LATEST)?;
    let level = stored_level(found).filter(|level| *level > max)?;
    Some(local.unsupported_level("the data directory", level))
}

/// The highest feature level in the checkpoint and the journal, committed or not.
fn stored_level(found: &Recovered) -> Option<FeatureLevel> {
    let saved = found.sections.iter().filter(|section| section.name == section::METADATA);
    let saved =
        saved.filter_map(|s| Some(Committed::load(s.version, &s.bytes).ok()?.drafted_level()));
    let replays = found.replay.iter().filter(|replay| replay.log == LogId::METADATA);
    let replayed = replays.filter_map(|replay| match &replay.what {
        Replayed::Batch { batch, .. } => batch_level(batch),
        Replayed::Restart { state, .. } => Some(Metadata::given(state).ok()?.feature_level()),
        _ => None,
    });
    saved.chain(replayed).max()
}

/// A replica with records of which neither checkpoint nor journal has the derived state. Serving
/// it would show aborted records as committed.
fn without_state(found: &Recovered) -> Option<&str> {
    let saved = found.sections.iter().filter_map(|section| section.log);
    let replayed = found.replay.iter().filter(|r| !matches!(r.what, Replayed::HardState(_)));
    let known: BTreeSet<LogId> = saved.chain(replayed.map(|replay| replay.log)).collect();
    let is_member = |kept: Kept| {
        kept.hard
            .configuration
            .members()
            .iter()
            .any(|member| Incarnation::of(*member) == kept.incarnation())
    };
    let mut unknown = found.logs.iter().filter(|l| l.start < l.end && !known.contains(&l.dir.log));
    unknown.find(|log| Kept::decode(&log.hard_state).is_some_and(is_member)).map(|l| &*l.dir.name)
}

pub(super) fn other_node(owner: NodeId, given: NodeId) -> String {
    format!(
        "{OTHER_NODE} {}, but node.id={} is set: choose another directory, or set that node's ID",
        owner.0, given.0
    )
}

pub(super) fn other_cluster(found: &str, given: &str) -> String {
    format!(
        "the data directory belongs to cluster {found}, but cluster.id={given} is set: choose \
         another directory, or remove cluster.id"
    )
}
