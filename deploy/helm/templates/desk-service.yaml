{{- include "delay-scheduler.defaults" . -}}
{{- if .Values.dlq.enabled -}}
{{- $name := printf "%s-desk" (include "delay-scheduler.name" .) -}}
# The addresses of the DLQ service's ready pods, and the StatefulSet's governing service.
apiVersion: v1
kind: Service
{{ include "delay-scheduler.metadata" $name }}
spec:
  clusterIP: None
  selector:
    {{ include "delay-scheduler.label" $name }}
  ports:
    - {name: http, port: 8080, targetPort: http}
{{- end }}
