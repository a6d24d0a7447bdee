# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# Creates the missing topics, and changes none that exist. The Kafka user needs Create on them.
# A Job runs once and cannot be changed, so its name ends in a checksum of its settings.
apiVersion: batch/v1
kind: Job
metadata:
  name: delay-scheduler-topics-dc6a0658
  labels:
    app.kubernetes.io/name: delay-scheduler-topics-dc6a0658
spec:
  # About 20 minutes of attempts, for brokers that are installed at the same time.
  backoffLimit: 8
  template:
    metadata:
      labels:
        app.kubernetes.io/name: delay-scheduler-topics
    spec:
      automountServiceAccountToken: false
      restartPolicy: Never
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
          args: ["topics","create","-c","/etc/delay-scheduler/scheduler.yaml","--yes","--allow-drift","--topic=orders","--partitions=12","--replication=3","--consumer-group=billing"]
          resources:
            limits:
              memory: 128Mi
            requests:
              cpu: 50m
              memory: 128Mi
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
