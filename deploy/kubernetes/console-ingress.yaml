# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# Routes only the console, which needs a login. The API and /metrics stay inside the cluster.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: delay-scheduler-console
  labels:
    app.kubernetes.io/name: delay-scheduler-console
spec:
  tls:
    - {secretName: "scheduler-tls", hosts: ["scheduler.example.com"]}
  rules:
    - host: "scheduler.example.com"
      http:
        paths:
          - path: "/"
            pathType: Exact
            backend:
              service: {name: delay-scheduler-console, port: {name: http}}
          - path: "/ui"
            pathType: Prefix
            backend:
              service: {name: delay-scheduler-console, port: {name: http}}
