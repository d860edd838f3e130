# Prometheus alert rules for one cluster, scraped as the job "shoal". See docs/reference/monitoring.md.
groups:
  - name: shoal
    rules:
      - alert: ShoalQuorumLost
        expr: absent(shoal_leader_has_quorum == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No leader reports a quorum. Restart the managers that are down.

      - alert: ShoalDaemonDown
        expr: up{job="shoal"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The daemon at {{ $labels.instance }} does not respond. See 'journalctl -u shoal' there.

      - alert: ShoalNodeDown
        expr: max(swarm_manager_nodes{state="down"} and on (instance) shoal_leader_has_quorum == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node is down. See 'shoal status'.

      - alert: ShoalDiskLow
        expr: shoal_disk_available_bytes / shoal_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} is over 90% full. See 'shoal system df' there.

      - alert: ShoalRouteCertificateInvalid
        expr: max by (host) (shoal_certificate_valid) == 0
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: Host {{ $labels.host }} has no valid certificate. See 'shoal cert ls'.

      - alert: ShoalRouteCertificateExpiring
        expr: max by (host) (shoal_certificate_expiry_timestamp_seconds) - time() < 7 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.host }} expires within 7 days. See 'shoal cert ls'.

      - alert: ShoalNodeCertificateExpiring
        expr: shoal_node_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.instance }} expires within 7 days. See 'journalctl -u shoal' there.

      - alert: ShoalRootCaExpiring
        expr: max(shoal_root_ca_expiry_timestamp_seconds) - time() < 90 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The root CA expires within 90 days. Run 'shoal swarm ca --rotate'.

      - alert: ShoalServiceUnhealthy
        expr: min by (stack, service) (shoal_service_healthy) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Service {{ $labels.service }} is unhealthy. See 'shoal status'.

      - alert: ShoalJobFailed
        expr: max by (stack, service) (shoal_job_failed) == 1
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.service }} failed. See 'shoal service logs {{ $labels.service }}'.

      - alert: ShoalRouteErrors
        expr: >
          (sum by (host) (increase(shoal_edge_requests_total{host!="",code="5xx"}[5m])) >= 3)
          / sum by (host) (increase(shoal_edge_requests_total[5m])) > 0.05
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Host {{ $labels.host }} responds with 5xx. See 'shoal route logs --status 5xx {{ $labels.host }}'.

      - alert: ShoalReplicationUnhealthy
        expr: min by (volume) (shoal_volume_replication_healthy) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Volume {{ $labels.volume }} may not survive the loss of its node. See 'shoal status'.

      - alert: ShoalBackupFailed
        expr: max by (volume, node) (shoal_volume_backup_failed and on (instance) shoal_leader_has_quorum == 1) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The backup of volume {{ $labels.volume }} failed. See 'shoal status'.

      - alert: ShoalBackupLate
        expr: max by (volume, node) (shoal_volume_backup_late and on (instance) shoal_leader_has_quorum == 1) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The backup of volume {{ $labels.volume }} is late. See 'shoal status'.
