//! The forwarders that earlier releases exported. Nothing in this crate calls them, and the list is
//! closed: new code calls the component.

use crate::base::{Call, ListenerId, Need, Needs, RequestId, Stop};
use crate::context::TurnContext;
use crate::controller::forwarding::ForwardedRequest;
use crate::fetch::Fetch;
use crate::group::describe::Listed;
use crate::group::{self};
use crate::metadata::draft::{Admin, Broker};
use crate::metadata::topics::TopicError;
use crate::metadata::{TopicId, TopicRef};
use crate::node::{Lent, Node};
use crate::offsets::{Lookup, Search, Shape};
use crate::partition_answers::{PartDone, PartOp};
use crate::response::{Reply, Response};
use crate::txn::saved::Saved;
use crate::txn::{self, Producer};
use crate::waits::Served;
use bytes::Bytes;
use sordini_log::{Epoch, LogId, Mono, Now, Offset};
use sordini_raft::NodeId;
use sordini_wire::batch::Batch;
use sordini_wire::primitive::Str;

#[doc(hidden)]
impl Node {
    /// Takes the result of a handler: the one place where a response is sent or begins to wait.
    pub fn settle(&mut self, call: Call, served: Served) {
        self.replicas.partitions.complete_request(&mut self.waits, call, served)
    }

    /// Lends the proposed metadata to `change`, and appends its records as one batch.
    pub fn admin<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        change: impl FnOnce(&mut Admin<'_>) -> R,
    ) -> (R, Need) {
        self.propose(ctx, change)
    }

    /// Whether a partition that this node leads may take a batch of a producer.
    pub fn admits_producer(&mut self, ctx: &mut TurnContext<'_>, log: LogId, id: i64) -> bool {
        self.replicas.producer_count.admits(
            &self.replicas.partitions,
            &self.local.config,
            &self.local.limits,
            ctx,
            log,
            id,
        )
    }

    /// Takes the forwarded requests that are to be served here.
    pub fn take_forwarded(&mut self) -> Vec<ForwardedRequest> {
        self.controller.take_forwarded()
    }

    /// Adds the confirmation of all noted reads to the needs of a response.
    pub fn confirm_reads(&mut self, ctx: &mut TurnContext<'_>, needs: &mut Needs) {
        self.replicas.read_index.confirm_reads(
            &mut self.replicas.partitions,
            &mut self.peers,
            ctx,
            needs,
        )
    }

    /// Requests a confirmation of this node's leadership.
    pub fn still_leads(&mut self, log: LogId) -> Option<Need> {
        self.replicas.read_index.confirm_leadership(
            &mut self.replicas.partitions,
            &mut self.peers,
            log,
        )
    }

    /// Forwards a client's request to the controller; false if none can be reached.
    pub fn pass_on(&mut self, ctx: &TurnContext<'_>, id: RequestId, request: &Bytes) -> bool {
        self.controller.forward_request(&self.replicas, &mut self.peers, ctx, id, request)
    }

    /// Forwards a request to another node.
    pub fn pass_to(&mut self, ctx: &TurnContext<'_>, to: NodeId, id: RequestId, request: &Bytes) {
        self.controller.forward_to(&mut self.peers, ctx, to, id, request)
    }

    /// A request that was to be served here cannot be now, and has changed nothing.
    pub fn decline(&mut self, forwarded: ForwardedRequest) {
        self.controller.decline(&mut self.peers, forwarded)
    }

    /// A request that was to be served here is invalid: its client's connection closes.
    pub fn reject(&mut self, id: RequestId, why: String) {
        self.waits.respond(id, Reply::Close(why))
    }

    /// Sends the response to a request that another node has forwarded.
    pub fn answer_peer(&mut self, id: RequestId, reply: Reply) {
        self.controller.respond_to_peer(&mut self.peers, id, reply)
    }

    /// All groups sorted by id, what a response that shows them needs, and whether all are loaded.
    pub fn groups_listed(&self, ctx: &mut TurnContext<'_>) -> (Vec<Listed>, Needs, bool) {
        self.coordinators.list_groups(&self.replicas, ctx)
    }

    /// The log with the offsets of a group.
    pub fn offsets_log(&mut self, group: &str) -> Result<LogId, group::Refusal> {
        self.coordinators.offsets_log(&self.replicas, group)
    }

