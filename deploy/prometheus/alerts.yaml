# Each alert has a section in docs/alerts.md. Point runbook_url at your copy of that page. No rule
# uses consumer lag, which includes delivered records (docs/reference/metrics.md#what-lag-means).
groups:
  - name: delay-scheduler
    rules:
      # increase() misses what was counted before a series' first scrape, so alerts also read this
      # (docs/alerts.md#counts-before-the-first-scrape). It has the value of each counter that began
      # in the last 15 minutes: its process started, or the process was scraped without it before.
      # The 10s ranges pair samples of one scrape. The 5m range outlasts a process that soon exits.
      - record: delay_scheduler:new_counters
        expr: >-
          max_over_time((
            label_replace(
              last_over_time({__name__=~"delay_scheduler_.+_total"}[10s]) > 0
              and on (job, instance) min_over_time(process_start_time_seconds[10s]) > time() - 15 * 60,
              "counter", "$1", "__name__", "delay_scheduler_(.+)_total")
            or label_replace(
              {__name__=~"delay_scheduler_.+_total"} > 0
              unless on (__name__, job, instance, business, topic, reason, why, outcome) {__name__=~"delay_scheduler_.+_total"} offset 15m
              and on (job, instance) delay_scheduler_ready offset 15m,
              "counter", "$1", "__name__", "delay_scheduler_(.+)_total")
          )[5m:10s])

      # A service is a job, a namespace and a group_id (docs/alerts.md#several-services).
      - record: delay_scheduler:processes
        expr: count by (job, namespace, group_id, runs) (delay_scheduler_info)

      # 0 for what a service ran in the last day and does not run now.
      - record: delay_scheduler:vanished
        expr: 0 * (max_over_time(delay_scheduler:processes[1d]) unless delay_scheduler:processes)

      # "max" follows the offset from pod to pod.
      - record: delay_scheduler:dlq_offsets:increase15m
        expr: sum by (job, business) (increase(max by (job, business, topic) (delay_scheduler_stage_end_offset{stage="dlq"})[15m:10s]))

      - record: delay_scheduler:given_up_records:increase20m
        expr: >-
          sum by (job, business) (max without (counter) (
            delay_scheduler:new_counters{counter="given_up_records"}
            or increase(delay_scheduler_given_up_records_total[20m])
          ))

      # absent() covers a Prometheus that has not seen any scheduler for a day.
      - alert: DelaySchedulerAbsent
        expr: >-
          max without (runs) (delay_scheduler:vanished{runs="scheduler"})
          or on () absent(delay_scheduler_budget_limit_bytes)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No scheduler{{ with or $labels.group_id $labels.job }} of {{ . }}{{ end }} is being scraped"
          description: No scheduler has reported for 5 minutes. If none is running, pending records wait in Kafka until their retention expires.
          runbook_url: docs/alerts.md#delayschedulerabsent

      - alert: DelaySchedulerDLQServiceAbsent
        expr: >-
          max without (runs) (delay_scheduler:vanished{runs="dlq"})
          unless ignoring (runs) delay_scheduler:vanished{runs="scheduler"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No DLQ service of {{ or $labels.group_id $labels.job }} is being scraped"
          description: Dead letters wait in their topics, and no webhook reports them.
          runbook_url: docs/alerts.md#delayschedulerdlqserviceabsent

      - alert: DelaySchedulerNotReady
        expr: min by (job, instance) (delay_scheduler_ready) == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: It cannot reach a broker or has not joined its group. See /readyz.
          runbook_url: docs/alerts.md#delayschedulernotready

      # Once it fires, it outlasts a restart or a rebalance. A process without Kafka has its own alert.
      - alert: DelaySchedulerTargetFailing
        expr: >-
          max by (job, namespace, target) (
            delay_scheduler_target_failing unless on (job, instance) delay_scheduler_ready == 0
            or max_over_time(delay_scheduler_target_failing[5m])
            and on (job, namespace, target) ALERTS{alertname="DelaySchedulerTargetFailing", alertstate="firing"}
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The target {{ $labels.target }} does not accept records"
          description: Its records wait, or are dead-lettered if the configuration does not name it. Run scheduler status for the error.
          runbook_url: docs/alerts.md#delayschedulertargetfailing

      # The alert above fires sooner, and replaces this one for the sources that wait for the target.
      # With http.metrics_per: topic there is no partition label, and one alert for each topic.
      - alert: DelaySchedulerOverdue
        expr: >-
          max by (job, topic, partition) (delay_scheduler_oldest_overdue_seconds
            unless on (job, instance, topic) (
              max_over_time(delay_scheduler_source_awaiting_target[2m])
              and on (job, namespace) ALERTS{alertname="DelaySchedulerTargetFailing", alertstate="firing"}
            )
          ) > 60
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.topic }}{{ with $labels.partition }}/{{ . }}{{ end }} has a record {{ $value | humanizeDuration }} overdue"
          description: Due records are not being sent. Run scheduler status for the cause.
          runbook_url: docs/alerts.md#delayscheduleroverdue

      - alert: DelaySchedulerLate
        expr: histogram_quantile(0.99, sum by (job, le) (rate(delay_scheduler_lateness_seconds_bucket[10m]))) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: p99 lateness is above 5 s
          description: Lateness runs from due time to acknowledgement. It is expected to be high after downtime.
          runbook_url: docs/alerts.md#delayschedulerlate

      # These records do not count as overdue. Set "for" above your longest pause or limited burst.
      - alert: DelaySchedulerLimitedTooLong
        expr: sum by (job, topic) (max_over_time(delay_scheduler_limited_records[5m])) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Due records of {{ $labels.topic }} have been waiting for a pause or rate limit for 6 hours"
          description: A pause was forgotten, or the rate is too low. Run scheduler targets list.
          runbook_url: docs/alerts.md#delayschedulerlimitedtoolong

      # With a wrong partitioner, half of the cancels or more miss. Their repairs count as cancels by position.
      - alert: DelaySchedulerCancelsUnmatched
        expr: >-
          (sum by (job, topic) (increase(delay_scheduler_unmatched_cancels_total[15m]))
          - sum by (job, topic) (increase(delay_scheduler_cancelled_records_total{by="position"}[15m])))
          / (sum by (job, topic) (increase(delay_scheduler_unmatched_cancels_total[15m]))
          + sum by (job, topic) (increase(delay_scheduler_cancelled_records_total{by="name"}[15m]))) > 0.3
          and sum by (job, topic) (increase(delay_scheduler_unmatched_cancels_total[15m])) > 10
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the cancels in {{ $labels.topic }} find no pending record"
          description: The records that they were meant for may be delivered. Check that both use the same key and partitioner.
          runbook_url: docs/alerts.md#delayschedulercancelsunmatched

      # Every reason that "scheduler status" calls critical, except three with an alert of their own. Each "unless" leaves a
      # reason to another critical alert while that one's condition holds: NotReady, TargetFailing, Overdue, RunsLate, OffsetsLost.
      - alert: DelaySchedulerHeld
        expr: >-
          sum by (job, instance, reason) (
            delay_scheduler_degraded{reason=~"batch_too_large|budget|clock_behind|clock_jump|commit_full|dead_letter_topic|fetch|gone_records|hanging_transaction|held|lane|lease|limited_targets|missed_cancel|name_collision|old_member|other_cluster|payload_late|previous_pause|producer|read_barrier|retention|rules_changed|schedule_duplicate|schedule_gap|schedule_limit|schedule_runner|schedule_topic|stuck|topic_deleted|unassigned"} > 0
            unless (delay_scheduler_degraded{reason=~"fetch|lane|lease|payload_late|read_barrier|schedule_runner|schedule_topic"} and on (job, instance) delay_scheduler_ready == 0)
            unless (delay_scheduler_degraded{reason="lane"} and on (job, instance) delay_scheduler_target_failing)
            unless (delay_scheduler_degraded{reason=~"payload_late|read_barrier"} and on (job, instance) delay_scheduler_oldest_overdue_seconds > 60)
            unless (delay_scheduler_degraded{reason=~"schedule_runner|schedule_topic"} and on (job) delay_scheduler_schedule_lag_seconds > 60)
            unless (delay_scheduler_degraded{reason="gone_records"} and on (job) ALERTS{alertname="DelaySchedulerOffsetsLost"})
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has records that are blocked or at risk ({{ $labels.reason }})"
          description: This probably needs an operator. /readyz names the affected part.
          runbook_url: docs/alerts.md#delayschedulerheld

      - alert: DelaySchedulerDegraded
        expr: sum by (job, instance, reason) (delay_scheduler_degraded{reason!~"batch_too_large|budget|carry|clock_behind|clock_jump|commit_full|dead_letter_topic|fetch|gone_records|hanging_transaction|held|lane|lease|limited_targets|missed_cancel|name_collision|old_member|other_cluster|other_group|payload_late|previous_pause|producer|progress|read_barrier|redelivery_unread|retention|rules_changed|schedule_duplicate|schedule_gap|schedule_limit|schedule_runner|schedule_topic|stuck|topic_deleted|unassigned"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is degraded ({{ $labels.reason }})"
          description: Part of the process is failing, and the rest still works. /readyz names the affected part.
          runbook_url: docs/alerts.md#delayschedulerdegraded

      - alert: DelaySchedulerRetentionRisk
        expr: sum by (job, topic) (delay_scheduler_retention_at_risk_records) > 0
        labels: {severity: critical}
        annotations:
          summary: "Kafka may delete {{ $value | humanize }} pending records of {{ $labels.topic }} before they are due"
          description: Their delay is longer than retention.ms of the topic. Raise it now, or see in scheduler check why they are not carried.
          runbook_url: docs/alerts.md#delayschedulerretentionrisk

      - alert: DelaySchedulerCarryFailing
        expr: sum by (job, instance) (delay_scheduler_degraded{reason="carry"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot carry pending records"
          description: Kafka may delete them in half of retention.ms or less. /readyz gives the cause.
          runbook_url: docs/alerts.md#delayschedulercarryfailing

      - alert: DelaySchedulerProgressFailing
        expr: sum by (job, instance) (delay_scheduler_degraded{reason="progress"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use the progress topic"
          description: Partitions may send nothing, or a restart may repeat records. /readyz gives the cause.
          runbook_url: docs/alerts.md#delayschedulerprogressfailing

      # The gauge exists only while a record is uncarried in the last quarter of retention.ms.
      - alert: DelaySchedulerCarryDeadline
        expr: min by (job, topic) (delay_scheduler_uncarried_seconds_left)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Kafka may delete uncarried records of {{ $labels.topic }} {{ if gt $value 0.0 }}in {{ $value | humanizeDuration }}{{ else }}now{{ end }}"
          description: Raise retention.ms of the topic now. /readyz gives the partition and the cause.
          runbook_url: docs/alerts.md#delayschedulercarrydeadline

      - alert: DelaySchedulerOtherGroup
        expr: sum by (job) (delay_scheduler_degraded{reason="other_group"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Another scheduler group reads the same sources
          description: Records are delivered twice, unless the topic is left alone. /readyz says which, and names the other group.
          runbook_url: docs/alerts.md#delayschedulerothergroup

      - alert: DelaySchedulerOffsetsLost
        expr: >-
          sum by (job) (max without (counter) (
            delay_scheduler:new_counters{counter="lost_offsets"}
            or increase(delay_scheduler_lost_offsets_total[15m])
          )) > 0
          or sum by (job) (max without (counter) (
            delay_scheduler:new_counters{counter="gone_records"}
            or increase(delay_scheduler_gone_records_total[15m])
          )) > 0
        labels: {severity: critical}
        annotations:
          summary: Records were deleted from a source before they were sent
          description: Retention, truncation or deletion removed them. The log has the offsets, and producers must send the records again.
          runbook_url: docs/alerts.md#delayscheduleroffsetslost

      - alert: DelaySchedulerLogTruncated
        expr: >-
          sum by (job) (max without (counter) (
            delay_scheduler:new_counters{counter="truncated_logs"}
            or increase(delay_scheduler_truncated_logs_total[15m])
          )) > 0
        labels: {severity: critical}
        annotations:
          summary: A source log was truncated
          description: The cluster lost acknowledged records, or was restored from a backup.
          runbook_url: docs/alerts.md#delayschedulerlogtruncated

      - alert: DelaySchedulerDeadLetters
        expr: >-
          sum by (job, reason) (max without (counter) (
            delay_scheduler:new_counters{counter="dead_letters", reason!="MAX_RETRY_EXCEEDED"}
            or increase(delay_scheduler_dead_letters_total{reason!="MAX_RETRY_EXCEEDED"}[15m])
          )) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} records were dead-lettered ({{ $labels.reason }})"
          description: Their dlq-reason and dlq-detail headers give the cause.
          runbook_url: docs/alerts.md#delayschedulerdeadletters

      # Redeliveries count in the denominator, because their failures count in the numerator.
      - alert: DelaySchedulerProviderFailing
        expr: >-
          sum by (job, business) (rate(delay_scheduler_retries_total[3m]))
          / sum by (job, business) (rate(delay_scheduler_stage_end_offset{stage=~"business|redelivery"}[3m])) > 0.2
          and sum by (job, business) (increase(delay_scheduler_retries_total[3m])) > 5
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Consumers of {{ $labels.business }} fail on {{ $value | humanizePercentage }} of records"
          description: A service that they call is probably down. Records that exhaust their retries will be dead-lettered.
          runbook_url: docs/alerts.md#delayschedulerproviderfailing

      - alert: DelaySchedulerRetriesExhausted
        expr: >-
          sum by (job, business, topic) (max without (counter) (
            delay_scheduler:new_counters{counter="given_up_records", why="exhausted"}
            or increase(delay_scheduler_given_up_records_total{why="exhausted"}[15m])
          )) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} records of {{ $labels.topic }} exhausted their retries"
          description: They are in the dead-letter topic with their last error. Replay them after fixing the cause.
          runbook_url: docs/alerts.md#delayschedulerretriesexhausted

      # Set the threshold above the sum of your retry intervals, including jitter.
      - alert: DelaySchedulerRetryTooOld
        expr: max by (job, topic) (delay_scheduler_oldest_retry_seconds) > 4 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A record in {{ $labels.topic }} has been failing for {{ $value | humanizeDuration }}"
          description: Either its retry policy is longer than this alert's threshold, or its target is failing.
          runbook_url: docs/alerts.md#delayschedulerretrytooold

      # The gauge exists only once the group is deleted, or has stayed away for longer than a deployment.
      - alert: DelaySchedulerRetriesUnread
        expr: max by (job, topic) (delay_scheduler_redelivery_unread_records) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No consumer group reads up to {{ $value | humanize }} retries in {{ $labels.topic }}"
          description: Start the consumer. If its group was renamed, move the records with scheduler dlq replay --scan.
          runbook_url: docs/alerts.md#delayschedulerretriesunread

      # Dead letters written by the scheduler have their own alerts, and are subtracted. Their longer
      # window and an extra quarter allow for scrape times and extrapolation. Under exactly-once each
      # may take a second offset, for its transaction's marker.
      - alert: DelaySchedulerDeadLettersGrowing
        expr: >-
          delay_scheduler:dlq_offsets:increase15m - 1.25 * (
            2 * delay_scheduler:given_up_records:increase20m and on (job) max_over_time(delay_scheduler_transactional_ids_blocked[20m])
            or delay_scheduler:given_up_records:increase20m
            or 0 * delay_scheduler:dlq_offsets:increase15m
          ) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Consumers of {{ $labels.business }} dead-lettered about {{ $value | humanize }} records"
          description: The records failed permanently or could not be decoded. Run scheduler stages for the latest error.
          runbook_url: docs/alerts.md#delayschedulerdeadlettersgrowing

      # The next five alerts need the DLQ service (dead_letters.enabled, or "dlq run"). New error
      # groups are reported by its webhook.
      - alert: DelaySchedulerIncidentsForgotten
        expr: max by (job) (delay_scheduler_oldest_open_incident_seconds) > 24 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "An error group has been open for {{ $value | humanizeDuration }}"
          description: Replay, resolve or acknowledge it before the dead-letter topic's retention expires.
          runbook_url: docs/alerts.md#delayschedulerincidentsforgotten

      # The dead letters of a failing target have paged already.
      - alert: DelaySchedulerIncidentsPouring
        expr: >-
          sum by (job, topic) (
            rate(delay_scheduler_incidents_total[5m])
            unless (delay_scheduler_incidents_total{reason=~"NOT_AUTHORIZED|UNKNOWN_TOPIC"} and on () ALERTS{alertname="DelaySchedulerTargetFailing", alertstate="firing"})
          ) * 60 > 100
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.topic }} receives {{ $value | humanize }} dead letters a minute"
          description: They probably share one cause. Run scheduler dlq groups.
          runbook_url: docs/alerts.md#delayschedulerincidentspouring

      - alert: DelaySchedulerDeadLettersUnread
        expr: sum by (job, topic) (delay_scheduler_unread_dead_letters) > 10000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} offsets of {{ $labels.topic }} are not in the incident store"
          description: The store is unavailable or slow, or the topic cannot be read. Error groups, counts and webhooks are out of date.
          runbook_url: docs/alerts.md#delayschedulerdeadlettersunread

      - alert: DelaySchedulerIncidentsLost
        expr: >-
          sum by (job) (max without (counter) (
            delay_scheduler:new_counters{counter="incidents_lost"}
            or increase(delay_scheduler_incidents_lost_total[15m])
          )) > 0
        labels: {severity: critical}
        annotations:
          summary: Dead letters were deleted before the DLQ service read them
          description: They cannot be recovered. Raise retention.ms on the dead-letter topics.
          runbook_url: docs/alerts.md#delayschedulerincidentslost

      - alert: DelaySchedulerAlertsUndelivered
        expr: >-
          sum by (job, outcome) (max without (counter) (
            delay_scheduler:new_counters{counter="incident_alerts", outcome=~"refused|failed|dropped"}
            or increase(delay_scheduler_incident_alerts_total{outcome=~"refused|failed|dropped"}[15m])
          )) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} alerts about dead letters did not reach the webhook ({{ $labels.outcome }})"
          description: Find them in the log or with scheduler dlq groups.
          runbook_url: docs/alerts.md#delayscheduleralertsundelivered

      - alert: DelaySchedulerInDoubt
        expr: >-
          sum by (job) (max without (counter) (
            delay_scheduler:new_counters{counter="in_doubt_records"}
            or increase(delay_scheduler_in_doubt_records_total[15m])
          )) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} records were unacknowledged at a stop or rebalance"
          description: They may be delivered twice, with the same delay-id.
          runbook_url: docs/alerts.md#delayschedulerindoubt

      - alert: DelaySchedulerBudgetNearlyUsed
        expr: max by (job, instance) (delay_scheduler_budget_index_bytes / delay_scheduler_budget_limit_bytes) > 0.6
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of memory.budget for its index"
          description: At 75% partitions stop reading, and new records can be late. Raise the budget or add processes.
          runbook_url: docs/alerts.md#delayschedulerbudgetnearlyused

      - alert: DelaySchedulerCommitsRefused
        expr: >-
          sum by (job, instance) (max without (counter) (
            delay_scheduler:new_counters{counter="commit_errors"}
            or increase(delay_scheduler_commit_errors_total[10m])
          )) > 10
        labels: {severity: warning}
        annotations:
          summary: "Commits of {{ $labels.instance }} are being rejected"
          description: Sending stops after 0.7 of the session timeout without a successful commit. The log has the error.
          runbook_url: docs/alerts.md#delayschedulercommitsrefused

      - alert: DelaySchedulerTransactionsAborting
        expr: >-
          sum by (job, instance) (rate(delay_scheduler_transactions_total{end="aborted"}[5m]))
          / sum by (job, instance) (rate(delay_scheduler_transactions_total[5m])) > 0.1
          unless on (job, instance) (
            delay_scheduler_target_failing and on (job, namespace, target) ALERTS{alertname="DelaySchedulerTargetFailing", alertstate="firing"}
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} aborts {{ $value | humanizePercentage }} of its transactions"
          description: Their records are sent again and are late. Usually a target or a broker is failing.
          runbook_url: docs/alerts.md#delayschedulertransactionsaborting

      - alert: DelaySchedulerTransactionalIdsBlocked
        expr: max by (job, instance) (delay_scheduler_transactional_ids_blocked) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} transactional ids of {{ $labels.instance }} are blocked"
          description: Usually a target partition is offline or below min.insync.replicas. At 6, nothing is sent.
          runbook_url: docs/alerts.md#delayschedulertransactionalidsblocked

      - alert: DelaySchedulerMetadataRefused
        expr: >-
          sum by (job) (max without (counter) (
            delay_scheduler:new_counters{counter="commit_metadata_refused"}
            or increase(delay_scheduler_commit_metadata_refused_total[15m])
          )) > 0
        labels: {severity: warning}
        annotations:
          summary: Commit metadata was damaged, foreign or of an unknown version
          description: Delivered records above the committed offset may be sent again.
          runbook_url: docs/alerts.md#delayschedulermetadatarefused

      # Each member that is new or gone since 35 minutes ago explains 5 rebalances: 2 for a rollout, 2
      # for its rollback, and 1 to spare. A crash loop replaces the same member again and again.
      - alert: DelaySchedulerRebalancing
        expr: >-
          max by (job, namespace) (
            delay_scheduler:new_counters{counter="rebalances"}
            or increase(delay_scheduler_rebalances_total[30m])
          ) > 10
          unless max by (job, namespace) (increase(delay_scheduler_rebalances_total[30m]) or delay_scheduler:new_counters{counter="rebalances"})
          <= 5 * count by (job, namespace) (
            (
              delay_scheduler_rebalances_total and on (job, instance) process_start_time_seconds > time() - 35 * 60
              or delay_scheduler_rebalances_total offset 35m unless delay_scheduler_rebalances_total
            )
            unless on (job, instance) changes(process_start_time_seconds[30m]) > 3
          )
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The group has rebalanced {{ $value | humanize }} times in 30 minutes
          description: No deployment explains that many. Look for a crashing member, an autoscaler or frequent topic creation.
          runbook_url: docs/alerts.md#delayschedulerrebalancing

      - alert: DelaySchedulerRestarting
        expr: changes(process_start_time_seconds[30m]) > 3 and on (job, instance) delay_scheduler_ready
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has started {{ $value }} times in 30 minutes"
          description: Each crash can resend the records sent since the last commit. Check the memory limit and the log.
          runbook_url: docs/alerts.md#delayschedulerrestarting

      - alert: DelaySchedulerFutureTimestamps
        expr: sum by (job) (increase(delay_scheduler_future_timestamp_records_total[15m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Producers' clocks are ahead
          description: A delay counts from the record's timestamp, so their records are late. Set LogAppendTime on the source.
          runbook_url: docs/alerts.md#delayschedulerfuturetimestamps

      - alert: DelaySchedulerRunsLate
        expr: max by (job) (delay_scheduler_schedule_lag_seconds) > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Runs of recurring schedules are not being written
          description: Look for the degraded reasons schedule_runner and schedule_topic.
          runbook_url: docs/alerts.md#delayschedulerrunslate

      # Not a counter: runs are skipped at a start, before the first scrape.
      - alert: DelaySchedulerRunsSkipped
        expr: time() - max by (job) (delay_scheduler_schedule_last_skipped_timestamp_seconds > 0) < 900
        labels: {severity: warning}
        annotations:
          summary: Runs of recurring schedules were skipped or rejected
          description: See scheduler schedules list and the dead-letter topic.
          runbook_url: docs/alerts.md#delayschedulerrunsskipped
