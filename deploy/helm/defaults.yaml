# Generated from values.yaml by manifests.sh, for templates/_defaults.tpl.
image:
  repository: registry.example.com/delay-scheduler
  tag: VERSION
  pullPolicy: ""
imagePullSecrets: []
fullnameOverride: ""
config:
  kafka:
    brokers: [kafka-bootstrap.kafka.svc:9092]
  group:
    id: delay-scheduler
  forward:
    precision: 20ms
  memory:
    budget: 293MiB
    max_in_flight: 32MiB
    cache_dir: /var/cache/delay-scheduler
  shutdown:
    drain_timeout: 20s
restartOnConfigChange: true
topics:
  create: []
  extraEnv: []
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 128Mi}
secrets: {}
token:
  existingSecret: ""
  readSecret: ""
service:
  type: ClusterIP
  annotations: {}
ingress:
  enabled: false
  className: ""
  annotations: {}
  hosts: []
  path: ""
  tlsSecret: ""
  authenticates: false
metrics:
  public: true
  podMonitor:
    enabled: false
    labels: {}
    tlsConfig: {}
kind: Deployment
replicas: 2
resources:
  requests: {cpu: 100m, memory: 560Mi}
  limits: {memory: 560Mi}
cacheSize: ""
terminationGracePeriodSeconds: 45
autoscaling:
  enabled: false
  minReplicas: 2
  maxReplicas: 6
  targetPercent: 40
podDisruptionBudget:
  enabled: true
dlq:
  enabled: false
  postgresSecret: ""
  replicas: 1
  resources:
    requests: {cpu: 50m, memory: 384Mi}
    limits: {memory: 384Mi}
  volume:
    storageClassName: ""
    accessMode: ReadWriteOncePod
    size: 1Gi
replay:
  enabled: false
  schedule: "0 5 * * *"
  args: []
  image: ""
  resources:
    requests: {cpu: 50m, memory: 256Mi}
    limits: {memory: 256Mi}
networkPolicy:
  enabled: false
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
serviceAccount:
  create: false
  name: ""
  annotations: {}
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
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
