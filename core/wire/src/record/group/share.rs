//! Share groups (KIP-932). Membership has Kafka's formats. A window has our own, since Kafka keeps
//! that state in another topic.

use crate::message::consumer_group_heartbeat::TopicPartitions;

crate::messages! {
    /// A group.
    struct ShareGroupMetadataKey: key -1, versions [0-0], flexible [none] {
        /// The group ID.
        group_id: Str [0+];
    }

    /// The group's epoch.
    struct ShareGroupMetadataValue: key -1, versions [0-0], flexible [0+] {
        /// The epoch.
        epoch: i32 [0+];
        /// A hash of the topics on which the assignment depends.
        metadata_hash: i64 [0+];
    }

    /// A member.
    struct ShareGroupMemberMetadataKey: key -1, versions [0-0], flexible [none] {
        /// The group ID.
        group_id: Str [0+];
        /// The member ID, which the client chooses.
        member_id: Str [0+];
    }

    /// The member's subscription.
    struct ShareGroupMemberMetadataValue: key -1, versions [0-0], flexible [0+] {
        /// The client's rack, or null.
        rack_id: Option<Str> [0+] = Some(Str::EMPTY);
        /// The member's client ID.
        client_id: Str [0+];
        /// The member's address.
        client_host: Str [0+];
        /// The subscribed topics.
        subscribed_topic_names: Vec<Str> [0+];
    }

    /// A member's assignment.
    struct ShareGroupCurrentMemberAssignmentKey: key -1, versions [0-0], flexible [none] {
        /// The group ID.
        group_id: Str [0+];
        /// The member ID, which the client chooses.
        member_id: Str [0+];
    }

    /// Its epoch and partitions.
    struct ShareGroupCurrentMemberAssignmentValue: key -1, versions [0-0], flexible [0+] {
        /// The member epoch.
        member_epoch: i32 [0+];
        /// The epoch before, which a member that missed a response still sends.
        previous_member_epoch: i32 [0+];
        /// The reconciliation state, in Kafka's numbering.
        state: i8 [0+];
        /// The assigned partitions.
        assigned_partitions: Vec<TopicPartitions> [0+];
    }

    /// A share group's window in one partition.
    struct ShareWindowKey: key -1, versions [0-0], flexible [none] {
        /// The group ID.
        group_id: Str [0+];
        /// The topic ID.
        topic_id: Uuid [0+];
        /// The partition.
        partition: i32 [0+];
    }

    /// The whole window; there are no deltas.
    struct ShareWindowValue: key -1, versions [0-0], flexible [0+] {
        /// Drawn at each load and reset. A write with another lease is fenced.
        lease: i64 [0+];
        /// The process that has loaded it; 0 after a reset.
        owner: i64 [0+];
        /// The number of the owner's last request.
        sequence: i64 [0+];
        /// Everything below is settled; -1 before the first position is chosen.
        start_offset: i64 [0+] = -1;
        /// The leader epoch of the last offset covered, or -1. It exposes a truncated log.
        end_epoch: i32 [0+] = -1;
        /// Adjacent ranges from the start offset on.
        ranges: Vec<ShareRange> [0+];
    }

    /// Offsets with the same state.
    struct ShareRange {
        /// How many.
        length: i64 [0+];
        /// 0 available, 1 settled, 2 nothing to deliver; awaiting the dead letter queue: 3
        /// rejected, 4 out of attempts.
        state: i8 [0+];
        /// Completed delivery attempts.
        delivery_count: i16 [0+];
        /// When available records may be delivered again, ms since the epoch; -1 at once. Only a
        /// group with a backoff has it, which needs feature level 4.
        paused_until: i64 [0+] tag 0 = -1;
    }
}
