# `promtool test rules`: each incident fires exactly these alerts. A sample is one minute.
rule_files: [../../package/alerts.yml]
evaluation_interval: 30s
tests:
  - name: a node dies, and an unrelated target is down
    interval: 1m
    input_series:
      - series: up{job="s", instance="a"}
        values: 1 0x20
      - series: sordini_uptime_seconds{job="s", instance="a"}
        values: 5 stale
      - series: up{job="other", instance="x"}
        values: 0x20
      - series: sordini_peer_up{job="s", instance="b", peer="1"}
        values: 1 0x20
      - series: kafka_server_replicamanager_underreplicatedpartitions{job="s", instance="b"}
        values: 0 4x20
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="SordiniNodeDown"}', value: 1}
          - {labels: '{alertname="SordiniPeerUnreachable"}', value: 1}
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="SordiniNodeDown"}', value: 1}
          - {labels: '{alertname="SordiniPeerUnreachable"}', value: 1}
          - {labels: '{alertname="SordiniUnderReplicated"}', value: 1}

  - name: one event loop is saturated
    interval: 1m
    input_series:
      - series: sordini_event_loop_busy_seconds_total{job="s", instance="a"}
        values: 0+57x20
      - series: sordini_event_loop_busy_seconds_total{job="s", instance="b"}
        values: 0+40x20
    promql_expr_test:
      - expr: *firing
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="SordiniEventLoopBusy"}', value: 1}

  - name: a quick restart fires nothing
    interval: 1m
    input_series:
      - series: up{job="s", instance="a"}
        values: 1 0 1x20
      - series: sordini_uptime_seconds{job="s", instance="a"}
        values: 5 stale 1+60x20
      - series: sordini_peer_up{job="s", instance="b", peer="1"}
        values: 1 0 1x20
      - series: sordini_ready{job="s", instance="a"}
        values: 1 stale 0 1x20
      - series: kafka_server_replicamanager_underreplicatedpartitions{job="s", instance="b"}
        values: 0 4 4 0x20
      - series: sordini_leader_elections_total{job="s", instance="b"}
        values: 0 10 20x20
      - series: kafka_server_replicamanager_leadercount{job="s", instance="b"}
        values: 10x20
    promql_expr_test:
      - expr: *firing
        eval_time: 1m30s
        exp_samples: []
      - expr: *firing
        eval_time: 3m
        exp_samples: []
      - expr: *firing
        eval_time: 10m
        exp_samples: []

  - name: the quorum is lost
    interval: 1m
    input_series:
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="s", instance="a"}
        values: 1 0x20
      - series: kafka_controller_kafkacontroller_offlinepartitionscount{job="s", instance="a"}
        values: 0 9x20
      - series: sordini_ready{job="s", instance="a"}
        values: 1 0x20
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="SordiniNoController"}', value: 1}
          - {labels: '{alertname="SordiniOfflinePartitions"}', value: 1}
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="SordiniNoController"}', value: 1}
          - {labels: '{alertname="SordiniNotReady"}', value: 1}
          - {labels: '{alertname="SordiniOfflinePartitions"}', value: 1}

  - name: a node that is cut off sees no leaders, but the controller does
    interval: 1m
    input_series:
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="s", instance="a"}
        values: 1x20
      - series: kafka_controller_kafkacontroller_offlinepartitionscount{job="s", instance="a"}
        values: 0x20
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="s", instance="b"}
        values: 0x20
      - series: kafka_controller_kafkacontroller_offlinepartitionscount{job="s", instance="b"}
        values: 9x20
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []

  - name: partitions are offline or below their minimum ISR
    interval: 1m
    input_series:
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="s", instance="a"}
        values: 1x20
      - series: kafka_controller_kafkacontroller_offlinepartitionscount{job="s", instance="a"}
        values: 1x20
      - series: kafka_server_replicamanager_underminisrpartitioncount{job="s", instance="a"}
        values: 2x20
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="SordiniOfflinePartitions"}', value: 1}
          - {labels: '{alertname="SordiniUnderMinIsr"}', value: 1}

  - name: leaders keep changing
    interval: 1m
    input_series:
      - series: sordini_leader_elections_total{job="s", instance="a"}
        values: 0+10x30
      - series: kafka_server_replicamanager_leadercount{job="s", instance="a"}
        values: 10x30
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SordiniFrequentElections"}', value: 1}

  - name: a reassignment does not end
    interval: 1m
    input_series:
      - series: kafka_server_replicamanager_reassigningpartitions{job="s", instance="a"}
        values: 1x400
    promql_expr_test:
      - expr: *firing
        eval_time: 5h
        exp_samples: []
      - expr: *firing
        eval_time: 6h5m
        exp_samples:
          - {labels: '{alertname="SordiniReassignmentSlow"}', value: 1}

  - name: a goal stays blocked through an election, and a node turns slow
    interval: 1m
    input_series:
      - series: sordini_balance_blocked{job="s", instance="a", goal="replication"}
        values: 3x15 stale
      - series: sordini_balance_blocked{job="s", instance="b", goal="replication"}
        values: _x17 3x30
      - series: sordini_balance_node_marked{job="s", instance="b", peer="3", mark="demoted"}
        values: _x17 1x30
      - series: sordini_balance_node_marked{job="s", instance="b", peer="4", mark="slow"}
        values: _x17 0x15 1x15
    promql_expr_test:
      - expr: *firing
        eval_time: 29m
        exp_samples: []
      - expr: *firing
        eval_time: 32m
        exp_samples:
          - {labels: '{alertname="SordiniBalanceBlocked"}', value: 1}
      - expr: *firing
        eval_time: 41m
        exp_samples:
          - {labels: '{alertname="SordiniBalanceBlocked"}', value: 1}
          - {labels: '{alertname="SordiniNodeUnfit"}', value: 1}

  - name: no node has room for the replicas of a lost one
    interval: 1m
    input_series:
      - series: sordini_balance_repairs_blocked{job="s", instance="a", obstacle="no_space"}
        values: 3x10
      - series: sordini_balance_node_marked{job="s", instance="a", peer="3", mark="lost"}
        values: 1x10
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="SordiniRepairBlocked"}', value: 1}
          - {labels: '{alertname="SordiniNodeUnfit"}', value: 1}

  - name: a disk fills up
    interval: 1m
    input_series:
      - series: sordini_disk_size_bytes{job="s", instance="a"}
        values: 100x20
      - series: sordini_disk_free_bytes{job="s", instance="a"}
        values: 50 10x20
      - series: sordini_read_only{job="s", instance="a"}
        values: 0x9 1x9
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: []
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="SordiniDiskFilling"}', value: 1}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="SordiniDiskFilling"}', value: 1}
          - {labels: '{alertname="SordiniDiskFull"}', value: 1}

  - name: a sync hangs
    interval: 1m
    input_series:
      - series: sordini_pending_sync_seconds{job="s", instance="a"}
        values: 0.1 0.1 30+60x5
      - series: sordini_stalled{job="s", instance="a"}
        values: 0x7
    promql_expr_test:
      - expr: *firing
        eval_time: 1m30s
        exp_samples: []
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="SordiniDiskStalled"}', value: 1}

  - name: corrupt records are found and not repaired
    interval: 1m
    input_series:
      - series: sordini_corrupt_ranges_total{job="s", instance="a"}
        values: 0 1x90
      - series: sordini_corrupt_records{job="s", instance="a"}
        values: 0 50x90
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="SordiniCorruptionFound"}', value: 1}
      - expr: *firing
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="SordiniCorruptionUnrepaired"}', value: 1}

  - name: errors that clients cause are ignored
    interval: 1m
    input_series:
      - series: >-
          kafka_network_requestmetrics_errors_total{
          job="s", instance="a", request="Fetch", error="NOT_LEADER_OR_FOLLOWER"}
        values: 0+9x20
      - series: >-
          kafka_network_requestmetrics_errors_total{
          job="s", instance="a", request="Produce", error="NOT_ENOUGH_REPLICAS"}
        values: 0x9 1+9x20
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="SordiniRequestErrors"}', value: 1}

  - name: a consumer lags while it advances, then stops
    interval: 1m
    input_series:
      - series: >-
          kafka_consumergroup_lag{
          job="s", instance="a", consumergroup="g", topic="t", partition="0"}
        values: 500x60
      - series: >-
          kafka_consumergroup_current_offset{
          job="s", instance="a", consumergroup="g", topic="t", partition="0"}
        values: 0+10x20 200x40
      - series: kafka_consumergroup_members{job="s", instance="a", consumergroup="g"}
        values: 1x45 0x15
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: []
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="SordiniConsumerStalled"}', value: 1}
      - expr: *firing
        eval_time: 50m
        exp_samples: []

  - name: a dead letter queue works, then takes nothing
    interval: 1m
    input_series:
      - series: >-
          sordini_share_pending_dead_letters{
          job="s", instance="a", consumergroup="g", topic="t", partition="0"}
        values: 1+1x10 40x20
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SordiniDeadLettersBlocked"}', value: 1}

  - name: a record runs out of attempts
    interval: 1m
    input_series:
      - series: sordini_share_records_total{job="s", instance="a", event="exhausted"}
        values: 0x5 1x30
      - series: sordini_share_records_total{job="s", instance="a", event="accepted"}
        values: 0+100x35
    promql_expr_test:
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="SordiniRecordsExhausted"}', value: 1}
      - expr: *firing
        eval_time: 30m
        exp_samples: []

  - name: a certificate expires
    interval: 1m
    input_series:
      - series: sordini_certificate_days_left{job="s", instance="a", listener="SSL"}
        values: 14x9 13x9
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="SordiniCertificateExpiring"}', value: 1}

  - name: no recovery point is taken
    interval: 1m
    input_series:
      - series: sordini_remote_recovery_point_age_seconds{job="s", instance="a"}
        values: 0+60x40
      - series: sordini_remote_recovery_point_interval_seconds{job="s", instance="a"}
        values: 300x40
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: []
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="SordiniRecoveryPointOld"}', value: 1}

  - name: the object store is down
    interval: 1m
    input_series:
      - series: sordini_remote_owns_store{job="s", instance="a"}
        values: 1 0x40
      - series: sordini_remote_requests_total{job="s", instance="a"}
        values: 0+10x40
      - series: sordini_remote_errors_total{job="s", instance="a"}
        values: 0+10x40
      - series: sordini_remote_backlog_bytes{job="s", instance="a", topic="t", partition="0"}
        values: 0+10x40
      - series: sordini_remote_end_offset{job="s", instance="a", topic="t", partition="0"}
        values: 7x40
      - series: kafka_server_brokertopicmetrics_remotecopylagbytes{job="s", instance="a"}
        values: 0+10x40
      - series: sordini_disk_size_bytes{job="s", instance="a"}
        values: 1000x40
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="SordiniStoreNotOwned"}', value: 1}
          - {labels: '{alertname="SordiniStoreErrors"}', value: 1}
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="SordiniStoreNotOwned"}', value: 1}
          - {labels: '{alertname="SordiniStoreErrors"}', value: 1}
          - {labels: '{alertname="SordiniUploadsStalled"}', value: 1}
          - {labels: '{alertname="SordiniUploadsBehind"}', value: 1}

  - name: busy uploads with rare errors fire nothing, but a corrupt read does
    interval: 1m
    input_series:
      - series: sordini_remote_owns_store{job="s", instance="a"}
        values: 0 1x40
      - series: sordini_remote_requests_total{job="s", instance="a"}
        values: 0+1000x40
      - series: sordini_remote_errors_total{job="s", instance="a"}
        values: 0+1x40
      - series: sordini_remote_backlog_bytes{job="s", instance="a", topic="t", partition="0"}
        values: 50x40
      - series: sordini_remote_end_offset{job="s", instance="a", topic="t", partition="0"}
        values: 0+100x40
      - series: kafka_server_brokertopicmetrics_remotecopylagbytes{job="s", instance="a"}
        values: 50x40
      - series: sordini_disk_size_bytes{job="s", instance="a"}
        values: 1000x40
      - series: sordini_remote_corrupt_reads_total{job="s", instance="a"}
        values: 0x32 1x7
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples: []
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="SordiniStoreCorruption"}', value: 1}

  - name: a node lacks the keys of the store, but a cluster that has turned it off is fine
    interval: 1m
    input_series:
      - series: sordini_remote_state{job="s", instance="a", state="disabled"}
        values: 1x40
      - series: sordini_remote_owns_store{job="s", instance="b"}
        values: 1x40
      - series: sordini_remote_state{job="off", instance="c", state="disabled"}
        values: 1x40
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SordiniStoreKeysMissing"}', value: 1}

  - name: a chunk is lost, a partition is stale and objects are left over
    interval: 1m
    input_series:
      - series: sordini_remote_findings{job="s", instance="a", kind="lost_chunk"}
        values: 1x40
      - series: sordini_remote_findings{job="s", instance="a", kind="stale_partition"}
        values: 2x40
      - series: sordini_remote_left_over_objects{job="s", instance="a"}
        values: 9x40
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SordiniChunksLost"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SordiniChunksLost"}', value: 1}
          - {labels: '{alertname="SordiniRecoveryPointIncomplete"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="pending"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SordiniStoreLeftOver"}', value: 1}

  - name: a source is lost while the controller moves, and a paused mirror is fine
    interval: 1m
    input_series:
      - series: sordini_mirror_source_up{job="s", instance="a", mirror="old"}
        values: 0x2 stale
      - series: sordini_mirror_source_up{job="s", instance="b", mirror="old"}
        values: _x3 0x20
      - series: sordini_mirror_left_fences{job="s", instance="b", mirror="old"}
        values: _x3 1x20
      - series: sordini_mirror_group_offsets_age_seconds{job="s", instance="b", mirror="done"}
        values: 900x20
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="SordiniMirrorLagging"}', value: 1}
          - {labels: '{alertname="SordiniMirrorFenceLeft"}', value: 1}

  - name: a mirror lacks a topic and a group for long
    interval: 1m
    input_series:
      - series: sordini_mirror_missing_topics{job="s", instance="a", mirror="old"}
        values: 1x20
      - series: sordini_mirror_missing_groups{job="s", instance="a", mirror="old"}
        values: 1x20
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="SordiniMirrorTopicsMissing"}', value: 1}
          - {labels: '{alertname="SordiniMirrorGroupsMissing"}', value: 1}

  - name: a mirrored partition fails, a topic lags, and the source takes stray records
    interval: 1m
    input_series:
      - series: sordini_mirror_failed_partitions{job="s", instance="a", mirror="old"}
        values: 1x20
      - series: sordini_mirror_lag_seconds{job="s", instance="a", mirror="old"}
        values: 0+30x20
      - series: sordini_mirror_stray_offsets{job="s", instance="a", mirror="old"}
        values: 0x4 7x15
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="SordiniMirrorFailed"}', value: 1}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SordiniMirrorFailed"}', value: 1}
          - {labels: '{alertname="SordiniMirrorLagging"}', value: 1}
          - {labels: '{alertname="SordiniMirrorStrays"}', value: 1}
