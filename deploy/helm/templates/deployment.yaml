{{- include "delay-scheduler.defaults" . -}}
{{- if eq .Values.kind "Deployment" -}}
{{- $name := include "delay-scheduler.name" . -}}
# Standalone schedulers. A container that restarts in its pod gets its partitions back at once
# (docs/operate/operations.md#membership). Replicas beyond the number of source partitions are idle.
apiVersion: apps/v1
kind: Deployment
{{ include "delay-scheduler.metadata" $name }}
spec:
  {{- if not .Values.autoscaling.enabled }}
  # Remove this line if you use hpa.yaml, or each apply resets the count.
  replicas: {{ int .Values.replicas }}
  {{- end }}
  # Replace one pod at a time: each start or stop causes a rebalance.
  minReadySeconds: 10
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      {{ include "delay-scheduler.label" $name }}
  template:
    {{- include "delay-scheduler.pod" (dict "root" . "name" $name "role" "scheduler") | nindent 4 }}
{{- end }}
