# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# Ingress: Prometheus. Egress: brokers, DNS, PostgreSQL and the DLQ service. Adjust the
# namespaces and ports, and add your webhook. Kubelet probes come from the node and need no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: delay-scheduler
  labels:
    app.kubernetes.io/name: delay-scheduler
spec:
  podSelector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [delay-scheduler, delay-scheduler-desk, delay-scheduler-replay, delay-scheduler-topics]}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: monitoring
      ports:
      - port: http
        protocol: TCP
  egress:
    - ports:
      - port: 9092
        protocol: TCP
      - port: 9093
        protocol: TCP
      to:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: kafka
    - ports:
      - port: 5432
        protocol: TCP
      to:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: postgres
    - ports:
      - port: 53
        protocol: UDP
      - port: 53
        protocol: TCP
      to:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: kube-system
    - ports:
      - port: 8080
        protocol: TCP
      to:
      - podSelector:
          matchLabels:
            app.kubernetes.io/name: delay-scheduler-desk
