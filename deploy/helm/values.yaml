# A key without a value keeps its default. Inside `config`, `resources` and `podSecurityContext`, it removes that key.

# No image is published. Build one and push it to your registry (docs/start/install.md).
image:
  repository: registry.example.com/delay-scheduler
  tag: VERSION
  pullPolicy: ""
imagePullSecrets: []

# The name of the objects. Empty: the release's name, followed by -delay-scheduler unless it has that.
fullnameOverride: ""

# The contents of scheduler.yaml (docs/reference/configuration.md), shared by all pods. It is stored in a
# ConfigMap, so put passwords in `secrets` and refer to their files.
config:
  kafka:
    brokers: [kafka-bootstrap.kafka.svc:9092]
    # A client.properties in one of `secrets`. It replaces the default above (docs/operate/connecting.md).
    # properties_file: /run/secrets/kafka/client.properties
  group:
    # All processes that share the work have the same id. Give each installation its own before its first start.
    id: delay-scheduler
    # The pods create __GROUP-progress and __GROUP-status. With false, only the Job of `topics` does.
    # create_topics: false
  # No duplicates for read_committed consumers (docs/guides/exactly-once.md):
  # delivery: exactly-once
  # Required: the delay and retry topics of this installation.
  # sources:
  #   - {topics: [orders-delay], max_delay: 1830d}
  #   - {topics: [orders-retry], retry: {steps: [2s, 30s, 5m, 30m, 2h]}}
  # Users that a proxy such as oauth2-proxy has logged in, and their roles (docs/operate/security.md):
  # access:
  #   proxies: [10.42.0.0/16]
  #   operators: {groups: [on-call]}
  #   viewers: {users: ["*"]}
  forward:
    # Records are up to this much later, for a fraction of the CPU time (docs/operate/memory.md#cpu-and-precision).
    precision: 20ms
  memory:
    # Raise `resources` along with these (docs/operate/memory.md).
    budget: 293MiB
    max_in_flight: 32MiB
    # The chart mounts an emptyDir here, unless this is in one of extraVolumeMounts. "" turns the payload cache off.
    cache_dir: /var/cache/delay-scheduler
  shutdown:
    drain_timeout: 20s
# The pods read the configuration only at startup.
restartOnConfigChange: true

# The schedulers are not ready until one of their source topics exists.
topics:
  # Business topics. At an installation, and at an upgrade that changes `config` or this list, a Job
  # creates them and their delay, retry and dead-letter topics, and the group's progress and status topics.
  # It changes no topic that exists.
  # The keys are the flags of "scheduler topics create" (docs/operate/operations.md#topics):
  #   - {name: orders, partitions: 12, replication: 3, groups: [billing], ladder: [30s], maxDelay: 7d, pause: true}
  create: []
  # Variables for the Job alone, such as the login of a Kafka user who may create topics.
  extraEnv: []
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 128Mi}

# Existing Secrets to mount in all pods. {kafka: my-user} puts the keys of the Secret my-user in
# /run/secrets/kafka.
secrets: {}

token:
  # A Secret whose key "token" is the HTTP API's bearer token. Empty: the chart generates one and
  # keeps it across upgrades. Set it with Argo CD or "helm template", which would get a new token
  # at each run.
  existingSecret: ""
  # A Secret whose key "token" is a second token, which can only read. Empty: there is none.
  readSecret: ""

# The console's Service, NAME-console. It leads to the DLQ service if that is enabled, or else to the schedulers.
service:
  # Any other type also exposes the API and /metrics.
  type: ClusterIP
  annotations: {}

# An Ingress for the console. It does not route the API or /metrics.
ingress:
  enabled: false
  className: ""
  annotations: {}
  # Such as [scheduler.example.com].
  hosts: []
  # With /ops/scheduler, the console is at /ops/scheduler/ui/. The controller need not rewrite paths.
  path: ""
  # A Secret of type kubernetes.io/tls for the hosts.
  tlsSecret: ""
  # States that the Ingress logs users in, and replaces the user and groups headers that clients send.
  # Roles in config.access need this, or an authentication annotation that the chart knows.
  authenticates: false

metrics:
  # Serves /metrics without the token, and adds the prometheus.io annotations.
  public: true
  # For the Prometheus Operator. It sends the read-only token if there is one, or else the token.
  podMonitor:
    enabled: false
    labels: {}
    # Needed if config.http.tls is set.
    tlsConfig: {}

# Deployment: a pod that stops leaves the group. StatefulSet: it keeps its partitions for its successor.
kind: Deployment
replicas: 2
# Sized for config.memory. Do not set GOMEMLIMIT: the process computes its own. No CPU limit,
# because throttling makes records late. With config.schedules.topics, the chart raises this default
# to 816Mi, and by 218Mi for each further entry. It leaves any other limit as it is.
resources:
  requests: {cpu: 100m, memory: 560Mi}
  limits: {memory: 560Mi}
# The size of each scheduler's payload cache, such as 4Gi; "" for 2Gi (docs/operate/memory.md#payload-cache).
# This is its only bound: the kubelet does not count the cache's unlinked file.
cacheSize: ""
# Must exceed config.shutdown.drain_timeout plus 10 s for leaving the group.
terminationGracePeriodSeconds: 45

# Needs a Deployment, and the prometheus-adapter rule in templates/hpa.yaml.
autoscaling:
  enabled: false
  minReplicas: 2
  # At most the number of source partitions.
  maxReplicas: 6
  # The index's share of config.memory.budget.
  targetPercent: 40

podDisruptionBudget:
  enabled: true

# The DLQ service, as a separate workload (docs/guides/dlq-service.md).
dlq:
  enabled: false
  # A Secret whose key "url" is a PostgreSQL URL. Empty: one pod, with SQLite on a volume.
  postgresSecret: ""
  # More than one needs PostgreSQL.
  replicas: 1
  # The service needs 220 MiB. The rest is for its replays, and for commands run with kubectl exec.
  resources:
    requests: {cpu: 50m, memory: 384Mi}
    limits: {memory: 384Mi}
  # SQLite's volume. Use block storage: SQLite's locks are unreliable on network file systems.
  volume:
    storageClassName: ""
    accessMode: ReadWriteOncePod
    # About 2 million incidents at 0.5 kB each.
    size: 1Gi

# A CronJob that runs "scheduler dlq replay ARGS --yes". It needs dlq.postgresSecret.
replay:
  enabled: false
  schedule: "0 5 * * *"
  # Such as [orders-dlq, --limit, "500"].
  args: []
  # An image that also has your --precheck program. Empty: the scheduler's image.
  image: ""
  resources:
    requests: {cpu: 50m, memory: 256Mi}
    limits: {memory: 256Mi}

# Adjust the namespaces and ports, and add your webhook, token issuer and API clients.
networkPolicy:
  enabled: false
  # Who else may reach the console's pods: your ingress controller or login proxy. An Ingress needs it.
  #   - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress-nginx}}
  console: []
  ingress:
    - from:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
      ports: [{protocol: TCP, port: http}]
  egress:
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kafka}}
      ports: [{protocol: TCP, port: 9092}, {protocol: TCP, port: 9093}]
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: postgres}}
      ports: [{protocol: TCP, port: 5432}]
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
      ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]

# The pods never call the Kubernetes API. They need an account only for a cloud identity.
serviceAccount:
  create: false
  # Empty: the name of the objects if create is true, or else the namespace's default account.
  name: ""
  annotations: {}

# The rest applies to all pods, in Kubernetes' own syntax.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  # Lets the user read Secrets and write SQLite's volume.
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
