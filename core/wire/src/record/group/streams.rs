//! Streams groups (KIP-1071), in Kafka's formats.

use crate::message::streams_group_heartbeat::{Endpoint, KeyValue, Subtopology, TaskIds};

crate::messages! {
    /// A group.
    struct StreamsGroupMetadataKey: key -1, versions [0-0], flexible [none] {
        /// The group ID.
        group_id: Str [0+];
    }

    /// The group's epoch.
    struct StreamsGroupMetadataValue: key -1, versions [0-0], flexible [0+] {
        /// The epoch.
        epoch: i32 [0+];
        /// A hash of the topics on which the assignment depends.
        metadata_hash: i64 [0+];
        /// The epoch of the topology if its topics are in order, or -1.
        validated_topology_epoch: i32 [0+] tag 0 = -1;
        /// The settings on which the assignment depends.
        last_assignment_configs: Option<Vec<KeyValue>> [0+] tag 1 = Some(Vec::new());
    }

    /// A group's topology.
    struct StreamsGroupTopologyKey: key -1, versions [0-0], flexible [none] {
        /// The group ID.
        group_id: Str [0+];
    }

    /// Its subtopologies.
    struct StreamsGroupTopologyValue: key -1, versions [0-0], flexible [0+] {
        /// The epoch.
        epoch: i32 [0+];
        /// The subtopologies.
        subtopologies: Vec<Subtopology> [0+];
    }

    /// A member.
    struct StreamsGroupMemberMetadataKey: key -1, versions [0-0], flexible [none] {
        /// The group ID.
        group_id: Str [0+];
        /// The member ID, which the client chooses.
        member_id: Str [0+];
    }

    /// What the member has sent about itself.
    struct StreamsGroupMemberMetadataValue: key -1, versions [0-0], flexible [0+] {
        /// The `group.instance.id` of a static member, or null.
        instance_id: Option<Str> [0+] = Some(Str::EMPTY);
        /// The client's rack, or null.
        rack_id: Option<Str> [0+] = Some(Str::EMPTY);
        /// The member's client ID.
        client_id: Str [0+];
        /// The member's address.
        client_host: Str [0+];
        /// How long the member may take to revoke tasks, or -1.
        rebalance_timeout_ms: i32 [0+] = -1;
        /// The epoch of the member's topology.
        topology_epoch: i32 [0+];
        /// The application instance that runs the member.
        process_id: Str [0+];
        /// The endpoint for interactive queries.
        user_endpoint: Option<Endpoint> [0+];
        /// Tags for rack-aware assignment.
        client_tags: Vec<KeyValue> [0+];
    }

    /// A group's target assignment.
    struct StreamsGroupTargetAssignmentMetadataKey: key -1, versions [0-0], flexible [none] {
        /// The group ID.
        group_id: Str [0+];
    }

    /// Its epoch.
    struct StreamsGroupTargetAssignmentMetadataValue: key -1, versions [0-0], flexible [0+] {
        /// The group epoch for which the assignment was computed.
        assignment_epoch: i32 [0+];
        /// When that was, in ms since 1970.
        assignment_timestamp: i64 [0+] tag 0;
    }

    /// A member's target.
    struct StreamsGroupTargetAssignmentMemberKey: key -1, versions [0-0], flexible [none] {
        /// The group ID.
        group_id: Str [0+];
        /// The member ID, which the client chooses.
        member_id: Str [0+];
    }

    /// The tasks that it is to run.
    struct StreamsGroupTargetAssignmentMemberValue: key -1, versions [0-0], flexible [0+] {
        /// The active tasks.
        active_tasks: Vec<TaskIds> [0+];
        /// The standby tasks.
        standby_tasks: Vec<TaskIds> [0+];
        /// The warm-up tasks.
        warmup_tasks: Vec<TaskIds> [0+];
    }

    /// A member's assignment.
    struct StreamsGroupCurrentMemberAssignmentKey: key -1, versions [0-0], flexible [none] {
        /// The group ID.
        group_id: Str [0+];
        /// The member ID, which the client chooses.
        member_id: Str [0+];
    }

    /// Its epoch and tasks.
    struct StreamsGroupCurrentMemberAssignmentValue: key -1, versions [0-0], flexible [0+] {
        /// The member epoch.
        member_epoch: i32 [0+];
        /// The epoch before, which a member that missed a response still sends.
        previous_member_epoch: i32 [0+];
        /// The reconciliation state, in Kafka's numbering.
        state: i8 [0+];
        /// The active tasks.
        active_tasks: Vec<AssignedTaskIds> [0+];
        /// The standby tasks.
        standby_tasks: Vec<AssignedTaskIds> [0+];
        /// The warm-up tasks.
        warmup_tasks: Vec<AssignedTaskIds> [0+];
        /// Active tasks that the member must give up.
        active_tasks_pending_revocation: Vec<AssignedTaskIds> [0+];
        /// Standby tasks that the member must give up.
        standby_tasks_pending_revocation: Vec<AssignedTaskIds> [0+];
        /// Warm-up tasks that the member must give up.
        warmup_tasks_pending_revocation: Vec<AssignedTaskIds> [0+];
    }

    /// Tasks of one subtopology, with the epochs of their assignment.
    struct AssignedTaskIds {
        /// The subtopology ID.
        subtopology_id: Str [0+];
        /// The partitions.
        partitions: Vec<i32> [0+];
        /// For each partition, the member epoch in which it was assigned.
        assignment_epochs: Option<Vec<i32>> [0+] tag 0 = Some(Vec::new());
    }
}
