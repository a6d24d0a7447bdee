dlq: {enabled: true}
token: {readSecret: viewers}
metrics: {podMonitor: {enabled: true}}
ingress:
  enabled: true
  className: nginx
  annotations: {cert-manager.io/cluster-issuer: internal}
  hosts: [ops.example.com, ops.example.org]
  path: /tools/scheduler/
  tlsSecret: ops-tls
networkPolicy:
  enabled: true
  console: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress-nginx}}}]
config:
  access:
    proxies: [10.42.0.0/16]
    operators: {groups: [on-call]}
