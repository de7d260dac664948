//! Every bound of the machine on one page, each with the reason for its size.
//!
//! Bounds that depend on each other are tied by const-asserts below, so that changing one alone
//! does not compile. Scenarios of the simulator set what is in [`Limits`], and its swarm draws some of them.

/// Bounds that a swarm (or an operator) may change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Largest request frame, bytes without its length prefix (Kafka's `socket.request.max.bytes`).
    pub request_bytes_max: u32,
    /// Requests of one connection that may wait for their answer; at the limit reading stops.
    pub requests_in_flight_max: usize,
    /// Bytes of answers that one connection may have waiting to be sent before reading stops; and record bytes of one
    /// answer that are lent from memory, where a reader who sleeps on them would keep them.
    pub unsent_bytes_max: u64,
    /// Largest answer to a Fetch, whatever the request says (Kafka's `fetch.max.bytes`), bytes.
    pub fetch_bytes_max: u32,
    /// Incremental fetch sessions kept (Kafka's `max.incremental.fetch.session.cache.slots`).
    pub fetch_sessions_max: usize,
    /// Partitions that one node may hold.
    pub partitions_max: usize,
    /// Producers remembered per partition; beyond it the longest idle one is forgotten. Only
    /// scenarios set it, in place of expiry. A broker has [`crate::caps`], which evict nothing.
    pub producers_per_partition_max: usize,
    /// Longest time a Fetch may wait, milliseconds.
    pub fetch_wait_ms_max: u64,
    /// How long each idle partition holds a small response without a fetch session, microseconds.
    pub fetch_pace_us: u64,
    /// The log of a coordinator ends no segment early that is shorter, bytes.
    pub group_log_bytes_min: u64,
    /// A look at the records of a batch that takes longer, about, is left to a worker, nanoseconds.
    pub check_ns_max: u64,
    /// Bytes of batches that workers have or that wait behind those. Beyond it, a request that
    /// would add to them waits for its turn.
    pub check_bytes_max: u64,
    /// Bytes that a replica is told at a time of what records amount to which it cannot have.
    pub state_piece_bytes: usize,
    /// How long a node must have been healthy before its preferred leaderships return, ms. Clients
    /// back off from a broker that was down for up to 10 s.
    pub preferred_wait_ms: u64,
    /// Of so many messages between machines one is lost, comes twice or late; 0: none is. Only the
    /// simulator sets it.
    pub messages_astray: u64,
    /// Offset of the first record of a new partition. Only the simulator sets this and the next
    /// two, to reach the boundaries of integer types.
    pub first_offset: u64,
    /// Leader epoch of a new partition.
    pub first_leader_epoch: u32,
    /// Producer epoch of a new transactional id.
    pub first_producer_epoch: u16,
    /// Aborted transactions that make a file; of fewer the checkpoint says each.
    pub aborted_filed_min: usize,
    /// Keys that a cleaning has in memory, however many fit there; with more, it goes less far.
    pub compaction_keys_max: usize,
    /// Bytes of a cleaning's table of keys, unless `log.cleaner.dedupe.buffer.size` is set.
    pub dedupe_bytes_max: u64,
    /// Bytes that a cleaning reads at a time.
    pub compaction_piece_bytes: u64,
    /// Logs, groups or transactional ids that a pass over all of them visits in one turn.
    pub scan_items_max: usize,
    /// Bytes of batches in a chunk of tiered storage. Uploads hold up to four times as much.
    pub chunk_bytes_max: u64,
    /// Bytes of a chunk that one checksum covers, and so the least that a request reads.
    pub chunk_block_bytes: usize,
    /// Bytes that are cached of what was read from the object store.
    pub remote_cache_bytes: u64,
    /// The timeout of a request to the object store, without the time for its transfer, ms.
    pub store_timeout_ms: u64,
    /// Bytes of records that are being read for one node, or wait for its socket. Beyond it, Appends
    /// wait.
    pub replication_bytes_max: u64,
    /// Bytes of large Produce requests that are being received or wait for room. Beyond it,
    /// connections take turns. The bounds for slow senders and other requests follow from it.
    pub intake_bytes_max: u64,
    /// How often a mirror copies offsets and surveys its source, ms. Its other timers are
    /// multiples and fractions of this.
    pub mirror_interval_ms: u64,
}

/// What a fresh broker uses.
pub const DEFAULT: Limits = Limits {
    request_bytes_max: 100 * 1024 * 1024,
    requests_in_flight_max: 64,
    unsent_bytes_max: 8 * 1024 * 1024,
    fetch_bytes_max: 55 * 1024 * 1024,
    fetch_sessions_max: 1000,
    partitions_max: 100_000,
    producers_per_partition_max: usize::MAX,
    fetch_wait_ms_max: 10 * 60 * 1000,
    fetch_pace_us: 20,
    // Each makes a compaction, and that two checkpoints.
    group_log_bytes_min: 4 << 20,
    // To another thread and back takes some 50 us.
    check_ns_max: 200_000,
    check_bytes_max: 64 * 1024 * 1024,
    state_piece_bytes: 512 * 1024,
    preferred_wait_ms: 10_000,
    messages_astray: 0,
    first_offset: 0,
    first_leader_epoch: 0,
    first_producer_epoch: 0,
    // 24 bytes each in every checkpoint: less than a block, for which no file is worth its sync.
    aborted_filed_min: 128,
    compaction_keys_max: usize::MAX,
    dedupe_bytes_max: u64::MAX,
    // What is found in it is taken into the table at once, in some 100 us.
    compaction_piece_bytes: 256 * 1024,
    // A visit takes a few map lookups, so a slice takes about as long as a sync.
    scan_items_max: 512,
    // One PUT suffices, so no multipart upload can leak.
    chunk_bytes_max: 16 << 20,
    // A small fetch then leaves nothing in the cache that could be evicted before the next.
    chunk_block_bytes: 128 << 10,
    remote_cache_bytes: 64 << 20,
    store_timeout_ms: 15_000,
    // Below the 16 MiB at which a connection drops messages.
    replication_bytes_max: 8 << 20,
    intake_bytes_max: 60 << 20,
    mirror_interval_ms: 5000,
};

impl Default for Limits {
    fn default() -> Limits {
        DEFAULT
    }
}

/// Sequence numbers of the last batches kept per producer: as many as a Kafka client may have in flight.
pub const PRODUCER_BATCHES: usize = 5;

/// Most events of one turn in the simulator: the batch whose replies one sync releases, and the bound on how long a
/// ready completion waits behind socket bytes. In production that is `turn_events_max` of `sordini_net::Options`, about
/// a quarter of this.
pub const EVENTS_PER_TURN_MAX: usize = 1024;

const _: () = {
    // An answer may always be queued when a request was let in, however large the answer.
    assert!(DEFAULT.unsent_bytes_max <= u32::MAX as u64);
    // The answer to a fetch fits the frame length of the protocol.
    assert!(DEFAULT.fetch_bytes_max < i32::MAX as u32 - 1024 * 1024);
    assert!(DEFAULT.request_bytes_max < i32::MAX as u32);
};
