{{- include "delay-scheduler.defaults" . -}}
{{- if .Values.networkPolicy.enabled -}}
{{- $name := include "delay-scheduler.name" . -}}
{{- $egress := .Values.networkPolicy.egress | default list -}}
{{- if .Values.dlq.enabled -}}
{{- $dlq := dict "podSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" (printf "%s-desk" $name))) -}}
{{- $egress = append $egress (dict "to" (list $dlq) "ports" (list (dict "protocol" "TCP" "port" 8080))) -}}
{{- end -}}
# Ingress: Prometheus. Egress: brokers, DNS, PostgreSQL and the DLQ service. Adjust the
# namespaces and ports, and add your webhook. Kubelet probes come from the node and need no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "delay-scheduler.metadata" $name }}
spec:
  podSelector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [{{ toYaml $name }}, {{ $name }}-desk, {{ $name }}-replay, {{ $name }}-topics]}
  policyTypes: [Ingress, Egress]
  ingress:
    {{- toYaml .Values.networkPolicy.ingress | nindent 4 }}
  egress:
    {{- toYaml $egress | nindent 4 }}
{{- end }}
