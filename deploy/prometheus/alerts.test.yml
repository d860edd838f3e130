# Run with `promtool test rules alerts.test.yml`. The clock starts at 0.
rule_files: [alerts.yml]
tests:
  - name: healthy, with a stale follower
    interval: 1m
    input_series:
      - {series: 'shoal_leader_has_quorum{instance="m1"}', values: 1x90}
      - {series: 'up{job="shoal"}', values: 1x90}
      - {series: 'swarm_manager_nodes{instance="m1",state="down"}', values: 0x90}
      - {series: 'shoal_disk_size_bytes', values: 100x90}
      - {series: 'shoal_disk_available_bytes', values: 11x90}
      - {series: 'shoal_certificate_valid{host="a.test"}', values: 1x90}
      - {series: 'shoal_certificate_expiry_timestamp_seconds{host="a.test"}', values: 691200x90}
      - {series: 'shoal_node_certificate_expiry_timestamp_seconds', values: 691200x90}
      - {series: 'shoal_root_ca_expiry_timestamp_seconds', values: 7862400x90}
      - {series: 'shoal_service_healthy{service="web"}', values: 1x90}
      - {series: 'shoal_volume_replication_healthy{volume="db"}', values: 1x90}
      - {series: 'shoal_job_failed{service="mail"}', values: 0x90}
      - {series: 'shoal_edge_requests_total{host="a.test",code="2xx"}', values: 0+95x90}
      - {series: 'shoal_edge_requests_total{host="a.test",code="5xx"}', values: 0+4x90}
      - {series: 'shoal_volume_backup_failed{instance="m2",volume="db"}', values: 1x90}
      - {series: 'shoal_volume_backup_late{instance="m2",volume="db"}', values: 1x90}
      - {series: 'shoal_leader_has_quorum{instance="m2"}', values: 0x90}
      - {series: 'swarm_manager_nodes{instance="m2",state="down"}', values: 1x90}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples: []

  - name: past every threshold, with a quorum
    interval: 1m
    input_series:
      - {series: 'shoal_leader_has_quorum{instance="m1"}', values: 1x90}
      - {series: 'up{job="shoal"}', values: 0x90}
      - {series: 'swarm_manager_nodes{instance="m1",state="down"}', values: 1x90}
      - {series: 'shoal_disk_size_bytes', values: 100x90}
      - {series: 'shoal_disk_available_bytes', values: 9x90}
      - {series: 'shoal_certificate_valid{host="a.test"}', values: 0x90}
      - {series: 'shoal_certificate_expiry_timestamp_seconds{host="a.test"}', values: 518400x90}
      - {series: 'shoal_node_certificate_expiry_timestamp_seconds', values: 518400x90}
      - {series: 'shoal_root_ca_expiry_timestamp_seconds', values: 7689600x90}
      - {series: 'shoal_service_healthy{service="web"}', values: 0x90}
      - {series: 'shoal_volume_replication_healthy{volume="db"}', values: 0x90}
      - {series: 'shoal_job_failed{service="mail"}', values: 1x90}
      - {series: 'shoal_edge_requests_total{host="a.test",code="2xx"}', values: 0+95x90}
      - {series: 'shoal_edge_requests_total{host="a.test",code="5xx"}', values: 0+6x90}
      - {series: 'shoal_volume_backup_failed{instance="m1",volume="db"}', values: 1x90}
      - {series: 'shoal_volume_backup_late{instance="m1",volume="db"}', values: 1x90}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="ShoalDaemonDown"}', value: 1}
          - {labels: '{alertname="ShoalNodeDown"}', value: 1}
          - {labels: '{alertname="ShoalDiskLow"}', value: 1}
          - {labels: '{alertname="ShoalRouteCertificateInvalid"}', value: 1}
          - {labels: '{alertname="ShoalRouteCertificateExpiring"}', value: 1}
          - {labels: '{alertname="ShoalNodeCertificateExpiring"}', value: 1}
          - {labels: '{alertname="ShoalRootCaExpiring"}', value: 1}
          - {labels: '{alertname="ShoalServiceUnhealthy"}', value: 1}
          - {labels: '{alertname="ShoalJobFailed"}', value: 1}
          - {labels: '{alertname="ShoalRouteErrors"}', value: 1}
          - {labels: '{alertname="ShoalReplicationUnhealthy"}', value: 1}
          - {labels: '{alertname="ShoalBackupFailed"}', value: 1}
          - {labels: '{alertname="ShoalBackupLate"}', value: 1}

  - name: a leader without a quorum
    interval: 1m
    input_series:
      - {series: 'shoal_leader_has_quorum{instance="m1"}', values: 0x90}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="ShoalQuorumLost"}', value: 1}

  - name: all managers are gone
    interval: 1m
    input_series:
      - {series: 'up{job="shoal"}', values: 0x90}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="ShoalQuorumLost"}', value: 1}
          - {labels: '{alertname="ShoalDaemonDown"}', value: 1}
