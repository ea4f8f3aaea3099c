# Aim: a condition that two servers report is one alert, a passing one is none, and silence is one.
rule_files: [alerts.yml]
tests:
- interval: 1m
  input_series:
  - {series: 'system_health_status{system="s",instance="a"}', values: 2x10 stale}
  - {series: 'system_health_condition_age_seconds{system="s",instance="a",kind="unclean",severity="error",subject="c"}', values: 0+60x10}
  - {series: 'system_health_condition_age_seconds{system="s",instance="b",kind="unclean",severity="error",subject="c"}', values: 0+60x10}
  - {series: 'system_health_condition_age_seconds{system="s",kind="rank_down",severity="warning",subject="rank 1"}', values: 0 60 stale}
  - {series: 'system_health_condition_age_seconds{system="s",kind="rank_down",severity="warning",subject="rank 2"}', values: 0+60x10}
  - {series: 'system_health_condition_age_seconds{system="s",kind="rebuild",severity="notice",subject="p"}', values: 86400+60x10}
  promql_expr_test:
  - expr: count by (alertname) (ALERTS{alertstate="firing"})
    eval_time: 6m
    exp_samples:
    - {labels: '{alertname="DaosHealthError"}', value: 1}
    - {labels: '{alertname="DaosHealthWarning"}', value: 1}
    - {labels: '{alertname="DaosOperationSlow"}', value: 1}
  - expr: count by (alertname, system) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples:
    - {labels: '{alertname="DaosHealthMissing",system="s"}', value: 1}
