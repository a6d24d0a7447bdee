# The scheduler beside a service, as a native sidecar (Kubernetes 1.29 or later): an init
# container with restartPolicy Always. It starts before the service and stops after it, so
# what the service writes while it stops is still taken. All pods of the service share one
# group, which no other service may use. The members are dynamic, because the pods of a
# Deployment have new names each time.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
  labels:
    app.kubernetes.io/name: orders
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: orders
  template:
    metadata:
      labels:
        app.kubernetes.io/name: orders
    spec:
      automountServiceAccountToken: false
      # It is shared: what the service takes to stop, then shutdown.drain_timeout and 10 s.
      terminationGracePeriodSeconds: 60
      initContainers:
        - name: scheduler
          restartPolicy: Always
          image: registry.example.com/delay-scheduler:VERSION
          args: [run, -c, /etc/delay-scheduler/scheduler.yaml]
          env:
            # Containers of a pod share their ports, and 8080 is often the service's.
            - {name: SCHEDULER_HTTP_LISTEN, value: "0.0.0.0:8089"}
          ports:
            - {name: scheduler-http, containerPort: 8089}
          # Alive is a process that answers. Until this has succeeded once, the service is not
          # started; it does not wait for a broker.
          startupProbe:
            httpGet: {path: /livez, port: scheduler-http}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: scheduler-http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # No readinessProbe: a sidecar's counts for the pod, and a broker that is away for a
          # minute would take the service out of its load balancer. Alerts tell what is wrong.
          resources:
            requests: {cpu: 100m, memory: 512Mi}
            # The process keeps its heap below 1.2 x memory.budget + memory.max_in_flight + 80 MiB,
            # 420 MiB here, which it works out itself. The limit is above that. Do not set
            # GOMEMLIMIT: it overrides the sum, and one that is forgotten when the budget is raised
            # makes the collector run all the time. No CPU limit: throttling makes records late.
            limits: {memory: 512Mi}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            seccompProfile:
              type: RuntimeDefault
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: config, mountPath: /etc/delay-scheduler, readOnly: true}
      containers:
        # Your service stands here.
        - name: orders
          image: registry.example.com/orders:VERSION
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /healthz, port: http}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 256Mi}
      volumes:
        - name: config
          configMap:
            name: orders-delay-scheduler # sidecar-configmap.yaml
