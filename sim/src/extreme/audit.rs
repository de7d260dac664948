//! The checks: accepted state loads again, and a well-behaved client is still served.

use super::cluster::{Cluster, Received};
use crate::failure::Failure;
use crate::load::wire;
use bytes::Bytes;
use sordini_core::group::Groups;
use sordini_core::metadata::Metadata;
use sordini_core::node::coordinators::{Fold, partition_of};
use sordini_core::node::groups::OFFSETS_TOPIC;
use sordini_core::node::transactions::TRANSACTION_TOPIC;
use sordini_core::seam::ListenerId;
use sordini_core::txn::Transactions;
use sordini_wire::api::{ApiKey, response_header_version};
use sordini_wire::batch::split;
use sordini_wire::message::Message;
use sordini_wire::message::create_topics::{
    CreatableTopic, CreateTopicsRequest, CreateTopicsResponse,
};
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::header::ResponseHeader;
use sordini_wire::message::offset_commit::OffsetCommitResponse;
use sordini_wire::primitive::Reader;

/// The topic and group of the well-behaved client. No generated request names them.
const BYSTANDER: &str = "bystander";
/// Partitions of each coordinator topic.
pub const COORDINATORS: i32 = 3;

impl Cluster {
    /// Sends a request as the broker's own program, which no ACL or quota restricts.
    pub fn ask<M: Message, R: Message>(
        &mut self,
        node: usize,
        request: &M,
        version: i16,
    ) -> Result<R, Failure> {
        let conn = self.connect(node, ListenerId::OWN);
        self.send(conn, &crate::load::wire::framed(request, version, 0)[4..]);
        self.until(M::NAME, |cluster| cluster.received.iter().any(|(at, _)| *at == conn))?;
        self.close(conn);
        let received = self.received.iter().find(|(at, _)| *at == conn);
        let Some((_, Received::Response(frame))) = received else {
            return Err(Failure::new("serves", format!("{} closed its connection", M::NAME)));
        };
        let mut reader = Reader::trusted(frame.clone());
        self.received.retain(|(at, _)| *at != conn);
        let header = response_header_version(ApiKey(R::API_KEY), version).expect("a served API");
        ResponseHeader::decode(&mut reader, header)
            .and_then(|_| R::decode(&mut reader, version))
            .map_err(|why| Failure::new("decodes", why.to_string()))
    }

    /// Creates topics, the coordinators' among them, and waits for the coordinators.
    pub fn prepare(&mut self, topics: &[(&str, i32)]) -> Result<(), Failure> {
        let topic = |&(name, num_partitions): &(&str, i32)| CreatableTopic {
            name: name.into(),
            num_partitions,
            replication_factor: self.len() as i16,
            ..Default::default()
        };
        let topics = topics.iter().chain([&(BYSTANDER, 1)]).map(topic).collect();
        let request = CreateTopicsRequest { topics, timeout_ms: 30_000, ..Default::default() };
        let _: CreateTopicsResponse = self.ask(0, &request, 5)?;
        for key_type in [0, 1] {
            let request = FindCoordinatorRequest { key_type, ..Default::default() };
            let _: FindCoordinatorResponse = self.ask(0, &request, 2)?;
        }
        self.await_coordinators()
    }

    /// The node that coordinates a group or a transactional id.
    pub fn coordinator(&self, topic: &str, key: &str) -> Option<usize> {
        let partitions =
            self.nodes().find_map(|node| node.metadata().topic(topic))?.partitions.len();
        self.leader(topic, partition_of(key, partitions))
    }

    /// Waits until every coordinator has read its log.
    pub fn await_coordinators(&mut self) -> Result<(), Failure> {
        self.until("all coordinators are loaded", |cluster| {
            let is_led = |topic| (0..COORDINATORS).all(|p| cluster.leader(topic, p).is_some());
            is_led(OFFSETS_TOPIC)
                && is_led(TRANSACTION_TOPIC)
                && cluster.nodes().all(|n| n.groups().is_loaded() && n.transactions().is_loaded())
        })
    }

