{{/* Returns memory.cache_dir as the user has set it, or nothing. A variable from a Secret or ConfigMap gives "$". */}}
{{- define "delay-scheduler.cacheDir" -}}
{{- $dir := include "delay-scheduler.setting" (list . "memory.cache_dir") -}}
{{- range .Values.extraEnv -}}
{{- if eq .name "SCHEDULER_MEMORY_CACHE_DIR" }}{{ $dir = .value | default (ternary $dir "$" (empty .valueFrom)) }}{{ end -}}
{{- end -}}
{{- $dir -}}
{{- end }}

{{/* Returns where a scheduler's pod mounts its cache volume, as a JSON list. It takes the root and the pod's other mount paths. */}}
{{- define "delay-scheduler.cacheMounts" -}}
{{- $root := first . -}}
{{- $others := last . -}}
{{- $default := "/var/cache/delay-scheduler" -}}
{{- $dir := include "delay-scheduler.cacheDir" $root | default (ternary "" $default (empty $root.Values.cacheSize)) -}}
{{- $unknown := contains "$" $dir -}}
{{- $dir = ternary $default (printf "/%s" $dir | clean) $unknown -}}
{{- $needed := and (ne $dir "/") (not (include "delay-scheduler.isMounted" (list $dir $others))) -}}
{{- $mounts := list -}}
{{- if or $needed $unknown -}}
{{- /* /var/tmp is for the file of `config init`, which can replace the ConfigMap of a plain manifest. */ -}}
{{- range list "/var/tmp" $dir -}}
{{- if not (include "delay-scheduler.isMounted" (list . (concat $others $mounts))) }}{{ $mounts = append $mounts . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toJson $mounts -}}
{{- end }}

{{/* Returns text if a directory is at or below a mount. It takes the directory and the mount paths. */}}
{{- define "delay-scheduler.isMounted" -}}
{{- $dir := printf "%s/" (first .) -}}
{{- range last . }}{{ if hasPrefix (printf "%s/" (printf "/%s" . | clean)) $dir }}true{{ end }}{{ end -}}
{{- end }}
