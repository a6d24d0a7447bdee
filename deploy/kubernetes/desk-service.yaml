# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# The addresses of the DLQ service's ready pods, and the StatefulSet's governing service.
apiVersion: v1
kind: Service
metadata:
  name: delay-scheduler-desk
  labels:
    app.kubernetes.io/name: delay-scheduler-desk
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: delay-scheduler-desk
  ports:
    - {name: http, port: 8080, targetPort: http}
