//! DescribeShareGroupOffsets (key 90, versions 0-1): lists the start offsets of share groups
//! (KIP-932). Version 1 adds the lag (KIP-1226).

crate::messages! {
    /// Lists the start offsets of share groups (KIP-932). Version 1 adds the lag (KIP-1226).
    struct DescribeShareGroupOffsetsRequest: key 90, versions [0-1], flexible [0+] {
        /// The groups.
        groups: Vec<DescribeShareGroupOffsetsRequestGroup> [0+];
    }

    /// The request for a group.
    struct DescribeShareGroupOffsetsRequestGroup {
        /// The group ID.
        group_id: Str [0+];
        /// The topics; null means all.
        topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic>> [0+] = Some(Vec::new());
    }

    /// The request for a topic.
    struct DescribeShareGroupOffsetsRequestTopic {
        /// The topic name.
        topic_name: Str [0+];
        /// The partitions.
        partitions: Vec<i32> [0+];
    }

    /// The response to [`DescribeShareGroupOffsetsRequest`].
    struct DescribeShareGroupOffsetsResponse: key 90, versions [0-1], flexible [0+] {
        /// How long a quota throttles the client, in ms.
        throttle_time_ms: i32 [0+];
        /// The groups.
        groups: Vec<DescribeShareGroupOffsetsResponseGroup> [0+];
    }

    /// The result for a group.
    struct DescribeShareGroupOffsetsResponseGroup {
        /// The group ID.
        group_id: Str [0+];
        /// The topics.
        topics: Vec<DescribeShareGroupOffsetsResponseTopic> [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The cause of the error, or null.
        error_message: Option<Str> [0+];
    }

    /// The result for a topic.
    struct DescribeShareGroupOffsetsResponseTopic {
        /// The topic name.
        topic_name: Str [0+];
        /// The topic ID.
        topic_id: Uuid [0+];
        /// The partitions.
        partitions: Vec<DescribeShareGroupOffsetsResponsePartition> [0+];
    }

    /// The result for a partition.
    struct DescribeShareGroupOffsetsResponsePartition {
        /// The partition.
        partition_index: i32 [0+];
        /// The first offset that is not settled, or -1.
        start_offset: i64 [0+];
        /// The leader epoch.
        leader_epoch: i32 [0+];
        /// The number of unsettled records, or -1.
        lag: i64 [1+] = -1;
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The cause of the error, or null.
        error_message: Option<Str> [0+];
    }
}

/// Sordini's extension. If a request has this tag, so has each partition of the response whose
/// leader was reached. It then holds two big-endian `u64`: the records in flight, and the unsettled
/// records whose first delivery has failed.
pub const DELIVERY_TAG: u32 = 10_000;
