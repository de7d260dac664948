//! Which error codes an API may answer with. By hand, from Kafka's documents; never UNKNOWN_SERVER_ERROR (-1), which
//! says that a broker did not know what to say, but where Kafka itself has nothing better.

/// Codes of the APIs that are served, by key, besides 0.
const LEGAL: &[(i16, &[i16])] = &[
    // Produce: corrupt, unknown topic, leader, time, size, acks, timestamp, policy, sequence,
    // transaction, storage, codec, record.
    (
        0,
        &[
            2, 3, 6, 7, 10, 18, 19, 20, 21, 29, 32, 42, 43, 44, 45, 46, 47, 48, 49, 53, 56, 59, 74,
            76, 87, 90, 100, 120,
        ],
    ),
    // Fetch: range, unknown topic, leader, storage, sessions, epochs, ids.
    (1, &[1, 2, 3, 6, 29, 42, 43, 56, 70, 71, 74, 75, 78, 100, 103, 106]),
    // ListOffsets. An isolation level that does not exist is -1, as Kafka has it.
    (2, &[-1, 1, 3, 5, 6, 7, 29, 35, 42, 43, 56, 74, 75, 78]),
    // Metadata. A zero id without a name is -1, as Kafka has it.
    (3, &[-1, 3, 5, 17, 29, 35, 36, 37, 38, 41, 42, 44, 56, 72, 100, 129]),
    // OffsetCommit: topics, size, coordinator, generations and epochs of members, groups, rights.
    (8, &[3, 7, 12, 14, 15, 16, 22, 24, 25, 27, 28, 29, 30, 35, 42, 69, 82, 100, 110, 113]),
    // OffsetFetch.
    (9, &[3, 14, 15, 16, 24, 25, 29, 30, 42, 69, 88, 100, 110, 113]),
    // FindCoordinator.
    (10, &[14, 15, 24, 30, 42, 53]),
    // JoinGroup: coordinator, protocols, ids, timeout, a failed rebalance, size, static members.
    (11, &[14, 15, 16, 23, 24, 25, 26, 27, 30, 42, 79, 81, 82, 111]),
    // Heartbeat.
    (12, &[14, 15, 16, 22, 24, 25, 27, 30, 82]),
    // LeaveGroup.
    (13, &[14, 15, 16, 24, 25, 30, 82]),
    // SyncGroup.
    (14, &[14, 15, 16, 22, 23, 24, 25, 27, 30, 81, 82]),
    // DescribeGroups.
    (15, &[14, 15, 16, 24, 30, 69]),
    // ListGroups.
    (16, &[14, 15, 16, 30]),
    // SaslHandshake: the mechanism, the state of the connection.
    (17, &[33, 34]),
    // ApiVersions.
    (18, &[35, 42]),
    // CreateTopics.
    (19, &[7, 17, 29, 36, 37, 38, 39, 40, 41, 42, 44, 56, 89]),
    // DeleteTopics.
    (20, &[3, 7, 17, 29, 41, 42, 56, 73, 89, 100]),
    // DeleteRecords.
    (21, &[1, 3, 6, 7, 17, 29, 44, 56]),
    // InitProducerId.
    (22, &[7, 14, 15, 16, 31, 42, 47, 48, 49, 50, 51, 53, 56, 90, 120]),
    // OffsetForLeaderEpoch.
    (23, &[3, 5, 6, 29, 56, 74, 75]),
    // AddPartitionsToTxn: topics, coordinator, rights, the transaction, its producer.
    (24, &[3, 14, 15, 16, 29, 31, 42, 47, 48, 49, 51, 53, 55, 90, 120]),
    // AddOffsetsToTxn.
    (25, &[14, 15, 16, 30, 42, 47, 48, 49, 51, 53, 90, 120]),
    // EndTxn.
    (26, &[14, 15, 16, 42, 47, 48, 49, 51, 53, 90, 120]),
    // WriteTxnMarkers: what Produce may answer, and a coordinator replaced.
    (27, &[2, 3, 6, 7, 10, 18, 19, 20, 21, 31, 42, 43, 47, 52, 56]),
    // TxnOffsetCommit: what OffsetCommit may answer, and the transaction.
    (
        28,
        &[
            3, 7, 12, 14, 15, 16, 22, 24, 25, 27, 28, 29, 30, 35, 42, 43, 47, 48, 49, 51, 53, 69,
            82, 90, 110, 113, 120,
        ],
    ),
    // DescribeAcls, CreateAcls, DeleteAcls.
    (29, &[31, 42, 44, 54]),
    (30, &[31, 42, 44, 54]),
    (31, &[31, 42, 44, 54]),
    // DescribeConfigs.
    (32, &[3, 7, 17, 29, 30, 31, 35, 40, 41, 42, 44, 91]),
    // AlterConfigs.
    (33, &[-1, 3, 7, 17, 29, 30, 31, 40, 41, 42, 44, 56, 91]),
    // AlterReplicaLogDirs.
    (34, &[3, 9, 17, 31, 56, 57]),
    // DescribeLogDirs.
    (35, &[3, 31, 42, 56, 57]),
    // SaslAuthenticate: the state of the connection, the credentials.
    (36, &[34, 58]),
    // CreatePartitions.
    (37, &[3, 7, 17, 29, 37, 38, 39, 41, 42, 44, 56, 89]),
    // The delegation token APIs. An owner without a type is -1, as in Kafka.
    (38, &[-1, 61, 64, 65, 67]),
    (39, &[61, 64]),
    (40, &[61, 64]),
    (41, &[61, 64]),
    // DeleteGroups.
    (42, &[14, 15, 16, 24, 30, 68, 69]),
    // ElectLeaders.
    (43, &[3, 31, 41, 42, 80, 83, 84]),
    // IncrementalAlterConfigs. An operation that does not exist is -1, as Kafka has it.
    (44, &[-1, 3, 7, 17, 29, 30, 31, 40, 41, 42, 44, 56, 91]),
    // AlterPartitionReassignments, ListPartitionReassignments.
    (45, &[3, 7, 31, 38, 39, 41, 42, 44, 85]),
    (46, &[31, 42]),
    // OffsetDelete.
    (47, &[3, 14, 15, 16, 24, 29, 30, 42, 68, 69, 86]),
    // DescribeClientQuotas, AlterClientQuotas.
    (48, &[31, 35, 42]),
    (49, &[31, 42, 44]),
    // DescribeUserScramCredentials, AlterUserScramCredentials.
    (50, &[31, 91, 92]),
    (51, &[31, 33, 44, 91, 92, 93]),
    // DescribeQuorum.
    (55, &[3, 31, 41, 42]),
    // UpdateFeatures.
    (57, &[7, 31, 41, 42, 95, 96]),
    // DescribeCluster.
    (60, &[35, 42, 114, 115]),
    // DescribeProducers.
    (61, &[3, 6, 17, 29, 42, 56]),
    // UnregisterBroker.
    (64, &[7, 31, 41, 42, 102]),
    // DescribeTransactions.
    (65, &[14, 15, 16, 42, 53, 105]),
    // ListTransactions.
    (66, &[14, 15, 16, 42, 128]),
    // ConsumerGroupHeartbeat: coordinator, groups, members and their epochs, size, assignors.
    (68, &[14, 15, 16, 24, 25, 29, 30, 35, 42, 69, 81, 82, 110, 111, 112, 128]),
    // ConsumerGroupDescribe.
    (69, &[14, 15, 16, 24, 29, 30, 42, 69]),
    // ListConfigResources.
    (74, &[31, 35]),
    // DescribeTopicPartitions.
    (75, &[3, 5, 17, 29, 42, 100]),
];

/// Whether an API may answer with this code. An API without a row has no legal answer.
pub fn is_legal(key: i16, code: i16) -> bool {
    let row = LEGAL.binary_search_by_key(&key, |row| row.0);
    row.is_ok_and(|row| code == 0 || LEGAL[row].1.contains(&code))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_served_apis_have_a_row() {
        let served: Vec<i16> = sordini_core::api::TABLE.iter().map(|row| row.key).collect();
        assert_eq!(LEGAL.iter().map(|row| row.0).collect::<Vec<_>>(), served);
    }

    #[test]
    fn a_code_is_legal_only_if_its_row_has_it() {
        assert!(is_legal(36, 0) && is_legal(36, 58) && !is_legal(36, 33) && !is_legal(17, -1));
        assert!(!is_legal(52, 0) && !is_legal(52, 6), "Vote has no row");
    }
}
