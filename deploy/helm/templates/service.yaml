{{- include "delay-scheduler.defaults" . -}}
{{- $name := include "delay-scheduler.name" . -}}
# Used for scraping /metrics and as the StatefulSet's governing service. It is headless because
# metrics are per pod.
apiVersion: v1
kind: Service
{{ include "delay-scheduler.metadata" $name }}
  {{- with include "delay-scheduler.scrapeAnnotations" . }}
  annotations:
    {{- nindent 4 . }}
  {{- end }}
spec:
  clusterIP: None
  # Keep scraping pods that are not ready.
  publishNotReadyAddresses: true
  selector:
    {{ include "delay-scheduler.label" $name }}
  ports:
    - {name: http, port: 8080, targetPort: http}
