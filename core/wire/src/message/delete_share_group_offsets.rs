//! DeleteShareGroupOffsets (key 92, version 0): deletes the state of an empty share group for some
//! topics (KIP-932).

crate::messages! {
    /// Deletes the state of an empty share group for some topics (KIP-932).
    struct DeleteShareGroupOffsetsRequest: key 92, versions [0-0], flexible [0+] {
        /// The group ID.
        group_id: Str [0+];
        /// The topics.
        topics: Vec<DeleteShareGroupOffsetsRequestTopic> [0+];
    }

    /// The request for a topic.
    struct DeleteShareGroupOffsetsRequestTopic {
        /// The topic name.
        topic_name: Str [0+];
    }

    /// The response to [`DeleteShareGroupOffsetsRequest`].
    struct DeleteShareGroupOffsetsResponse: key 92, versions [0-0], flexible [0+] {
        /// How long a quota throttles the client, in ms.
        throttle_time_ms: i32 [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The cause of the error, or null.
        error_message: Option<Str> [0+];
        /// The results, by topic.
        responses: Vec<DeleteShareGroupOffsetsResponseTopic> [0+];
    }

    /// The result for a topic.
    struct DeleteShareGroupOffsetsResponseTopic {
        /// The topic name.
        topic_name: Str [0+];
        /// The topic ID.
        topic_id: Uuid [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The cause of the error, or null.
        error_message: Option<Str> [0+];
    }
}
