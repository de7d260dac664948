//! UpdateFeatures (key 57, versions 0-2): raises the cluster's feature level (KIP-584).
//!
//! 1: upgrade types and dry runs (KIP-778). 2: one result for the whole request.
//!
//! Only `sordini.version` can change; Kafka's features accept the level that they have. A request
//! is applied completely or not at all. Rejected with INVALID_UPDATE_VERSION: downgrades, unknown
//! features, and a level that some registered node is not known to support.
//!
//! A request with Sordini's tagged field is a command of `sordini store` or `sordini mirror`
//! instead.

use super::api_versions::{DISABLED_FEATURES, FIXED_FEATURES, QUEUE_FEATURES};
use super::refusal::Refusal;
use super::{Stop, due, everywhere, needs_controller, wait_for_room};
use crate::acl::Operation;
use crate::base::Call;
use crate::metadata::draft::Admin;
use crate::metadata::{FeatureLevel, LevelRange, NodeId};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::LogId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::update_features::{
    FeatureUpdateKey, UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use sordini_wire::primitive::Str;

const UPGRADE: i8 = 1;
const UNSAFE_DOWNGRADE: i8 = 3;

/// The levels of the nodes that this one has met, and its own.
type Supported = BTreeMap<NodeId, LevelRange>;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: UpdateFeaturesRequest,
) -> Result<Served, Stop> {
    let (tags, timeout_ms) = (&request.unknown_tags, request.timeout_ms);
    if let Some(served) = super::commands::handle_tagged(node, ctx, call, tags, timeout_ms) {
        return served;
    }
    let (local, peers) = (&node.local, node.peers());
    let nodes = peers.nodes().chain([local.me()]);
    let supported: Supported =
        nodes.filter_map(|id| Some((id, local.levels_of(peers, id)?))).collect();
    // A controller that predates this API would not respond. While it leads, the level cannot
    // change, so the response is known here.
    let controller = node.replicas.leader_of(LogId::METADATA).map(|(id, _)| id);
    let levels = controller.filter(|id| *id != local.me()).and_then(|id| supported.get(&id));
    if levels.is_some_and(|levels| levels.max < FeatureLevel::STORED) {
        let checked = node.read_metadata(ctx, |admin| check(admin, &request, &supported));
        if let Some(checked @ (Err(_) | Ok(None))) = checked {
            return Ok(Served::now(response(&request, checked.map(drop))));
        }
    }
    needs_controller(node)?;
    wait_for_room(node, ctx)?;
    let (done, need) = node.propose(ctx, |admin| {
        if let Some(level) = check(admin, &request, &supported)?
            && !request.validate_only
        {
            admin.raise_level(level);
        }
        Ok(())
    });
    let (answer, due) = (response(&request, done).into(), Some(due(ctx, request.timeout_ms)));
    Ok(Served::Answer { answer, needs: everywhere(node, need), due })
}

/// The level to raise the cluster to, if the request is valid and changes it.
fn check(
    admin: &Admin<'_>,
    request: &UpdateFeaturesRequest,
    supported: &Supported,
) -> Result<Option<FeatureLevel>, Refusal> {
    Refusal::unless_cluster(admin.rights(), Operation::Alter)?;
    let (mut raised, mut seen) = (None, BTreeSet::new());
    // Of several updates of one feature, the last counts.
    for update in request.feature_updates.iter().rev().filter(|u| seen.insert(&u.feature)) {
        let level = check_update(admin, update, supported).map_err(|why| {
            let name: String = update.feature.chars().take(64).collect();
            let why = format!("cannot set {name} to {}: {why}", update.max_version_level);
            Refusal::new(ErrorCode::INVALID_UPDATE_VERSION, why)
        })?;
        raised = raised.or(level);
    }
    Ok(raised)
}

fn check_update(
    admin: &Admin<'_>,
    update: &FeatureUpdateKey,
    supported: &Supported,
) -> Result<Option<FeatureLevel>, String> {
    let (name, wanted) = (&*update.feature, update.max_version_level);
    if !(UPGRADE..=UNSAFE_DOWNGRADE).contains(&update.upgrade_type) {
        return Err(format!("unknown upgrade type {}", update.upgrade_type));
    }
    if let Some((_, level)) = QUEUE_FEATURES.iter().find(|(known, _)| *known == name) {
        return match admin.metadata().require_level(FeatureLevel::QUEUES, name) {
            Err(_) if wanted == 0 => Ok(None),
            Ok(()) if wanted != *level => Err(format!("Sordini supports only level {level}")),
            enabled => enabled.map(|()| None),
        };
    }
    if name != FeatureLevel::NAME {
        let fixed =
            FIXED_FEATURES.iter().find(|(known, _)| *known == name).map(|(_, level)| *level);
        return match fixed.or(DISABLED_FEATURES.contains(&name).then_some(0)) {
            Some(level) if level == wanted => Ok(None),
            Some(0) => Err("Sordini does not support this feature".into()),
            Some(level) => Err(format!("Sordini supports only level {level}")),
            None => Err(format!("unknown feature; only {} can be changed", FeatureLevel::NAME)),
        };
    }
    let current = admin.metadata().feature_level();
    let wanted = FeatureLevel(wanted.max(0) as u16);
    if wanted < current {
        return Err(format!("the cluster is at level {current}, and a level cannot be lowered"));
    } else if wanted == current {
        return Ok(None);
    } else if update.allow_downgrade || update.upgrade_type != UPGRADE {
        return Err(format!("that is no downgrade from level {current}; request an upgrade"));
    }
    for node in &admin.nodes {
        match supported.get(node) {
            Some(levels) if levels.contains(wanted) => {}
            Some(levels) if wanted > FeatureLevel::LATEST || levels.min > wanted => {
                return Err(format!("node {} supports {levels}", node.0));
            }
            Some(levels) => {
                return Err(format!(
                    "node {} supports {levels}. Restart it with a newer release, and without \
                     feature.level.max",
                    node.0
                ));
            }
            None => {
                return Err(format!(
                    "node {} has not connected since node {} started, so its release is unknown. \
                     Start it, or unregister it",
                    node.0,
                    admin.node().0
                ));
            }
        }
    }
    Ok(Some(wanted))
}

fn response(request: &UpdateFeaturesRequest, done: Result<(), Refusal>) -> UpdateFeaturesResponse {
    let result = |update: &FeatureUpdateKey| UpdatableFeatureResult {
        feature: update.feature.clone(),
        error_message: Some(Str::of("NONE")),
        ..Default::default()
    };
    match done {
        Ok(()) => UpdateFeaturesResponse {
            results: request.feature_updates.iter().map(result).collect(),
            error_message: None,
            ..Default::default()
        },
        Err(why) => UpdateFeaturesResponse {
            error_code: why.code.0,
            error_message: why.text(),
            ..Default::default()
        },
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::update_features::*;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 2, CLUSTER_DENIED, &UpdateFeaturesRequest::default())]
    }
}
