config:
  kafka:
    tls: {enabled: true, ca_file: /run/secrets/kafka-ca/ca.crt}
    sasl: {mechanism: scram-sha-512, username: scheduler, password_file: /run/secrets/kafka-user/password}
  http:
    tls: {cert_file: /run/secrets/https/tls.crt, key_file: /run/secrets/https/tls.key}
secrets: {kafka-ca: cluster-ca-cert, kafka-user: scheduler, https: scheduler-tls}
token: {existingSecret: own-token}
metrics:
  public: false
  podMonitor: {enabled: true, labels: {release: prometheus}, tlsConfig: {serverName: scheduler}}
dlq: {enabled: true}
