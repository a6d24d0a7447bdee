# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# Used for scraping /metrics and as the StatefulSet's governing service. It is headless because
# metrics are per pod.
apiVersion: v1
kind: Service
metadata:
  name: delay-scheduler
  labels:
    app.kubernetes.io/name: delay-scheduler
  annotations:
    prometheus.io/scrape: "true"
    prometheus.io/port: "8080"
    prometheus.io/path: /metrics
    prometheus.io/scheme: http
spec:
  clusterIP: None
  # Keep scraping pods that are not ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: delay-scheduler
  ports:
    - {name: http, port: 8080, targetPort: http}
