{{- include "delay-scheduler.defaults" . -}}
{{- if not .Values.token.existingSecret -}}
{{- $name := include "delay-scheduler.tokenSecret" . -}}
{{- $installed := lookup "v1" "Secret" .Release.Namespace $name -}}
apiVersion: v1
kind: Secret
{{ include "delay-scheduler.metadata" $name }}
data:
  token: {{ dig "data" "token" (randAlphaNum 48 | b64enc) $installed | quote }}
{{- end }}
