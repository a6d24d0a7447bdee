{{- include "delay-scheduler.defaults" . -}}
{{- if .Values.serviceAccount.create -}}
{{- $name := include "delay-scheduler.serviceAccount" . -}}
apiVersion: v1
kind: ServiceAccount
{{ include "delay-scheduler.metadata" $name }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
