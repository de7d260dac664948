//! The structs in the messages about mirrors.

crate::messages! {
    /// Kind 0 is done (`topics`), 1 pending (`why`), 2 a plan (`planned`), 3 fenced (`fenced`).
    struct MirrorResult {
        kind: i8 [0+];
        topics: Vec<Str> [0+];
        why: Str [0+];
        planned: Vec<PlannedTopic> [0+];
        fenced: Vec<TopicEnds> [0+];
    }

    /// What a mirror leaves out.
    struct Without {
        offsets: bool [0+];
        acls: bool [0+];
        quotas: bool [0+];
        schemas: bool [0+];
    }

    /// A topic in the plan of a cut-over.
    struct PlannedTopic {
        topic: Str [0+];
        fence: i8 [0+];
        is_related: bool [0+];
        has_transactions: bool [0+];
        lag_ms: i64 [0+] = -1;
    }

    /// The end offset of each partition.
    struct TopicEnds {
        topic: Str [0+];
        id: Uuid [0+];
        ends: Vec<i64> [0+];
    }

    /// All mirrors of a cluster.
    struct MirrorOverview {
        mirrors: Vec<MirrorStatus> [0+];
        fenced: Vec<FencedTopic> [0+];
    }

    /// A topic that the cluster `by` has taken over.
    struct FencedTopic {
        topic: Str [0+];
        by: Str [0+];
    }

    /// A mirror.
    struct MirrorStatus {
        name: Str [0+];
        source: Str [0+];
        cluster_id: Option<Str> [0+];
        is_sordini: bool [0+];
        has_credentials: bool [0+];
        lacking_credentials: Vec<i32> [0+];
        patterns: Vec<Str> [0+];
        without: Without [0+];
        throttle_bytes: i64 [0+];
        is_paused: bool [0+];
        problem: Str [0+];
        survey_age_ms: i64 [0+] = -1;
        offsets_age_ms: i64 [0+] = -1;
        has_final_offsets: bool [0+];
        stop_progress: Str [0+];
        stop_error: Str [0+];
        pause_ms: i64 [0+] = -1;
        topics: Vec<TopicStatus> [0+];
        not_copied: Vec<Note> [0+];
        missing_topics: u32 [0+];
    }

    /// A topic of a mirror.
    struct TopicStatus {
        topic: Str [0+];
        id: Uuid [0+];
        phase: i8 [0+];
        since_ms: i64 [0+];
        partitions: u32 [0+];
        lag_ms: i64 [0+] = -1;
        behind: i64 [0+];
        copied: i64 [0+];
        is_first_copy: bool [0+];
        failures: Vec<Failure> [0+];
        problem: Str [0+];
        fence: i8 [0+];
        is_forced: bool [0+];
        finals: Vec<Final> [0+];
        strays: i64 [0+];
    }

    /// A partition that has failed.
    struct Failure {
        partition: i32 [0+];
        cause: i8 [0+];
        end: i64 [0+];
        at: i64 [0+];
    }

    /// A partition at its cut-over.
    struct Final {
        end: i64 [0+];
        stable: i64 [0+];
        aborted: u32 [0+];
        source_end: i64 [0+] = -1;
        lag_ms: i64 [0+];
    }

    /// Something that was not copied.
    struct Note {
        kind: Str [0+];
        name: Str [0+];
        why: Str [0+];
        severity: i8 [0+];
    }
}
