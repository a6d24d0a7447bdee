{{- if .Values.dlq.enabled -}}
{{- $name := printf "%s-desk" (include "delay-scheduler.name" .) -}}
# The address of the dead-letter API, for `scheduler dlq --server`. Requests need the token.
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
