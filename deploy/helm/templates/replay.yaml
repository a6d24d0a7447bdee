{{- include "delay-scheduler.defaults" . -}}
{{- if .Values.replay.enabled -}}
{{- $name := printf "%s-replay" (include "delay-scheduler.name" .) -}}
# Replays dead letters on a schedule (docs/guides/dlq-service.md#scheduled-replays). It needs the store of desk.yaml. The
# scheduler's image has no shell, so build one that includes your --precheck program:
#
#   FROM alpine:3.22
#   COPY --from=registry.example.com/delay-scheduler:VERSION /usr/local/bin/scheduler /usr/local/bin/
#   COPY worth-it /usr/local/bin/
apiVersion: batch/v1
kind: CronJob
{{ include "delay-scheduler.metadata" $name }}
spec:
  schedule: {{ quote .Values.replay.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A rerun would skip the same records. After a failure, the log and "dlq replays" show the
      # remaining records.
      backoffLimit: 0
      template:
        {{- include "delay-scheduler.pod" (dict "root" . "name" $name "role" "replay") | nindent 8 }}
{{- end }}
