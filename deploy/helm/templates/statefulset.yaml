{{- include "delay-scheduler.defaults" . -}}
{{- if eq .Values.kind "StatefulSet" -}}
{{- $name := include "delay-scheduler.name" . -}}
# Standalone schedulers as static group members, which restart without a rebalance
# (docs/operate/operations.md#membership). The partitions of a removed pod stay unread for
# group.session_timeout, so run this after scaling down:
#   kubectl exec {{ $name }}-0 -- scheduler leave --instance-id {{ $name }}-2
apiVersion: apps/v1
kind: StatefulSet
{{ include "delay-scheduler.metadata" $name }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ toYaml $name }}
  # The group does not depend on the order in which pods start.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      {{ include "delay-scheduler.label" $name }}
  template:
    {{- include "delay-scheduler.pod" (dict "root" . "name" $name "role" "scheduler") | nindent 4 }}
{{- end }}
