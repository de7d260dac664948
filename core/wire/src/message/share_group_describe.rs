//! ShareGroupDescribe (key 77, version 1): describes share groups (KIP-932).

pub use super::consumer_group_describe::{Assignment, TopicPartitions};

crate::messages! {
    /// Describes share groups (KIP-932).
    struct ShareGroupDescribeRequest: key 77, versions [1-1], flexible [0+] {
        /// The group IDs.
        group_ids: Vec<Str> [1+];
        /// Whether to list the operations that the client may perform.
        include_authorized_operations: bool [1+];
    }

    /// The response to [`ShareGroupDescribeRequest`].
    struct ShareGroupDescribeResponse: key 77, versions [1-1], flexible [0+] {
        /// How long a quota throttles the client, in ms.
        throttle_time_ms: i32 [1+];
        /// The groups.
        groups: Vec<DescribedGroup> [1+];
    }

    /// A group, or the error for it.
    struct DescribedGroup {
        /// Kafka's error code; 0 is success.
        error_code: i16 [1+];
        /// The cause of the error, or null.
        error_message: Option<Str> [1+];
        /// The group ID.
        group_id: Str [1+];
        /// The state, such as `Stable`.
        group_state: Str [1+];
        /// The group epoch.
        group_epoch: i32 [1+];
        /// The group epoch for which the assignment was computed.
        assignment_epoch: i32 [1+];
        /// The assignor.
        assignor_name: Str [1+];
        /// The members.
        members: Vec<Member> [1+];
        /// A bit for each operation that the client may perform.
        authorized_operations: i32 [1+] = i32::MIN;
    }

    /// A member.
    struct Member {
        /// The member ID, which the client chooses.
        member_id: Str [1+];
        /// The client's rack, or null.
        rack_id: Option<Str> [1+];
        /// The member epoch.
        member_epoch: i32 [1+];
        /// The member's client ID.
        client_id: Str [1+];
        /// The member's address.
        client_host: Str [1+];
        /// The subscribed topics.
        subscribed_topic_names: Vec<Str> [1+];
        /// The member's assignment.
        assignment: Assignment [1+];
    }
}
