# Alert rules for gatewayd: name this file under `rule_files` in Prometheus.
groups:
  - name: apus-gateway
    rules:
      - alert: ApusGatewayDown
        expr: (up and on (job, instance) last_over_time(apus_gateway_streams[1d])) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer. Check its process and its log."

      - alert: ApusGatewayWithoutCluster
        expr: apus_gateway_cluster_reachable == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches no broker. Its log says why."

      - alert: ApusRegistryStale
        expr: apus_registry_up_to_date == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read the topic of its schemas. Read its log before you restart it: it may be the last to know some ids."

      - alert: ApusRegistryIdConflict
        expr: increase(apus_registry_skipped_records_total{reason="id_conflict"}[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has read two schemas with one id. Stop any other registry that writes to its topic."

      - alert: ApusSQLDown
        expr: apus_sql_up == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot start SQL, cannot read its catalog, or has lost queries from it. Its log says why."

      - alert: ApusSQLQueryFailed
        # A query that keeps failing is not in that state during its retries.
        expr: max_over_time(apus_sql_queries{state="failed"}[2m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a persistent query that keeps failing, so its results fall behind. Its log says which one and why."

      - alert: ApusSQLQueryWaiting
        # It waits for a registry, for an input, or for instances of another deployment. A retry may interrupt that.
        expr: max_over_time(apus_sql_queries{state="waiting"}[2m]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a persistent query that cannot go on, so its results fall behind. SHOW QUERIES says which one, and what it waits for."

      - alert: ApusConnectDown
        expr: apus_connect_up == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot start its connectors or cannot read their catalog, or that has lost connectors. Its log says why."

      - alert: ApusConnectorFailed
        expr: apus_connect_connectors{state="failed"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a connector that has failed, and waits for you. GET /connectors?expand=status says which one and why."

      - alert: ApusConnectorRetrying
        # A connector is not in that state for a moment after an attempt has reached the outside.
        expr: max_over_time(apus_connect_connectors{state="retrying"}[2m]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a connector that keeps trying, so its records fall behind. GET /connectors?expand=status says which one and why."

      - alert: ApusConnectorSetsRecordsAside
        expr: increase(apus_connect_set_aside_records_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a connector that sets bad records aside. The warnings in its status say why, and where they went."

      - alert: ApusConnectorRetainsLog
        expr: apus_connect_retained_bytes > 10 * 1024 * 1024 * 1024
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A database keeps more than 10 GiB of its log for a connector of {{ $labels.instance }}. Get that connector going before the database's disk is full."

      - alert: ApusConnectorSecretsUnencrypted
        expr: apus_connect_unencrypted > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no key, so connectors' secrets lie in their topic in the clear. Give all gateways the same connect.encryption.key."

      - alert: ApusGatewayErrors
        expr: sum by (job, instance) (rate(apus_gateway_responses_total{status=~"5.."}[5m])) / sum by (job, instance) (rate(apus_gateway_responses_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails more than 5% of its requests. Check the cluster and the limits of the gateway."

      - alert: ApusGatewayCertificateExpires
        expr: apus_gateway_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a certificate that expires within a week. Replace its key store."
