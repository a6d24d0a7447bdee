# Text that YAML or a template would read as something else.
fullnameOverride: "no"
config:
  group: {id: "007"}
  dead_letters:
    mask: ["*card*", "{{ .Release.Name }}", "a: b # c", "{{_.Release.Name_}}", "a:_b_#_c"]
    alerts: {rate: 1000000}
token: {existingSecret: "true"}
secrets: {"1": "123"}
serviceAccount: {create: true, name: "null"}
priorityClassName: "1e3"
podAnnotations: {note: "a: b\n---\n{{ fail }} # c"}
extraEnv: [{name: NOTE, value: "a: b\n---\n{{ fail }} # c"}]
dlq: {enabled: true, postgresSecret: "off"}
replay: {enabled: true, schedule: "*/5 * * * *", args: [orders-dlq, --note, "a: b\n---\n{{ fail }} # c"]}
networkPolicy: {enabled: true}
metrics: {podMonitor: {enabled: true}}
