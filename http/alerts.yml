# Alerts for Prometheus: name this file under rule_files. federated_health has a sample for each check of
# federated.health(), whose row says what is wrong and which command helps.
groups:
  - name: federated
    rules:
      - alert: FederatedCheckFails
        expr: federated_health == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "federated: {{ $labels.check }}"
          description: "Run SELECT * FROM federated.health() WHERE NOT ok; on {{ $labels.instance }}."
      - alert: FederatedUnreachable
        expr: up{job="federated"} == 0 or federated_worker_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "federated: {{ $labels.instance }} is unreachable, or no background worker runs its sessions"
      - alert: FederatedDiskFull
        expr: federated_disk_free_bytes < 0.05 * federated_disk_size_bytes
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "federated: less than 5% of disk space is free for {{ $labels.place }}"
      - alert: FederatedSessionStopped
        expr: federated_health{check=~"waiting sessions|failed sessions"} == 0
        labels: {severity: critical}
        annotations:
          summary: "federated: a session has failed or is waiting for an administrator"
      - alert: FederatedStepsLate
        expr: federated_oldest_due_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: "federated: session steps are more than five minutes overdue"
      - alert: FederatedIslandSilent
        expr: federated_silent_island_seconds > 900
        labels: {severity: warning}
        annotations:
          summary: "federated: Island {{ $labels.island }} is unresponsive"
