//! AlterShareGroupOffsets (key 91, version 0): sets the start offsets of an empty share group
//! (KIP-932).

crate::messages! {
    /// Sets the start offsets of an empty share group (KIP-932).
    struct AlterShareGroupOffsetsRequest: key 91, versions [0-0], flexible [0+] {
        /// The group ID.
        group_id: Str [0+];
        /// The topics.
        topics: Vec<AlterShareGroupOffsetsRequestTopic> [0+];
    }

    /// The request for a topic.
    struct AlterShareGroupOffsetsRequestTopic {
        /// The topic name.
        topic_name: Str [0+];
        /// The partitions.
        partitions: Vec<AlterShareGroupOffsetsRequestPartition> [0+];
    }

    /// The request for a partition.
    struct AlterShareGroupOffsetsRequestPartition {
        /// The partition.
        partition_index: i32 [0+];
        /// The first offset that is not settled, or -1.
        start_offset: i64 [0+];
    }

    /// The response to [`AlterShareGroupOffsetsRequest`].
    struct AlterShareGroupOffsetsResponse: key 91, versions [0-0], flexible [0+] {
        /// How long a quota throttles the client, in ms.
        throttle_time_ms: i32 [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The cause of the error, or null.
        error_message: Option<Str> [0+];
        /// The results, by topic.
        responses: Vec<AlterShareGroupOffsetsResponseTopic> [0+];
    }

    /// The result for a topic.
    struct AlterShareGroupOffsetsResponseTopic {
        /// The topic name.
        topic_name: Str [0+];
        /// The topic ID.
        topic_id: Uuid [0+];
        /// The partitions.
        partitions: Vec<AlterShareGroupOffsetsResponsePartition> [0+];
    }

    /// The result for a partition.
    struct AlterShareGroupOffsetsResponsePartition {
        /// The partition.
        partition_index: i32 [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The cause of the error, or null.
        error_message: Option<Str> [0+];
    }
}
