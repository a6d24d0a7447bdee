{{- include "delay-scheduler.defaults" . -}}
{{- $service := .Values.service | default dict -}}
# The console's address. It selects the DLQ service's pods, whose console also has the dead letters, or
# else the schedulers. Every pod shows the whole group.
#
#   kubectl port-forward service/{{ include "delay-scheduler.consoleService" . }} 8080
apiVersion: v1
kind: Service
{{ include "delay-scheduler.metadata" (include "delay-scheduler.consoleService" .) }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  # No pod is ready during a broker outage, and the console says why.
  publishNotReadyAddresses: true
  selector:
    {{ include "delay-scheduler.label" (include "delay-scheduler.consoleWorkload" .) }}
  ports:
    - {name: http, port: 8080, targetPort: http, appProtocol: {{ include "delay-scheduler.scheme" . }}}
