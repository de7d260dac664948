//! ShareGroupHeartbeat (key 76, version 1): joins, stays in or leaves a share group (KIP-932).
//! Unchanged fields are null.

pub use super::consumer_group_heartbeat::{Assignment, TopicPartitions};

crate::messages! {
    /// Joins, stays in or leaves a share group (KIP-932). Unchanged fields are null.
    struct ShareGroupHeartbeatRequest: key 76, versions [1-1], flexible [0+] {
        /// The group ID.
        group_id: Str [1+];
        /// The member ID, which the client chooses.
        member_id: Str [1+];
        /// The member epoch: 0 joins, -1 leaves.
        member_epoch: i32 [1+];
        /// The client's rack, or null.
        rack_id: Option<Str> [1+];
        /// The subscribed topics.
        subscribed_topic_names: Option<Vec<Str>> [1+];
    }

    /// The response to [`ShareGroupHeartbeatRequest`].
    struct ShareGroupHeartbeatResponse: key 76, versions [1-1], flexible [0+] {
        /// How long a quota throttles the client, in ms.
        throttle_time_ms: i32 [1+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [1+];
        /// The cause of the error, or null.
        error_message: Option<Str> [1+];
        /// The member ID, which the client chooses.
        member_id: Option<Str> [1+];
        /// The member epoch.
        member_epoch: i32 [1+];
        /// When the next heartbeat is due, in ms.
        heartbeat_interval_ms: i32 [1+];
        /// The assignment, or null if it is unchanged.
        assignment: Option<Assignment> [1+];
    }
}
