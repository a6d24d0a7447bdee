{{- include "delay-scheduler.defaults" . -}}
{{- if .Values.podDisruptionBudget.enabled -}}
{{- $name := include "delay-scheduler.name" . -}}
# Evict one pod at a time, because each eviction causes a rebalance.
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "delay-scheduler.metadata" $name }}
spec:
  maxUnavailable: 1
  {{- if semverCompare ">=1.27-0" .Capabilities.KubeVersion.Version }}
  # Otherwise a broker outage, in which no pod is ready, blocks every node drain. Needs Kubernetes 1.27.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels:
      {{ include "delay-scheduler.label" $name }}
{{- end }}
