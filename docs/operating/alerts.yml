# Alert rules for Prometheus: name this file under `rule_files`. They expect one job for each cluster,
# with all its brokers and controllers. Fit the limits of the lags to your traffic.
groups:
  - name: apus
    rules:
      - alert: ApusNodeDown
        expr: (up and on (job, instance) last_over_time(apus_build_info[1d])) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer. Check its process and its log."

      - alert: ApusNoActiveController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No leader can be elected, and no topic changed. Bring back a majority of the controllers."

      - alert: ApusVoterMissing
        expr: >-
          max by (job) (kafka_server_raftmetrics_number_of_voters)
          - sum by (job) (kafka_server_raftmetrics_current_state{current_state=~"leader|follower"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A controller is down, or has lost its vote with its disk. Run apus cluster."

      - alert: ApusCertificateExpires
        expr: apus_certificate_expiry_timestamp_seconds - time() < 604800
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.listener }} on {{ $labels.instance }} expires within a week. Replace its key store."

      - alert: ApusOfflinePartitions
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions cannot be read or written. Bring back the brokers that hold them."

      - alert: ApusUnderMinISR
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses acks=all on some partitions. Bring back their followers."

      - alert: ApusUnderReplicated
        expr: kafka_server_replicamanager_underreplicatedpartitions > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Followers of {{ $labels.instance }} are out of sync. Look for a broker that is down or slow."

      - alert: ApusUncleanElection
        expr: increase(kafka_controller_controllerstats_uncleanleaderelections_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A replica that was out of sync became leader. Check whether records are lost."

      - alert: ApusLogDirectoryOffline
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost a log directory. Check the disk, then restart the broker."

      - alert: ApusDamagedRecords
        expr: increase(apus_log_damaged_places_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found damage in a log. Check the disk, and run apus log verify."

      - alert: ApusDiskFillsUp
        expr: predict_linear(apus_log_directory_free_bytes[1h], 4 * 3600) < 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A disk of {{ $labels.instance }} will be full in four hours. Lower the retention, or add space."

      - alert: ApusArchiveObjectsLost
        expr: apus_archive_lost_objects > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found missing or damaged objects in the bucket. Run apus archive verify."

      - alert: ApusArchiveHalted
        expr: max by (job) (apus_archive_halted) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The archive is halted, or its restore is unfinished. apus archive status says what to do."

      - alert: ApusArchiveReadsFail
        expr: apus_archive_reads_failing > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read archived records. apus archive status says why."

      - alert: ApusArchiveCatalogsFail
        expr: max by (job) (apus_archive_catalog_failing) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "No catalog is written, or garbage is not deleted. apus archive status says why."

      - alert: ApusArchiveCatalogStale
        expr: max by (job) (apus_archive_catalog_lag_seconds) > 1800
        labels: {severity: critical}
        annotations:
          summary: "A restore would lose all that was written in the last {{ $value }} s. See apus archive status."

      - alert: ApusArchiveProblem
        expr: apus_archive_problem > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a problem with the bucket. apus archive status says which."

      - alert: ApusArchiveBehind
        expr: max by (job, topic) (apus_archive_lag_seconds) > 3600
        labels: {severity: warning}
        annotations:
          summary: "Records of {{ $labels.topic }} have waited an hour for their upload. See apus archive status."

      - alert: ApusStandbyBehind
        expr: max by (job) (apus_standby_lag_seconds) > 60
        labels: {severity: critical}
        annotations:
          summary: "A failover would lose all that was written in the last {{ $value }} s. See apus standby status."

      - alert: ApusStandbyProblem
        expr: max by (job) (apus_standby_problems) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A part of the source is not being copied. apus standby status says which."

      - alert: ApusEventLoopsBusy
        expr: avg_over_time(kafka_network_socketserver_networkprocessoravgidle_percent[5m]) < 0.2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is busy more than 80 % of the time. Move partitions, or set quotas."

      - alert: ApusFileDescriptorsRunOut
        expr: (process_open_fds / process_max_fds and on (job, instance) apus_build_info) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses over 90 % of its file descriptors. Raise LimitNOFILE."

      - alert: ApusConsumerLag
        expr: >-
          sum by (job, consumergroup, topic) (
            max by (job, topic, partition) (kafka_topic_partition_current_offset)
            - on (job, topic, partition) group_right
            max by (job, consumergroup, topic, partition) (kafka_consumergroup_current_offset)
          ) > 100000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumergroup }} is far behind on {{ $labels.topic }}. See apus group describe."

      - alert: ApusShareGroupLag
        expr: >-
          sum by (job, sharegroup, topic) (
            max by (job, topic, partition) (kafka_topic_partition_current_offset)
            - on (job, topic, partition) group_right
            max by (job, sharegroup, topic, partition) (kafka_sharegroup_start_offset + kafka_sharegroup_finished_records)
          ) > 100000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Many jobs of {{ $labels.topic }} wait for {{ $labels.sharegroup }}. See apus group describe."

      - alert: ApusShareGroupStalled
        expr: kafka_server_share_stalled_partitions > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A share group cannot write its dead letters or its state, or keeps too many jobs, on {{ $labels.instance }}. apus cluster says which, and why."

      - alert: ApusShareGroupKeepsRecords
        expr: sum by (job, sharegroup, topic) (kafka_sharegroup_kept_records) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Jobs of {{ $labels.topic }} have failed in {{ $labels.sharegroup }}. Send them again or discard them with apus group resend."

      - alert: ApusShareGroupDropsRecords
        expr: sum by (job, sharegroup, reason) (increase(kafka_server_share_dropped_records_total{reason!="rejected"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.sharegroup }} has dropped jobs ({{ $labels.reason }}). Give it a dead-letter topic, or more retention."

      - alert: ApusTransactionHangs
        expr: kafka_server_replicamanager_partitionswithlatetransactionscount > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A transaction holds up consumers on {{ $labels.instance }}. See apus transaction list --hanging."
