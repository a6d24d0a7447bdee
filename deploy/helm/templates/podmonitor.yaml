{{- include "delay-scheduler.defaults" . -}}
{{- if .Values.metrics.podMonitor.enabled -}}
{{- $name := include "delay-scheduler.name" . -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ toYaml $name }}
  labels:
    {{- merge (dict "app.kubernetes.io/name" $name) .Values.metrics.podMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [{{ toYaml $name }}, {{ $name }}-desk]}
  podMetricsEndpoints:
    - port: http
      scheme: {{ include "delay-scheduler.scheme" . }}
      authorization:
        credentials: {name: {{ .Values.token.readSecret | default (include "delay-scheduler.tokenSecret" .) | quote }}, key: token}
      {{- with .Values.metrics.podMonitor.tlsConfig }}
      tlsConfig:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
