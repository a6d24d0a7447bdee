{{- include "delay-scheduler.defaults" . -}}
{{- if and .Values.dlq.enabled .Values.dlq.postgresSecret -}}
{{- $name := printf "%s-desk" (include "delay-scheduler.name" .) -}}
# The standalone DLQ service, with PostgreSQL (docs/guides/dlq-service.md). You do not need it if the
# schedulers run with dead_letters.enabled.
#
#   kubectl create secret generic {{ quote .Values.dlq.postgresSecret }} --from-literal=url=postgres://user:password@host/incidents
#   kubectl exec deploy/{{ $name }} -- scheduler dlq groups
apiVersion: apps/v1
kind: Deployment
{{ include "delay-scheduler.metadata" $name }}
spec:
  # Replicas divide the partitions. One is enough, because it catches up after downtime.
  replicas: {{ int .Values.dlq.replicas }}
  selector:
    matchLabels:
      {{ include "delay-scheduler.label" $name }}
  template:
    {{- include "delay-scheduler.pod" (dict "root" . "name" $name "role" "dlq") | nindent 4 }}
{{- end }}
