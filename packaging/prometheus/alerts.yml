# Prometheus alert rules for DAOS; docs/health.md describes the conditions. Several servers report each one, hence `max by`.
groups:
- name: daos
  rules:
  - alert: DaosHealthError
    expr: max by (system, kind, subject) (system_health_condition_age_seconds{severity="error"})
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.subject }}: {{ $labels.kind }}. `dmg system health` has the remedy."
  - alert: DaosHealthWarning
    expr: max by (system, kind, subject) (system_health_condition_age_seconds{severity="warning"})
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.subject }}: {{ $labels.kind }}. `dmg system health` has the remedy."
  - alert: DaosOperationSlow
    expr: max by (system, kind, subject) (system_health_condition_age_seconds{kind=~"rebuild|pool_state"}) > 86400
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.subject }}: {{ $labels.kind }} has lasted for more than a day."
  - alert: DaosHealthMissing
    # The first part notices one system among several.
    expr: >-
      (max by (system) (max_over_time(system_health_status[1d])) unless max by (system) (system_health_status))
      or absent_over_time(system_health_status[1d])
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: No replica of the management service reports the system's health.
