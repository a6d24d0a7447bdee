{{/* 45 characters leave room for "-replay" in a CronJob's name, which has at most 52. */}}
{{- define "delay-scheduler.name" -}}
{{- $name := .Release.Name -}}
{{- if not (contains "delay-scheduler" $name) }}{{ $name = printf "%s-delay-scheduler" $name }}{{ end -}}
{{- .Values.fullnameOverride | default $name | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{/* The label that selects a workload's pods. It takes the workload's name. */}}
{{- define "delay-scheduler.label" -}}
app.kubernetes.io/name: {{ toYaml . }}
{{- end }}

{{/* It takes the object's name. */}}
{{- define "delay-scheduler.metadata" -}}
metadata:
  name: {{ toYaml . }}
  labels:
    {{ include "delay-scheduler.label" . }}
{{- end }}

{{- define "delay-scheduler.tokenSecret" -}}
{{ .Values.token.existingSecret | default (printf "%s-token" (include "delay-scheduler.name" .)) }}
{{- end }}

{{- define "delay-scheduler.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (include "delay-scheduler.name" .) "" .Values.serviceAccount.create) }}
{{- end }}

{{/* Returns a key of scheduler.yaml, or nothing. It takes the root and the key's dotted path. */}}
{{- define "delay-scheduler.setting" -}}
{{ include "delay-scheduler.lookup" (list (first .).Values.config (last .)) }}
{{- end }}

{{/* Returns the value at a dotted path in a map. As in scheduler.yaml, a key at any level may itself have dots. */}}
{{- define "delay-scheduler.lookup" -}}
{{- $path := last . -}}
{{- $found := "" -}}
{{- range $key, $value := first . -}}
{{- $section := printf "%s." $key -}}
{{- if eq $key $path -}}
{{- $found = $found | default $value -}}
{{- else if and (kindIs "map" $value) (hasPrefix $section $path) -}}
{{- $found = $found | default (include "delay-scheduler.lookup" (list $value (trimPrefix $section $path))) -}}
{{- end -}}
{{- end -}}
{{- $found | default "" -}}
{{- end }}

{{/*
Returns a scheduler's resources. With schedules, it raises the default memory to what they need at their default limits:
816Mi for one entry of schedules.topics, and 218Mi for each further one (docs/operate/memory.md).
*/}}
{{- define "delay-scheduler.schedulerResources" -}}
{{- $resources := deepCopy (.Values.resources | default dict) -}}
{{- $default := (.Files.Get "defaults.yaml" | fromYaml).resources.limits.memory -}}
{{- $topics := include "delay-scheduler.setting" (list . "schedules.topics") -}}
{{- if and $topics (eq (toString ($resources.limits).memory) $default) -}}
{{- $memory := printf "%dMi" (add 598 (mul 218 (len (regexSplit "[ ,]+" $topics -1)))) -}}
{{- range list $resources.limits $resources.requests -}}
{{- if eq (toString (.).memory) $default }}{{ $_ := set . "memory" $memory }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end }}

{{- define "delay-scheduler.scheme" -}}
{{ if include "delay-scheduler.setting" (list . "http.tls.cert_file") }}https{{ else }}http{{ end }}
{{- end }}

{{- define "delay-scheduler.scrapeAnnotations" -}}
{{- if .Values.metrics.public -}}
prometheus.io/scrape: "true"
prometheus.io/port: "8080"
prometheus.io/path: /metrics
prometheus.io/scheme: {{ include "delay-scheduler.scheme" . }}
{{- end -}}
{{- end }}

{{/* Stops an installation or an upgrade whose pods would refuse to start. */}}
{{- define "delay-scheduler.requireSources" -}}
{{- $chosen := include "delay-scheduler.setting" (list . "sources") -}}
{{- range .Values.extraEnv -}}
{{- if and (has .name (list "SCHEDULER_SOURCES" "SCHEDULER_TOPIC")) (or .value .valueFrom) }}{{ $chosen = .name }}{{ end -}}
{{- end -}}
{{- if not $chosen -}}
{{- fail `config.sources is not set, and a scheduler reads only the topics that you choose.
For an existing release, keep its config.group.id, and put this line under config, in this order:
  sources: [{topics: ["*-delay"]}, {topics: ["*-retry"], retry: {}}]
For a new one, set a config.group.id of its own, and name its topics:
  sources: [{topics: [orders-delay], max_delay: 1830d}, {topics: [orders-retry], retry: {steps: [2s, 30s, 5m, 30m, 2h]}}]` -}}
{{- end -}}
{{- end }}

{{/* Rejects values that Kubernetes would accept and that would not work. */}}
{{- define "delay-scheduler.validate" -}}
{{- $v := .Values -}}
{{- range $key, $fix := dict
  "group.instance_id" "all pods would share it and fence each other: set kind to StatefulSet instead"
  "http.listen" "the pods listen on 0.0.0.0:8080: remove it"
  "http.token" "the token comes from a Secret: set token.existingSecret instead"
  "http.token_file" "the token comes from a Secret: set token.existingSecret instead"
  "http.read_token" "the token comes from a Secret: set token.readSecret instead"
  "http.read_token_file" "the token comes from a Secret: set token.readSecret instead"
  "http.public_metrics" "the annotations depend on it: set metrics.public instead"
  "dead_letters.store" "the URL comes from a Secret: set dlq.postgresSecret instead"
  "dead_letters.store_file" "the URL comes from a Secret: set dlq.postgresSecret instead" -}}
{{- if include "delay-scheduler.setting" (list $ $key) }}{{ fail (printf "config.%s is set, but %s" $key $fix) }}{{ end -}}
{{- end -}}
{{- include "delay-scheduler.requireSources" . -}}
{{- if ($v.ingress).enabled }}{{ include "delay-scheduler.validateIngress" . }}{{ end -}}
{{- if and $v.autoscaling.enabled (ne $v.kind "Deployment") -}}
{{- fail "autoscaling.enabled needs kind Deployment: the partitions of a removed static member stay unread" -}}
{{- end -}}
{{- if not $v.dlq.postgresSecret -}}
{{- if include "delay-scheduler.setting" (list . "dead_letters.enabled") -}}
{{- fail "config.dead_letters.enabled needs dlq.postgresSecret, because the schedulers have no volume: for SQLite, set dlq.enabled instead" -}}
{{- else if $v.replay.enabled -}}
{{- fail "replay.enabled needs dlq.postgresSecret: the job cannot reach another pod's SQLite file" -}}
{{- else if gt (int $v.dlq.replicas) 1 -}}
{{- fail "dlq.replicas above 1 needs dlq.postgresSecret: each replica would have its own SQLite store" -}}
{{- end -}}
{{- end -}}
{{- if and $v.replay.enabled (not $v.replay.args) -}}
{{- fail "replay.args is empty: name the dead-letter topic, as in [orders-dlq, --limit, \"500\"]" -}}
{{- end -}}
{{- end }}