    /// Commits the bystander's next offset, and checks that the last one is still there.
    pub fn serve_bystander(&mut self, offset: i64) -> Result<(), Failure> {
        let request = wire::commit_offsets(BYSTANDER.into(), BYSTANDER.into(), [(0, offset)]);
        let mut error = 0;
        // A leader transfer may be under way.
        for _ in 0..20 {
            self.await_coordinators()?;
            let n = self.coordinator(OFFSETS_TOPIC, BYSTANDER).expect("it was awaited");
            let groups = self.node(n).and_then(|node| {
                node.groups().from(partition_of(BYSTANDER, COORDINATORS as usize))
            });
            let saved = groups.and_then(|(_, groups)| groups.committed(BYSTANDER));
            let last = saved.and_then(|saved| saved.offsets.get(BYSTANDER)?.get(&0));
            if last.map_or(-1, |last| last.offset) < offset - 1 {
                return Err(Failure::new("serves", "the bystander's offset is lost"));
            }
            let response: OffsetCommitResponse = self.ask(n, &request, 8)?;
            error = response.topics[0].partitions[0].error_code;
            if error == 0 {
                return Ok(());
            }
            self.run(500)?;
        }
        Err(Failure::new("serves", format!("the bystander's commit fails with error {error}")))
    }

    /// Checks that the metadata and each coordinator's state equal what is loaded from disk.
    pub fn check_reload(&mut self) -> Result<(), Failure> {
        for node in self.nodes() {
            let loaded = Metadata::given(&node.metadata().give());
            if loaded.map(|loaded| loaded.digest()) != Ok(node.metadata().digest()) {
                return Err(Failure::new("reloads", "the metadata differs after a reload"));
            }
        }
        for index in 0..COORDINATORS {
            let (n, loaded) = self.fold::<Groups>(index)?;
            let node = self.node(n).expect("it leads");
            let (_, live) = node.groups().from(index).expect("it is loaded");
            // Loading forgets the offsets of deleted topics in a step of its own.
            let differs = loaded.agrees_with(node.metadata()) && !loaded.saved().eq(live.saved());
            if differs {
                let shown = [live, &loaded].map(|all| format!("{:?}", Vec::from_iter(all.saved())));
                let same = shown[0].chars().zip(shown[1].chars()).take_while(|(a, b)| a == b);
                let from = same.count().saturating_sub(100);
                let [live, loaded] =
                    shown.map(|s| String::from_iter(s.chars().skip(from).take(200)));
                let what = format!("a group with {live} is loaded with {loaded}");
                return Err(Failure::new("reloads", what));
            }
            let (n, loaded) = self.fold::<Transactions>(index)?;
            let (_, live) =
                self.node(n).and_then(|n| n.transactions().from(index)).expect("loaded");
            if !loaded.all().eq(live.all()) {
                return Err(Failure::new("reloads", "a transaction differs after a reload"));
            }
        }
        Ok(())
    }

    /// Fetches a coordinator's log to its end. Returns its leader and what the log amounts to.
    fn fold<F: Fold>(&mut self, index: i32) -> Result<(usize, F), Failure> {
        let (mut state, mut offset) = (F::default(), 0);
        for _ in 0..1000 {
            self.await_coordinators()?;
            let n = self.leader(F::TOPIC, index).expect("it was awaited");
            let node = self.node(n).expect("it leads");
            let log =
                node.metadata().topic(F::TOPIC).expect("it is led").partitions[index as usize].log;
            if offset >= node.partition(log).end().wire() {
                return Ok((n, state));
            }
            let request = crate::load::wire::fetch(F::TOPIC, index, offset, 8 << 20, 100);
            let mut response: FetchResponse = self.ask(n, &request, 11)?;
            let records = response.responses.remove(0).partitions.remove(0).records;
            let bytes: Bytes = records.and_then(|records| records.contiguous()).unwrap_or_default();
            if bytes.is_empty() {
                self.run(50)?;
            }
            for batch in split(bytes).into_iter().flatten() {
                state.replay(&batch);
                offset = batch.next_offset();
            }
        }
        Err(Failure::new("serves", format!("{}-{index} cannot be read at {offset}", F::TOPIC)))
    }
}
