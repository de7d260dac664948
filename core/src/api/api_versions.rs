//! ApiVersions (key 18, versions 0-5): which APIs and versions the broker speaks.
//!
//! 1: throttle time. 3: flexible; the client names its software (KIP-511), features (KIP-584). 4: features with minimum 0 (KIP-1022).
//! 5: a client that has reached another broker than it wanted hears REBOOTSTRAP_REQUIRED (KIP-1242).
//!
//! The one feature is `transaction.version`: by it clients know that each transaction has an epoch of
//! its own (KIP-890).
//!
//! The answer's header is always version 0, and a version that the broker does not know is answered in
//! version 0 with UNSUPPORTED_VERSION and the range that it does know: the client cannot know better before.

use super::{Stop, TABLE};
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::txn::OWN_EPOCHS;
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use sordini_wire::primitive::Str;

/// The API key.
pub const KEY: i16 = 18;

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
        let name = Str::of("transaction.version");
        // Clients from before version 4 end when they hear of a feature that can be off.
        let (first, last) = (i16::from(call.version < 4), OWN_EPOCHS);
        ApiVersionsResponse {
            api_keys: all(),
            supported_features: vec![SupportedFeatureKey {
                name: name.clone(),
                min_version: first,
                max_version: last,
                ..Default::default()
            }],
            finalized_features_epoch: 0,
            finalized_features: vec![FinalizedFeatureKey {
                name,
                max_version_level: last,
                min_version_level: last,
                ..Default::default()
            }],
            ..ApiVersionsResponse::default()
        }
    };
    Ok(Served::now(answer))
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
