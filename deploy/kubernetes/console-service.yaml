# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# The console's address. It selects the DLQ service's pods, whose console also has the dead letters, or
# else the schedulers. Every pod shows the whole group.
#
#   kubectl port-forward service/delay-scheduler-console 8080
apiVersion: v1
kind: Service
metadata:
  name: delay-scheduler-console
  labels:
    app.kubernetes.io/name: delay-scheduler-console
spec:
  type: ClusterIP
  # No pod is ready during a broker outage, and the console says why.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: delay-scheduler-desk
  ports:
    - {name: http, port: 8080, targetPort: http, appProtocol: http}
