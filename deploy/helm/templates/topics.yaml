{{- include "delay-scheduler.defaults" . -}}
{{- if .Values.topics.create -}}
{{- $name := printf "%s-topics" (include "delay-scheduler.name" .) -}}
{{- $pod := include "delay-scheduler.pod" (dict "root" . "name" $name "role" "topics") -}}
{{- /* Not a hook, which would run before the ConfigMap, the ServiceAccount and the NetworkPolicy exist. */ -}}
# Creates the missing topics, and changes none that exist. The Kafka user needs Create on them.
# A Job runs once and cannot be changed, so its name ends in a checksum of its settings.
apiVersion: batch/v1
kind: Job
{{ include "delay-scheduler.metadata" (printf "%s-%s" $name (list (fromYaml $pod) .Values.config | toJson | sha256sum | trunc 8)) }}
spec:
  # About 20 minutes of attempts, for brokers that are installed at the same time.
  backoffLimit: 8
  template:
    {{- $pod | nindent 4 }}
{{- end }}
