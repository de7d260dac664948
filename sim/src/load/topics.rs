//! Administrators who share a few topics: they create, grow, delete, recreate and describe them,
//! all at once, one or several in a request, and now and then they only ask whether they could.
//!
//! What each was told goes into the ledger with the order of beginnings and ends; whether one broker that does one thing after another
//! could have said so is for the check of metadata.
//!
//! Parameters: `names` (3), how many topics they share; `lists` (false), whether requests name
//! several; `protects` (false), whether they set and lift `deletion.protection`.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::ledger::admin::{Act, Told};
use crate::routing::Destination;
use crate::scenario::{BadInput, Params, keys};
use sordini_core::metadata::settings::DELETION_PROTECTION;
use sordini_core::metadata::{FeatureLevel, ResourceKind};
use sordini_wire::message::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
};
use sordini_wire::message::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse,
};
use sordini_wire::message::delete_records::DeleteRecordsResponse;
use sordini_wire::message::delete_topics::{
    DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};
use sordini_wire::message::incremental_alter_configs::IncrementalAlterConfigsResponse;
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "topics",
    about: "administrators create, grow, delete, recreate and describe topics that they share",
    parameters: &[
        ("names", "3", "number of shared topics"),
        ("lists", "false", "name several topics per request"),
        ("protects", "false", "set and lift deletion.protection, and delete records"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

#[derive(Clone, Debug)]
struct Topics {
    names: u64,
    lists: bool,
    protects: bool,
    /// With the number of each in the ledger.
    at_hand: Single<Wish, Vec<usize>>,
}

/// The same for some of the topics.
#[derive(Clone, Debug)]
struct Wish {
    names: Vec<u16>,
    act: Act,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let names = params.number("names", 1..100)?.unwrap_or(3);
    let lists = params.flag("lists")?.unwrap_or(false);
    let protects = params.flag("protects")?.unwrap_or(false);
    Ok(Arc::new(Topics { names, lists, protects, at_hand: Single::default() }))
}

fn draw(chance: &mut Chance) -> Table {
    let (names, lists) = (*chance.pick(&[1, 3, 10]), chance.odds(3, 4));
    keys!(names = names, lists = lists, protects = chance.odds(1, 2))
}

fn text(number: u16) -> Str {
    Str::from(format!("shared-{number}"))
}

impl Load for Topics {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !self.at_hand.begins(ctx) {
            return;
        }
        if self.protects && ctx.chance.odds(1, 3) {
            let act = *ctx.chance.pick(&[Act::Protect(true), Act::Protect(false), Act::Trim]);
            let names = vec![ctx.chance.below(self.names) as u16];
            return self.at_hand.want(Wish { names, act });
        }
        let count = 1 + ctx.chance.below(4) as i32;
        let act = match ctx.chance.below(if self.lists { 10 } else { 8 }) {
            0 | 1 => Act::Create(count),
            2 | 3 => Act::Delete,
            4 => Act::Grow(count),
            8 => Act::TryCreate(count),
            9 => Act::TryGrow(count),
            _ => Act::Describe,
        };
        let first = ctx.chance.below(self.names) as u16;
        let many = match self.lists && ctx.chance.odds(1, 3) {
            true => 1 + ctx.chance.below(self.names) as u16,
            false => 1,
        };
        let names = (first..first + many).map(|n| n % self.names as u16).collect();
        self.at_hand.want(Wish { names, act });
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let Wish { names, act } = self.at_hand.due()?;
        let node = ctx.ledger.topics[usize::from(ctx.topic.0)].node;
        let begin = |name: &u16| ctx.ledger.admin.begin((node, *name), act);
        self.at_hand.sent(names.iter().map(begin).collect());
        let names: Vec<Str> = names.into_iter().map(text).collect();
        Some(match act {
            Act::Create(count) | Act::TryCreate(count) => {
                let config = CreatableTopicConfig {
                    name: Str::of("segment.ms"),
                    value: Some(Str::of("100")),
                    ..Default::default()
                };
                let is_set = self.lists && ctx.chance.odds(1, 4);
                let configs = if is_set { vec![config] } else { vec![] };
                let topic = |name| CreatableTopic {
                    name,
                    num_partitions: count,
                    replication_factor: 1,
                    configs: configs.clone(),
                    ..Default::default()
                };
                let request = CreateTopicsRequest {
                    topics: names.into_iter().map(topic).collect(),
                    timeout_ms: self.timeout_ms(ctx),
                    validate_only: matches!(act, Act::TryCreate(_)),
                    ..Default::default()
                };
                let version = *ctx.chance.pick(&[2, 4, 5, 7]);
                ctx.ask(&request, version, 0)
            }
            Act::Grow(count) | Act::TryGrow(count) => {
                let topic = |name| CreatePartitionsTopic {
                    name,
                    count,
                    assignments: None,
                    ..Default::default()
                };
                let request = CreatePartitionsRequest {
                    topics: names.into_iter().map(topic).collect(),
                    timeout_ms: self.timeout_ms(ctx),
                    validate_only: matches!(act, Act::TryGrow(_)),
                    ..Default::default()
                };
                let version = *ctx.chance.pick(&[0, 1, 2, 3]);
                ctx.ask(&request, version, 0)
            }
            Act::Delete => {
                let version = *ctx.chance.pick(&[1, 4, 5, 6]);
                let topic = |name: &Str| DeleteTopicState {
                    name: Some(name.clone()),
                    ..Default::default()
                };
                let by_state = version >= 6;
                let request = DeleteTopicsRequest {
                    topics: names.iter().filter(|_| by_state).map(topic).collect(),
                    topic_names: if by_state { vec![] } else { names },
                    timeout_ms: self.timeout_ms(ctx),
                    ..Default::default()
                };
                ctx.ask(&request, version, 0)
            }
            Act::Protect(wanted) => {
                let topic = (ResourceKind::Topic.code(), &*names[0]);
                let request =
                    wire::set_configs(topic, &[(DELETION_PROTECTION, wanted.to_string())]);
                ctx.ask(&request, 1, 0)
            }
            Act::Trim => {
                let request =
                    wire::delete_records(names[0].clone(), [(0, 0)], self.timeout_ms(ctx));
                // The topic may not exist, and a lookup of its leader would then never end.
                Ask { to: Destination::Any, ..ctx.ask(&request, 2, 0) }
            }
            Act::Describe => {
                let topic = |name| MetadataRequestTopic { name: Some(name), ..Default::default() };
                let request = MetadataRequest {
                    // Or all that there are.
                    topics: (!self.lists || ctx.chance.odds(3, 4))
                        .then(|| names.into_iter().map(topic).collect()),
                    allow_auto_topic_creation: false,
                    include_topic_authorized_operations: self.lists && ctx.chance.odds(1, 2),
                    ..Default::default()
                };
                let version = *ctx.chance.pick(&[4, 8, 9, 12]);
                ctx.ask(&request, version, 0)
            }
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let (Wish { names, act }, numbers) = self.at_hand.asked()?;
        let answers = answers(*act, asked, answer)?;
        let mut all = Outcome::Success;
        for (name, number) in names.iter().map(|name| text(*name)).zip(numbers) {
            let found = answers.iter().find(|(of, ..)| *of == name).map(|(_, code, n)| (*code, *n));
            let level = FeatureLevel::DELETION_PROTECTION;
            let told = match (act, found) {
                (Act::Protect(_), Some((0, _))) if ctx.ledger.releases.drafted < level => {
                    let what = format!("{DELETION_PROTECTION} was set below its level");
                    return Err(Failure::new("levels_kept", what));
                }
                (Act::Protect(_), Some((40, _)))
                    if ctx.ledger.releases.may_lack(level, asked.at) =>
                {
                    ctx.ledger.tolerates("a request above the feature level", true);
                    ctx.ledger.admin.discard(*number);
                    all = Outcome::Refused(40);
                    continue;
                }
                // A node without tiered storage rejects every config change of a tiered topic.
                (Act::Protect(_), Some((40, _))) if ctx.ledger.causes.was_any_keyless(asked.at) => {
                    ctx.ledger.tolerates("a config change without tiered storage", true);
                    ctx.ledger.admin.discard(*number);
                    all = Outcome::Refused(40);
                    continue;
                }
                (Act::Protect(_), Some((3, _))) => Told::Missing,
                (Act::Delete | Act::Trim, Some((44, _))) if self.protects => Told::Protected,
                // This node does not lead it.
                (Act::Trim, Some((code @ (3 | 6), _))) => {
                    all = Outcome::Refused(code);
                    continue;
                }
                (Act::Describe, Some((0, count))) => Told::Is(Some(count)),
                // Who asks for all is not told what there is not.
                (Act::Describe, Some((3, _)) | None) => Told::Is(None),
                (_, Some((0, _))) => Told::Done,
                (Act::Create(_) | Act::TryCreate(_), Some((36, _))) => Told::Exists,
                (Act::Delete | Act::Grow(_) | Act::TryGrow(_), Some((3, _))) => Told::Missing,
                (Act::Grow(_) | Act::TryGrow(_), Some((37, _))) => Told::NotMore,
                // No time, no room on the disk or in the node, or partitions without a leader yet.
                (_, Some((code @ (5 | 7 | 41 | 44 | 56), _))) => {
                    all = Outcome::Unknown(code);
                    continue;
                }
                (act, found) => {
                    let what = format!("{act:?} of {name} returned {found:?}");
                    return Err(Failure::new("legal_answers", what));
                }
            };
            let changes = told == Told::Done
                && !matches!(act, Act::TryCreate(_) | Act::TryGrow(_) | Act::Trim);
            match !changes && ctx.may_be_stale(asked) {
                true => ctx.ledger.admin.discard(*number),
                false => ctx.ledger.admin.end(*number, told),
            }
            if let (Some((code @ 1.., _)), Outcome::Success) = (found, all) {
                all = Outcome::Refused(code);
            }
        }
        self.at_hand.done();
        Ok(all)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}

impl Topics {
    /// How long the broker may take.
    fn timeout_ms(&self, ctx: &mut ClientContext<'_>) -> i32 {
        if self.lists { *ctx.chance.pick(&[30_000, 30_000, 30_000, 100]) } else { 30_000 }
    }
}

/// What was said of each topic: its name, Kafka's code, and how many partitions it has if that was
/// asked.
fn answers(act: Act, asked: &Asked, body: &mut Reader) -> Result<Vec<(Str, i16, i32)>, Failure> {
    Ok(match act {
        Act::Create(_) | Act::TryCreate(_) => {
            let answer: CreateTopicsResponse = wire::decoded(body, asked.version)?;
            answer.topics.into_iter().map(|t| (t.name, t.error_code, 0)).collect()
        }
        Act::Delete => {
            let answer: DeleteTopicsResponse = wire::decoded(body, asked.version)?;
            let named = |name: Option<Str>| name.unwrap_or_default();
            answer.responses.into_iter().map(|t| (named(t.name), t.error_code, 0)).collect()
        }
        Act::Grow(_) | Act::TryGrow(_) => {
            let answer: CreatePartitionsResponse = wire::decoded(body, asked.version)?;
            answer.results.into_iter().map(|t| (t.name, t.error_code, 0)).collect()
        }
        Act::Protect(_) => {
            let answer: IncrementalAlterConfigsResponse = wire::decoded(body, asked.version)?;
            answer.responses.into_iter().map(|t| (t.resource_name, t.error_code, 0)).collect()
        }
        Act::Trim => {
            let answer: DeleteRecordsResponse = wire::decoded(body, asked.version)?;
            let topics = answer.topics.into_iter();
            topics.filter_map(|t| Some((t.name, t.partitions.first()?.error_code, 0))).collect()
        }
        Act::Describe => {
            let answer: MetadataResponse = wire::decoded(body, asked.version)?;
            let topics = answer.topics.into_iter();
            let count = |partitions: usize| partitions as i32;
            topics
                .map(|t| (t.name.unwrap_or_default(), t.error_code, count(t.partitions.len())))
                .collect()
        }
    })
}
