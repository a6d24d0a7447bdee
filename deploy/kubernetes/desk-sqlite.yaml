# The DLQ service as one pod, with SQLite on a volume. Use desk.yaml instead for scheduled replays,
# or to replay from outside this pod.
#
#   kubectl exec delay-scheduler-desk-0 -- scheduler dlq groups -c /etc/delay-scheduler/scheduler.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: delay-scheduler-desk
  labels:
    app.kubernetes.io/name: delay-scheduler-desk
spec:
  # Keep this at 1: each replica would have a separate store.
  replicas: 1
  serviceName: delay-scheduler-desk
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
        fsGroup: 65532 # the volume is writable to that group
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: scheduler
          image: registry.example.com/delay-scheduler:VERSION
          args: [dlq, run, -c, /etc/delay-scheduler/scheduler.yaml]
          env:
            - {name: SCHEDULER_DEAD_LETTERS_DATA_DIR, value: /var/lib/delay-scheduler}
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
            - {name: incidents, mountPath: /var/lib/delay-scheduler}
      volumes:
        - name: config
          configMap:
            name: delay-scheduler
  volumeClaimTemplates:
    - metadata:
        name: incidents
      spec:
        # Use block storage: SQLite's locks are unreliable on network file systems.
        accessModes: [ReadWriteOncePod]
        resources:
          # About 2 million incidents at 0.5 kB each.
          requests: {storage: 1Gi}
