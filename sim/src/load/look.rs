//! Somebody who only looks, as tools and dashboards do: which brokers there are, what lies on the
//! disk, and all partitions, page by page.
//!
//! What is told of its topic must be that: each partition once, and led by an epoch that is not
//! older than one that led before.
//!
//! It has no parameters.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::ledger::Part;
use crate::scenario::{BadInput, Params};
use sordini_wire::message::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use sordini_wire::message::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use sordini_wire::message::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, TopicRequest,
};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "look",
    about: "describes the brokers, log directories and all partitions, with pagination",
    parameters: &[],
    make,
    draw: no_parameters,
};

/// An endpoint of this kind is another one's, or nobody's.
const MISMATCHED: i16 = 114;
const UNSUPPORTED: i16 = 115;

#[derive(Clone, Debug, Default)]
struct Look {
    /// With the newest epoch that was known of each partition when the first page was asked for.
    at_hand: Single<Act, Vec<i32>>,
}

#[derive(Clone, Debug)]
enum Act {
    /// Brokers (1), controllers (2), or something else.
    Cluster(i8),
    /// What lies on the disk of these partitions; of everything if there are none.
    Disk(Vec<Part>),
    /// Pages with so many partitions at most, of its topic or of all.
    Pages { most: i32, all: bool, cursor: Option<(Str, i32)>, seen: Vec<i32> },
}

fn make(_: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Look::default()))
}

impl Load for Look {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !self.at_hand.begins(ctx) {
            return;
        }
        self.at_hand.want(match ctx.chance.below(8) {
            0 | 1 => Act::Cluster(*ctx.chance.pick(&[1, 1, 2, 3])),
            2 => Act::Disk(vec![]),
            3 => Act::Disk(ctx.some_partitions()),
            _ => {
                let (most, all) = (*ctx.chance.pick(&[1, 2, 2000]), ctx.chance.odds(1, 4));
                Act::Pages { most, all, cursor: None, seen: vec![] }
            }
        });
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let act = self.at_hand.due()?;
        let name = Str::from(ctx.ledger.topics[usize::from(ctx.topic.0)].name.as_str());
        self.at_hand.sent(ctx.partitions().map(|part| ctx.ledger.epochs.newest(part)).collect());
        Some(match act {
            Act::Cluster(endpoint_type) => {
                let request = DescribeClusterRequest {
                    include_cluster_authorized_operations: ctx.chance.odds(1, 2),
                    endpoint_type,
                    include_fenced_brokers: ctx.chance.odds(1, 2),
                    ..Default::default()
                };
                let version = if endpoint_type == 1 { *ctx.chance.pick(&[0, 1, 2]) } else { 2 };
                ctx.ask(&request, version, 0)
            }
            Act::Disk(parts) => {
                let topic = DescribableLogDirTopic {
                    topic: name,
                    partitions: parts.iter().map(|part| part.partition).collect(),
                    ..Default::default()
                };
                let topics = (!parts.is_empty()).then(|| vec![topic]);
                let version = *ctx.chance.pick(&[1, 2, 4, 5]);
                ctx.ask(&DescribeLogDirsRequest { topics, ..Default::default() }, version, 0)
            }
            Act::Pages { most, all, cursor, .. } => {
                let cursor = cursor.map(|(topic_name, partition_index)| Cursor {
                    topic_name,
                    partition_index,
                    ..Default::default()
                });
                let topic = TopicRequest { name, ..Default::default() };
                let request = DescribeTopicPartitionsRequest {
                    topics: if all { vec![] } else { vec![topic] },
                    response_partition_limit: most,
                    cursor,
                    ..Default::default()
                };
                ctx.ask(&request, 0, 0)
            }
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let (act, newest) = self.at_hand.asked()?;
        let wrong = |answer: &dyn std::fmt::Debug| {
            Failure::new("legal_answers", format!("{act:?} returned {answer:?}"))
        };
        let next = match act {
            Act::Cluster(endpoint) => {
                let answer: DescribeClusterResponse = wire::decoded(answer, asked.version)?;
                let is_right = match (*endpoint, answer.error_code) {
                    (1, 0) => !answer.brokers.is_empty() && !answer.cluster_id.is_empty(),
                    (2, MISMATCHED) | (3, UNSUPPORTED) => true,
                    _ => false,
                };
                is_right.then_some(None).ok_or_else(|| wrong(&answer))?
            }
            Act::Disk(parts) => {
                let answer: DescribeLogDirsResponse = wire::decoded(answer, asked.version)?;
                let mine = ctx.ledger.topics[usize::from(ctx.topic.0)].name.as_str();
                let shown = answer.results.iter().flat_map(|dir| &dir.topics);
                let shown = shown.filter(|topic| *topic.name == *mine).flat_map(|t| &t.partitions);
                let shown = shown.filter(|p| p.partition_size >= 0).count();
                let wanted = if parts.is_empty() { newest.len() } else { parts.len() };
                // A node of a cluster shows only its own replicas.
                (shown == wanted || ctx.ledger.is_cluster && shown < wanted)
                    .then_some(None)
                    .ok_or_else(|| wrong(&answer))?
            }
            Act::Pages { most, all, seen, .. } => {
                let answer: DescribeTopicPartitionsResponse = wire::decoded(answer, asked.version)?;
                let mine = ctx.ledger.topics[usize::from(ctx.topic.0)].name.clone();
                let (mut seen, mut shown) = (seen.clone(), 0);
                for topic in &answer.topics {
                    shown += topic.partitions.len();
                    for told in topic
                        .partitions
                        .iter()
                        .filter(|_| topic.name.as_deref() == Some(mine.as_str()))
                    {
                        let part = Part { topic: ctx.topic, partition: told.partition_index };
                        let newest = newest.get(part.partition as usize).copied().unwrap_or(-1);
                        let epoch = if told.leader_id < 0 { -1 } else { told.leader_epoch };
                        ctx.ledger.told_leader(part, newest, epoch)?;
                        seen.push(part.partition);
                    }
                }
                let cursor = answer.next_cursor.as_ref();
                let cursor = cursor.map(|next| (next.topic_name.detached(), next.partition_index));
                let is_whole = seen.iter().copied().eq(0..newest.len() as i32);
                if !is_whole && ctx.may_be_stale(asked) && seen.is_empty() {
                    return Ok(Outcome::Unknown(3));
                }
                if shown > *most as usize || cursor.is_none() && !is_whole {
                    return Err(wrong(&(seen, answer)));
                }
                let goes_on = cursor.is_some();
                goes_on.then_some(Act::Pages { most: *most, all: *all, cursor, seen })
            }
        };
        self.at_hand.done();
        Ok(match next {
            Some(next) => {
                self.at_hand.want(next);
                Outcome::Step
            }
            None => Outcome::Success,
        })
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
