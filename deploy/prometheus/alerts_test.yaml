# promtool test rules deploy/prometheus/alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: one long delay causes lag but no alert (F-49)
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_ready{job="ds",instance="a"}', values: '1x60'}
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x60'}
      - {series: 'delay_scheduler_oldest_overdue_seconds{job="ds",instance="a",topic="orders-delay",partition="0"}', values: '0x60'}
      - {series: 'delay_scheduler_completed_above_watermark{job="ds",instance="a",topic="orders-delay",partition="0"}', values: '0+1000x60'}
      - {series: 'delay_scheduler_pending_records{job="ds",instance="a",topic="orders-delay",partition="0"}', values: '1x60'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="lane"}', values: '0x60'}
      - {series: 'delay_scheduler_dead_letters_total{job="ds",instance="a",reason="MALFORMED_HEADER"}', values: '3x60'}
    promql_expr_test:
      - expr: 'count(ALERTS) or vector(0)'
        eval_time: 50m
        exp_samples: [{labels: '{}', value: 0}]

  - name: a standalone DLQ service is scraped, and no scheduler
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_ready{job="dlq",instance="b"}', values: '1x60'}
    alert_rule_test:
      - alertname: DelaySchedulerAbsent
        eval_time: 4m
        exp_alerts: []
      - alertname: DelaySchedulerAbsent
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No scheduler is being scraped
              description: No scheduler has reported for 5 minutes. If none is running, pending records wait in Kafka until their retention expires.
              runbook_url: docs/alerts.md#delayschedulerabsent

  - name: not ready, and back
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_ready{job="ds",instance="a"}', values: '1x5 0x9 1x5'}
    alert_rule_test:
      - alertname: DelaySchedulerNotReady
        eval_time: 8m
        exp_alerts: []
      - alertname: DelaySchedulerNotReady
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds, instance: a}
            exp_annotations:
              summary: a is not ready
              description: It cannot reach a broker or has not joined its group. See /readyz.
              runbook_url: docs/alerts.md#delayschedulernotready
      - alertname: DelaySchedulerNotReady
        eval_time: 17m
        exp_alerts: []

  - name: overdue
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_oldest_overdue_seconds{job="ds",instance="a",topic="orders-delay",partition="3"}', values: '0x3 0+60x10'}
    alert_rule_test:
      - alertname: DelaySchedulerOverdue
        eval_time: 6m
        exp_alerts: []
      - alertname: DelaySchedulerOverdue
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds, topic: orders-delay, partition: "3"}
            exp_annotations:
              summary: orders-delay/3 has a record 5m 0s overdue
              description: Due records are not being sent. Run scheduler status for the cause.
              runbook_url: docs/alerts.md#delayscheduleroverdue

  # Every alert on a metric that loses its partition label. Two processes share each topic.
  - name: per-topic metrics
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x400'}
      - {series: 'delay_scheduler_oldest_overdue_seconds{job="ds",instance="a",topic="orders-delay"}', values: '0x3 0+60x400'}
      - {series: 'delay_scheduler_oldest_overdue_seconds{job="ds",instance="b",topic="orders-delay"}', values: '0x400'}
      - {series: 'delay_scheduler_limited_records{job="ds",instance="a",topic="orders-delay"}', values: '9x400'}
      - {series: 'delay_scheduler_limited_records{job="ds",instance="b",topic="orders-delay"}', values: '0x400'}
      - {series: 'delay_scheduler_retention_at_risk_records{job="ds",instance="a",topic="orders-delay"}', values: '2x400'}
      - {series: 'delay_scheduler_retention_at_risk_records{job="ds",instance="b",topic="orders-delay"}', values: '3x400'}
      - {series: 'delay_scheduler_oldest_retry_seconds{job="ds",instance="a",topic="orders-retry"}', values: '14000+60x400'}
      - {series: 'delay_scheduler_oldest_retry_seconds{job="ds",instance="b",topic="orders-retry"}', values: '60x400'}
    alert_rule_test:
      - alertname: DelaySchedulerOverdue
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds, topic: orders-delay}
            exp_annotations:
              summary: orders-delay has a record 5m 0s overdue
              description: Due records are not being sent. Run scheduler status for the cause.
              runbook_url: docs/alerts.md#delayscheduleroverdue
      - alertname: DelaySchedulerRetentionRisk
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds, topic: orders-delay}
            exp_annotations:
              summary: Kafka may delete 5 pending records of orders-delay before they are due
              description: Their delay is longer than retention.ms of the topic. Raise it now, or see in scheduler check why they are not carried.
              runbook_url: docs/alerts.md#delayschedulerretentionrisk
    promql_expr_test:
      - expr: 'count by (alertname, topic) (ALERTS{alertstate="firing"})'
        eval_time: 370m
        exp_samples:
          - {labels: '{alertname="DelaySchedulerOverdue", topic="orders-delay"}', value: 1}
          - {labels: '{alertname="DelaySchedulerLimitedTooLong", topic="orders-delay"}', value: 1}
          - {labels: '{alertname="DelaySchedulerRetentionRisk", topic="orders-delay"}', value: 1}
          - {labels: '{alertname="DelaySchedulerRetryTooOld", topic="orders-retry"}', value: 1}

  - name: partition 0 is named in the summary
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_oldest_overdue_seconds{job="ds",instance="a",topic="orders-delay",partition="0"}', values: '300x10'}
    alert_rule_test:
      - alertname: DelaySchedulerOverdue
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds, topic: orders-delay, partition: "0"}
            exp_annotations:
              summary: orders-delay/0 has a record 5m 0s overdue
              description: Due records are not being sent. Run scheduler status for the cause.
              runbook_url: docs/alerts.md#delayscheduleroverdue

  - name: reasons are divided between two alerts
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="lease"}', values: '1x30'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="quota"}', values: '2x30'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="budget"}', values: '0x30'}
    alert_rule_test:
      - alertname: DelaySchedulerHeld
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds, instance: a, reason: lease}
            exp_annotations:
              summary: a has records that are blocked or at risk (lease)
              description: This probably needs an operator. /readyz names the affected part.
              runbook_url: docs/alerts.md#delayschedulerheld
      - alertname: DelaySchedulerDegraded
        eval_time: 9m
        exp_alerts: []
      - alertname: DelaySchedulerDegraded
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: ds, instance: a, reason: quota}
            exp_annotations:
              summary: a is degraded (quota)
              description: Part of the process is failing, and the rest still works. /readyz names the affected part.
              runbook_url: docs/alerts.md#delayschedulerdegraded

  - name: dead letters, by reason, and quiet again
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x45'}
      - {series: 'delay_scheduler_dead_letters_total{job="ds",instance="a",reason="LOOP"}', values: '0x5 15x40'}
      - {series: 'delay_scheduler_dead_letters_total{job="ds",instance="a",reason="UNKNOWN_TOPIC"}', values: '7x45'}
    promql_expr_test:
      - expr: 'count by (alertname, reason) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{labels: '{alertname="DelaySchedulerDeadLetters", reason="LOOP"}', value: 1}]
      - expr: 'count(ALERTS{alertname="DelaySchedulerDeadLetters"}) or vector(0)'
        eval_time: 40m
        exp_samples: [{labels: '{}', value: 0}]

  - name: most cancels miss in one source, some in another, and a few in a quiet one
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_unmatched_cancels_total{job="ds",instance="a",topic="orders-delay"}', values: '0+30x60'}
      - {series: 'delay_scheduler_cancelled_records_total{job="ds",instance="b",topic="orders-delay",by="name"}', values: '0+10x60'}
      - {series: 'delay_scheduler_cancelled_records_total{job="ds",instance="b",topic="orders-delay",by="replacement"}', values: '0+500x60'}
      - {series: 'delay_scheduler_unmatched_cancels_total{job="ds",instance="a",topic="mails-delay"}', values: '0+10x60'}
      - {series: 'delay_scheduler_cancelled_records_total{job="ds",instance="a",topic="mails-delay",by="name"}', values: '0+90x60'}
      - {series: 'delay_scheduler_unmatched_cancels_total{job="ds",instance="a",topic="quiet-delay"}', values: '0+0.5x60'}
      - {series: 'delay_scheduler_cancelled_records_total{job="ds",instance="a",topic="quiet-delay",by="name"}', values: '0x60'}
      - {series: 'delay_scheduler_cancelled_records_total{job="ds",instance="a",topic="orders-delay",by="position"}', values: '0x60'}
      - {series: 'delay_scheduler_cancelled_records_total{job="ds",instance="a",topic="mails-delay",by="position"}', values: '0x60'}
      - {series: 'delay_scheduler_cancelled_records_total{job="ds",instance="a",topic="quiet-delay",by="position"}', values: '0x60'}
      - {series: 'delay_scheduler_unmatched_cancels_total{job="ds",instance="a",topic="repaired-delay"}', values: '0+30x60'}
      - {series: 'delay_scheduler_cancelled_records_total{job="ds",instance="b",topic="repaired-delay",by="name"}', values: '0+10x60'}
      - {series: 'delay_scheduler_cancelled_records_total{job="ds",instance="b",topic="repaired-delay",by="position"}', values: '0+29x60'}
    alert_rule_test:
      - alertname: DelaySchedulerCancelsUnmatched
        eval_time: 25m
        exp_alerts: []
      - alertname: DelaySchedulerCancelsUnmatched
        eval_time: 55m
        exp_alerts:
          - exp_labels: {severity: warning, job: ds, topic: orders-delay}
            exp_annotations:
              summary: 75% of the cancels in orders-delay find no pending record
              description: The records that they were meant for may be delivered. Check that both use the same key and partitioner.
              runbook_url: docs/alerts.md#delayschedulercancelsunmatched

  - name: a forgotten pause alerts although the process restarts, and a limited burst does not
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_limited_records{job="ds",instance="a",topic="orders-delay",partition="0"}', values: '9x180 0x1 9x220'}
      - {series: 'delay_scheduler_limited_records{job="ds",instance="a",topic="mails-delay",partition="0"}', values: '1000-5x200 0x200'}
    promql_expr_test:
      - expr: 'count(ALERTS{alertname="DelaySchedulerLimitedTooLong",alertstate="firing"}) or vector(0)'
        eval_time: 5h
        exp_samples: [{labels: '{}', value: 0}]
      - expr: 'count by (topic) (ALERTS{alertname="DelaySchedulerLimitedTooLong"} and ALERTS{alertstate="firing"})'
        eval_time: 370m
        exp_samples: [{labels: '{topic="orders-delay"}', value: 1}]

  - name: the provider fails and recovers
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x60'}
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="a",business="orders",stage="business",topic="orders"}', values: '1000+100x60'}
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="a",business="orders",stage="redelivery",topic="orders-billing-redelivery"}', values: '0+1x10 10+100x10 1010+1x40'}
      # Two processes, each with its own partitions.
      - {series: 'delay_scheduler_retries_total{job="ds",instance="a",business="orders",topic="orders-retry",attempt="1"}', values: '0+1x10 10+60x10 610+1x40'}
      - {series: 'delay_scheduler_retries_total{job="ds",instance="b",business="orders",topic="orders-retry",attempt="2"}', values: '0+1x10 10+60x10 610+1x40'}
      # One in ten fails.
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="a",business="mails",stage="business",topic="mails"}', values: '1000+110x60'}
      - {series: 'delay_scheduler_retries_total{job="ds",instance="a",business="mails",topic="mails-retry",attempt="1"}', values: '0+10x60'}
      - {series: 'delay_scheduler_retries_total{job="ds",instance="a",business="mails",topic="mails-retry",attempt="2"}', values: '0+1x60'}
    alert_rule_test:
      - alertname: DelaySchedulerProviderFailing
        eval_time: 11m
        exp_alerts: []
      - alertname: DelaySchedulerProviderFailing
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds, business: orders}
            exp_annotations:
              summary: Consumers of orders fail on 60% of records
              description: A service that they call is probably down. Records that exhaust their retries will be dead-lettered.
              runbook_url: docs/alerts.md#delayschedulerproviderfailing
      - alertname: DelaySchedulerProviderFailing
        eval_time: 30m
        exp_alerts: []

  # A restart reads the backlog of failures at once. A single failure is not an outage.
  - name: neither a restart nor a quiet topic looks like a failing provider
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x60'}
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="a",business="orders",stage="business",topic="orders"}', values: '1000+100x60'}
      - {series: 'delay_scheduler_retries_total{job="ds",instance="a",business="orders",topic="orders-retry",attempt="1"}', values: '0x10 5000x50'}
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="a",business="rare",stage="business",topic="rare"}', values: '1+1x60'}
      - {series: 'delay_scheduler_retries_total{job="ds",instance="a",business="rare",topic="rare-retry",attempt="1"}', values: '1+1x60'}
    promql_expr_test:
      - expr: 'count_over_time(ALERTS{alertstate="firing"}[50m]) or vector(0)'
        eval_time: 50m
        exp_samples: [{labels: '{}', value: 0}]

  - name: exhausted retries alert once per source
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x60'}
      - {series: 'delay_scheduler_given_up_records_total{job="ds",instance="a",business="orders",topic="orders-retry",why="exhausted"}', values: '0x5 3x55'}
      - {series: 'delay_scheduler_given_up_records_total{job="ds",instance="a",business="orders",topic="orders-retry",why="permanent"}', values: '0x60'}
      - {series: 'delay_scheduler_dead_letters_total{job="ds",instance="a",reason="MAX_RETRY_EXCEEDED"}', values: '0x5 3x55'}
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="a",business="orders",stage="dlq",topic="orders-dlq"}', values: '7x6 10x54'}
    promql_expr_test:
      - expr: 'count by (alertname, topic) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{labels: '{alertname="DelaySchedulerRetriesExhausted", topic="orders-retry"}', value: 1}]
      - expr: 'count_over_time(ALERTS{alertname="DelaySchedulerDeadLettersGrowing"}[50m]) or vector(0)'
        eval_time: 50m
        exp_samples: [{labels: '{}', value: 0}]

  - name: dead letters that consumers write
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x60'}
      - {series: 'delay_scheduler_given_up_records_total{job="ds",instance="a",business="orders",topic="orders-retry",why="exhausted"}', values: '3x60'}
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="a",business="orders",stage="dlq",topic="orders-dlq"}', values: '7x5 8x55'}
    promql_expr_test:
      - expr: 'count by (alertname, business) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{labels: '{alertname="DelaySchedulerDeadLettersGrowing", business="orders"}', value: 1}]
      - expr: 'count(ALERTS) or vector(0)'
        eval_time: 40m
        exp_samples: [{labels: '{}', value: 0}]

  - name: a retry that is too old
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x60'}
      - {series: 'delay_scheduler_oldest_retry_seconds{job="ds",instance="a",topic="orders-retry",partition="0"}', values: '14000+60x60'}
      - {series: 'delay_scheduler_oldest_retry_seconds{job="ds",instance="a",topic="orders-retry",partition="1"}', values: '60x60'}
    promql_expr_test:
      - expr: 'count by (alertname, topic) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: []
      - expr: 'count by (alertname, topic) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DelaySchedulerRetryTooOld", topic="orders-retry"}', value: 1}]

  - name: deleted pending records count as lost
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x60'}
      - {series: 'delay_scheduler_gone_records_total{job="ds",instance="a"}', values: '0x5 1x60'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples: [{labels: '{alertname="DelaySchedulerOffsetsLost"}', value: 1}]

  - name: each counter that must not move has its alert
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_ready{job="ds",instance="a"}', values: '1x60'}
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x60'}
      - {series: 'delay_scheduler_lost_offsets_total{job="ds",instance="a"}', values: '0x5 1x60'}
      - {series: 'delay_scheduler_truncated_logs_total{job="ds",instance="a"}', values: '0x5 1x60'}
      - {series: 'delay_scheduler_in_doubt_records_total{job="ds",instance="a"}', values: '0x5 4x60'}
      - {series: 'delay_scheduler_commit_errors_total{job="ds",instance="a"}', values: '0x5 0+5x60'}
      - {series: 'delay_scheduler_commit_metadata_refused_total{job="ds",instance="a"}', values: '0x5 1x60'}
      - {series: 'delay_scheduler_rebalances_total{job="ds",instance="a"}', values: '0+1x60'}
      - {series: 'delay_scheduler_future_timestamp_records_total{job="ds",instance="a"}', values: '0+3x60'}
      - {series: 'delay_scheduler_budget_index_bytes{job="ds",instance="a"}', values: '70x60'}
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '100x60'}
      - {series: 'process_start_time_seconds{job="ds",instance="a"}', values: '1 2 3 4 5 6x60'}
      - {series: 'process_start_time_seconds{job="other",instance="b"}', values: '1 2 3 4 5 6x60'}
      - {series: 'delay_scheduler_lateness_seconds_bucket{job="ds",instance="a",le="5"}', values: '0+1x60'}
      - {series: 'delay_scheduler_lateness_seconds_bucket{job="ds",instance="a",le="10"}', values: '0+10x60'}
      - {series: 'delay_scheduler_lateness_seconds_bucket{job="ds",instance="a",le="+Inf"}', values: '0+10x60'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="DelaySchedulerOffsetsLost"}', value: 1}
          - {labels: '{alertname="DelaySchedulerLogTruncated"}', value: 1}
          - {labels: '{alertname="DelaySchedulerInDoubt"}', value: 1}
          - {labels: '{alertname="DelaySchedulerCommitsRefused"}', value: 1}
          - {labels: '{alertname="DelaySchedulerMetadataRefused"}', value: 1}
          - {labels: '{alertname="DelaySchedulerRebalancing"}', value: 1}
          - {labels: '{alertname="DelaySchedulerRestarting"}', value: 1}
          - {labels: '{alertname="DelaySchedulerLate"}', value: 1}
          - {labels: '{alertname="DelaySchedulerBudgetNearlyUsed"}', value: 1}
      - expr: 'count by (alertname) (ALERTS{alertname="DelaySchedulerFutureTimestamps",alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="DelaySchedulerFutureTimestamps"}', value: 1}

  - name: unread and unhandled dead letters
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x60'}
      - {series: 'delay_scheduler_oldest_open_incident_seconds{job="ds",instance="a"}', values: '86000+60x60'}
      - {series: 'delay_scheduler_oldest_open_incident_seconds{job="ds",instance="b"}', values: '86000+60x60'}
      - {series: 'delay_scheduler_incidents_total{job="ds",instance="a",topic="orders-dlq",reason="NON_RETRYABLE",class="A"}', values: '0+60x60'}
      - {series: 'delay_scheduler_incidents_total{job="ds",instance="b",topic="orders-dlq",reason="NON_RETRYABLE",class="B"}', values: '0+60x60'}
      - {series: 'delay_scheduler_incidents_total{job="ds",instance="a",topic="users-dlq",reason="NON_RETRYABLE",class="B"}', values: '0+60x60'}
      - {series: 'delay_scheduler_unread_dead_letters{job="ds",instance="a",topic="orders-dlq"}', values: '6000x60'}
      - {series: 'delay_scheduler_unread_dead_letters{job="ds",instance="b",topic="orders-dlq"}', values: '6000x60'}
      - {series: 'delay_scheduler_incidents_lost_total{job="ds",instance="a"}', values: '0x20 5x60'}
      - {series: 'delay_scheduler_incident_alerts_total{job="ds",instance="a",outcome="sent"}', values: '0+1x60'}
      - {series: 'delay_scheduler_incident_alerts_total{job="ds",instance="a",outcome="failed"}', values: '0x20 1x60'}
    promql_expr_test:
      - expr: 'count by (alertname, topic, outcome) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: []
      - expr: 'count by (alertname, topic, outcome) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="DelaySchedulerIncidentsForgotten"}', value: 1}
          - {labels: '{alertname="DelaySchedulerIncidentsPouring", topic="orders-dlq"}', value: 1}
          - {labels: '{alertname="DelaySchedulerDeadLettersUnread", topic="orders-dlq"}', value: 1}
          - {labels: '{alertname="DelaySchedulerIncidentsLost"}', value: 1}
          - {labels: '{alertname="DelaySchedulerAlertsUndelivered", outcome="failed"}', value: 1}

  - name: a record is due after its retention, until that is raised
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_retention_at_risk_records{job="ds",instance="a",topic="orders-delay",partition="0"}', values: '0x4 2x4 0x4'}
    alert_rule_test:
      - alertname: DelaySchedulerRetentionRisk
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds, topic: orders-delay}
            exp_annotations:
              summary: Kafka may delete 2 pending records of orders-delay before they are due
              description: Their delay is longer than retention.ms of the topic. Raise it now, or see in scheduler check why they are not carried.
              runbook_url: docs/alerts.md#delayschedulerretentionrisk
      - alertname: DelaySchedulerRetentionRisk
        eval_time: 11m
        exp_alerts: []

  - name: carrying works, fails, and falls behind
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x60'}
      - {series: 'delay_scheduler_retention_margin_seconds{job="ds",instance="a",topic="orders-delay",partition="0"}', values: '7x60'}
      - {series: 'delay_scheduler_retention_at_risk_records{job="ds",instance="a",topic="orders-delay",partition="0"}', values: '0x60'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="carry"}', values: '0x19 1x40'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="retention"}', values: '0x39 1x20'}
    promql_expr_test:
      - expr: 'count(ALERTS) or vector(0)'
        eval_time: 19m
        exp_samples: [{labels: '{}', value: 0}]
      - expr: 'count by (alertname) (ALERTS)'
        eval_time: 39m
        exp_samples: [{labels: '{alertname="DelaySchedulerCarryFailing"}', value: 1}]
      - expr: 'count by (alertname, reason) (ALERTS{alertstate="firing"})'
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="DelaySchedulerCarryFailing"}', value: 1}
          - {labels: '{alertname="DelaySchedulerHeld", reason="retention"}', value: 1}

  - name: the progress topic fails, and then a reason without an alert of its own appears
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x40'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="progress"}', values: '0x4 1x14 0x20'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="backoff_skipped"}', values: '0x19 1x20'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 18m
        exp_samples: [{labels: '{alertname="DelaySchedulerProgressFailing"}', value: 1}]
      - expr: 'count by (alertname, reason) (ALERTS{alertstate="firing"})'
        eval_time: 35m
        exp_samples: [{labels: '{alertname="DelaySchedulerDegraded", reason="backoff_skipped"}', value: 1}]

  # mails-delay has per-topic metrics.
  - name: the time left for uncarried records runs out, and carrying resumes
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_uncarried_seconds_left{job="ds",instance="a",topic="orders-delay",partition="0"}', values: '_x2 90000-60x5 stale'}
      - {series: 'delay_scheduler_uncarried_seconds_left{job="ds",instance="b",topic="orders-delay",partition="1"}', values: '_x2 43260-60x3 stale'}
      - {series: 'delay_scheduler_uncarried_seconds_left{job="ds",instance="a",topic="mails-delay"}', values: '_x7 60 0 -60 stale'}
    alert_rule_test:
      - alertname: DelaySchedulerCarryDeadline
        eval_time: 2m
        exp_alerts: []
      - alertname: DelaySchedulerCarryDeadline
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds, topic: orders-delay}
            exp_annotations:
              summary: Kafka may delete uncarried records of orders-delay in 12h 0m 0s
              description: Raise retention.ms of the topic now. /readyz gives the partition and the cause.
              runbook_url: docs/alerts.md#delayschedulercarrydeadline
      - alertname: DelaySchedulerCarryDeadline
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds, topic: mails-delay}
            exp_annotations:
              summary: Kafka may delete uncarried records of mails-delay now
              description: Raise retention.ms of the topic now. /readyz gives the partition and the cause.
              runbook_url: docs/alerts.md#delayschedulercarrydeadline
      - alertname: DelaySchedulerCarryDeadline
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds, topic: mails-delay}
            exp_annotations:
              summary: Kafka may delete uncarried records of mails-delay now
              description: Raise retention.ms of the topic now. /readyz gives the partition and the cause.
              runbook_url: docs/alerts.md#delayschedulercarrydeadline
      - alertname: DelaySchedulerCarryDeadline
        eval_time: 10m
        exp_alerts: []

  - name: exactly-once blocks a partition, and one process aborts many transactions
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x30'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="commit_full"}', values: '1x30'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="rules_changed"}', values: '1x30'}
      - {series: 'delay_scheduler_transactions_total{job="ds",instance="a",end="committed"}', values: '0+600x30'}
      - {series: 'delay_scheduler_transactions_total{job="ds",instance="a",end="aborted"}', values: '0+6x30'}
      - {series: 'delay_scheduler_transactions_total{job="ds",instance="b",end="committed"}', values: '0+600x30'}
      - {series: 'delay_scheduler_transactions_total{job="ds",instance="b",end="aborted"}', values: '0+200x30'}
      - {series: 'delay_scheduler_transactional_ids_blocked{job="ds",instance="a"}', values: '0x17 1x2 0x10'}
      - {series: 'delay_scheduler_transactional_ids_blocked{job="ds",instance="b"}', values: '2x30'}
    promql_expr_test:
      - expr: 'count by (alertname, instance, reason) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="DelaySchedulerHeld", instance="a", reason="commit_full"}', value: 1}
          - {labels: '{alertname="DelaySchedulerHeld", instance="a", reason="rules_changed"}', value: 1}
          - {labels: '{alertname="DelaySchedulerTransactionsAborting", instance="b"}', value: 1}
          - {labels: '{alertname="DelaySchedulerTransactionalIdsBlocked", instance="b"}', value: 1}

  - name: a consumer group was renamed, and the monitor moves to another member
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_redelivery_unread_records{job="ds",instance="a",topic="pay-old-redelivery"}', values: '10x2 stale'}
      - {series: 'delay_scheduler_redelivery_unread_records{job="ds",instance="b",topic="pay-old-redelivery"}', values: '_x3 10x15 stale'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="b",reason="redelivery_unread"}', values: '0x2 1x15 0'}
    alert_rule_test:
      - alertname: DelaySchedulerRetriesUnread
        eval_time: 4m
        exp_alerts: []
      - alertname: DelaySchedulerRetriesUnread
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: ds, topic: pay-old-redelivery}
            exp_annotations:
              summary: No consumer group reads up to 10 retries in pay-old-redelivery
              description: Start the consumer. If its group was renamed, move the records with scheduler dlq replay --scan.
              runbook_url: docs/alerts.md#delayschedulerretriesunread
      - alertname: DelaySchedulerDegraded
        eval_time: 16m
        exp_alerts: []
      - alertname: DelaySchedulerRetriesUnread
        eval_time: 20m
        exp_alerts: []

  - name: a second scheduler group
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="other_group"}', values: '0x4 1x9'}
    alert_rule_test:
      - alertname: DelaySchedulerOtherGroup
        eval_time: 4m
        exp_alerts: []
      - alertname: DelaySchedulerOtherGroup
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, job: ds}
            exp_annotations:
              summary: Another scheduler group reads the same sources
              description: Records are delivered twice, unless the topic is left alone. /readyz says which, and names the other group.
              runbook_url: docs/alerts.md#delayschedulerothergroup

  # test/deploy/counters_test.go derives further cases of this kind for every alert on a counter.
  - name: records were lost and expired while no scheduler ran
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x40'}
      - {series: 'process_start_time_seconds{job="ds",instance="a"}', values: '_x5 290x35'}
      - {series: 'delay_scheduler_lost_offsets_total{job="ds",instance="a"}', values: '_x5 1000x35'}
      - {series: 'delay_scheduler_dead_letters_total{job="ds",instance="a",reason="EXPIRED"}', values: '_x5 40 50x34'}
      - {series: 'process_start_time_seconds{job="ds",instance="b"}', values: '-86400x40'}
      - {series: 'delay_scheduler_dead_letters_total{job="ds",instance="b",reason="EXPIRED"}', values: '900x40'}
    alert_rule_test:
      - alertname: DelaySchedulerDeadLetters
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: ds, reason: EXPIRED}
            exp_annotations:
              summary: 50 records were dead-lettered (EXPIRED)
              description: Their dlq-reason and dlq-detail headers give the cause.
              runbook_url: docs/alerts.md#delayschedulerdeadletters
    promql_expr_test:
      - expr: 'count_over_time(ALERTS{alertname="DelaySchedulerOffsetsLost"}[19m30s])'
        eval_time: 24m
        exp_samples: [{labels: '{alertname="DelaySchedulerOffsetsLost", alertstate="firing", job="ds", severity="critical"}', value: 20}]
      - expr: 'ALERTS'
        eval_time: 25m
        exp_samples: []

  - name: a few rebalances and rejected commits at a start do not alert
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1000x30'}
      - {series: 'process_start_time_seconds{job="ds",instance="a"}', values: '-10x30'}
      - {series: 'delay_scheduler_rebalances_total{job="ds",instance="a"}', values: '1 7x29'}
      - {series: 'delay_scheduler_commit_errors_total{job="ds",instance="a"}', values: '0 7x29'}
    promql_expr_test:
      - expr: 'count_over_time(ALERTS[30m])'
        eval_time: 30m
        exp_samples: []

  # Consumers dead-letter orders meanwhile. The new pod dead-letters mails before its first scrape.
  - name: dead letters while a pod is replaced
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="b"}', values: '1000x40'}
      - {series: 'process_start_time_seconds{job="ds",instance="b"}', values: '_x10 590x30'}
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="a",business="orders",stage="dlq",topic="orders-dlq"}', values: '7x5 stale'}
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="b",business="orders",stage="dlq",topic="orders-dlq"}', values: '_x10 9x30'}
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="a",business="quiet",stage="dlq",topic="quiet-dlq"}', values: '7x11 stale'}
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="b",business="quiet",stage="dlq",topic="quiet-dlq"}', values: '_x10 7x30'}
      - {series: 'delay_scheduler_stage_end_offset{job="ds",instance="b",business="mails",stage="dlq",topic="mails-dlq"}', values: '_x10 7 10x29'}
      - {series: 'delay_scheduler_given_up_records_total{job="ds",instance="b",business="mails",topic="mails-delay",why="permanent"}', values: '_x10 3x30'}
    promql_expr_test:
      - expr: 'count by (alertname, business) (count_over_time(ALERTS[40m]))'
        eval_time: 40m
        exp_samples: [{labels: '{alertname="DelaySchedulerDeadLettersGrowing", business="orders"}', value: 2}] # pending, then firing
      - expr: 'ALERTS'
        eval_time: 30m
        exp_samples: []

  - name: runs are late, and then skipped
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_schedule_lag_seconds{job="ds",instance="a"}', values: '0 0 30 90 150 210 0x30'}
      - {series: 'delay_scheduler_schedule_last_skipped_timestamp_seconds{job="ds",instance="a"}', values: '0x5 350x30'}
    alert_rule_test:
      - {eval_time: 2m, alertname: DelaySchedulerRunsLate, exp_alerts: []}
      - eval_time: 5m
        alertname: DelaySchedulerRunsLate
        exp_alerts:
          - exp_labels: {job: ds, severity: critical}
            exp_annotations:
              summary: Runs of recurring schedules are not being written
              description: Look for the degraded reasons schedule_runner and schedule_topic.
              runbook_url: docs/alerts.md#delayschedulerrunslate
      - {eval_time: 5m, alertname: DelaySchedulerRunsSkipped, exp_alerts: []}
      - eval_time: 7m
        alertname: DelaySchedulerRunsSkipped
        exp_alerts:
          - exp_labels: {job: ds, severity: warning}
            exp_annotations:
              summary: Runs of recurring schedules were skipped or rejected
              description: See scheduler schedules list and the dead-letter topic.
              runbook_url: docs/alerts.md#delayschedulerrunsskipped
      - {eval_time: 22m, alertname: DelaySchedulerRunsSkipped, exp_alerts: []}

  # The last two services differ only in their namespace.
  - name: each lost service pages once, and a replaced process does not
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="replaced",instance="b"}', values: '1x40'}
      - {series: 'delay_scheduler_info{job="replaced",instance="a",group_id="g",runs="scheduler"}', values: '1x15 stale'}
      - {series: 'delay_scheduler_info{job="replaced",instance="b",group_id="g",runs="scheduler"}', values: '_x18 1x22'}
      - {series: 'delay_scheduler_info{job="lost",instance="a",group_id="g",runs="scheduler"}', values: '1x15 stale'}
      - {series: 'delay_scheduler_info{job="lost",instance="a",group_id="g",runs="dlq"}', values: '1x15 stale'}
      - {series: 'delay_scheduler_info{job="pods",namespace="live",instance="a",group_id="g",runs="scheduler"}', values: '1x15 stale'}
      - {series: 'delay_scheduler_info{job="pods",namespace="test",instance="b",group_id="g",runs="scheduler"}', values: '1x40'}
    promql_expr_test:
      - expr: 'count by (alertname, job, namespace, group_id) (count_over_time(ALERTS{alertstate="firing"}[40m]))'
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="DelaySchedulerAbsent", job="lost", group_id="g"}', value: 1}
          - {labels: '{alertname="DelaySchedulerAbsent", job="pods", namespace="live", group_id="g"}', value: 1}

  - name: a critical reason pages after 2 minutes and gives no warning, and a blip does neither
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1x20'}
      - {series: 'delay_scheduler_ready{job="ds",instance="a"}', values: '1x20'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="budget"}', values: '1x20'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="fetch"}', values: '1x20'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="lane"}', values: '1x20'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="read_barrier"}', values: '1x20'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="schedule_topic"}', values: '1x20'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="gone_records"}', values: '1x20'}
      - {series: 'delay_scheduler_degraded{job="ds",instance="a",reason="payload_late"}', values: '0 1 0 0 1 1 0x14'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [{labels: '{}', value: 6}]}
      - expr: 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[20m]))'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="DelaySchedulerHeld"}', value: 6}]

  - name: a critical reason does not page beside the alert that covers it
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1x15'}
      - {series: 'delay_scheduler_degraded{job="kafka",instance="a",reason="fetch"}', values: '1x15'}
      - {series: 'delay_scheduler_degraded{job="kafka",instance="a",reason="lease"}', values: '1x15'}
      - {series: 'delay_scheduler_ready{job="kafka",instance="a"}', values: '0x15'}
      - {series: 'delay_scheduler_degraded{job="target",instance="a",reason="lane"}', values: '1x15'}
      - {series: 'delay_scheduler_target_failing{job="target",instance="a",target="orders"}', values: '1x15'}
      - {series: 'delay_scheduler_degraded{job="payload",instance="a",reason="payload_late"}', values: '1x15'}
      - {series: 'delay_scheduler_oldest_overdue_seconds{job="payload",instance="a",topic="orders-delay"}', values: '1+60x15'}
      - {series: 'delay_scheduler_degraded{job="runs",instance="a",reason="schedule_runner"}', values: '1x15'}
      - {series: 'delay_scheduler_schedule_lag_seconds{job="runs",instance="a"}', values: '10+60x15'}
      - {series: 'delay_scheduler_degraded{job="gone",instance="a",reason="gone_records"}', values: '0x2 1x9 0x3'}
      - {series: 'delay_scheduler_gone_records_total{job="gone",instance="a"}', values: '0x2 5x13'}
    promql_expr_test:
      - expr: 'count by (alertname, job) (count_over_time(ALERTS{alertstate="firing"}[15m]))'
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="DelaySchedulerNotReady", job="kafka"}', value: 1}
          - {labels: '{alertname="DelaySchedulerTargetFailing", job="target"}', value: 1}
          - {labels: '{alertname="DelaySchedulerOverdue", job="payload"}', value: 1}
          - {labels: '{alertname="DelaySchedulerRunsLate", job="runs"}', value: 1}
          - {labels: '{alertname="DelaySchedulerOffsetsLost", job="gone"}', value: 1}

  - name: a failing target pages once for all members, and hides no other source
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1x20'}
      - {series: 'delay_scheduler_target_failing{job="ds",instance="a",target="orders"}', values: '1x20'}
      - {series: 'delay_scheduler_target_failing{job="ds",instance="b",target="orders"}', values: '1x20'}
      - {series: 'delay_scheduler_target_failing{job="ds",instance="b",target="brief"}', values: '1x1 stale'}
      - {series: 'delay_scheduler_source_awaiting_target{job="ds",instance="a",topic="orders-delay"}', values: '1x20'}
      - {series: 'delay_scheduler_oldest_overdue_seconds{job="ds",instance="a",topic="orders-delay"}', values: '0+60x20'}
      - {series: 'delay_scheduler_oldest_overdue_seconds{job="ds",instance="a",topic="mails-delay"}', values: '0+60x20'}
    promql_expr_test:
      - expr: 'count by (alertname, target, topic) (count_over_time(ALERTS{alertstate="firing"}[20m]))'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="DelaySchedulerTargetFailing", target="orders"}', value: 1}
          - {labels: '{alertname="DelaySchedulerOverdue", topic="mails-delay"}', value: 1}

  - name: a target that fails on and off does not hide its overdue records
    interval: 1m
    input_series:
      - {series: 'delay_scheduler_budget_limit_bytes{job="ds",instance="a"}', values: '1x10'}
      - {series: 'delay_scheduler_target_failing{job="ds",instance="a",target="orders"}', values: '1 stale 1 stale 1 stale 1 stale 1'}
      - {series: 'delay_scheduler_source_awaiting_target{job="ds",instance="a",topic="orders-delay"}', values: '1 stale 1 stale 1 stale 1 stale 1'}
      - {series: 'delay_scheduler_oldest_overdue_seconds{job="ds",instance="a",topic="orders-delay"}', values: '0+60x10'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 8m
        exp_samples: [{labels: '{alertname="DelaySchedulerOverdue"}', value: 1}]
