{{/* The container of every workload. It takes what delay-scheduler.pod has worked out. */}}
{{- define "delay-scheduler.container" -}}
{{- $root := .root -}}
{{- $v := $root.Values -}}
{{- $file := "/etc/delay-scheduler/scheduler.yaml" -}}
{{- $image := printf "%s:%s" $v.image.repository $v.image.tag -}}
- name: {{ .name | default "scheduler" }}
  {{- if .server }}
  image: {{ quote $image }}
  args: [{{ if eq .role "dlq" }}dlq, {{ end }}run, -c, {{ $file }}]
  {{- else if eq .role "topics" }}
  {{- $args := list "topics" "create" "-c" $file "--yes" "--allow-drift" (printf "--topic=%s" .topic.name) }}
  {{- with .topic.partitions }}{{ $args = append $args (printf "--partitions=%d" (int .)) }}{{ end }}
  {{- with .topic.replication }}{{ $args = append $args (printf "--replication=%d" (int .)) }}{{ end }}
  {{- range .topic.groups }}{{ $args = append $args (printf "--consumer-group=%s" .) }}{{ end }}
  {{- range .topic.ladder }}{{ $args = append $args (printf "--ladder=%s" .) }}{{ end }}
  {{- with .topic.maxDelay }}{{ $args = append $args (printf "--max-delay=%s" .) }}{{ end }}
  {{- if .topic.pause }}{{ $args = append $args "--pause" }}{{ end }}
  image: {{ quote $image }}
  args: {{ toJson $args }}
  {{- else }}
  image: {{ $v.replay.image | default $image | quote }}
  command: [scheduler]
  args: {{ concat (list "dlq" "replay") $v.replay.args (list "-c" $file "--yes") | toJson }}
  {{- end }}
  {{- with $v.image.pullPolicy }}
  imagePullPolicy: {{ . }}
  {{- end }}
  {{- $env := $v.extraEnv }}
  {{- if eq .role "topics" }}
  {{- /* Server-side apply refuses a name that is given twice. */}}
  {{- $env = $v.topics.extraEnv | default list }}
  {{- $own := dict }}
  {{- range $env }}{{ $_ := set $own .name true }}{{ end }}
  {{- $shared := list }}
  {{- range $v.extraEnv }}{{ if not (hasKey $own .name) }}{{ $shared = append $shared . }}{{ end }}{{ end }}
  {{- $env = concat $shared $env }}
  {{- end }}
  {{- if or $env (ne .role "topics") }}
  env:
  {{- end }}
    {{- if .postgres }}
    - {name: SCHEDULER_DEAD_LETTERS_STORE_FILE, value: /run/secrets/incidents/url}
    {{- else if .sqlite }}
    - {name: SCHEDULER_DEAD_LETTERS_DATA_DIR, value: /var/lib/delay-scheduler}
    {{- else if and .server (not .console) (not (include "delay-scheduler.setting" (list $root "dead_letters.server"))) }}
    # This pod has no incident store, so `scheduler dlq` commands ask the DLQ service.
    - {name: SCHEDULER_DEAD_LETTERS_SERVER, value: "{{ include "delay-scheduler.scheme" $root }}://{{ include "delay-scheduler.consoleService" $root }}:8080"}
    {{- end }}
    {{- if and .console ($v.ingress).enabled }}
    {{- with include "delay-scheduler.consolePrefix" $root }}
    - {name: SCHEDULER_CONSOLE_PREFIX, value: {{ quote . }}}
    {{- end }}
    {{- if not (include "delay-scheduler.setting" (list $root "console.hosts")) }}
    # For a service mesh whose sidecar forwards over loopback.
    - {name: SCHEDULER_CONSOLE_HOSTS, value: {{ join "," $v.ingress.hosts | quote }}}
    {{- end }}
    {{- end }}
    {{- if .server }}
    - {name: SCHEDULER_HTTP_TOKEN_FILE, value: /run/secrets/http/token}
    {{- if $v.token.readSecret }}
    - {name: SCHEDULER_HTTP_READ_TOKEN_FILE, value: /run/secrets/http-read/token}
    {{- end }}
    - {name: SCHEDULER_HTTP_PUBLIC_METRICS, value: {{ $v.metrics.public | default false | quote }}}
    {{- else if eq .role "replay" }}
    - {name: SCHEDULER_OPERATOR, value: cron}
    {{- end }}
    {{- if and (eq .role "scheduler") (eq $v.kind "StatefulSet") }}
    - name: SCHEDULER_GROUP_INSTANCE_ID
      valueFrom:
        fieldRef: {fieldPath: metadata.name}
    {{- if not (include "delay-scheduler.setting" (list $root "group.session_timeout")) }}
    # Must exceed a pod's restart time, including a move to another node. The maximum is the
    # broker's group.max.session.timeout.ms (30 min).
    - {name: SCHEDULER_GROUP_SESSION_TIMEOUT, value: 2m}
    {{- end }}
    {{- end }}
    {{- if and (eq .role "scheduler") $v.cacheSize }}
    {{- if not (include "delay-scheduler.cacheDir" $root) }}
    - {name: SCHEDULER_MEMORY_CACHE_DIR, value: /var/cache/delay-scheduler}
    {{- end }}
    - {name: SCHEDULER_MEMORY_CACHE_SIZE, value: {{ $v.cacheSize }}B}
    {{- end }}
    {{- with $env }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- if .server }}
  {{- $scheme := include "delay-scheduler.scheme" $root | upper }}
  ports:
    - {name: http, containerPort: 8080}
  # The probes need no token. Liveness ignores the brokers, because a restart would not fix them.
  startupProbe:
    httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
    periodSeconds: 1
    failureThreshold: 60
  livenessProbe:
    httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
    periodSeconds: 10
    timeoutSeconds: 5
    failureThreshold: 6
  {{- if eq .role "dlq" }}
  # Fails while the store or the brokers are unavailable.
  {{- else }}
  # A pod is ready once it has joined the group, which paces rolling updates. A degraded pod
  # stays ready.
  {{- end }}
  readinessProbe:
    httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
    periodSeconds: 5
    timeoutSeconds: 5
  {{- end }}
  {{- if eq .role "scheduler" }}
  # Sized for memory.budget as in docs/operate/memory.md. Do not set GOMEMLIMIT: the process computes
  # its own. Set no CPU limit, because throttling makes records late.
  {{- else if eq .role "dlq" }}
  # The service needs 220 MiB. The rest is for its replays, and for commands run with kubectl exec.
  {{- end }}
  resources:
    {{- if eq .role "scheduler" }}
    {{- include "delay-scheduler.schedulerResources" .root | nindent 4 }}
    {{- else }}
    {{- (get $v .role).resources | toYaml | nindent 4 }}
    {{- end }}
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      drop: [ALL]
  volumeMounts:
    - {name: config, mountPath: /etc/delay-scheduler, readOnly: true}
    {{- range $dir, $_ := .secrets }}
    - {name: secret-{{ $dir }}, mountPath: /run/secrets/{{ $dir }}, readOnly: true}
    {{- end }}
    {{- if .sqlite }}
    - {name: incidents, mountPath: /var/lib/delay-scheduler}
    {{- end }}
    {{- range .cache }}
    - {name: payload-cache, mountPath: {{ quote . }}}
    {{- end }}
    {{- with $v.extraVolumeMounts }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
