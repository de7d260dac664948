//! StreamsGroupDescribe (key 89, version 0): describes streams groups (KIP-1071).

pub use super::streams_group_heartbeat::{Endpoint, KeyValue, TaskIds, TaskOffset, TopicInfo};

crate::messages! {
    /// Describes streams groups (KIP-1071).
    struct StreamsGroupDescribeRequest: key 89, versions [0-0], flexible [0+] {
        /// The group IDs.
        group_ids: Vec<Str> [0+];
        /// Whether to list the operations that the client may perform.
        include_authorized_operations: bool [0+];
    }

    /// The response to [`StreamsGroupDescribeRequest`].
    struct StreamsGroupDescribeResponse: key 89, versions [0-0], flexible [0+] {
        /// How long a quota throttles the client, in ms.
        throttle_time_ms: i32 [0+];
        /// The groups.
        groups: Vec<DescribedGroup> [0+];
    }

    /// A group, or the error for it.
    struct DescribedGroup {
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The cause of the error, or null.
        error_message: Option<Str> [0+];
        /// The group ID.
        group_id: Str [0+];
        /// The state, such as `Stable`.
        group_state: Str [0+];
        /// The group epoch.
        group_epoch: i32 [0+];
        /// The group epoch for which the assignment was computed.
        assignment_epoch: i32 [0+];
        /// The topology, or null.
        topology: Option<Topology> [0+];
        /// The members.
        members: Vec<Member> [0+];
        /// A bit for each operation that the client may perform.
        authorized_operations: i32 [0+] = i32::MIN;
    }

    /// The processing graph of an application.
    struct Topology {
        /// The epoch.
        epoch: i32 [0+];
        /// The subtopologies.
        subtopologies: Option<Vec<Subtopology>> [0+];
    }

    /// A part of the graph that runs as one task for each input partition.
    struct Subtopology {
        /// The subtopology ID.
        subtopology_id: Str [0+];
        /// The input topics.
        source_topics: Vec<Str> [0+];
        /// The repartition topics that it writes.
        repartition_sink_topics: Vec<Str> [0+];
        /// The changelogs of its state stores.
        state_changelog_topics: Vec<TopicInfo> [0+];
        /// The repartition topics that it reads.
        repartition_source_topics: Vec<TopicInfo> [0+];
    }

    /// A member.
    struct Member {
        /// The member ID, which the client chooses.
        member_id: Str [0+];
        /// The member epoch.
        member_epoch: i32 [0+];
        /// The `group.instance.id` of a static member, or null.
        instance_id: Option<Str> [0+];
        /// The client's rack, or null.
        rack_id: Option<Str> [0+];
        /// The member's client ID.
        client_id: Str [0+];
        /// The member's address.
        client_host: Str [0+];
        /// The epoch of the member's topology.
        topology_epoch: i32 [0+];
        /// The application instance that runs the member.
        process_id: Str [0+];
        /// The endpoint for interactive queries.
        user_endpoint: Option<Endpoint> [0+];
        /// Tags for rack-aware assignment.
        client_tags: Vec<KeyValue> [0+];
        /// How far each task has restored its changelogs.
        task_offsets: Vec<TaskOffset> [0+];
        /// The end offsets of each task's changelogs.
        task_end_offsets: Vec<TaskOffset> [0+];
        /// The member's assignment.
        assignment: Assignment [0+];
        /// The assignment that the member moves towards.
        target_assignment: Assignment [0+];
        /// Whether the member uses the classic protocol.
        is_classic: bool [0+];
    }

    /// What a member is assigned.
    struct Assignment {
        /// The active tasks.
        active_tasks: Vec<TaskIds> [0+];
        /// The standby tasks.
        standby_tasks: Vec<TaskIds> [0+];
        /// The warm-up tasks.
        warmup_tasks: Vec<TaskIds> [0+];
    }
}
