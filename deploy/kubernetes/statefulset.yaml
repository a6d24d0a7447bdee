# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# Standalone schedulers as static group members, which restart without a rebalance
# (docs/operate/operations.md#membership). The partitions of a removed pod stay unread for
# group.session_timeout, so run this after scaling down:
#   kubectl exec delay-scheduler-0 -- scheduler leave --instance-id delay-scheduler-2
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: delay-scheduler
  labels:
    app.kubernetes.io/name: delay-scheduler
spec:
  replicas: 2
  serviceName: delay-scheduler
  # The group does not depend on the order in which pods start.
  podManagementPolicy: Parallel
  minReadySeconds: 10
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
            - name: SCHEDULER_GROUP_INSTANCE_ID
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # Must exceed a pod's restart time, including a move to another node. The maximum is the
            # broker's group.max.session.timeout.ms (30 min).
            - {name: SCHEDULER_GROUP_SESSION_TIMEOUT, value: 2m}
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
