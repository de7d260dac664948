//! An impatient operator, who answers every outage of a topic with an unclean election.
//!
//! It vouches wrongly: the silent replicas may be running, and return at any time. Records may be
//! lost, so the topic is not in the ledger. Still, an offset and a leader epoch name one record for
//! good, no node may crash or be fenced, and in the end all replicas are back and equal.
//!
//! Every other client is the operator, and the rest produce and fetch.
//!
//! Parameters: `replicas` (2); `automatic` (false), whether the topic enables the elections;
//! `recovers` (true), whether half of its requests confirm that a partition may start empty.
//! Without either, an election has no choice among one replica, which must then lose nothing.

use super::single::Single;
use super::transactional::{create_topic, fetched};
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::scenario::{BadInput, Params, keys};
use sordini_btree::BTreeMap;
use sordini_wire::batch::{BatchBuilder, split};
use sordini_wire::codec::Codec;
use sordini_wire::message::create_topics::{CreatableTopicConfig, CreateTopicsResponse};
use sordini_wire::message::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, TopicPartitions,
};
use sordini_wire::message::fetch::PartitionData;
use sordini_wire::message::metadata::MetadataResponse;
use sordini_wire::primitive::{Reader, Records, Str, Uuid};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "unclean",
    about: "holds unclean elections on a topic of its own whenever that has no leader",
    parameters: &[
        ("replicas", "2", "replication factor of the topic"),
        ("automatic", "false", "set unclean.leader.election.enable instead of requesting them"),
        ("recovers", "true", "also confirm that the partition may start empty"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// The only topic whose committed records may be lost.
pub const TOPIC: &str = "transactions-unclean";
/// Above the ID of every node.
const NODES_MAX: i32 = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Describe,
    Create,
    Elect,
    Produce,
    Fetch,
}

#[derive(Clone, Debug)]
struct Unclean {
    replicas: i16,
    is_automatic: bool,
    recovers: bool,
    at_hand: Single<Step, ()>,
    /// The offset of its last acknowledged record.
    acked: i64,
    /// The checksum of each batch that it has read, by offset and leader epoch.
    seen: BTreeMap<(i64, i32), u32>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Unclean {
        replicas: params.number("replicas", 1..17)?.unwrap_or(2) as i16,
        is_automatic: params.flag("automatic")?.unwrap_or(false),
        recovers: params.flag("recovers")?.unwrap_or(true),
        at_hand: Single::default(),
        acked: 0,
        seen: BTreeMap::new(),
    }))
}

fn draw(chance: &mut Chance) -> Table {
    let (replicas, is_automatic) = (chance.pick(&[1, 2, 2, 3, 4]), chance.odds(1, 3));
    keys!(replicas = replicas, automatic = is_automatic)
}

impl Unclean {
    fn request(&self, ctx: &mut ClientContext<'_>, step: Step) -> Ask {
        match step {
            Step::Describe => ctx.ask(&wire::describe_topic(TOPIC, false), 12, 0),
            Step::Create => {
                let mut request = create_topic(TOPIC, 1);
                let nodes = ctx.ledger.fleet.members.len() as i16;
                request.topics[0].replication_factor = self.replicas.min(nodes);
                request.topics[0].configs.push(CreatableTopicConfig {
                    name: Str::of("unclean.leader.election.enable"),
                    value: Some(Str::from(self.is_automatic.to_string())),
                    ..Default::default()
                });
                ctx.ask(&request, 5, 0)
            }
            Step::Elect => {
                let (topic, partitions) = (Str::of(TOPIC), vec![0]);
                let named = TopicPartitions { topic, partitions, ..Default::default() };
                let topic_partitions = Some(vec![named]);
                let mut request = ElectLeadersRequest {
                    election_type: 1,
                    topic_partitions,
                    ..Default::default()
                };
                let version = *ctx.chance.pick(&[1, 2]);
                if self.recovers && version == 2 {
                    request.confirm_stopped(0..NODES_MAX);
                }
                ctx.ask(&request, version, 0)
            }
            Step::Produce => {
                let mut batch = BatchBuilder::new(Codec::None);
                batch.push(ctx.wall_ms, None, Some(&ctx.chance.bits().to_be_bytes()), &[]);
                let mut request = wire::produce(Str::of(TOPIC), Uuid::ZERO, 0, batch.build());
                request.timeout_ms = 200;
                ctx.ask(&request, 9, 0)
            }
            Step::Fetch => {
                let offset = (self.acked - ctx.chance.below(10) as i64).max(0);
                ctx.ask(&wire::fetch(TOPIC, 0, offset, 2000, 0), 12, 0)
            }
        }
    }

