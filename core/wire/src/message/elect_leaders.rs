//! ElectLeaders (key 43, versions 0-2): have partitions led by the replicas that are preferred.
//!
//! | version | what it changed |
//! |---|---|
//! | 0 | the first; preferred leaders only (KIP-183) |
//! | 1 | also unclean elections; an error of the whole request (KIP-460) |
//! | 2 | flexible (KIP-482) |

crate::messages! {
    /// Have partitions elect leaders (KIP-460).
    struct ElectLeadersRequest: key 43, versions [0-2], flexible [2+] {
        /// 0 the preferred leader, 1 any replica, though records may be lost.
        election_type: i8 [1+];
        /// The partitions; null is all of them.
        topic_partitions: Option<Vec<TopicPartitions>> [0+] = Some(Vec::new());
        /// How long the broker may take, in milliseconds.
        timeout_ms: i32 [0+] = 60_000;
    }

    /// Partitions of a topic.
    struct TopicPartitions {
        /// Its name.
        topic: Str [0+];
        /// Their indexes.
        partitions: Vec<i32> [0+];
    }

    /// The answer to [`ElectLeadersRequest`].
    struct ElectLeadersResponse: key 43, versions [0-2], flexible [2+] {
        /// How long the client was throttled by a quota, in milliseconds.
        throttle_time_ms: i32 [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [1+];
        /// The results, by topic.
        replica_election_results: Vec<ReplicaElectionResult> [0+];
    }

    /// What became of a topic's partitions.
    struct ReplicaElectionResult {
        /// Its name.
        topic: Str [0+];
        /// The partitions.
        partition_result: Vec<PartitionResult> [0+];
    }

    /// What became of one partition.
    struct PartitionResult {
        /// Its index.
        partition_id: i32 [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// Why, for people.
        error_message: Option<Str> [0+] = Some(Str::default());
    }
}

/// Sordini's tagged field for the stopped nodes, far above the numbers that Kafka assigns.
const STOPPED_TAG: u32 = 21_331;

impl ElectLeadersRequest {
    /// Confirms that these nodes are stopped, and that a partition which has no other replica may
    /// start empty. It needs version 2. Kafka ignores it.
    pub fn confirm_stopped(&mut self, nodes: impl IntoIterator<Item = i32>) {
        let bytes: Vec<u8> = nodes.into_iter().flat_map(i32::to_be_bytes).collect();
        self.unknown_tags.insert(STOPPED_TAG, bytes.into());
    }

    /// The nodes of [`Self::confirm_stopped`]; none without that confirmation.
    pub fn stopped(&self) -> Option<impl Iterator<Item = i32>> {
        let field = self.unknown_tags.as_slice().iter().find(|field| field.tag == STOPPED_TAG)?;
        let (nodes, rest) = field.data.as_chunks::<4>();
        rest.is_empty().then(|| nodes.iter().copied().map(i32::from_be_bytes))
    }
}
