//! Sordini's own APIs: mirrors, the object store and the balancer.
//!
//! Fields are documented on the types of the same name in `sordini_core::base`. An `i8` is the
//! number of a variant there, an absent number is -1, and an unsigned one is sent as its bits. A
//! result has only the fields of its `kind`; the others keep their defaults.

mod balance;
mod mirror;
mod store;

pub use balance::*;
pub use mirror::*;
pub use store::*;

/// The empty tagged field with which an ApiVersions request asks for these APIs too.
pub const COMMANDS_TAG: u32 = 21_336;

/// Adds the fields that all requests and responses have.
macro_rules! commands {
    ($(
        $(#[$doc:meta])*
        $key:literal $Request:ident $versions:tt
            -> $Response:ident($Result:ident) { $($fields:tt)* }
    )*) => {
        crate::messages! {$(
            $(#[$doc])*
            struct $Request: key $key, versions $versions, flexible [0+] {
                /// How long the response may wait for a commit, in milliseconds.
                timeout_ms: i32 [0+] = 10_000;
                $($fields)*
            }

            #[doc = concat!("The response to [`", stringify!($Request), "`].")]
            struct $Response: key $key, versions $versions, flexible [0+] {
                /// How long the client was throttled by a quota, in milliseconds.
                throttle_time_ms: i32 [0+];
                /// Kafka's error code; 0 is success.
                error_code: i16 [0+];
                /// The cause of the error, and its remedy.
                error_message: Option<Str> [0+];
                /// Null if there is an error.
                result: Option<$Result> [0+];
            }
        )*}
    };
}

commands! {
    /// Describes all mirrors and fenced topics.
    17000 DescribeMirrorsRequest [0-0] -> DescribeMirrorsResponse(MirrorOverview) {}

    /// Creates a mirror. `credentials` are client properties, as a JSON object of strings.
    17001 CreateMirrorRequest [0-0] -> CreateMirrorResponse(MirrorResult) {
        name: Str [0+];
        source: Str [0+];
        throttle_bytes: i64 [0+];
        without: Without [0+];
        credentials: Option<Bytes> [0+];
    }

    /// Changes what is neither null nor -1.
    17002 UpdateMirrorRequest [0-0] -> UpdateMirrorResponse(MirrorResult) {
        name: Str [0+];
        source: Option<Str> [0+];
        throttle_bytes: i64 [0+] = -1;
        credentials: Option<Bytes> [0+];
    }

    /// Deletes a mirror without copies.
    17003 DeleteMirrorRequest [0-0] -> DeleteMirrorResponse(MirrorResult) {
        name: Str [0+];
    }

    /// Copies the topics that match.
    17004 StartMirrorRequest [0-0] -> StartMirrorResponse(MirrorResult) {
        name: Str [0+];
        patterns: Vec<Str> [0+];
    }

    /// Pauses the copies that match.
    17005 PauseMirrorRequest [0-0] -> PauseMirrorResponse(MirrorResult) {
        name: Str [0+];
        patterns: Vec<Str> [0+];
    }

    /// Resumes the copies that match.
    17006 ResumeMirrorRequest [0-0] -> ResumeMirrorResponse(MirrorResult) {
        name: Str [0+];
        patterns: Vec<Str> [0+];
        skips: bool [0+];
    }

    /// Plans a cut-over, or begins it if it concerns exactly the `confirmed` topics.
    17007 StopMirrorRequest [0-0] -> StopMirrorResponse(MirrorResult) {
        name: Str [0+];
        patterns: Vec<Str> [0+];
        is_forced: bool [0+];
        cutover_timeout_ms: i64 [0+];
        confirmed: Vec<Str> [0+];
    }

    /// Makes topics read-only for the cut-over of the cluster `by`.
    17008 FenceTopicsRequest [0-0] -> FenceTopicsResponse(MirrorResult) {
        topics: Vec<Str> [0+];
        by: Str [0+];
        attempt: i64 [0+];
    }

    /// Lifts such a fence.
    17009 UnfenceTopicsRequest [0-0] -> UnfenceTopicsResponse(MirrorResult) {
        topics: Vec<Str> [0+];
        by: Str [0+];
        attempt: i64 [0+];
    }

    /// Stops watching the source of stopped topics.
    17010 ReleaseMirrorRequest [0-0] -> ReleaseMirrorResponse(MirrorResult) {
        name: Str [0+];
        patterns: Vec<Str> [0+];
    }

    /// Makes fenced topics copies.
    17011 AdoptTopicsRequest [0-0] -> AdoptTopicsResponse(MirrorResult) {
        name: Str [0+];
        topics: Vec<TopicEnds> [0+];
    }

    /// Changes what a mirror leaves out.
    17012 SetMirrorExclusionsRequest [0-0] -> SetMirrorExclusionsResponse(MirrorResult) {
        name: Str [0+];
        without: Without [0+];
    }

    /// Vouches that a mirror's source has `allow.everyone.if.no.acl.found=true`.
    17013 AssumeOpenSourceRequest [0-0] -> AssumeOpenSourceResponse(MirrorResult) {
        name: Str [0+];
    }

    /// Describes the object store as the receiving node sees it.
    17100 DescribeStoreRequest [0-0] -> DescribeStoreResponse(StoreStatus) {}

    /// Begins a job that moves the cluster to the controller's store.
    17101 PlanStoreMoveRequest [0-0] -> PlanStoreMoveResponse(StoreResult) {}

    /// Begins a job that deletes left-over objects.
    17102 PlanStoreCleanRequest [0-0] -> PlanStoreCleanResponse(StoreResult) {}

    /// Returns a job's progress, plan or outcome.
    17103 PollStoreJobRequest [0-0] -> PollStoreJobResponse(StoreResult) {
        job: i64 [0+];
    }

    /// Carries out a job's plan.
    17104 ExecuteStoreJobRequest [0-0] -> ExecuteStoreJobResponse(StoreResult) {
        job: i64 [0+];
        local_starts: Vec<LocalStart> [0+];
    }

    /// Describes the chunk that has an offset, and gives it up if `key` is that chunk's.
    17105 SkipChunkRequest [0-0] -> SkipChunkResponse(StoreResult) {
        topic: Str [0+];
        partition: i32 [0+];
        offset: i64 [0+];
        key: Option<Str> [0+];
        force: bool [0+];
    }

    /// Describes the nodes' load and the unmet goals.
    17200 DescribeBalancerRequest [0-0] -> DescribeBalancerResponse(BalanceResult) {}

    /// Lists the latest moves and marks.
    17201 DescribeBalanceHistoryRequest [0-0] -> DescribeBalanceHistoryResponse(BalanceResult) {}

    /// Begins a plan, which changes nothing.
    17202 ExplainBalanceRequest [0-0] -> ExplainBalanceResponse(BalanceResult) {
        what_if: WhatIf [0+];
    }

    /// Returns a plan or its progress.
    17203 PollBalancePlanRequest [0-0] -> PollBalancePlanResponse(BalanceResult) {
        job: i64 [0+];
    }
}
