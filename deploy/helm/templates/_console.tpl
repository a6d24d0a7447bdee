{{- define "delay-scheduler.consoleService" -}}
{{ include "delay-scheduler.name" . }}-console
{{- end }}

{{/* The workload behind the console's Service. */}}
{{- define "delay-scheduler.consoleWorkload" -}}
{{ include "delay-scheduler.name" . }}{{ if and .Values.dlq.enabled (gt (int .Values.dlq.replicas) 0) }}-desk{{ end }}
{{- end }}

{{/* The path in front of /ui/, without a slash at the end. */}}
{{- define "delay-scheduler.consolePrefix" -}}
{{ (.Values.ingress).path | default "" | trimSuffix "/" | default (include "delay-scheduler.setting" (list . "console.prefix")) }}
{{- end }}

{{/* Returns text if config.access or extraEnv gives a role to users of a trusted proxy. */}}
{{- define "delay-scheduler.proxyLogin" -}}
{{- range list "operators.users" "operators.groups" "viewers.users" "viewers.groups" -}}
{{ include "delay-scheduler.setting" (list $ (printf "access.%s" .)) }}
{{- end -}}
{{- range .Values.extraEnv -}}
{{- if and (regexMatch "^SCHEDULER_ACCESS_(OPERATORS|VIEWERS)_" .name) (or .value .valueFrom) }}{{ .name }}{{ end -}}
{{- end -}}
{{- end }}

{{/* Rejects an Ingress that would not work, or would need no login. */}}
{{- define "delay-scheduler.validateIngress" -}}
{{- $v := .Values -}}
{{- if not $v.ingress.hosts -}}
{{- fail "ingress.hosts is empty: name the console's host, as in [scheduler.example.com]" -}}
{{- end -}}
{{- if has "false" (list (dig "console" "enabled" "" $v.config | toString) (get $v.config "console.enabled" | toString)) -}}
{{- fail "ingress.enabled routes only the console, but config.console.enabled is false: remove one of them" -}}
{{- end -}}
{{- $prefix := include "delay-scheduler.setting" (list . "console.prefix") -}}
{{- if and $prefix $v.ingress.path (ne $prefix (trimSuffix "/" $v.ingress.path)) -}}
{{- fail (printf "ingress.path is %s, but config.console.prefix is %s: remove one of them" $v.ingress.path $prefix) -}}
{{- end -}}
{{- if and $v.networkPolicy.enabled (not $v.networkPolicy.console) -}}
{{- fail "networkPolicy.console is empty, so the ingress controller cannot reach the console: name it, as in [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress-nginx}}}]" -}}
{{- end -}}
{{- $set := dict "SCHEDULER_HTTP_TOKEN_FILE" true -}}
{{- range $v.extraEnv }}{{ $_ := set $set .name (or .value .valueFrom) }}{{ end -}}
{{- if not (or $set.SCHEDULER_HTTP_TOKEN_FILE $set.SCHEDULER_HTTP_TOKEN $v.token.readSecret (include "delay-scheduler.proxyLogin" .)) -}}
{{- fail "ingress.enabled needs a token or a trusted proxy, but extraEnv empties SCHEDULER_HTTP_TOKEN_FILE: remove that variable, or set config.access" -}}
{{- end -}}
{{- if and (include "delay-scheduler.proxyLogin" .) (not $v.ingress.authenticates) -}}
{{- include "delay-scheduler.requireLogin" . -}}
{{- end -}}
{{- end }}
