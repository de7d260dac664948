//! The structs in the messages about the balancer.

crate::messages! {
    /// Kind 0 has the `status`, 1 the `history`, 2 a `plan`, and 3 the progress of a `job`.
    struct BalanceResult {
        kind: i8 [0+];
        status: BalanceStatus [0+];
        history: Vec<Event> [0+];
        plan: Plan [0+];
        job: i64 [0+];
        done: i64 [0+];
        total: i64 [0+];
    }

    /// The cluster to plan for.
    struct WhatIf {
        without: Vec<i32> [0+];
        add: Vec<Str> [0+];
        all_goals: bool [0+];
        by_count: bool [0+];
        is_long: bool [0+];
    }

    /// The balancer as of its last plan.
    struct BalanceStatus {
        controller: i32 [0+];
        mode: i8 [0+];
        is_paused: bool [0+];
        disk_max_percent: i64 [0+];
        nodes: Vec<NodeLoad> [0+];
        running: i64 [0+];
        planned: i64 [0+];
        blocked: Vec<Blocked> [0+];
        moves_begun: Vec<MoveCount> [0+];
        bytes_begun: i64 [0+];
    }

    /// The moves that were begun for one reason.
    struct MoveCount {
        reason: i8 [0+];
        count: i64 [0+];
    }

    /// A node and its load.
    struct NodeLoad {
        node: i32 [0+];
        rack: Str [0+];
        is_up: bool [0+];
        is_voter: bool [0+];
        has_report: bool [0+];
        marks: Vec<NodeMark> [0+];
        disk_bytes: i64 [0+];
        used_bytes: i64 [0+];
        stored_bytes: i64 [0+];
        replicas: i64 [0+];
        leaders: i64 [0+];
        leader_rate: i64 [0+];
        request_rate: i64 [0+];
        write_rate: i64 [0+];
        sync_us: i64 [0+];
        paused_percent: i64 [0+];
    }

    /// What is wrong with a node.
    struct NodeMark {
        mark: i8 [0+];
        is_in_effect: bool [0+];
        detail: Str [0+];
    }

    /// A reassignment.
    struct Move {
        topic: Str [0+];
        partition: i32 [0+];
        from: Vec<i32> [0+];
        to: Vec<i32> [0+];
        reason: i8 [0+];
        bytes: i64 [0+];
        duration_ms: i64 [0+];
        detail: Str [0+];
        is_blocked: bool [0+];
    }

    /// An unmet goal.
    struct Blocked {
        goal: i8 [0+];
        obstacle: i8 [0+];
        node: i32 [0+] = -1;
        partition: Str [0+];
        count: i64 [0+];
        detail: Str [0+];
    }

    /// What the controller would do now.
    struct Plan {
        mode: i8 [0+];
        is_paused: bool [0+];
        is_executed: bool [0+];
        running: Vec<Move> [0+];
        moves: Vec<Move> [0+];
        omitted: i64 [0+];
        bytes: i64 [0+];
        blocked: Vec<Blocked> [0+];
        vote: Option<VoterChange> [0+];
        before: Vec<NodeLoad> [0+];
        after: Vec<NodeLoad> [0+];
        is_long: bool [0+];
    }

    /// A vote on the metadata that moves between nodes.
    struct VoterChange {
        from: i32 [0+];
        to: i32 [0+];
    }

    /// An entry of the history.
    struct Event {
        at_ms: i64 [0+];
        moved: Option<Move> [0+];
        marked: Option<MarkChange> [0+];
    }

    /// A change of a node's marks.
    struct MarkChange {
        node: i32 [0+];
        detail: Str [0+];
    }
}
