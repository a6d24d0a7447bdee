{{- if .Values.podDisruptionBudget.enabled -}}
{{- $name := include "delay-scheduler.name" . -}}
# Evict one pod at a time, because each eviction causes a rebalance.
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "delay-scheduler.metadata" $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{ include "delay-scheduler.label" $name }}
{{- end }}
