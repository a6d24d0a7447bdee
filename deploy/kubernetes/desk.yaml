# The standalone DLQ service, with PostgreSQL (docs/dlq-service.md). You do not need it if the
# schedulers run with dead_letters.enabled.
#
#   kubectl create secret generic delay-scheduler-incidents --from-literal=url=postgres://user:password@host/incidents
#   kubectl exec deploy/delay-scheduler-desk -- scheduler dlq groups -c /etc/delay-scheduler/scheduler.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: delay-scheduler-desk
  labels:
    app.kubernetes.io/name: delay-scheduler-desk
spec:
  # Replicas divide the partitions. One is enough, because it catches up after downtime.
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: delay-scheduler-desk
  template:
    metadata:
      labels:
        app.kubernetes.io/name: delay-scheduler-desk
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
        prometheus.io/path: /metrics
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532 # the secret is readable to that group
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: scheduler
          image: registry.example.com/delay-scheduler:VERSION
          args: [dlq, run, -c, /etc/delay-scheduler/scheduler.yaml]
          env:
            - {name: SCHEDULER_DEAD_LETTERS_STORE_FILE, value: /run/secrets/incidents/url}
          ports:
            - {name: http, containerPort: 8080}
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Fails while the store or the brokers are unavailable.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 384Mi}
            # The service needs 176 MiB. The rest is for commands run with kubectl exec.
            limits: {memory: 384Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: config, mountPath: /etc/delay-scheduler, readOnly: true}
            - {name: incidents, mountPath: /run/secrets/incidents, readOnly: true}
      volumes:
        - name: config
          configMap:
            name: delay-scheduler
        - name: incidents
          secret:
            secretName: delay-scheduler-incidents
            defaultMode: 0440
