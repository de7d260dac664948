//! The operator's requests.

use crate::load::wire;
use crate::mirroring::client::{Client, Server, checked};
use crate::mirroring::history::PLAIN;
use crate::mirroring::{Side, kafka};
use bytes::Bytes;
use sordini_core::base::commands::{Command, CommandReply, CommandRequest};
use sordini_core::base::mirror::{MirrorCommand, MirrorOverview, MirrorReply, MirrorStatus};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
};
use sordini_wire::message::create_topics::{CreatableTopicConfig, CreateTopicsResponse};
use sordini_wire::message::delete_topics::{
    DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};
use sordini_wire::message::incremental_alter_configs as alter;
use sordini_wire::primitive::{Str, Uuid};

const TIMEOUT_MS: i32 = 1000;
const TIERED: [(&str, &str); 2] =
    [("remote.storage.enable", "true"), ("local.retention.bytes", "1")];

/// The reply or the refusal; none if the outcome is unknown.
pub(super) async fn command(
    client: &mut Client<'_>,
    side: Side,
    command: &MirrorCommand,
    password: Option<&'static [u8]>,
) -> Option<Result<MirrorReply, String>> {
    let credentials = password.map(Bytes::from_static);
    let request = CommandRequest::new(Command::Mirror(command.clone()), credentials, TIMEOUT_MS);
    let reply = match client.command(side, &request).await? {
        Ok(CommandReply::Mirror(reply)) => Ok(reply),
        Err(error) if !error.code.is_retriable() => Err(error.message),
        _ => return None,
    };
    // A new cluster reaches its level by itself, so the operator only tries again.
    if reply.as_ref().is_err_and(|why| why.contains("needs feature level")) {
        return None;
    }
    Some(reply)
}

pub(super) async fn overview(client: &mut Client<'_>, side: Side) -> Option<MirrorOverview> {
    let request = CommandRequest::new(Command::DescribeMirrors, None, TIMEOUT_MS);
    match client.command(side, &request).await? {
        Ok(CommandReply::DescribeMirrors(overview)) => Some(overview),
        _ => None,
    }
}

pub(in crate::mirroring) async fn describe(
    client: &mut Client<'_>,
    side: Side,
    name: &str,
) -> Option<MirrorStatus> {
    overview(client, side).await?.mirrors.into_iter().find(|mirror| mirror.name == name)
}

/// Whether a topic of this cluster is known to be fenced. Kafka's brokers may lag behind this.
pub(super) async fn is_fenced(client: &mut Client<'_>, side: Side) -> bool {
    match client.with(|pair| pair.world(side).is_none().then(|| pair.kafka.is_fenced(pair.now))) {
        Some(is_fenced) => is_fenced,
        None => overview(client, side).await.is_some_and(|overview| !overview.fenced.is_empty()),
    }
}

fn is_tiered(client: &Client<'_>, side: Side) -> bool {
    client.with(|pair| pair.scenario(side).unwrap_or(&*pair.new.scenario).broker.remote.is_enabled)
}

/// Creates a topic at the source.
pub(super) async fn create_topic(client: &mut Client<'_>, name: &'static str, partitions: i32) {
    let mut configs = vec![("retention.ms", "-1"), ("internal.segment.bytes", "1024")];
    // Either cluster may have drawn small defaults.
    configs.push(("max.message.bytes", "1000000"));
    if !client.pair().story.kafka.inherits_configs {
        configs.push(("retention.bytes", "-1"));
    }
    if client.pair().history.is_compacted((name, 0)) {
        configs
            .extend([("cleanup.policy", "compact"), ("delete.retention.ms", kafka::TOMBSTONES_MS)]);
        configs.push(("min.cleanable.dirty.ratio", "0.01"));
    }
    configs.extend(TIERED.into_iter().filter(|_| name == PLAIN && is_tiered(client, Side::Old)));
    let config = |(name, value): (&str, &str)| CreatableTopicConfig {
        name: name.into(),
        value: Some(value.into()),
        ..Default::default()
    };
    let mut request = wire::create_topic(name, partitions, TIMEOUT_MS);
    request.topics[0].configs = configs.into_iter().map(config).collect();
    let read = |response: CreateTopicsResponse| checked(response.topics[0].error_code, ());
    while let Err(code) = client.call((Side::Old, Server::Any), 7, &request, read).await
        && code != ErrorCode::TOPIC_ALREADY_EXISTS
    {
        client.pair().awaited = format!("the creation of {name}: {code:?}");
        client.sleep(50).await;
    }
}

/// Adds partitions at the source.
pub(super) async fn grow_topic(client: &mut Client<'_>, name: &'static str, count: i32) {
    let topics = vec![CreatePartitionsTopic {
        name: Str::of(name),
        count,
        assignments: None,
        ..Default::default()
    }];
    let request = CreatePartitionsRequest { topics, timeout_ms: TIMEOUT_MS, ..Default::default() };
    let read = |response: CreatePartitionsResponse| checked(response.results[0].error_code, ());
    while let Err(code) = client.call((Side::Old, Server::Any), 3, &request, read).await
        && code != ErrorCode::INVALID_PARTITIONS
    {
        client.pair().awaited = format!("the growth of {name}: {code:?}");
        client.sleep(50).await;
    }
}

pub(super) async fn delete_topic(client: &mut Client<'_>, side: Side, id: [u8; 16]) {
    let topics = vec![DeleteTopicState { name: None, topic_id: Uuid(id), ..Default::default() }];
    let request = DeleteTopicsRequest { topics, timeout_ms: TIMEOUT_MS, ..Default::default() };
    let deleted = client
        .call((side, Server::Any), 6, &request, |r: DeleteTopicsResponse| {
            checked(r.responses[0].error_code, ())
        })
        .await;
    client.pair().tell(|| format!("operator: deletes a failed copy: {deleted:?}"));
}

/// Tiers the copy of [`PLAIN`], if the scenario has a store. False if that is to be tried again.
pub(super) async fn tier(client: &mut Client<'_>, side: Side) -> bool {
    let request = wire::set_configs((2, PLAIN), &TIERED.map(|(key, value)| (key, value.into())));
    let read = |r: alter::IncrementalAlterConfigsResponse| checked(r.responses[0].error_code, ());
    !is_tiered(client, side) || client.call((side, Server::Any), 1, &request, read).await.is_ok()
}
