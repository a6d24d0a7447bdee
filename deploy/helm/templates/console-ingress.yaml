{{- include "delay-scheduler.defaults" . -}}
{{- if (.Values.ingress).enabled -}}
{{- $ingress := .Values.ingress -}}
{{- $name := include "delay-scheduler.consoleService" . -}}
{{- $prefix := include "delay-scheduler.consolePrefix" . -}}
# Routes only the console, which needs a login. The API and /metrics stay inside the cluster.
apiVersion: networking.k8s.io/v1
kind: Ingress
{{ include "delay-scheduler.metadata" $name }}
  {{- with $ingress.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecret }}
  tls:
    - {secretName: {{ quote . }}, hosts: {{ toJson $ingress.hosts }}}
  {{- end }}
  rules:
    {{- range $ingress.hosts }}
    - host: {{ quote . }}
      http:
        paths:
          {{- range $path, $type := dict (printf "%s/" $prefix) "Exact" (printf "%s/ui" $prefix) "Prefix" }}
          - path: {{ quote $path }}
            pathType: {{ $type }}
            backend:
              service: {name: {{ toYaml $name }}, port: {name: http}}
          {{- end }}
    {{- end }}
{{- end }}
