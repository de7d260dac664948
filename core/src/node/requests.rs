//! What handlers and the shard ask of the node. Each method routes to one component.

use super::Node;
use crate::acl::Rights;
use crate::auth::accounts::Accounts;
use crate::auth::confidence::Confidence;
use crate::base::{Call, ConnId, Need, Needs, RequestId, Stop};
use crate::config::broker::BrokerConfig;
use crate::context::TurnContext;
use crate::controller::forwarding::ForwardedRequest;
use crate::fetch::session::{FetchSessions, SessionError, SessionRequest, SessionUse};
use crate::fetch::{Fetch, Target};
use crate::group::describe::Listed;
use crate::group::{self, Groups};
use crate::metadata::draft::Admin;
use crate::metadata::topics::TopicError;
use crate::metadata::{Metadata, TopicId};
use crate::offsets::{Lookup, Search, Shape};
use crate::partition::produce::Stale;
use crate::partition_answers::{PartDone, PartOp};
use crate::peers::Peers;
use crate::quota::{Account, Meters, Quotas};
use crate::response::{Reply, Response};
use crate::seam::{DiskError, FileSlice, Lane};
use crate::txn::messages::Marker;
use crate::txn::saved::Saved;
use crate::txn::{self, Producer, Transactions};
use crate::validation::Unfit;
use crate::waits::{Served, Waits};
use bytes::Bytes;
use sordini_log::clean::Output;
use sordini_log::{Generation, LogId, Mono};
use sordini_marks::MarkCounts;
use sordini_raft::NodeId;
use sordini_wire::batch::Batch;
use sordini_wire::primitive::Str;

impl Node {
    /// For the shard, which parks requests and takes responses.
    pub(crate) fn waits_mut(&mut self) -> &mut Waits {
        &mut self.waits
    }

    /// For the shard, which writes to the connections of peers.
    pub(crate) fn peers_mut(&mut self) -> &mut Peers {
        &mut self.peers
    }

    /// For the shard, which records and replays results that depend on secrets.
    pub(crate) fn confidence_mut(&mut self) -> &mut Confidence {
        &mut self.confidence
    }

    /// What authentication needs.
    pub(crate) fn accounts_mut(
        &mut self,
    ) -> (&mut Accounts, &mut Confidence, &BrokerConfig, &Metadata) {
        (&mut self.accounts, &mut self.confidence, &self.local.config, &self.replicas.metadata)
    }

    /// For the shard, which charges requests and ready responses to the committed quotas.
    pub(crate) fn quotas_mut(&mut self) -> (&Quotas, &mut Meters, &mut Waits) {
        (self.replicas.metadata.quotas(), &mut self.meters, &mut self.waits)
    }

    /// The counters of rare states.
    pub(crate) fn marks(&mut self) -> &mut MarkCounts {
        self.replicas.store.marks()
    }

    /// The incremental fetch sessions.
    pub(crate) fn fetch_sessions(&mut self) -> &mut FetchSessions {
        self.reads.fetch_sessions()
    }

    /// Opens or continues the session of a fetch. Returns the partitions to read.
    pub(crate) fn open_fetch_session(
        &mut self,
        now: Mono,
        request: SessionRequest,
    ) -> Result<(SessionUse, Vec<Target>), SessionError> {
        self.reads.open_session(
            &self.replicas,
            &self.local,
            &mut self.waits,
            &mut self.rng,
            now,
            request,
        )
    }

    /// Whether a quota account has been exceeded.
    pub(crate) fn exceeds_quota(&mut self, now: Mono, account: Account) -> bool {
        let window = self.local.config.quota_windows.requests;
        !self.meters.purse(now, window, Some(account)).owed().is_zero()
    }

    /// Takes a producer id, after [`Node::keep_producer_ids`] has returned true.
    pub(crate) fn next_producer_id(&mut self) -> i64 {
        self.controller.unused_producer_ids().next().expect("a block is reserved")
    }

    #[cfg(test)]
    pub(crate) fn replicas_mut(&mut self) -> &mut crate::replicas::Replicas {
        &mut self.replicas
    }

    /// Asks for a checkpoint soon.
    pub fn want_checkpoint(&mut self) {
        self.replicas.checkpoints.request(self.local.stage)
    }

