//! StreamsGroupHeartbeat (key 88, version 0): joins, stays in or leaves a streams group (KIP-1071).
//! Unchanged fields are null.

crate::messages! {
    /// Joins, stays in or leaves a streams group (KIP-1071). Unchanged fields are null.
    struct StreamsGroupHeartbeatRequest: key 88, versions [0-0], flexible [0+] {
        /// The group ID.
        group_id: Str [0+];
        /// The member ID, which the client chooses.
        member_id: Str [0+];
        /// The member epoch: 0 joins, -1 leaves, -2 leaves for a while as a static member.
        member_epoch: i32 [0+];
        /// The version of `partitions_by_user_endpoint`.
        endpoint_information_epoch: i32 [0+];
        /// The `group.instance.id` of a static member, or null.
        instance_id: Option<Str> [0+];
        /// The client's rack, or null.
        rack_id: Option<Str> [0+];
        /// How long the member may take to revoke tasks, or -1.
        rebalance_timeout_ms: i32 [0+] = -1;
        /// The topology, or null.
        topology: Option<Topology> [0+];
        /// The active tasks.
        active_tasks: Option<Vec<TaskIds>> [0+];
        /// The standby tasks.
        standby_tasks: Option<Vec<TaskIds>> [0+];
        /// The warm-up tasks.
        warmup_tasks: Option<Vec<TaskIds>> [0+];
        /// The application instance that runs the member.
        process_id: Option<Str> [0+];
        /// The endpoint for interactive queries.
        user_endpoint: Option<Endpoint> [0+];
        /// Tags for rack-aware assignment.
        client_tags: Option<Vec<KeyValue>> [0+];
        /// How far each task has restored its changelogs.
        task_offsets: Option<Vec<TaskOffset>> [0+];
        /// The end offsets of each task's changelogs.
        task_end_offsets: Option<Vec<TaskOffset>> [0+];
        /// Whether all members are to shut down.
        shutdown_application: bool [0+];
    }

    /// The processing graph of an application.
    struct Topology {
        /// The epoch.
        epoch: i32 [0+];
        /// The subtopologies.
        subtopologies: Vec<Subtopology> [0+];
    }

    /// A part of the graph that runs as one task for each input partition.
    struct Subtopology {
        /// The subtopology ID.
        subtopology_id: Str [0+];
        /// The input topics.
        source_topics: Vec<Str> [0+];
        /// Regular expressions for input topics.
        source_topic_regex: Vec<Str> [0+];
        /// The changelogs of its state stores.
        state_changelog_topics: Vec<TopicInfo> [0+];
        /// The repartition topics that it writes.
        repartition_sink_topics: Vec<Str> [0+];
        /// The repartition topics that it reads.
        repartition_source_topics: Vec<TopicInfo> [0+];
        /// Sets of topics that need equal partition counts.
        copartition_groups: Vec<CopartitionGroup> [0+];
    }

    /// An internal topic.
    struct TopicInfo {
        /// The topic name.
        name: Str [0+];
        /// The partition count; 0 lets the broker derive it.
        partitions: i32 [0+];
        /// The replication factor; 0 is the broker's default.
        replication_factor: i16 [0+];
        /// The topic's configuration.
        topic_configs: Vec<KeyValue> [0+];
    }

    /// Topics that are joined.
    struct CopartitionGroup {
        /// Indexes into the subtopology's `source_topics`.
        source_topics: Vec<i16> [0+];
        /// Indexes into its `source_topic_regex`.
        source_topic_regex: Vec<i16> [0+];
        /// Indexes into its `repartition_source_topics`.
        repartition_source_topics: Vec<i16> [0+];
    }

    /// Tasks of one subtopology.
    struct TaskIds {
        /// The subtopology ID.
        subtopology_id: Str [0+];
        /// The partitions.
        partitions: Vec<i32> [0+];
    }

    /// An address of the application.
    struct Endpoint {
        /// The host name.
        host: Str [0+];
        /// The port.
        port: u16 [0+];
    }

    /// A setting or tag.
    struct KeyValue {
        /// The key.
        key: Str [0+];
        /// The value.
        value: Str [0+];
    }

    /// The changelog position of a task.
    struct TaskOffset {
        /// The subtopology ID.
        subtopology_id: Str [0+];
        /// The partition.
        partition: i32 [0+];
        /// The sum of the offsets.
        offset: i64 [0+];
    }

    /// The response to [`StreamsGroupHeartbeatRequest`].
    struct StreamsGroupHeartbeatResponse: key 88, versions [0-0], flexible [0+] {
        /// How long a quota throttles the client, in ms.
        throttle_time_ms: i32 [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The cause of the error, or null.
        error_message: Option<Str> [0+];
        /// The member ID, which the client chooses.
        member_id: Str [0+];
        /// The member epoch.
        member_epoch: i32 [0+];
        /// When the next heartbeat is due, in ms.
        heartbeat_interval_ms: i32 [0+];
        /// The lag at which a warm-up task counts as caught up.
        acceptable_recovery_lag: i32 [0+];
        /// How often to report task offsets, in ms.
        task_offset_interval_ms: i32 [0+];
        /// Conditions that the member should know of.
        status: Option<Vec<Status>> [0+] = Some(Vec::new());
        /// The active tasks.
        active_tasks: Option<Vec<TaskIds>> [0+];
        /// The standby tasks.
        standby_tasks: Option<Vec<TaskIds>> [0+];
        /// The warm-up tasks.
        warmup_tasks: Option<Vec<TaskIds>> [0+];
        /// The version of `partitions_by_user_endpoint`.
        endpoint_information_epoch: i32 [0+];
        /// Where each partition is processed, or null if that is unchanged.
        partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>> [0+];
    }

    /// A condition of the group.
    struct Status {
        /// The condition.
        status_code: i8 [0+];
        /// Its description.
        status_detail: Str [0+];
    }

    /// The partitions at one endpoint.
    struct EndpointToPartitions {
        /// The endpoint for interactive queries.
        user_endpoint: Endpoint [0+];
        /// The input partitions of active tasks.
        active_partitions: Vec<TopicPartition> [0+];
        /// The input partitions of standby tasks.
        standby_partitions: Vec<TopicPartition> [0+];
    }

    /// Partitions of a topic.
    struct TopicPartition {
        /// The topic name.
        topic: Str [0+];
        /// The partitions.
        partitions: Vec<i32> [0+];
    }
}
