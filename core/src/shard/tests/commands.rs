//! Sordini's own APIs: who sees them, their errors, and their audit events.

use super::*;
use crate::base::mirror::{MIRROR_TAG, MirrorCommand, to_tags};
use sordini_wire::api::COMMANDS;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::commands::*;
use sordini_wire::message::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use sordini_wire::message::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};

fn create(source: &str) -> CreateMirrorRequest {
    CreateMirrorRequest { name: "old".into(), source: source.into(), ..Default::default() }
}

fn tagged(command: MirrorCommand) -> UpdateFeaturesRequest {
    UpdateFeaturesRequest { unknown_tags: to_tags(&command), ..Default::default() }
}

#[test]
fn only_a_client_that_asks_sees_the_commands() {
    let mut rig = Rig::new();
    let mut request = ApiVersionsRequest {
        client_software_name: "test".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    for expected in [0, COMMANDS.len()] {
        let response: ApiVersionsResponse = rig.ask(&request, 4);
        let own = response.api_keys.iter().filter(|api| ApiKey(api.api_key).is_command());
        assert_eq!(own.count(), expected);
        request.unknown_tags.insert(COMMANDS_TAG, Bytes::new());
    }
}

#[test]
fn refusals_are_typed_except_for_released_programs() {
    let mut rig = Rig::new();
    let codes = ["a", "a:1", "b:1"]
        .map(|source| ErrorCode(rig.ask::<_, CreateMirrorResponse>(&create(source), 0).error_code));
    assert_eq!(codes, [ErrorCode::INVALID_REQUEST, ErrorCode::NONE, ErrorCode::DUPLICATE_RESOURCE]);
    let stop: StopMirrorResponse = rig.ask(&StopMirrorRequest::default(), 0);
    let poll: PollStoreJobResponse = rig.ask(&PollStoreJobRequest::default(), 0);
    assert_eq!([stop.error_code, poll.error_code], [ErrorCode::RESOURCE_NOT_FOUND.0; 2]);
    let alone: DescribeBalancerResponse = rig.ask(&DescribeBalancerRequest::default(), 0);
    assert_eq!(alone.error_code, ErrorCode::UNSUPPORTED_VERSION.0);
    let old: UpdateFeaturesResponse =
        rig.ask(&tagged(MirrorCommand::Delete { name: "x".into() }), 1);
    assert_eq!(old.error_code, ErrorCode::INVALID_REQUEST.0);
}

#[test]
fn a_tagged_command_that_cannot_be_decoded_is_refused() {
    let mut rig = Rig::new();
    let (mut change, mut question) = <(UpdateFeaturesRequest, DescribeQuorumRequest)>::default();
    change.unknown_tags.insert(MIRROR_TAG, vec![0xf3].into());
    question.unknown_tags.insert(crate::base::balance::BALANCE_TAG, vec![0xf3].into());
    let change: UpdateFeaturesResponse = rig.ask(&change, 1);
    let question: DescribeQuorumResponse = rig.ask(&question, 2);
    assert_eq!([change.error_code, question.error_code], [ErrorCode::INVALID_REQUEST.0; 2]);
}
