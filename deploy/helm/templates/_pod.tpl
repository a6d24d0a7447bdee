{{/* The pod template of every workload. It takes the root, the workload's name and its role: scheduler, dlq, replay or topics. */}}
{{- define "delay-scheduler.pod" -}}
{{- $root := .root -}}
{{- $v := $root.Values -}}
{{- $server := has .role (list "scheduler" "dlq") -}}
{{- $store := or (has .role (list "dlq" "replay")) (and (eq .role "scheduler") (include "delay-scheduler.setting" (list $root "dead_letters.enabled"))) -}}
{{- $postgres := and $store $v.dlq.postgresSecret -}}
{{- $sqlite := and $store (not $postgres) -}}
{{- $secrets := dict }}
{{- range $dir, $secret := $v.secrets }}
{{- if has $dir (list "http" "incidents") }}{{ fail (printf "secrets.%s: the chart uses /run/secrets/%s itself: choose another name" $dir $dir) }}{{ end }}
{{- $_ := set $secrets $dir $secret }}
{{- end }}
{{- if $server }}{{ $_ := set $secrets "http" (include "delay-scheduler.tokenSecret" $root) }}{{ end }}
{{- if and $server $v.token.readSecret }}
{{- if hasKey $secrets "http-read" }}{{ fail "secrets.http-read: token.readSecret uses /run/secrets/http-read: choose another name" }}{{ end }}
{{- $_ := set $secrets "http-read" $v.token.readSecret }}
{{- end }}
{{- if $postgres }}{{ $_ := set $secrets "incidents" $v.dlq.postgresSecret }}{{ end }}
{{- $mounts := list "/etc/delay-scheduler" }}
{{- range $dir, $_ := $secrets }}{{ $mounts = append $mounts (printf "/run/secrets/%s" $dir) }}{{ end }}
{{- range $v.extraVolumeMounts }}{{ $mounts = append $mounts .mountPath }}{{ end }}
{{- $cache := list }}
{{- if eq .role "scheduler" }}{{ $cache = include "delay-scheduler.cacheMounts" (list $root $mounts) | fromJsonArray }}{{ end }}
{{- $container := dict "root" $root "role" .role "server" $server "console" (eq .name (include "delay-scheduler.consoleWorkload" $root)) "postgres" $postgres "sqlite" $sqlite "secrets" $secrets "cache" $cache -}}
{{- $annotations := dict -}}
{{- if eq .role "dlq" }}{{ $annotations = include "delay-scheduler.scrapeAnnotations" $root | fromYaml }}{{ end -}}
{{- if and $server $v.restartOnConfigChange }}{{ $_ := set $annotations "checksum/config" (toYaml $v.config | sha256sum) }}{{ end -}}
metadata:
  labels:
    {{- merge (dict "app.kubernetes.io/name" .name) $v.podLabels | toYaml | nindent 4 }}
  {{- with mergeOverwrite $annotations $v.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  automountServiceAccountToken: false
  {{- with include "delay-scheduler.serviceAccount" $root }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  {{- if $server }}
  # Must exceed shutdown.drain_timeout plus 10 s.
  terminationGracePeriodSeconds: {{ int $v.terminationGracePeriodSeconds }}
  {{- else }}
  restartPolicy: Never
  {{- end }}
  securityContext:
    {{- toYaml $v.podSecurityContext | nindent 4 }}
  {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
  {{- with get $v $field }}
  {{- dict $field . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- if eq .role "scheduler" }}
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{ include "delay-scheduler.label" .name }}
  {{- end }}
  {{- if eq .role "topics" }}
  {{- with initial $v.topics.create }}
  # One business topic at a time.
  initContainers:
    {{- range $i, $topic := . }}
    {{- include "delay-scheduler.container" (merge (dict "name" (printf "topic-%d" $i) "topic" $topic) $container) | nindent 4 }}
    {{- end }}
  {{- end }}
  {{- $_ := set $container "topic" (last $v.topics.create) }}
  {{- end }}
  containers:
    {{- include "delay-scheduler.container" $container | nindent 4 }}
  volumes:
    - name: config
      configMap:
        name: {{ include "delay-scheduler.name" $root | toYaml }}
    {{- range $dir, $secret := $secrets }}
    - name: secret-{{ $dir }}
      secret:
        secretName: {{ quote $secret }}
        defaultMode: 0440
    {{- end }}
    {{- if $cache }}
    # For memory.cache_dir. Only memory.cache_size bounds it: the kubelet does not count an unlinked file.
    - {name: payload-cache, emptyDir: {}}
    {{- end }}
    {{- with $v.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
