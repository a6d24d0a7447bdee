# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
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
metadata:
  name: delay-scheduler
  labels:
    app.kubernetes.io/name: delay-scheduler
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: delay-scheduler
  minReplicas: 2
  maxReplicas: 6
  metrics:
    - type: External
      external:
        metric:
          name: delay_scheduler_budget_index_percent
        target:
          type: Value
          value: "40"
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
