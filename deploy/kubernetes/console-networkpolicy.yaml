# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# Who may reach the console's pods: the schedulers, for `scheduler dlq` commands, and your ingress
# controller or login proxy. kubectl port-forward needs no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: delay-scheduler-console
  labels:
    app.kubernetes.io/name: delay-scheduler-console
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: delay-scheduler-desk
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: delay-scheduler
      ports: [{protocol: TCP, port: http}]
