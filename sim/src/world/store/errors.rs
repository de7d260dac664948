//! Which storage errors of reads the store and its configuration explain.

use crate::load::{Asked, wire};
use crate::world::World;
use bytes::Bytes;
use sordini_core::metadata::{PartitionId, TopicId};
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::fetch::FetchRequest;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::message::list_offsets::ListOffsetsRequest;
use sordini_wire::message::share_fetch::ShareFetchRequest;
use sordini_wire::primitive::Reader;

/// A client's request that reads records.
#[derive(Clone, Debug)]
pub(in crate::world) struct Read {
    node: u32,
    /// Without its length.
    frame: Bytes,
}

/// The keys of those requests.
pub(in crate::world) const READS: [i16; 3] =
    [FetchRequest::API_KEY, ShareFetchRequest::API_KEY, ListOffsetsRequest::API_KEY];

impl Read {
    fn decode<M: Message>(&self, version: i16) -> Option<M> {
        let mut reader = Reader::new(self.frame.clone());
        RequestHeader::decode(&mut reader, request_header_version(ApiKey(M::API_KEY), version)?)
            .ok()?;
        wire::decoded(&mut reader, version).ok()
    }
}

impl World {
    /// What is kept of a request, to judge an error in its response.
    pub(in crate::world) fn note_read(
        &self,
        node: u32,
        asked: &Asked,
        frame: &[u8],
    ) -> Option<Read> {
        let is_read = self.ledger.is_tiered && READS.contains(&asked.key);
        Some(Read { node, frame: Bytes::copy_from_slice(frame.get(4..).filter(|_| is_read)?) })
    }

    /// Whether a read went to a node without the store, or asked for records of a lost chunk.
    pub(in crate::world) fn is_unreadable(&self, asked: &Asked, read: &Read) -> bool {
        let is_topic = |place: PartitionId, name: &str| {
            self.store.logs.get(&place).is_some_and(|log| log.name == name)
        };
        let mut lost = self.store.unreadable(asked.at);
        if self.ledger.causes.keyless.get(&read.node).is_some_and(|until| *until >= asked.at) {
            return true;
        }
        match asked.key {
            FetchRequest::API_KEY => read.decode(asked.version).is_some_and(|r: FetchRequest| {
                lost.any(|(place, offsets)| {
                    let topics = r.topics.iter().filter(|topic| {
                        is_topic(place, &topic.topic) || TopicId::from(topic.topic_id) == place.0
                    });
                    let mut all = topics.flat_map(|topic| &topic.partitions);
                    // An incremental fetch leaves out the offsets that have not changed.
                    r.session_epoch > 0
                        || all.any(|p| {
                            p.partition == place.1 && offsets.contains(&(p.fetch_offset as u64))
                        })
                })
            }),
            ListOffsetsRequest::API_KEY => {
                read.decode(asked.version).is_some_and(|r: ListOffsetsRequest| {
                    lost.any(|(place, _)| {
                        let topics = r.topics.iter().filter(|topic| is_topic(place, &topic.name));
                        topics.flat_map(|t| &t.partitions).any(|p| p.partition_index == place.1)
                    })
                })
            }
            _ => lost.next().is_some(),
        }
    }
}
