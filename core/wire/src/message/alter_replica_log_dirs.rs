//! AlterReplicaLogDirs (key 34, versions 1-2): moves replicas between log directories (KIP-113).

crate::messages! {
    /// Moves replicas between a broker's log directories (KIP-113).
    struct AlterReplicaLogDirsRequest: key 34, versions [1-2], flexible [2+] {
        /// The destinations.
        dirs: Vec<AlterReplicaLogDir> [1+];
    }

    /// A destination.
    struct AlterReplicaLogDir {
        /// Absolute path of the directory.
        path: Str [1+];
        /// The replicas to move there.
        topics: Vec<AlterReplicaLogDirTopic> [1+];
    }

    /// Replicas of one topic.
    struct AlterReplicaLogDirTopic {
        /// Its name.
        name: Str [1+];
        /// The partitions.
        partitions: Vec<i32> [1+];
    }

    /// The response to [`AlterReplicaLogDirsRequest`].
    struct AlterReplicaLogDirsResponse: key 34, versions [1-2], flexible [2+] {
        /// How long the client was throttled by a quota, in milliseconds.
        throttle_time_ms: i32 [1+];
        /// The results by topic.
        results: Vec<AlterReplicaLogDirTopicResult> [1+];
    }

    /// The results for one topic.
    struct AlterReplicaLogDirTopicResult {
        /// Its name.
        topic_name: Str [1+];
        /// The partitions.
        partitions: Vec<AlterReplicaLogDirPartitionResult> [1+];
    }

    /// The result for one replica.
    struct AlterReplicaLogDirPartitionResult {
        /// Number of the partition.
        partition_index: i32 [1+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [1+];
    }
}
