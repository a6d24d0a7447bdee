{{- include "delay-scheduler.defaults" . -}}
{{- if and .Values.dlq.enabled (not .Values.dlq.postgresSecret) -}}
{{- $name := printf "%s-desk" (include "delay-scheduler.name" .) -}}
# The DLQ service as one pod, with SQLite on a volume. Use desk.yaml instead for scheduled replays,
# or to replay from outside this pod.
#
#   kubectl exec {{ $name }}-0 -- scheduler dlq groups
apiVersion: apps/v1
kind: StatefulSet
{{ include "delay-scheduler.metadata" $name }}
spec:
  # Keep this at 1: each replica would have a separate store.
  replicas: {{ int .Values.dlq.replicas }}
  serviceName: {{ toYaml $name }}
  selector:
    matchLabels:
      {{ include "delay-scheduler.label" $name }}
  template:
    {{- include "delay-scheduler.pod" (dict "root" . "name" $name "role" "dlq") | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: incidents
      spec:
        # Use block storage: SQLite's locks are unreliable on network file systems.
        accessModes: [{{ .Values.dlq.volume.accessMode }}]
        {{- with .Values.dlq.volume.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          # An incident uses about 0.5 kB.
          requests: {storage: {{ quote .Values.dlq.volume.size }}}
{{- end }}
