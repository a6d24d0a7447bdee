# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# The address of the dead-letter API, for `scheduler dlq --server`. Requests need the token.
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