    /// Creates `__consumer_offsets` if it is missing.
    pub fn offsets_topic(&mut self, ctx: &mut TurnContext<'_>) -> Result<Need, TopicError> {
        self.ensure_internal_topic(ctx, crate::metadata::OFFSETS_TOPIC)
    }

    /// A coordinator's response that is right only if the names in its request still mean `topics`.
    pub fn respond_by_name(
        &mut self,
        ctx: &mut TurnContext<'_>,
        call: Call,
        topics: Vec<TopicId>,
        needs: Needs,
        answer: impl Into<Response>,
    ) -> Served {
        self.coordinators.respond_by_name(
            &mut self.replicas,
            &mut self.peers,
            ctx,
            call,
            topics,
            (needs, answer.into()),
        )
    }

    /// Changes one partition.
    pub fn run(&mut self, ctx: &mut TurnContext<'_>, op: PartOp) -> PartDone {
        self.replicas.run(&self.local, &mut self.peers, ctx, op)
    }

    /// Whether a partition is part of a producer's transaction.
    pub fn join(
        &mut self,
        ctx: &TurnContext<'_>,
        log: LogId,
        id: &Str,
        producer: Producer,
        adds: bool,
    ) -> Option<Result<(), txn::Refusal>> {
        let known = self.replicas.partitions.leadership_mut(log)?.joined.answer(producer);
        let (replicas, local) = (&mut self.replicas, &self.local);
        known.or_else(|| {
            self.coordinators.verify_partition(replicas, local, ctx, log, (id, producer), adds)
        })
    }

    /// What a request for a busy transactional id waits for: the next commit in its log.
    pub fn transaction_moves(&mut self, id: &str) -> Option<Need> {
        self.coordinators.transaction_progress(&self.replicas, id)
    }

    /// All transactional ids, sorted, and what a response that shows them needs.
    pub fn transactions_listed(&self, ctx: &mut TurnContext<'_>) -> (Vec<(&Str, &Saved)>, Needs) {
        self.coordinators.list_transactions(&self.replicas, ctx)
    }

    /// The pause of transaction commits, and their count.
    pub fn commit_gate(&mut self) -> &mut crate::coordinator::commit_gate::CommitGate {
        self.coordinators.commit_gate()
    }

    /// Whether each loaded transaction coordinator is writing commit markers.
    pub fn committing(&self, ctx: &mut TurnContext<'_>) -> (Vec<(LogId, bool)>, Needs) {
        self.coordinators.committing(&self.replicas, ctx)
    }

    /// Creates `__transaction_state` if it is missing.
    pub fn transaction_topic(&mut self, ctx: &mut TurnContext<'_>) -> Result<Need, TopicError> {
        self.ensure_internal_topic(ctx, crate::metadata::TRANSACTION_TOPIC)
    }

    /// Makes sure that a producer id is available.
    pub fn keep_producer_ids(&mut self, ctx: &mut TurnContext<'_>) -> Result<bool, Stop> {
        self.ensure_producer_id(ctx)
    }

    /// Has the leader of a log transfer it to the preferred replica.
    pub fn request_preferred(&mut self, log: LogId) {
        self.replicas.transfers.request_preferred(
            &self.replicas.partitions,
            &self.replicas.leaders,
            &mut self.peers,
            log,
        )
    }

    /// Begins an unclean election, for an operator who vouches that silent replicas are stopped.
    pub fn request_unclean(&mut self, ctx: &TurnContext<'_>, topic: &str, index: i32) {
        if let Some(topic) = self.replicas.metadata.topic(topic).map(|topic| topic.id) {
            self.controller.request_unclean(&self.replicas.metadata, ctx.now.mono, (topic, index));
        }
    }

    /// Appends the batches that waited for journal capacity, as far as there is any.
    pub fn take_up_held(&mut self, ctx: &mut TurnContext<'_>) {
        self.replicas.resume_appends(&self.local, &mut self.peers, &mut self.waits, ctx)
    }

    /// Evaluates a fetch: its response, or what it waits for.
    pub fn fetch(&mut self, ctx: &mut TurnContext<'_>, fetch: Fetch) -> Served {
        let (Lent { reads, replicas, .. }, mut cx) = self.lend(ctx);
        reads.fetch(replicas, &mut cx, fetch)
    }

    /// Starts the searches of a request, one per slot.
    pub fn look_up(
        &mut self,
        ctx: &mut TurnContext<'_>,
        call: Call,
        shape: Shape,
        searches: Vec<Search>,
        due: Option<Mono>,
    ) -> Served {
        self.reads.look_up(
            &mut self.replicas,
            &self.local,
            &self.waits,
            ctx,
            Lookup::new(call, shape, searches, due),
        )
    }

