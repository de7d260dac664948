# Prometheus alert rules for Sordini. Scrape each cluster as one job; see docs/monitoring.md.
# Each link to the runbook is relative to the repository. To point it at your own copy:
#   sed 's|_url: docs/|_url: https://HOST/docs/|' alerts.yml
# After a change, copy this file to package/helm/sordini/files.
groups:
  - name: sordini-availability
    rules:
      - alert: SordiniNodeDown
        # A target counts as a Sordini node for a day after its last successful scrape.
        expr: up == 0 and on (job, instance) max_over_time(sordini_uptime_seconds[1d])
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond to scrapes"
          description: Restart the node, and stop no other until `sordini cluster check` passes.
          runbook_url: docs/runbook.md#nodedown-peerunreachable-underreplicated-underminisr

      - alert: SordiniPeerUnreachable
        expr: count by (job, peer) (sordini_peer_up == 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.peer }} is unreachable for {{ $value }} of its peers"
          description: If the node is running, check the network between the peer ports.
          runbook_url: docs/runbook.md#nodedown-peerunreachable-underreplicated-underminisr

      - alert: SordiniNotReady
        expr: sordini_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running but not ready"
          description: Its log and `/ready` say what it waits for.
          runbook_url: docs/runbook.md#nocontroller-offlinepartitions-notready

      - alert: SordiniNoController
        expr: max by (job) (kafka_controller_kafkacontroller_activecontrollercount) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no metadata quorum"
          description: Start a majority of the voters. `sordini cluster` shows which are gone.
          runbook_url: docs/runbook.md#nocontroller-offlinepartitions-notready

      - alert: SordiniOfflinePartitions
        # While there is a controller, the view of a node that is cut off does not count.
        expr: |
          max by (job) (
            kafka_controller_kafkacontroller_offlinepartitionscount
            and kafka_controller_kafkacontroller_activecontrollercount == 1
          ) > 0
          or (
            max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
            unless max by (job) (kafka_controller_kafkacontroller_activecontrollercount) == 1
          )
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Partitions without a leader in {{ $labels.job }}: {{ $value }}"
          description: "`sordini cluster` names them. Start a majority of their replicas."
          runbook_url: docs/runbook.md#nocontroller-offlinepartitions-notready

  - name: sordini-replication
    rules:
      - alert: SordiniUnderMinIsr
        expr: sum by (job) (kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions below their minimum ISR in {{ $labels.job }}: {{ $value }}"
          description: Producers with acks=all fail or wait. `sordini cluster check` names them.
          runbook_url: docs/runbook.md#nodedown-peerunreachable-underreplicated-underminisr

      - alert: SordiniUnderReplicated
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Under-replicated partitions in {{ $labels.job }}: {{ $value }}"
          description: "`sordini cluster` names them, and the nodes that are behind."
          runbook_url: docs/runbook.md#nodedown-peerunreachable-underreplicated-underminisr

      - alert: SordiniFrequentElections
        # A rolling restart moves each leadership about twice.
        expr: |
          sum by (job) (increase(sordini_leader_elections_total[15m]))
          > 6 * (sum by (job) (kafka_server_replicamanager_leadercount) > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Leaders keep changing in {{ $labels.job }}"
          description: Look for a node that restarts, an unstable link or a starved CPU.
          runbook_url: docs/runbook.md#frequentelections

      - alert: SordiniReassignmentSlow
        expr: sum by (job) (kafka_server_replicamanager_reassigningpartitions) > 0
        for: 6h
        labels: {severity: info}
        annotations:
          summary: "Reassignments in {{ $labels.job }} have been running for six hours"
          description: Check that the target nodes are up, and that the throttle exceeds the load.
          runbook_url: docs/runbook.md#reassignmentslow

      - alert: SordiniBalanceBlocked
        # Only the controller has the series, so an election must not restart the wait.
        expr: max by (job, goal) (last_over_time(sordini_balance_blocked[3m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot reach its goal {{ $labels.goal }} by itself"
          description: "`sordini cluster balance explain` names the obstacle."
          runbook_url: docs/runbook.md#balanceblocked-nodeunfit

      - alert: SordiniRepairBlocked
        expr: max by (job, obstacle) (last_over_time(sordini_balance_repairs_blocked[3m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot replace replicas: {{ $labels.obstacle }}"
          description: "`sordini cluster balance explain` names the partitions and the remedy."
          runbook_url: docs/runbook.md#repairblocked

      - alert: SordiniNodeUnfit
        expr: |
          max by (job, peer, mark) (
            sordini_balance_node_marked{mark=~"slow|flapping|failing|lost"}
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.peer }} is {{ $labels.mark }}"
          description: "`sordini cluster balance` gives the symptom. Check its disk and its host."
          runbook_url: docs/runbook.md#balanceblocked-nodeunfit

  - name: sordini-storage
    rules:
      - alert: SordiniDiskFilling
        expr: sordini_disk_free_bytes / sordini_disk_size_bytes < 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk free"
          description: Lower retention, move replicas away or enlarge the file system.
          runbook_url: docs/runbook.md#diskfilling-diskfull

      - alert: SordiniDiskFull
        expr: sordini_read_only == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects records because its disk is full"
          description: Delete topics or records, lower retention or enlarge the file system.
          runbook_url: docs/runbook.md#diskfilling-diskfull

      - alert: SordiniDiskStalled
        expr: sordini_pending_sync_seconds > 5 or sordini_stalled == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The disk or the workers of {{ $labels.instance }} hang"
          description: The node's log names the operation. Check its disk and CPU.
          runbook_url: docs/runbook.md#diskstalled

      - alert: SordiniEventLoopBusy
        expr: rate(sordini_event_loop_busy_seconds_total[5m]) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The event loop of {{ $labels.instance }} is nearly saturated"
          description: More cores will not help this node. Add nodes, or send larger batches.
          runbook_url: docs/runbook.md#eventloopbusy

      - alert: SordiniCorruptionFound
        expr: increase(sordini_corrupt_ranges_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found corrupt records"
          description: They are repaired from another replica if there is one. Check the disk.
          runbook_url: docs/runbook.md#corruptionfound-corruptionunrepaired

      - alert: SordiniCorruptionUnrepaired
        expr: sordini_corrupt_records > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has corrupt records that are not being repaired"
          description: Start the other replicas. The node's log names the offsets.
          runbook_url: docs/runbook.md#corruptionfound-corruptionunrepaired

  - name: sordini-tiered-storage
    rules:
      - alert: SordiniStoreNotOwned
        expr: sordini_remote_owns_store == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not see its cluster's claim, and uploads nothing"
          description: "`sordini store status` names the cause and the remedy."
          runbook_url: docs/runbook.md#storeerrors-storenotowned-storekeysmissing

      - alert: SordiniStoreKeysMissing
        # Only while another node of the cluster uses the store.
        expr: |
          sordini_remote_state{state=~"disabled|read_only"} == 1
          and on (job) sordini_remote_owns_store
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot upload, since it lacks the other nodes' settings"
          description: Give it the same remote.log.storage.* keys, and restart it.
          runbook_url: docs/runbook.md#storeerrors-storenotowned-storekeysmissing

      - alert: SordiniChunksLost
        # Only the controller reports it, and the controller can change.
        expr: max by (job) (sordini_remote_findings{kind="lost_chunk"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} chunks are missing or corrupt in the object store"
          description: "`sordini store status` lists them. Put them back, or skip them."
          runbook_url: docs/runbook.md#chunkslost-storecorruption

      - alert: SordiniRecoveryPointIncomplete
        expr: max by (job) (sordini_remote_findings{kind="stale_partition"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The newest recovery point lacks recent records of {{ $value }} partitions"
          description: "`sordini store status` names them, with the cause."
          runbook_url: docs/runbook.md#recoverypointold-recoverypointincomplete

      - alert: SordiniStoreLeftOver
        expr: max by (job) (sordini_remote_left_over_objects) > 0
        for: 7d
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} objects are left over in the object store"
          description: Retention does not apply to them. Delete them with `sordini store clean`.
          runbook_url: docs/runbook.md#storeleftover

      - alert: SordiniStoreErrors
        # S3 fails a few requests in normal operation.
        expr: rate(sordini_remote_errors_total[5m]) / rate(sordini_remote_requests_total[5m]) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Requests of {{ $labels.instance }} to the object store keep failing"
          description: Its log and `sordini config check` name the cause.
          runbook_url: docs/runbook.md#storeerrors-storenotowned-storekeysmissing

      - alert: SordiniUploadsStalled
        expr: |
          sum by (job, topic) (
            sordini_remote_backlog_bytes > 0 and changes(sordini_remote_end_offset[5m]) == 0
          )
        # Uploads wait for an open transaction, which may last 15 minutes.
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "Closed segments of {{ $labels.topic }} are not being uploaded"
          description: They stay on the disk. Check the object store, and for a hanging transaction.
          runbook_url: docs/runbook.md#uploadsstalled-uploadsbehind

      - alert: SordiniUploadsBehind
        # The minimum, because each segment that closes adds to the backlog for a while.
        expr: |
          min_over_time(kafka_server_brokertopicmetrics_remotecopylagbytes{topic=""}[15m])
          > 0.1 * sordini_disk_size_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A tenth of the disk of {{ $labels.instance }} awaits upload"
          description: Check the bandwidth to the object store, add partitions or limit producers.
          runbook_url: docs/runbook.md#uploadsstalled-uploadsbehind

      - alert: SordiniRecoveryPointOld
        # Only the controller reports it, and the controller can change.
        expr: |
          max by (job) (sordini_remote_recovery_point_age_seconds)
          > 3 * max by (job) (sordini_remote_recovery_point_interval_seconds)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A restore from the bucket would lose {{ $value | humanizeDuration }}"
          description: The controller's log says why it cannot take a recovery point.
          runbook_url: docs/runbook.md#recoverypointold-recoverypointincomplete

      - alert: SordiniStoreCorruption
        expr: increase(sordini_remote_corrupt_reads_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has read corrupt bytes from the object store"
          description: No client got them. The log names the object; restore it if this repeats.
          runbook_url: docs/runbook.md#chunkslost-storecorruption

  - name: sordini-mirrors
    # Only the controller has these metrics, so the rules drop its instance.
    rules:
      - alert: SordiniMirrorFailed
        expr: max by (job, mirror) (sordini_mirror_failed_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The mirror {{ $labels.mirror }} copies {{ $value }} partitions no more"
          description: "`sordini mirror describe` gives the cause and the remedy of each."
          runbook_url: docs/runbook.md#mirrorfailed-mirrorlagging

      - alert: SordiniMirrorLagging
        expr: |
          max by (job, mirror) (
            sordini_mirror_source_up == 0
            or sordini_mirror_lag_seconds > 60
            or sordini_mirror_unreported_topics > 0
            or sordini_mirror_group_offsets_age_seconds > 60 and sordini_mirror_source_up
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.mirror }} lags, or cannot use its source"
          description: "`sordini mirror describe` shows the lag and what delays the copy."
          runbook_url: docs/runbook.md#mirrorfailed-mirrorlagging

      - alert: SordiniMirrorTopicsMissing
        expr: max by (job, mirror) (sordini_mirror_missing_topics) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.mirror }} does not copy {{ $value }} topics"
          description: "`sordini mirror describe` names them, with the cause and the remedy."
          runbook_url: docs/runbook.md#mirrortopicsmissing-mirrorgroupsmissing

      - alert: SordiniMirrorGroupsMissing
        expr: max by (job, mirror) (sordini_mirror_missing_groups) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.mirror }} does not copy {{ $value }} groups"
          description: "`sordini mirror describe` names them, with the cause and the remedy."
          runbook_url: docs/runbook.md#mirrortopicsmissing-mirrorgroupsmissing

      - alert: SordiniMirrorStrays
        expr: max by (job, mirror) (sordini_mirror_stray_offsets) > 0
        labels: {severity: critical}
        annotations:
          summary: "The source of {{ $labels.mirror }} has taken records after the cut-over"
          description: They are not in this cluster. Move their producer, and send them again.
          runbook_url: docs/runbook.md#mirrorstrays-mirrorfenceleft

      - alert: SordiniMirrorFenceLeft
        expr: max by (job, mirror) (sordini_mirror_left_fences) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The source of {{ $labels.mirror }} may still be fenced after an undone cut-over"
          description: Neither cluster takes writes. `sordini mirror describe` says how to lift it.
          runbook_url: docs/runbook.md#mirrorstrays-mirrorfenceleft

  - name: sordini-clients
    rules:
      - alert: SordiniRequestErrors
        # Errors that the cluster causes; clients cause many others in normal operation.
        expr: |
          sum by (job, request, error) (rate(kafka_network_requestmetrics_errors_total{
            error=~"KAFKA_STORAGE_ERROR|NOT_ENOUGH_REPLICAS.*|REQUEST_TIMED_OUT|UNKNOWN_SERVER.*"
          }[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.request }} keeps failing with {{ $labels.error }}"
          description: Run `sordini cluster check`, and read the logs of the nodes.
          runbook_url: docs/runbook.md#requesterrors

      - alert: SordiniConsumerStalled
        # A group without members may be retired, and a lag of 1 may be a transaction marker.
        expr: |
          max by (job, consumergroup, topic) (
            kafka_consumergroup_lag and changes(kafka_consumergroup_current_offset[5m]) == 0
          ) > 1
          and on (job, consumergroup) kafka_consumergroup_members > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumergroup }} lags on {{ $labels.topic }} and does not advance"
          description: "`sordini group describe` shows the partitions and their members."
          runbook_url: docs/runbook.md#consumerstalled

      - alert: SordiniDeadLettersBlocked
        # With a busy queue the gauge may be above 0 too, but it changes.
        expr: |
          max by (job, consumergroup, topic) (
            sordini_share_pending_dead_letters > 0
            and changes(sordini_share_pending_dead_letters[2m]) == 0
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The dead letter queue of {{ $labels.consumergroup }} takes no records"
          description: The log of the source partition's leader names the cause.
          runbook_url: docs/runbook.md#deadlettersblocked-recordsexhausted

      - alert: SordiniRecordsExhausted
        expr: sum by (job) (increase(sordini_share_records_total{event="exhausted"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Records of share groups in {{ $labels.job }} ran out of delivery attempts"
          description: Check the consumers. Only a dead letter queue keeps track of these records.
          runbook_url: docs/runbook.md#deadlettersblocked-recordsexhausted

      - alert: SordiniCertificateExpiring
        expr: sordini_certificate_days_left < 14
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.listener }} certificate of {{ $labels.instance }} expires soon"
          description: Replace the keystore file. The node reloads it without a restart.
          runbook_url: docs/runbook.md#certificateexpiring
