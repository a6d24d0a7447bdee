{{/* The pod template of every workload. It takes the root, the workload's name and its role: scheduler, dlq or replay. */}}
{{- define "delay-scheduler.pod" -}}
{{- $root := .root -}}
{{- $v := $root.Values -}}
{{- $server := ne .role "replay" -}}
{{- $store := or (ne .role "scheduler") (include "delay-scheduler.setting" (list $root "dead_letters.enabled")) -}}
{{- $postgres := and $store $v.dlq.postgresSecret -}}
{{- $sqlite := and $store (not $postgres) -}}
{{- $file := "/etc/delay-scheduler/scheduler.yaml" -}}
{{- $image := printf "%s:%s" $v.image.repository $v.image.tag -}}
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
  containers:
    - name: scheduler
      {{- if $server }}
      image: {{ quote $image }}
      args: [{{ if eq .role "dlq" }}dlq, {{ end }}run, -c, {{ $file }}]
      {{- else }}
      image: {{ $v.replay.image | default $image | quote }}
      command: [scheduler]
      args: {{ concat (list "dlq" "replay") $v.replay.args (list "-c" $file "--yes") | toJson }}
      {{- end }}
      {{- with $v.image.pullPolicy }}
      imagePullPolicy: {{ . }}
      {{- end }}
      env:
        {{- if $postgres }}
        - {name: SCHEDULER_DEAD_LETTERS_STORE_FILE, value: /run/secrets/incidents/url}
        {{- else if $sqlite }}
        - {name: SCHEDULER_DEAD_LETTERS_DATA_DIR, value: /var/lib/delay-scheduler}
        {{- end }}
        {{- if $server }}
        - {name: SCHEDULER_HTTP_TOKEN_FILE, value: /run/secrets/http/token}
        - {name: SCHEDULER_HTTP_PUBLIC_METRICS, value: {{ $v.metrics.public | default false | quote }}}
        {{- else }}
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
        {{- with $v.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- if $server }}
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
      # Sized for memory.budget as in docs/memory.md. Do not set GOMEMLIMIT: the process computes
      # its own. Set no CPU limit, because throttling makes records late.
      {{- else if eq .role "dlq" }}
      # The service needs 176 MiB. The rest is for commands run with kubectl exec.
      {{- end }}
      resources:
        {{- (get $v .role | default $v).resources | toYaml | nindent 8 }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      {{- $secrets := dict }}
      {{- range $dir, $secret := $v.secrets }}
      {{- if has $dir (list "http" "incidents") }}{{ fail (printf "secrets.%s: the chart uses /run/secrets/%s itself: choose another name" $dir $dir) }}{{ end }}
      {{- $_ := set $secrets $dir $secret }}
      {{- end }}
      {{- if $server }}{{ $_ := set $secrets "http" (include "delay-scheduler.tokenSecret" $root) }}{{ end }}
      {{- if $postgres }}{{ $_ := set $secrets "incidents" $v.dlq.postgresSecret }}{{ end }}
      volumeMounts:
        - {name: config, mountPath: /etc/delay-scheduler, readOnly: true}
        {{- range $dir, $_ := $secrets }}
        - {name: secret-{{ $dir }}, mountPath: /run/secrets/{{ $dir }}, readOnly: true}
        {{- end }}
        {{- if $sqlite }}
        - {name: incidents, mountPath: /var/lib/delay-scheduler}
        {{- end }}
        {{- with $v.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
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
    {{- with $v.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
