//! Finding partitions, and carrying out [`PartOp`]s: the only way in which a request changes one.

use super::{Node, TurnContext};
use crate::acl::Rights;
use crate::base::ListenerId;
pub use crate::metadata::TopicRef;
use crate::metadata::draft::Broker;
use crate::partition::Partition;
use crate::partition_answers::{PartDone, PartOp};
use sordini_log::{Epoch, LogId, Offset};

impl Node {
    /// The log of a partition that a request names.
    pub fn log_of(&self, topic: &TopicRef<'_>, partition: i32) -> Option<LogId> {
        let topic = match topic {
            TopicRef::Name(name) => self.metadata.topic(name),
            TopicRef::Id(id) => self.metadata.topic_by_id(*id),
        }?;
        Some(topic.partition(partition)?.log)
    }

    /// The name of a topic that a request names; none of an id that no topic has.
    pub fn topic_name<'a>(&'a self, topic: &TopicRef<'a>) -> Option<&'a str> {
        match topic {
            TopicRef::Name(name) => Some(name),
            TopicRef::Id(id) => self.metadata.topic_by_id(*id).map(|topic| &*topic.name),
        }
    }

    /// A partition by its log, to be looked at.
    ///
    /// # Panics
    /// If there is none: logs come from the metadata, and both change in the same step.
    pub fn partition(&self, log: LogId) -> &Partition {
        self.partitions.get(&log).expect("every log of the metadata has a partition")
    }

    /// Who leads a log and in which epoch, for a client that came through this listener.
    pub fn leader_for(&self, log: LogId, listener: ListenerId) -> Option<(Broker, Epoch)> {
        let is_current = |(node, _): &(_, _)| *node != self.me() || self.leads(log);
        let (node, epoch) = self.leader_of(log).filter(is_current)?;
        let own = || Broker {
            node,
            endpoint: self.config.endpoint(listener).clone(),
            rack: self.config.rack.clone(),
        };
        let broker = match node == self.me() {
            true => Some(own()),
            false => self.peers.broker(node, listener),
        };
        Some((broker?, epoch))
    }

    /// Counts what a consumer is sent of a partition.
    pub fn sends(&mut self, log: LogId, bytes: u64) {
        if let Some(partition) = self.partitions.get_mut(&log) {
            partition.traffic.bytes_out += bytes;
        }
    }

    /// Changes one partition.
    pub fn run(&mut self, ctx: &mut TurnContext<'_>, op: PartOp) -> PartDone {
        match op {
            PartOp::Append { log, batch, asker } => {
                let partition = self.partitions.get_mut(&log).expect("checked by the caller");
                match partition.queue.is_empty() {
                    true => self.append(ctx, log, batch, asker),
                    false => self.queue(ctx, log, batch, asker),
                }
            }
            PartOp::DeleteRecords { log, to } => {
                self.note_read(ctx, log);
                self.delete_records(log, to)
            }
        }
    }

    fn delete_records(&mut self, log: LogId, to: Option<Offset>) -> PartDone {
        let partition = self.partitions.get_mut(&log).expect("checked by the caller");
        let high_watermark = partition.high_watermark();
        let to = to.unwrap_or(high_watermark);
        if to > high_watermark {
            return PartDone::OutOfRange;
        }
        if to <= partition.start() {
            // What is answered may have been asked for a moment ago and not be durable yet.
            return PartDone::Trimmed {
                low_watermark: partition.start(),
                need: partition.started(),
            };
        }
        partition.trim(to, &mut self.storage);
        PartDone::Trimmed { low_watermark: to, need: partition.started() }
    }
}

impl Node {
    /// The rights of whoever sent the request at hand.
    pub fn rights<'a>(&'a self, ctx: &'a TurnContext<'_>) -> Rights<'a> {
        Rights::of(&self.config, &self.metadata, ctx.asker())
    }
}
