{{/*
Gives each empty key its default. Every template calls it first, because Helm renders them in an order of its own.
Helm removes an empty key together with its default, and hides values.yaml from templates. So defaults.yaml is a copy.
*/}}
{{- define "delay-scheduler.defaults" -}}
{{- include "delay-scheduler.removeEmpty" .Values -}}
{{- include "delay-scheduler.fill" (list .Values (.Files.Get "defaults.yaml" | fromYaml)) -}}
{{- end }}

{{/* Removes the empty keys that Helm has left in a map, at any depth. */}}
{{- define "delay-scheduler.removeEmpty" -}}
{{- range $key, $value := . -}}
{{- if kindIs "invalid" $value -}}
{{- $_ := unset $ $key -}}
{{- else if kindIs "map" $value -}}
{{- include "delay-scheduler.removeEmpty" $value -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* It takes a map and its defaults. It skips the maps that the chart only passes on, so that users can remove a key there. */}}
{{- define "delay-scheduler.fill" -}}
{{- $values := first . -}}
{{- range $key, $default := last . -}}
{{- if not (hasKey $values $key) -}}
{{- $_ := set $values $key $default -}}
{{- else if and (kindIs "map" $default) (not (has $key (list "config" "resources" "podSecurityContext"))) -}}
{{- include "delay-scheduler.fill" (list (get $values $key) $default) -}}
{{- end -}}
{{- end -}}
{{- end }}