    /// What to do about the topic that a Metadata response describes.
    fn next(&self, ctx: &mut ClientContext<'_>, response: &MetadataResponse) -> Option<Step> {
        match response.topics.first().and_then(|topic| topic.partitions.first()) {
            None => Some(Step::Create),
            Some(partition) if partition.leader_id < 0 => {
                (!self.is_automatic).then_some(Step::Elect)
            }
            // A producer would wait for a leader instead of electing one.
            Some(_) if !self.is_automatic && ctx.client.is_multiple_of(2) => None,
            Some(_) => Some(*ctx.chance.pick(&[Step::Produce, Step::Produce, Step::Fetch])),
        }
    }

    fn compare(&mut self, data: &PartitionData) -> Result<(), Failure> {
        let bytes = data.records.as_ref().and_then(Records::contiguous).unwrap_or_default();
        if bytes.is_empty() {
            return Ok(());
        }
        let batches = split(bytes.clone()).map_err(|e| Failure::new("served_bytes", e.to_string()));
        // An empty batch stands for offsets that `sordini store skip` has given up.
        for batch in batches?.iter().filter(|batch| batch.header().records_count() > 0) {
            let header = batch.header();
            let place @ (offset, epoch) = (header.base_offset(), header.partition_leader_epoch());
            if *self.seen.entry(place).or_insert(header.crc()) != header.crc() {
                let what = format!("{TOPIC}: two records have offset {offset} in epoch {epoch}");
                return Err(Failure::new("agreement", what));
            }
        }
        Ok(())
    }
}

impl Load for Unclean {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.at_hand.begins(ctx) {
            self.at_hand.want(Step::Describe);
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let step = self.at_hand.due()?;
        self.at_hand.sent(());
        Some(self.request(ctx, step))
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let step = *self.at_hand.asked()?.0;
        self.at_hand.done();
        let code = match step {
            Step::Describe => {
                let next = self.next(ctx, &wire::decoded(answer, asked.version)?);
                next.into_iter().for_each(|step| self.at_hand.want(step));
                return Ok(if next.is_some() { Outcome::Step } else { Outcome::Success });
            }
            Step::Create => {
                let response: CreateTopicsResponse = wire::decoded(answer, asked.version)?;
                response.topics.first().map_or(-1, |topic| topic.error_code)
            }
            Step::Elect => {
                let response: ElectLeadersResponse = wire::decoded(answer, asked.version)?;
                let topics = response.replica_election_results.iter();
                topics.flat_map(|t| &t.partition_result).next().map_or(-1, |p| p.error_code)
            }
            Step::Produce => {
                let response = wire::produced(answer, asked.version)?;
                if response.error_code == 0 {
                    let is_safe = self.replicas == 1 && !self.recovers && !self.is_automatic;
                    if is_safe && response.base_offset < self.acked {
                        let what = format!("{TOPIC} has lost the records up to {}", self.acked);
                        return Err(Failure::new("acked_durability", what));
                    }
                    self.acked = response.base_offset;
                }
                response.error_code
            }
            Step::Fetch => {
                let data = fetched(asked, answer)?;
                self.compare(&data)?;
                data.error_code
            }
        };
        match (step, code) {
            (_, 0) => Ok(Outcome::Success),
            _ if ctx.is_passing(asked, code) => Ok(Outcome::Unknown(code)),
            // The cluster may have too few nodes, the offset may be lost, or a majority is back.
            (Step::Create, _) | (Step::Fetch, 1) | (Step::Elect, 83 | 84) => {
                Ok(Outcome::Refused(code))
            }
            _ => Err(Failure::new("legal_answers", format!("{step:?} returned error {code}"))),
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