    /// The file system has been resized.
    pub fn set_disk_size(&mut self, bytes: u64) {
        self.local.config.disk_bytes = Some(bytes);
    }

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
        let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
        controller.propose(replicas, local, peers, &mut drafting, ctx, change)
    }

    /// Lends the committed metadata to a reader.
    pub fn read_metadata<R>(
        &mut self,
        ctx: &TurnContext<'_>,
        read: impl FnOnce(&mut Admin<'_>) -> R,
    ) -> Option<R> {
        let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
        controller.read_metadata(replicas, local, peers, &mut drafting, ctx, read)
    }

    /// A connection to a peer was opened, or has failed.
    pub fn dialled(&mut self, ctx: &TurnContext<'_>, to: (NodeId, Lane), conn: Option<ConnId>) {
        self.admission.dialled(&self.replicas, &self.local, &mut self.peers, ctx, to, conn)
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

    /// A worker has completed a task of a cleaning.
    pub fn compacted(
        &mut self,
        ctx: &mut TurnContext<'_>,
        number: u64,
        output: Result<Output, DiskError>,
    ) {
        self.maintenance.compacted(&mut self.replicas, &self.local, ctx, number, output);
        self.propose_compaction(ctx);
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

    /// The file part of a response could not be sent.
    pub fn file_failed(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: (LogId, Generation),
        slice: &FileSlice,
        error: DiskError,
    ) {
        self.replicas.file_failed(ctx, log, slice, error)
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

    /// Lends the coordinator of a group to `act`.
    pub fn coordinate<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        group: &str,
        act: impl FnOnce(&mut Groups, &mut group::Turn<'_>) -> R,
    ) -> Result<(R, Need), group::Refusal> {
        let (coordinators, _, replicas, mut host) = self.lend_coordinators();
        coordinators.coordinate(replicas, &mut host, ctx, group, act)
    }

    /// Like `coordinate`, for a request that may wait for other members of its group.
    pub fn gather(
        &mut self,
        ctx: &mut TurnContext<'_>,
        call: Call,
        group: &str,
        act: impl FnOnce(&mut Groups, &mut group::Turn<'_>),
    ) -> Result<Served, group::Refusal> {
        let (coordinators, _, replicas, mut host) = self.lend_coordinators();
        coordinators.gather(replicas, &mut host, ctx, call, group, act)
    }

    /// The log with the offsets of a group.
    pub fn offsets_log(&mut self, group: &str) -> Result<LogId, group::Refusal> {
        self.coordinators.offsets_log(&self.replicas, group)
    }

    /// Creates an internal topic if it is missing.
    pub(crate) fn ensure_internal_topic(
        &mut self,
        ctx: &mut TurnContext<'_>,
        name: &str,
    ) -> Result<Need, TopicError> {
        let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
        controller.ensure_internal_topic(replicas, local, peers, &mut drafting, ctx, name)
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

    /// The ACLs of the principal of the current request.
    pub fn rights<'a>(&'a self, ctx: &'a TurnContext<'_>) -> Rights<'a> {
        Rights::of(&self.local.config, &self.replicas.metadata, ctx.asker())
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
        self.coordinators.verify_partition(
            &mut self.replicas,
            &self.local,
            ctx,
            log,
            (id, producer),
            adds,
        )
    }

    /// Delivers the queued messages, and those that they cause.
    pub fn deliver_messages(&mut self, ctx: &mut TurnContext<'_>) {
        let (coordinators, controller, replicas, mut host) = self.lend_coordinators();
        coordinators.deliver_messages(controller, replicas, &mut host, ctx)
    }

    /// Lends the coordinator of a transactional id to `act`.
    pub fn transact<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        id: &str,
        act: impl FnOnce(&mut Transactions, &mut txn::Turn<'_>) -> Result<R, txn::Refusal>,
    ) -> Result<(R, Needs), txn::Refusal> {
        self.coordinators.transact(
            &mut self.controller,
            &mut self.replicas,
            &self.local,
            ctx,
            id,
            act,
        )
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

    /// Writes a marker without the producer's coordinator.
    pub fn end_transaction(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        marker: &Marker,
        coordinator_epoch: i32,
    ) -> Result<Need, Stale> {
        let (coordinators, _, replicas, mut host) = self.lend_coordinators();
        coordinators.end_transaction(replicas, &mut host, ctx, log, marker, coordinator_epoch)
    }

    /// Creates `__transaction_state` if it is missing.
    pub fn transaction_topic(&mut self, ctx: &mut TurnContext<'_>) -> Result<Need, TopicError> {
        self.ensure_internal_topic(ctx, crate::metadata::TRANSACTION_TOPIC)
    }

    /// Makes sure that a producer id is available.
    pub fn keep_producer_ids(&mut self, ctx: &mut TurnContext<'_>) -> Result<bool, Stop> {
        let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
        controller.ensure_producer_id(replicas, local, peers, &mut drafting, ctx)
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

    /// A worker has validated a batch.
    pub fn checked(
        &mut self,
        ctx: &mut TurnContext<'_>,
        job: (LogId, u32),
        result: Result<Batch, Unfit>,
    ) {
        self.replicas.checked(&self.local, &mut self.peers, &mut self.waits, ctx, job, result)
    }

    /// Appends the batches that waited for journal capacity, as far as there is any.
    pub fn take_up_held(&mut self, ctx: &mut TurnContext<'_>) {
        self.replicas.resume_appends(&self.local, &mut self.peers, &mut self.waits, ctx)
    }

    /// Evaluates a fetch: its response, or what it waits for.
    pub fn fetch(&mut self, ctx: &mut TurnContext<'_>, fetch: Fetch) -> Served {
        self.reads.fetch(&mut self.replicas, &self.local, &mut self.peers, &self.waits, ctx, fetch)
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
            &self.waits,
            ctx,
            Lookup::new(call, shape, searches, due),
        )
    }
}
