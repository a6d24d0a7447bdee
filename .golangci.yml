# Formatting and the rules of CONTRIBUTING.md that a machine can check.
version: "2"

run:
  timeout: 10m
  # Tests that need more than Go and a JVM are linted all the same.
  build-tags: [clients, compat, screenshot, soak, ui]

linters:
  default: none
  enable:
    - containedctx
    - depguard
    - errcheck
    - errorlint
    - forbidigo
    - godot
    - govet
    - ineffassign
    - modernize
    - noctx
    - nolintlint
    - revive
    - staticcheck
    - unused
    - usetesting
  settings:
    # The import rules of docs/internals/architecture.md. A list that is strict names all that may be
    # imported; the others name what may not.
    depguard:
      rules:
        leaf:
          list-mode: strict
          files:
            - "**/delay/internal/**/*.go"
            - "**/offset/*.go"
            # The checker uses it, and must stay independent of the product.
            - "**/internal/dev/proc/*.go"
            - "!$test"
          allow:
            - $gostd
        credential:
          list-mode: strict
          files:
            - "**/credential/*.go"
            - "!$test"
          allow:
            - $gostd
            - delay-scheduler/internal/auth/credential/internal/
            - delay-scheduler/internal/base/textfile$
        delay:
          list-mode: strict
          files:
            - "**/delay/*.go"
            - "!$test"
          allow:
            - $gostd
            - delay-scheduler/delay/internal/
        base:
          list-mode: strict
          files:
            - "**/internal/{base,figures}/**"
            - "!$test"
          allow:
            - $gostd
            - go.uber.org/zap
            - golang.org/x/
            - delay-scheduler/delay$
            - delay-scheduler/internal/base/
        bucket:
          list-mode: strict
          files:
            - "**/bucket/*.go"
            - "!$test"
          allow:
            - $gostd
            - delay-scheduler/delay$
        evidence:
          list-mode: strict
          files:
            - "**/internal/evidence/*.go"
            - "!$test"
          allow:
            - $gostd
            - delay-scheduler/internal/offset$
        decide:
          list-mode: strict
          files:
            - "**/internal/decide/*.go"
            - "!$test"
          allow:
            - $gostd
            - delay-scheduler/delay$
            - delay-scheduler/internal/offset$
            - delay-scheduler/internal/offset/evidence$
        preflight:
          list-mode: strict
          files:
            - "**/preflight/*.go"
            - "!$test"
          allow:
            - $gostd
            - delay-scheduler/delay$
            - delay-scheduler/internal/offset/decide$
        retry:
          list-mode: strict
          files:
            - "**/retry/*.go"
            - "!$test"
          allow:
            - $gostd
            - go.uber.org/zap
            - github.com/prometheus/client_golang
            - delay-scheduler/internal/base/wait$
            - delay-scheduler/delay$
            - delay-scheduler/internal/offset$
        # Users' tests import the kit, and must not have to compile the server.
        schedulertest:
          list-mode: strict
          files:
            - "**/schedulertest/**"
            - "!$test"
          allow:
            - $gostd
            - github.com/testcontainers/testcontainers-go
            - delay-scheduler/retry$
            - delay-scheduler/schedulertest/internal/
        core:
          list-mode: strict
          files:
            - "**/scheduler/*.go"
            - "**/scheduler/internal/**/*.go"
            - "**/forward/*.go"
            # **/scheduler also matches cmd/scheduler.
            - "!**/cmd/scheduler/*.go"
            - "!$test"
          allow:
            - $gostd
            - go.uber.org/zap
            - github.com/prometheus/client_golang
            - delay-scheduler/internal/base/clone$
            - delay-scheduler/internal/base/lookup$
            - delay-scheduler/internal/base/notation$
            - delay-scheduler/internal/base/wait$
            - delay-scheduler/delay$
            - delay-scheduler/bucket$
            - delay-scheduler/internal/offset$
            - delay-scheduler/scheduler/internal/
            - delay-scheduler/internal/offset/decide$
            - delay-scheduler/internal/offset/evidence$
            - delay-scheduler/internal/figures$
            - github.com/prometheus/client_model/go$
        deadletter:
          list-mode: strict
          files:
            - "**/deadletter/*.go"
            - "!$test"
          allow:
            - $gostd
            - go.uber.org/zap
            - github.com/prometheus/client_golang
            - golang.org/x/sync
            - delay-scheduler/internal/base/acl$
            - delay-scheduler/internal/base/clone$
            - delay-scheduler/internal/base/notation$
            - delay-scheduler/internal/base/wait$
            - delay-scheduler/internal/base/wall$
            - delay-scheduler/delay$
            - delay-scheduler/internal/offset$
            - delay-scheduler/forward$
            - delay-scheduler/scheduler$
            - delay-scheduler/service/deadletter/internal
            - delay-scheduler/internal/kafkaio/logread$
            - delay-scheduler/service/recordview/contentfilter$
            - delay-scheduler/service/recordview/schemaregistry$
        deadletter-internal:
          list-mode: strict
          files:
            - "**/deadletter/internal/**/*.go"
            - "!$test"
          allow:
            - $gostd
            - delay-scheduler/delay$
            - delay-scheduler/internal/offset$
            - delay-scheduler/scheduler$
            - delay-scheduler/service/deadletter/internal/display$
            - delay-scheduler/service/deadletter/internal/edit$
            - delay-scheduler/service/deadletter/internal/fingerprint$
            - delay-scheduler/service/deadletter/internal/mask$
            - delay-scheduler/service/deadletter/internal/pgdetail$
            - delay-scheduler/internal/base/acl$
            - delay-scheduler/service/recordview/schemaregistry$
            - delay-scheduler/internal/kafkaio/logread$
        # The subpackages of deadletter import it, the data packages and their own libraries.
        deadletter-store:
          list-mode: strict
          files:
            - "**/deadletter/store/*.go"
            - "!$test"
          allow:
            - $gostd
            - go.uber.org/zap
            - github.com/jackc/pgx
            - github.com/pressly/goose
            - github.com/axiomhq/hyperloglog
            - modernc.org/sqlite
            - delay-scheduler/internal/base/wait$
            - delay-scheduler/internal/base/wall$
            - delay-scheduler/delay$
            - delay-scheduler/internal/offset$
            - delay-scheduler/service/deadletter$
        deadletter-edge:
          list-mode: strict
          files:
            - "**/deadletter/api/*.go"
            - "**/deadletter/alert/*.go"
            - "!$test"
          allow:
            - $gostd
            - go.uber.org/zap
            - github.com/prometheus/client_golang
            - golang.org/x/sync
            - delay-scheduler/internal/base/wait$
            - delay-scheduler/internal/base/wall$
            - delay-scheduler/delay$
            - delay-scheduler/internal/offset$
            - delay-scheduler/service/deadletter$
            - delay-scheduler/internal/base/notation$
            - delay-scheduler/service/deadletter/dlqfilter$
            - delay-scheduler/service/deadletter/dlqops$
            - delay-scheduler/service/http/httpapi$
        measure:
          list-mode: strict
          files:
            - "**/measure/*.go"
            - "!$test"
          allow:
            - $gostd
            - github.com/HdrHistogram/hdrhistogram-go
            - go.uber.org/zap
            - golang.org/x/sync
            - delay-scheduler/internal/base/wait$
            - delay-scheduler/delay$
            - delay-scheduler/forward$
            - delay-scheduler/kafka$
            - delay-scheduler/internal/kafkaio/logread$
            - delay-scheduler/service/dev/load$
        config:
          list-mode: strict
          files:
            - "**/config/*.go"
            - "!$test"
          allow:
            - $gostd
            - delay-scheduler/delay$
            - delay-scheduler/internal/offset$
            - delay-scheduler/internal/auth/credential$
            - delay-scheduler/internal/auth/kerberos$
            - delay-scheduler/internal/base/notation$
            - delay-scheduler/internal/base/bearer$
            - delay-scheduler/internal/base/tracelink$
            - delay-scheduler/internal/base/textfile$
            - delay-scheduler/internal/base/yamltext$
            - delay-scheduler/config/internal/
            - github.com/spf13/viper
            - github.com/spf13/pflag
            - go.yaml.in/yaml
        cli-terminal:
          list-mode: strict
          files:
            - "**/internal/cli/terminal/*.go"
            - "!$test"
          allow:
            - $gostd
            - github.com/jedib0t/go-pretty
            - golang.org/x/term
            - delay-scheduler/internal/base/notation$
            - delay-scheduler/service/cluster/preflight$
        cli:
          list-mode: lax
          files:
            - "**/*.go"
            - "!**/internal/cli/**"
            - "!**/cmd/scheduler/*.go"
          deny:
            - pkg: delay-scheduler/service/cli
              desc: "only cmd/scheduler imports the command line"
        kafka-clients:
          list-mode: lax
          files:
            - "**/kafka/internal/produce/*.go"
            - "**/kafka/internal/fetch/*.go"
            - "**/kafka/internal/group/*.go"
            - "!$test"
          allow:
            - delay-scheduler/internal/kafkaio/connection$
          deny:
            - pkg: delay-scheduler/kafka
              desc: "produce, fetch and group share only connection; package kafka combines them"
        sarama:
          list-mode: lax
          files:
            - "**/*.go"
            - "!**/kafka/*.go"
            - "!**/kafka/internal/*/*.go"
            - "!**/internal/testing/testkafka/**/*.go"
            # It compares us with a copy through the library's own producer.
            - "!**/bench/*.go"
          deny:
            - pkg: github.com/IBM/sarama
              desc: "only kafka knows the client: what depends on time must compile and be tested without it"
        below-app:
          list-mode: lax
          files:
            - "**/internal/{admin,auth,base,cluster,dev,dlq,http,pending,targets}/**"
          deny:
            - pkg: delay-scheduler/service/app
              desc: "app wires these packages; they never import it"
        viper:
          list-mode: lax
          files:
            - "**/*.go"
            - "!**/config/*.go"
          deny:
            - pkg: github.com/spf13/viper
              desc: "only config knows where settings come from"
        everywhere:
          list-mode: lax
          deny:
            - pkg: github.com/stretchr/testify/assert
              desc: "use require: a test that goes on after a failure reports its consequences"
            - pkg: math/rand$
              desc: "use math/rand/v2"
    errcheck:
      exclude-functions:
        # Whoever writes to a person's screen cannot do anything about it failing.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^zap\.(L|S)$
          msg: "loggers are handed in"
        - pattern: ^os\.Exit$
          msg: "only cmd ends the process"
        - pattern: ^time\.Sleep$
          msg: "wait for what is to happen, not for time to pass"
        - pattern: ^scheduler\.Source\.Judge(Pending)?$
          msg: "use sourcelog.Judge: the rules alone do not say whether a refused record stays pending"
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      checks: ["all", "-ST1000", "-ST1003", "-ST1016", "-ST1020", "-ST1021", "-ST1022", "-QF1001"]
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: context-as-argument
        - name: error-naming
        - name: error-strings
        - name: receiver-naming
  exclusions:
    rules:
      # TestMain has to end the test process, and the programs of tests are commands.
      - path: (cmd/.*/main|main_test|_test|test/.*|bench/.*)\.go
        linters: [forbidigo]
        text: os.Exit
      # The partition loop knows its own progress.
      - path: (^scheduler/|sourcelog/judge\.go|_test\.go)
        linters: [forbidigo]
        text: sourcelog.Judge
      # What a test closes is at its end.
      - path: _test\.go
        linters: [errcheck]
        text: Close
      # What tests start ends with the test.
      - path: (_test\.go|test/|demo/)
        linters: [noctx, containedctx]
      - path: internal/testing/testkafka/
        linters: [noctx]
        text: net\.
      # What stands in for users and networks takes its time as they do.
      - path: (test/checker|demo|internal/testing/testkafka)/
        linters: [forbidigo]
        text: time.Sleep
      # Everything in a test package is for the tests beside it.
      - path: (_test\.go|internal/testing/testkafka/)
        linters: [revive]
        text: "exported:"

formatters:
  enable:
    - gofumpt
    - goimports
  settings:
    gofumpt:
      module-path: delay-scheduler
    goimports:
      local-prefixes:
        - delay-scheduler

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
