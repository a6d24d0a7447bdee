{{- include "delay-scheduler.defaults" . -}}
{{- if .Values.autoscaling.enabled -}}
{{- $name := include "delay-scheduler.name" . -}}
# Scales the Deployment on index memory. Consumer lag and overdue records are poor signals
# (docs/operate/memory.md#autoscaling).
#
# The metric comes from prometheus-adapter with this rule:
#   externalRules:
#     - seriesQuery: 'delay_scheduler_budget_index_bytes'
#       name: {as: delay_scheduler_budget_index_percent}
#       resources: {overrides: {namespace: {resource: namespace}}}
#       metricsQuery: '100 * sum(delay_scheduler_budget_index_bytes{<<.LabelMatchers>>}) / sum(delay_scheduler_budget_limit_bytes{<<.LabelMatchers>>})'
# The adapter replaces <<.LabelMatchers>> with this autoscaler's namespace.
#
# maxReplicas is at most the number of source partitions.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
{{ include "delay-scheduler.metadata" $name }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: {{ toYaml $name }}
  minReplicas: {{ int .Values.autoscaling.minReplicas }}
  maxReplicas: {{ int .Values.autoscaling.maxReplicas }}
  metrics:
    - type: External
      external:
        metric:
          name: delay_scheduler_budget_index_percent
        target:
          type: Value
          value: {{ quote .Values.autoscaling.targetPercent }}
  behavior:
    # Scale slowly: each step causes a rebalance.
    scaleUp:
      stabilizationWindowSeconds: 120
      policies:
        - {type: Pods, value: 2, periodSeconds: 120}
    scaleDown:
      stabilizationWindowSeconds: 3600
      policies:
        - {type: Pods, value: 1, periodSeconds: 600}
{{- end }}
