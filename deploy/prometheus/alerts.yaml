# Alerts of the scheduler. Each has its section in docs/operations.md, which the runbook
# names; set the address of your copy there. They use only metrics that the program has,
# which test/deploy checks. None looks at the group's lag: it counts records that
# are long delivered (docs/operations.md, "What lag means").
groups:
  - name: delay-scheduler
    rules:
      - alert: DelaySchedulerAbsent
        expr: absent(delay_scheduler_ready)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No scheduler is scraped
          description: No process has reported for 5 minutes. Nothing is delivered; nothing is lost either while the sources' retention lasts.
          runbook_url: docs/operations.md#delayschedulerabsent

      - alert: DelaySchedulerNotReady
        expr: min by (job, instance) (delay_scheduler_ready) == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot work"
          description: It reaches no broker, or is no member of its group. /readyz says why.
          runbook_url: docs/operations.md#delayschedulernotready

      - alert: DelaySchedulerOverdue
        expr: max by (job, topic, partition) (delay_scheduler_oldest_overdue_seconds) > 60
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.topic }}/{{ $labels.partition }} has a record {{ $value | humanizeDuration }} overdue"
          description: Records are due and not sent. Usually their target is in trouble; delay_scheduler_degraded and /v1/status say which.
          runbook_url: docs/operations.md#delayscheduleroverdue

      - alert: DelaySchedulerLate
        expr: histogram_quantile(0.99, sum by (job, le) (rate(delay_scheduler_lateness_seconds_bucket[10m]))) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One in a hundred records is more than 5 s late
          description: Measured from due to acknowledged. After a start it counts what fell due meanwhile.
          runbook_url: docs/operations.md#delayschedulerlate

      - alert: DelaySchedulerHeld
        expr: sum by (job, instance, reason) (delay_scheduler_degraded{reason=~"producer|lease|stuck|topic_deleted|clock_jump|dead_letter_topic|held|hanging_transaction|batch_too_large|retention"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sends nothing for some partitions or dead letters ({{ $labels.reason }})"
          description: Records are held that no waiting will send, or only a person can say what is right.
          runbook_url: docs/operations.md#delayschedulerheld

      - alert: DelaySchedulerDegraded
        expr: sum by (job, instance, reason) (delay_scheduler_degraded{reason!~"producer|lease|stuck|topic_deleted|clock_jump|dead_letter_topic|held|hanging_transaction|batch_too_large|retention"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is degraded ({{ $labels.reason }})"
          description: A part is in trouble, everything else goes on. /readyz names the part.
          runbook_url: docs/operations.md#delayschedulerdegraded

      - alert: DelaySchedulerRetentionRisk
        expr: sum by (job, topic) (delay_scheduler_retention_at_risk_records) > 0
        labels: {severity: critical}
        annotations:
          summary: "Kafka may delete {{ $value | humanize }} pending records of {{ $labels.topic }} before they are due"
          description: Their delay is longer than retention.ms of the topic. Raise it now.
          runbook_url: docs/operations.md#delayschedulerretentionrisk

      - alert: DelaySchedulerOtherGroup
        expr: sum by (job) (delay_scheduler_degraded{reason="other_group"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Another scheduler group reads the same sources
          description: Every record is delivered twice. /readyz names the other group.
          runbook_url: docs/operations.md#delayschedulerothergroup

      - alert: DelaySchedulerOffsetsLost
        expr: >-
          sum by (job) (increase(delay_scheduler_lost_offsets_total[15m])) > 0
          or sum by (job) (increase(delay_scheduler_gone_records_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Records were deleted from a source before they were sent
          description: Retention, or a person, deleted what was pending. It cannot be delivered any more.
          runbook_url: docs/operations.md#delayscheduleroffsetslost

      - alert: DelaySchedulerLogTruncated
        expr: sum by (job) (increase(delay_scheduler_truncated_logs_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: A source ends before the committed offset
          description: The cluster lost acknowledged records, or was restored from a backup.
          runbook_url: docs/operations.md#delayschedulerlogtruncated

      - alert: DelaySchedulerDeadLetters
        expr: sum by (job, reason) (increase(delay_scheduler_dead_letters_total{reason!="MAX_RETRY_EXCEEDED"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} records became dead letters ({{ $labels.reason }})"
          description: The records are in the dead-letter topic, with dlq-reason and dlq-detail.
          runbook_url: docs/operations.md#delayschedulerdeadletters

      # What comes back to consumers counts among the records, as its next failure does among
      # the failures.
      - alert: DelaySchedulerProviderFailing
        expr: >-
          sum by (job, business) (rate(delay_scheduler_retries_total[3m]))
          / sum by (job, business) (rate(delay_scheduler_stage_end_offset{stage=~"business|redelivery"}[3m])) > 0.2
          and sum by (job, business) (increase(delay_scheduler_retries_total[3m])) > 5
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of what consumers of {{ $labels.business }} try fails"
          description: What their consumers call is most likely down. They are retried; those whose retries are used up become dead letters.
          runbook_url: docs/operations.md#delayschedulerproviderfailing

      - alert: DelaySchedulerRetriesExhausted
        expr: sum by (job, business, topic) (increase(delay_scheduler_given_up_records_total{why="exhausted"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} records of {{ $labels.topic }} have used up their retries"
          description: They are in the dead-letter topic, with the last error, and are not tried again by themselves.
          runbook_url: docs/operations.md#delayschedulerretriesexhausted

      # Longer than all steps of your policies together, with their jitter.
      - alert: DelaySchedulerRetryTooOld
        expr: max by (job, topic) (delay_scheduler_oldest_retry_seconds) > 4 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A record in {{ $labels.topic }} has been failing for {{ $value | humanizeDuration }}"
          description: It is retried for longer than policies usually take, or cannot be sent back.
          runbook_url: docs/operations.md#delayschedulerretrytooold

      # What the scheduler gives up has its own alerts. It counts there for longer, so that the
      # two do not overlap at the end.
      - alert: DelaySchedulerDeadLettersGrowing
        expr: >-
          sum by (job, business) (increase(delay_scheduler_stage_end_offset{stage="dlq"}[15m])) > 0
          unless sum by (job, business) (increase(delay_scheduler_given_up_records_total[20m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "The dead letters of {{ $labels.business }} grow by {{ $value | humanize }}"
          description: Consumers write them, for records that no retry would help or that they cannot read.
          runbook_url: docs/operations.md#delayschedulerdeadlettersgrowing

      # The desk for dead letters (dead_letters.enabled, or "dlq run"). New groups alert by its
      # webhook; these say that nobody has heard, or that it does not see everything.
      - alert: DelaySchedulerIncidentsForgotten
        expr: max by (job) (delay_scheduler_oldest_open_incident_seconds) > 24 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A group of dead letters has been open for {{ $value | humanizeDuration }}"
          description: Nobody has replayed, resolved or acknowledged it. Kafka deletes the records when the retention of their topic is over.
          runbook_url: docs/operations.md#delayschedulerincidentsforgotten

      - alert: DelaySchedulerIncidentsPouring
        expr: sum by (job, topic) (rate(delay_scheduler_incidents_total[5m])) * 60 > 100
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanize }} records a minute die into {{ $labels.topic }}"
          description: Something that all of them need is broken. dlq groups says what.
          runbook_url: docs/operations.md#delayschedulerincidentspouring

      - alert: DelaySchedulerDeadLettersUnread
        expr: sum by (job, topic) (delay_scheduler_unread_dead_letters) > 10000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} offsets of {{ $labels.topic }} are not in the incident store"
          description: The store is away or too slow, or the topic cannot be read. Groups, counts and alerts are behind.
          runbook_url: docs/operations.md#delayschedulerdeadlettersunread

      - alert: DelaySchedulerIncidentsLost
        expr: sum by (job) (increase(delay_scheduler_incidents_lost_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Dead letters were deleted before anybody could see them
          description: Retention was faster than the desk. The records are gone.
          runbook_url: docs/operations.md#delayschedulerincidentslost

      - alert: DelaySchedulerAlertsUndelivered
        expr: sum by (job, outcome) (increase(delay_scheduler_incident_alerts_total{outcome=~"refused|failed|dropped"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} alerts about dead letters did not reach the webhook ({{ $labels.outcome }})"
          description: They are in the log, and dlq groups has them.
          runbook_url: docs/operations.md#delayscheduleralertsundelivered

      - alert: DelaySchedulerInDoubt
        expr: sum by (job) (increase(delay_scheduler_in_doubt_records_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} sends were unanswered when their partition was given up"
          description: They may be delivered twice, with the same delay-id.
          runbook_url: docs/operations.md#delayschedulerindoubt

      - alert: DelaySchedulerBudgetNearlyUsed
        expr: max by (job, instance) (delay_scheduler_budget_index_bytes / delay_scheduler_budget_limit_bytes) > 0.6
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanizePercentage }} of memory.budget for its index alone"
          description: At 75 % partitions stop reading, and short delays behind the stop are late.
          runbook_url: docs/operations.md#delayschedulerbudgetnearlyused

      - alert: DelaySchedulerCommitsRefused
        expr: sum by (job, instance) (increase(delay_scheduler_commit_errors_total[10m])) > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: commits are refused"
          description: After 0.7 of the session timeout without one, sends are held.
          runbook_url: docs/operations.md#delayschedulercommitsrefused

      - alert: DelaySchedulerMetadataRefused
        expr: sum by (job) (increase(delay_scheduler_commit_metadata_refused_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Commit metadata was damaged, foreign or of another version
          description: What was delivered above the committed offset is not known and may be sent again.
          runbook_url: docs/operations.md#delayschedulermetadatarefused

      - alert: DelaySchedulerCompletedSetDropped
        expr: sum by (job) (increase(delay_scheduler_completed_set_dropped_records_total[15m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: What is delivered no longer fits into the commit
          description: After a crash those records would be sent again.
          runbook_url: docs/operations.md#delayschedulercompletedsetdropped

      - alert: DelaySchedulerRebalancing
        expr: sum by (job, instance) (increase(delay_scheduler_rebalances_total[30m])) > 10
        labels: {severity: warning}
        annotations:
          summary: The group has been reassigned {{ $value | humanize }} times in 30 minutes
          description: A member comes and goes.
          runbook_url: docs/operations.md#delayschedulerrebalancing

      - alert: DelaySchedulerRestarting
        expr: changes(process_start_time_seconds[30m]) > 3 and on (job, instance) delay_scheduler_ready
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has started {{ $value }} times in 30 minutes"
          description: Each crash may repeat what was sent since the last commit, and everything pending is read again.
          runbook_url: docs/operations.md#delayschedulerrestarting

      - alert: DelaySchedulerFutureTimestamps
        expr: sum by (job) (increase(delay_scheduler_future_timestamp_records_total[15m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Producers' clocks are ahead
          description: A delay counts from the record's timestamp, so these records are late by as much.
          runbook_url: docs/operations.md#delayschedulerfuturetimestamps
