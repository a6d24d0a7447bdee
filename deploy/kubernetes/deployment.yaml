# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# Standalone schedulers. A container that restarts in its pod gets its partitions back at once
# (docs/operate/operations.md#membership). Replicas beyond the number of source partitions are idle.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: delay-scheduler
  labels:
    app.kubernetes.io/name: delay-scheduler
spec:
  # Remove this line if you use hpa.yaml, or each apply resets the count.
  replicas: 2
  # Replace one pod at a time: each start or stop causes a rebalance.
  minReadySeconds: 10
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: delay-scheduler
  template:
    metadata:
      labels:
        app.kubernetes.io/name: delay-scheduler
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
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: delay-scheduler
      containers:
        - name: scheduler
          image: "registry.example.com/delay-scheduler:VERSION"
          args: [run, -c, /etc/delay-scheduler/scheduler.yaml]
          env:
            # This pod has no incident store, so `scheduler dlq` commands ask the DLQ service.
            - {name: SCHEDULER_DEAD_LETTERS_SERVER, value: "http://delay-scheduler-console:8080"}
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
          # A pod is ready once it has joined the group, which paces rolling updates. A degraded pod
          # stays ready.
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTP}
            periodSeconds: 5
            timeoutSeconds: 5
          # Sized for memory.budget as in docs/operate/memory.md. Do not set GOMEMLIMIT: the process computes
          # its own. Set no CPU limit, because throttling makes records late.
          resources:
            limits:
              memory: 560Mi
            requests:
              cpu: 100m
              memory: 560Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: config, mountPath: /etc/delay-scheduler, readOnly: true}
            - {name: secret-http, mountPath: /run/secrets/http, readOnly: true}
            - {name: payload-cache, mountPath: "/var/tmp"}
            - {name: payload-cache, mountPath: "/var/cache/delay-scheduler"}
      volumes:
        - name: config
          configMap:
            name: delay-scheduler
        - name: secret-http
          secret:
            secretName: "delay-scheduler-token"
            defaultMode: 0440
        # For memory.cache_dir. Only memory.cache_size bounds it: the kubelet does not count an unlinked file.
        - {name: payload-cache, emptyDir: {}}
