use super::*;
use crate::base::balance::{Blocked, Obstacle, Plan};
use crate::base::mirror::{MirrorStatus, Note, Phase, TopicStatus};
use sordini_wire::api::COMMANDS;
use sordini_wire::message::Message;
use sordini_wire::message::describe_quorum::DescribeQuorumRequest;
use sordini_wire::message::update_features::UpdateFeaturesRequest;

fn sent_back(command: &Command, key: ApiKey, result: &CommandResult) -> CommandResult {
    let (mut out, version) = (Writer::new(), if key.is_command() { 0 } else { 2 });
    encode_response(result, key, version, &mut out);
    command.decode_response(key, version, &mut Reader::new(out.finish_joined())).unwrap().unwrap()
}

#[test]
fn every_command_is_the_same_in_both_encodings() {
    for api in COMMANDS {
        // Ones are empty strings and lists, and each struct gets one unknown tagged field.
        let mut ones = Reader::new(vec![1; 100].into());
        let request = CommandRequest::decode(api.key, 0, &mut ones).unwrap().unwrap();
        assert_eq!(request.command.key(), api.key);
        assert!(request.encode(api.key, 0).is_some(), "{}", api.name);
        let carrier = request.command.carrier();
        let mut body = Reader::new(request.encode(carrier, 1).unwrap());
        let tags = match request.command.alters() {
            true => UpdateFeaturesRequest::decode(&mut body, 1).unwrap().unknown_tags,
            false => DescribeQuorumRequest::decode(&mut body, 1).unwrap().unknown_tags,
        };
        let carried = CommandRequest::carried_by(carrier, &tags, request.timeout_ms);
        assert!(carried == Some(Ok(request)), "{}", api.name);
    }
}

#[test]
fn replies_are_the_same_in_both_encodings_and_only_own_apis_have_typed_errors() {
    let topics = vec![TopicStatus { phase: Phase::Sealing, lag_ms: Some(0), ..Default::default() }];
    let mirrors = vec![MirrorStatus { topics, ..Default::default() }];
    let overview = MirrorOverview { mirrors, ..Default::default() };
    let blocked = |&obstacle: &Obstacle| Blocked { obstacle, node: Some(0), ..Default::default() };
    let blocked = Obstacle::ALL.iter().map(blocked).collect();
    let plan = Plan { blocked, vote: Some((1, 2)), ..Default::default() };
    let chunks = vec![("t".into(), 3)];
    let clean = StoreReply::Clean { job: u64::MAX, points: 1, tails: 2, chunks, more: 4 };
    for (command, reply) in [
        (Command::DescribeMirrors, CommandReply::DescribeMirrors(overview)),
        (Command::Store(StoreCommand::PlanClean), CommandReply::Store(clean)),
        (Command::Balance(BalanceRequest::Status), CommandReply::Balance(BalanceReply::Plan(plan))),
    ] {
        let (reply, refusal) = (Ok(reply), Err(CommandError::not_found("gone")));
        assert_eq!(sent_back(&command, command.key(), &reply), reply);
        assert_eq!(sent_back(&command, command.carrier(), &reply), reply);
        assert_eq!(sent_back(&command, command.key(), &refusal), refusal);
        assert_eq!(sent_back(&command, command.carrier(), &refusal), Err("gone".into()));
    }
}

#[test]
fn an_overlong_string_is_shortened_in_a_reply_and_never_in_a_command() {
    let name = "x".repeat(40_000);
    let not_copied = vec![Note { name: name.clone(), ..Default::default() }];
    let mirrors = vec![MirrorStatus { not_copied, ..Default::default() }];
    let reply = CommandReply::DescribeMirrors(MirrorOverview { mirrors, ..Default::default() });
    assert!(sent_back(&Command::DescribeMirrors, ApiKey::DESCRIBE_MIRRORS, &Ok(reply)).is_ok());
    let request = CommandRequest::new(Command::Mirror(MirrorCommand::Delete { name }), None, 0);
    assert_eq!(request.encode(ApiKey::DELETE_MIRROR, 0), None);
}
