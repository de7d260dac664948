//! The log `__consumer_offsets`: committed offsets, and groups of all types.
//!
//! | module | what |
//! |---|---|
//! | `offset` | committed offsets |
//! | `classic` | groups whose members assign the partitions themselves |
//! | `consumer` | groups in which the coordinator does (KIP-848) |
//! | `share`, `streams` | share groups (KIP-932) and streams groups (KIP-1071) |
//! | [`subscription`] | no records: what the consumers of a classic group tell each other |

mod classic;
mod consumer;
mod offset;
mod share;
mod streams;
pub mod subscription;

pub use classic::*;
pub use consumer::*;
pub use offset::*;
pub use share::*;
pub use streams::*;

super::keys! {
    /// Key of a record of `__consumer_offsets`.
    enum GroupRecordKey {
        /// An offset, as the oldest brokers wrote it.
        0 LegacyOffsetCommit(LegacyOffsetCommitKey), LegacyOffsetCommitValue version 0;
        /// An offset. Without a time of its own at which it expires; such a value has version 1.
        1 OffsetCommit(OffsetCommitKey), OffsetCommitValue version 4;
        /// A classic group.
        2 GroupMetadata(GroupMetadataKey), GroupMetadataValue version 3;
        /// A group of the new protocol.
        3 ConsumerGroupMetadata(ConsumerGroupMetadataKey), ConsumerGroupMetadataValue version 0;
        /// What a group knew of its topics.
        4 ConsumerGroupPartitionMetadata(ConsumerGroupPartitionMetadataKey),
            ConsumerGroupPartitionMetadataValue version 0;
        /// A member.
        5 ConsumerGroupMemberMetadata(ConsumerGroupMemberMetadataKey),
            ConsumerGroupMemberMetadataValue version 0;
        /// A group's target assignment.
        6 ConsumerGroupTargetAssignmentMetadata(ConsumerGroupTargetAssignmentMetadataKey),
            ConsumerGroupTargetAssignmentMetadataValue version 0;
        /// A member's part of it.
        7 ConsumerGroupTargetAssignmentMember(ConsumerGroupTargetAssignmentMemberKey),
            ConsumerGroupTargetAssignmentMemberValue version 0;
        /// What a member holds now.
        8 ConsumerGroupCurrentMemberAssignment(ConsumerGroupCurrentMemberAssignmentKey),
            ConsumerGroupCurrentMemberAssignmentValue version 0;
        /// A regular expression, and what it matched.
        16 ConsumerGroupRegularExpression(ConsumerGroupRegularExpressionKey),
            ConsumerGroupRegularExpressionValue version 0;
        /// A member of a share group.
        10 ShareGroupMemberMetadata(ShareGroupMemberMetadataKey),
            ShareGroupMemberMetadataValue version 0;
        /// A share group.
        11 ShareGroupMetadata(ShareGroupMetadataKey),
            ShareGroupMetadataValue version 0;
        /// A share group member's assignment.
        14 ShareGroupCurrentMemberAssignment(ShareGroupCurrentMemberAssignmentKey),
            ShareGroupCurrentMemberAssignmentValue version 0;
        /// A streams group.
        17 StreamsGroupMetadata(StreamsGroupMetadataKey),
            StreamsGroupMetadataValue version 0;
        /// A member of a streams group.
        19 StreamsGroupMemberMetadata(StreamsGroupMemberMetadataKey),
            StreamsGroupMemberMetadataValue version 0;
        /// The epoch of a streams group's target assignment.
        20 StreamsGroupTargetAssignmentMetadata(StreamsGroupTargetAssignmentMetadataKey),
            StreamsGroupTargetAssignmentMetadataValue version 0;
        /// A member's part of it.
        21 StreamsGroupTargetAssignmentMember(StreamsGroupTargetAssignmentMemberKey),
            StreamsGroupTargetAssignmentMemberValue version 0;
        /// A streams group member's assignment.
        22 StreamsGroupCurrentMemberAssignment(StreamsGroupCurrentMemberAssignmentKey),
            StreamsGroupCurrentMemberAssignmentValue version 0;
        /// A streams group's topology.
        23 StreamsGroupTopology(StreamsGroupTopologyKey),
            StreamsGroupTopologyValue version 0;
        /// A share group's progress in a partition. Kafka has no such record.
        1000 ShareWindow(ShareWindowKey),
            ShareWindowValue version 0;
    }
}
