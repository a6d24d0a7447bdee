# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# The standalone DLQ service, with PostgreSQL (docs/guides/dlq-service.md). You do not need it if the
# schedulers run with dead_letters.enabled.
#
#   kubectl create secret generic "delay-scheduler-incidents" --from-literal=url=postgres://user:password@host/incidents
#   kubectl exec deploy/delay-scheduler-desk -- scheduler dlq groups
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
        prometheus.io/path: /metrics
        prometheus.io/port: "8080"
        prometheus.io/scheme: http
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      # Must exceed shutdown.drain_timeout plus 10 s.
      terminationGracePeriodSeconds: 45
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: scheduler
          image: "registry.example.com/delay-scheduler:VERSION"
          args: [dlq, run, -c, /etc/delay-scheduler/scheduler.yaml]
          env:
            - {name: SCHEDULER_DEAD_LETTERS_STORE_FILE, value: /run/secrets/incidents/url}
            - {name: SCHEDULER_HTTP_TOKEN_FILE, value: /run/secrets/http/token}
            - {name: SCHEDULER_HTTP_PUBLIC_METRICS, value: "true"}
          ports:
            - {name: http, containerPort: 8080}
          # The probes need no token. Liveness ignores the brokers, because a restart would not fix them.
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: HTTP}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: HTTP}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Fails while the store or the brokers are unavailable.
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTP}
            periodSeconds: 5
            timeoutSeconds: 5
          # The service needs 220 MiB. The rest is for its replays, and for commands run with kubectl exec.
          resources:
            limits:
              memory: 384Mi
            requests:
              cpu: 50m
              memory: 384Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: config, mountPath: /etc/delay-scheduler, readOnly: true}
            - {name: secret-http, mountPath: /run/secrets/http, readOnly: true}
            - {name: secret-incidents, mountPath: /run/secrets/incidents, readOnly: true}
      volumes:
        - name: config
          configMap:
            name: delay-scheduler
        - name: secret-http
          secret:
            secretName: "delay-scheduler-token"
            defaultMode: 0440
        - name: secret-incidents
          secret:
            secretName: "delay-scheduler-incidents"
            defaultMode: 0440
