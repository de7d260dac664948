//! ApiVersions (key 18, versions 0-5): which APIs and versions the broker speaks.
//!
//! 1: throttle time. 3: flexible; the client names its software (KIP-511), features (KIP-584). 4: features with minimum 0 (KIP-1022).
//! 5: a client that has reached another broker than it wanted hears REBOOTSTRAP_REQUIRED (KIP-1242).
//!
//! Of the features, only `sordini.version` can change. Kafka's tell clients what they may rely on.
//!
//! The answer's header is always version 0, and a version that the broker does not know is answered in
//! version 0 with UNSUPPORTED_VERSION and the range that it does know: the client cannot know better before.

use super::{Stop, TABLE};
use crate::base::Call;
use crate::metadata::FeatureLevel;
use crate::node::{Node, TurnContext};
use crate::telemetry;
use crate::txn::OWN_EPOCHS;
use crate::waits::Served;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use sordini_wire::message::commands::COMMANDS_TAG;
use sordini_wire::primitive::Str;

/// The API key.
pub const KEY: i16 = 18;

/// Kafka's features that Sordini has, each at one level.
pub(super) const FIXED_FEATURES: [(&str, i16); 3] = [
    // The consumer group protocol (KIP-848).
    ("group.version", 1),
    // 4.3-IV0. Tools derive the Kafka release from it; it says nothing about stored formats.
    ("metadata.version", 30),
    // Each transaction has an epoch of its own (KIP-890).
    ("transaction.version", OWN_EPOCHS),
];

/// Those that are enabled from feature level 3 on (KIP-932, KIP-1071).
pub(super) const QUEUE_FEATURES: [(&str, i16); 2] = [("share.version", 1), ("streams.version", 1)];

/// Kafka's other features. They are not advertised, which means level 0.
pub(super) const DISABLED_FEATURES: [&str; 2] =
    ["eligible.leader.replicas.version", "kraft.version"];

/// Serves a request.
pub fn handle(
    node: &mut Node,
    _ctx: &mut TurnContext<'_>,
    call: Call,
    request: ApiVersionsRequest,
) -> Result<Served, Stop> {
    let software = [&request.client_software_name, &request.client_software_version];
    let is_half_an_address = request.cluster_id.is_some() != (request.node_id >= 0);
    let is_misled = request.cluster_id.as_deref().is_some_and(|cluster| {
        let here = (node.metadata().cluster_id(), node.config().node_id.0);
        here != (Some(cluster), request.node_id)
    });
    let refused = match () {
        () if call.version < 3 => None,
        () if software.iter().any(|s| !is_software(s)) => Some(ErrorCode::INVALID_REQUEST),
        () if is_half_an_address => Some(ErrorCode::INVALID_REQUEST),
        () if is_misled => Some(ErrorCode::REBOOTSTRAP_REQUIRED),
        () => None,
    };
    let answer = if let Some(code) = refused {
        ApiVersionsResponse { error_code: code.0, ..ApiVersionsResponse::default() }
    } else {
        if telemetry::is_subscribed(node.metadata()) {
            node.clients.telemetry.note_software(call.id.conn, software);
        }
        describe(node, request.unknown_tags.as_slice().iter().any(|one| one.tag == COMMANDS_TAG))
    };
    Ok(Served::now(answer))
}

fn describe(node: &Node, wants_commands: bool) -> ApiVersionsResponse {
    let (range, level) = (node.local.supported_levels(), node.metadata().feature_level());
    let own = (FeatureLevel::NAME, [range.min, range.max, level].map(|level| level.0 as i16));
    let fixed = FIXED_FEATURES.map(|(name, level)| (name, [level; 3]));
    let has_queues = level >= FeatureLevel::QUEUES;
    let queues = QUEUE_FEATURES.map(|(name, level)| (name, [level; 3]));
    let queues = queues.into_iter().filter(|_| has_queues);
    let mut api_keys = all();
    // kafka-python's admin client fails on a key that it does not know.
    if !wants_commands || level < FeatureLevel::COMMAND_APIS {
        api_keys.retain(|api| !ApiKey(api.api_key).is_command());
    }
    // Some clients mishandle these APIs, so only a subscription exposes them.
    if !telemetry::is_subscribed(node.metadata()) {
        let hidden = [ApiKey::GET_TELEMETRY_SUBSCRIPTIONS.0, ApiKey::PUSH_TELEMETRY.0];
        api_keys.retain(|api| !hidden.contains(&api.api_key));
    }
    let mut response = ApiVersionsResponse {
        api_keys,
        // Clients keep the features with the highest epoch.
        finalized_features_epoch: i64::from(level.0 - FeatureLevel::BASE.0),
        ..ApiVersionsResponse::default()
    };
    for (name, [min_version, max_version, level]) in fixed.into_iter().chain(queues).chain([own]) {
        response.supported_features.push(SupportedFeatureKey {
            name: Str::of(name),
            min_version,
            max_version,
            ..Default::default()
        });
        response.finalized_features.push(FinalizedFeatureKey {
            name: Str::of(name),
            max_version_level: level,
            min_version_level: level,
            ..Default::default()
        });
    }
    response
}

/// Answers a version that is not known.
pub fn refuse() -> Served {
    let known = all().into_iter().filter(|a| a.api_key == KEY).collect();
    let answer = ApiVersionsResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION.0,
        api_keys: known,
        ..ApiVersionsResponse::default()
    };
    Served::now(answer)
}

fn all() -> Vec<ApiVersion> {
    TABLE
        .iter()
        .map(|row| ApiVersion {
            api_key: row.key,
            min_version: *row.advertised.start(),
            max_version: *row.advertised.end(),
            ..ApiVersion::default()
        })
        .collect()
}

/// KIP-511: letters and digits at both ends, also `-` and `.` between.
fn is_software(name: &str) -> bool {
    let ends = name.chars().next().into_iter().chain(name.chars().next_back());
    let inner = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.';
    !name.is_empty()
        && ends.into_iter().all(|c| c.is_ascii_alphanumeric())
        && name.chars().all(inner)
}
