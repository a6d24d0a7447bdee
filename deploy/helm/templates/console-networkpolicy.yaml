{{- include "delay-scheduler.defaults" . -}}
{{- $name := include "delay-scheduler.name" . -}}
{{- $workload := include "delay-scheduler.consoleWorkload" . -}}
{{- $peers := .Values.networkPolicy.console | default list -}}
{{- if ne $workload $name }}{{ $peers = prepend $peers (dict "podSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" $name))) }}{{ end -}}
{{- /* A rule without peers would allow everybody. */ -}}
{{- if and .Values.networkPolicy.enabled $peers -}}
# Who may reach the console's pods: the schedulers, for `scheduler dlq` commands, and your ingress
# controller or login proxy. kubectl port-forward needs no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "delay-scheduler.metadata" (include "delay-scheduler.consoleService" .) }}
spec:
  podSelector:
    matchLabels:
      {{ include "delay-scheduler.label" $workload }}
  policyTypes: [Ingress]
  ingress:
    - from:
        {{- toYaml $peers | nindent 8 }}
      ports: [{protocol: TCP, port: http}]
{{- end }}
