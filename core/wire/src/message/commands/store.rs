//! The structs in the messages about the object store.

crate::messages! {
    /// Kind 0 is working, 1 the plan of a move, 2 that of a cleanup, 3 a chunk, 4 done, 5 waiting.
    struct StoreResult {
        kind: i8 [0+];
        job: i64 [0+];
        done: i64 [0+];
        total: i64 [0+];
        chunks: i64 [0+];
        missing: Vec<ChunkRange> [0+];
        keeps_points: bool [0+];
        warning: Str [0+];
        points: i64 [0+];
        tails: i64 [0+];
        left_over: Vec<LeftOver> [0+];
        more: i64 [0+];
        key: Str [0+];
        range: ChunkRange [0+];
        why: Str [0+];
    }

    /// Consecutive chunks of a partition.
    struct ChunkRange {
        topic: Str [0+];
        partition: i32 [0+];
        from: i64 [0+];
        to: i64 [0+];
        bytes: i64 [0+];
        max_timestamp: i64 [0+];
    }

    /// Chunks that a cleanup would delete.
    struct LeftOver {
        topic: Str [0+];
        chunks: i64 [0+];
    }

    /// The first offset on a leader's disk.
    struct LocalStart {
        topic: Str [0+];
        partition: i32 [0+];
        offset: i64 [0+];
    }

    /// One node's view of the store.
    struct StoreStatus {
        node: i32 [0+];
        is_controller: bool [0+];
        state: i8 [0+];
        detail: Str [0+];
        claim: i64 [0+];
        detects_copies: bool [0+];
        has_tiered_topics: bool [0+];
        point_age_ms: i64 [0+] = -1;
        point_interval_ms: i64 [0+];
        left_over: i64 [0+] = -1;
        findings: Vec<Finding> [0+];
        omitted: i64 [0+];
        has_point: bool [0+];
    }

    /// Something that is wrong with a partition.
    struct Finding {
        kind: i8 [0+];
        topic: Str [0+];
        partition: i32 [0+];
        from: i64 [0+];
        to: i64 [0+];
        detail: Str [0+];
    }
}