    /// What a response needs that shows the log start offset; none if that is durable.
    pub fn started(&self, log: Option<LogId>) -> Option<Need> {
        self.replicas.partitions.log_start_need(&self.waits, log)
    }

    /// Whether the node can stop: it owes no response, all acknowledged records are durable, and
    /// the next start finds a checkpoint.
    pub fn is_quiet(&self) -> bool {
        self.replicas.is_quiet(&self.waits)
    }

    /// Whether a shutdown has come so far that no new request is taken.
    pub fn is_finishing(&self) -> bool {
        self.replicas.is_finishing(&self.local)
    }

    /// What the group and the transaction coordinators count towards their caps, in bytes.
    pub fn coordinator_memory(&self) -> (u64, u64) {
        self.coordinators.coordinator_memory()
    }

    /// Whether there are other nodes, and this one is ready to talk to them.
    pub fn speaks_to_peers(&self) -> bool {
        self.replicas.speaks_to_peers(&self.local)
    }

    /// Whether this node follows a known leader of a log, with complete producer state.
    pub fn follows(&self, log: LogId) -> bool {
        self.replicas.partitions.follows(log)
    }

    /// A follower of a log that this node leads, in this rack, with all records up to `end`.
    pub fn follower_in(&self, log: LogId, rack: &str, end: Offset) -> Option<NodeId> {
        self.replicas.partitions.follower_in(&self.peers, log, rack, end)
    }

    /// What the response to a metadata change needs, so that the next request finds it on any node.
    pub fn spread_everywhere(&self) -> Option<Need> {
        self.controller.propagation_need(&self.replicas, &self.local)
    }

    /// Whether a forwarded request comes again after it is declined.
    pub fn will_resend(&self, id: RequestId) -> bool {
        self.controller.will_resend(&self.peers, id)
    }

    /// The partition of `__consumer_offsets` that a group lives in, or will once the client's
    /// FindCoordinator has created the topic.
    pub fn offsets_partition(&self, group: &str) -> (Str, i32) {
        self.coordinators.offsets_partition(&self.replicas, &self.local, group)
    }

    /// Whether this node has been without current metadata for a while.
    pub fn is_cut_off(&self) -> bool {
        self.replicas.health.is_cut_off()
    }

    /// Whether a quorum of a log's replicas has free disk space, as far as this node knows.
    pub fn has_space(&self, log: LogId) -> bool {
        self.replicas.has_space(&self.peers, log)
    }

    /// The id of this node's data directory.
    pub fn life(&self) -> u64 {
        self.directory_id().0
    }

    /// Whether no reassignment is in progress, and all replicas here are durable and intact.
    pub fn is_whole(&self) -> bool {
        self.is_fully_replicated()
    }

    /// How many logs of removed replicas are kept, reset.
    pub fn left_logs(&self) -> usize {
        self.replicas.left_logs()
    }

    /// The log of a partition that a request names.
    pub fn log_of(&self, topic: &TopicRef<'_>, partition: i32) -> Option<LogId> {
        self.replicas.metadata.log_of(topic, partition)
    }

    /// The name of a topic that a request names; none for an unknown id.
    pub fn topic_name<'a>(&'a self, topic: &TopicRef<'a>) -> Option<&'a str> {
        self.replicas.metadata.topic_name(topic)
    }

    /// Who leads a log and in which epoch, for a client that came through this listener.
    pub fn leader_for(&self, log: LogId, listener: ListenerId) -> Option<(Broker, Epoch)> {
        self.replicas.leader_for(&self.local, &self.peers, log, listener)
    }

    /// Whether any message can be delivered now.
    pub fn has_messages(&self) -> bool {
        self.coordinators.has_messages()
    }

    /// What a response with a new producer id needs: the commit of its block.
    pub fn producer_ids_last(&self) -> Need {
        self.controller.producer_ids_need(&self.replicas, &self.local)
    }

    /// Whether the workers' queue is full.
    pub fn workers_are_busy(&self) -> bool {
        self.replicas.validation.is_full(&self.local.limits)
    }

    /// Whether a batch would have to wait for a worker.
    pub fn needs_worker(&self, now: Now, log: LogId, batch: Batch) -> bool {
        self.replicas.needs_worker(&self.local, now, log, batch)
    }
}
