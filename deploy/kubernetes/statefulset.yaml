# Standalone schedulers as static group members, which restart without a rebalance
# (docs/operations.md#membership). The partitions of a removed pod stay unread for
# group.session_timeout, so run this after scaling down:
#   scheduler leave -c scheduler.yaml --instance-id delay-scheduler-2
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
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: scheduler
          image: registry.example.com/delay-scheduler:VERSION
          args: [run, -c, /etc/delay-scheduler/scheduler.yaml]
          env:
            - name: SCHEDULER_GROUP_INSTANCE_ID
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # Must exceed a pod's restart time, including a move to another node. The maximum is the
            # broker's group.max.session.timeout.ms (30 min).
            - {name: SCHEDULER_GROUP_SESSION_TIMEOUT, value: 2m}
          ports:
            - {name: http, containerPort: 8080}
          # Liveness ignores the brokers. A restart would not fix them, and forces a re-read of all
          # pending records.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A pod is ready once it has joined the group, which paces rolling updates. A degraded pod
          # stays ready.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 100m, memory: 512Mi}
            # Sized for memory.budget as in docs/memory.md. Do not set GOMEMLIMIT: the process
            # computes its own. No CPU limit, because throttling makes records late.
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: config, mountPath: /etc/delay-scheduler, readOnly: true}
      volumes:
        - name: config
          configMap:
            name: delay-scheduler
