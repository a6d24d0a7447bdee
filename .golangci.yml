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
    # The tree of docs/internals/architecture.md. A strict list names all that may be imported, and a lax one what may not.
    depguard:
      rules:
        service:
          list-mode: lax
          files: ["${config-path}/service/**", "!$test"]
          deny:
            - pkg: delay-scheduler/cmd
            - pkg: delay-scheduler/test
            - pkg: delay-scheduler/bench
        service-app:
          list-mode: lax
          files: ["${config-path}/service/app/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/cli
        service-console:
          list-mode: lax
          files: ["${config-path}/service/console/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/cli
            - pkg: delay-scheduler/service/app
        service-pendingapi:
          list-mode: lax
          files: ["${config-path}/service/pendingapi/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/cli
            - pkg: delay-scheduler/service/app
            - pkg: delay-scheduler/service/console
        service-admin:
          list-mode: lax
          files: ["${config-path}/service/admin/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/cli
            - pkg: delay-scheduler/service/app
            - pkg: delay-scheduler/service/console
            - pkg: delay-scheduler/service/pendingapi
        service-dev:
          list-mode: lax
          files: ["${config-path}/service/dev/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/cli
            - pkg: delay-scheduler/service/app
            - pkg: delay-scheduler/service/console
            - pkg: delay-scheduler/service/pendingapi
            - pkg: delay-scheduler/service/admin
        service-history:
          list-mode: lax
          files: ["${config-path}/service/history/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/cli
            - pkg: delay-scheduler/service/app
            - pkg: delay-scheduler/service/console
            - pkg: delay-scheduler/service/pendingapi
            - pkg: delay-scheduler/service/admin
            - pkg: delay-scheduler/service/dev
        service-pending:
          list-mode: lax
          files: ["${config-path}/service/pending/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/cli
            - pkg: delay-scheduler/service/app
            - pkg: delay-scheduler/service/console
            - pkg: delay-scheduler/service/pendingapi
            - pkg: delay-scheduler/service/admin
            - pkg: delay-scheduler/service/dev
            - pkg: delay-scheduler/service/history
        service-verdict:
          list-mode: lax
          files: ["${config-path}/service/verdict/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/cli
            - pkg: delay-scheduler/service/app
            - pkg: delay-scheduler/service/console
            - pkg: delay-scheduler/service/pendingapi
            - pkg: delay-scheduler/service/admin
            - pkg: delay-scheduler/service/dev
            - pkg: delay-scheduler/service/history
            - pkg: delay-scheduler/service/pending
        service-schedules:
          list-mode: lax
          files: ["${config-path}/service/schedules/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/
          allow:
            - delay-scheduler/service/schedules
            - delay-scheduler/service/deadletter
            - delay-scheduler/service/targets
            - delay-scheduler/service/http
            - delay-scheduler/service/cluster
            - delay-scheduler/service/recordview
        service-deadletter:
          list-mode: lax
          files: ["${config-path}/service/deadletter/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/
          allow:
            - delay-scheduler/service/deadletter
            - delay-scheduler/service/targets
            - delay-scheduler/service/http
            - delay-scheduler/service/cluster
            - delay-scheduler/service/recordview
        service-targets:
          list-mode: lax
          files: ["${config-path}/service/targets/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/
          allow:
            - delay-scheduler/service/targets
            - delay-scheduler/service/http
            - delay-scheduler/service/cluster
            - delay-scheduler/service/recordview
        service-http:
          list-mode: lax
          files: ["${config-path}/service/http/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/
          allow:
            - delay-scheduler/service/http
            - delay-scheduler/service/cluster
            - delay-scheduler/service/recordview
        service-cluster:
          list-mode: lax
          files: ["${config-path}/service/cluster/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/
          allow:
            - delay-scheduler/service/cluster
            - delay-scheduler/service/recordview
        service-recordview:
          list-mode: lax
          files: ["${config-path}/service/recordview/**", "!$test"]
          deny:
            - pkg: delay-scheduler/service/
          allow:
            - delay-scheduler/service/recordview
        # A program that only sends a timer must not import the loop.
        kafka:
          list-mode: lax
          files: ["${config-path}/kafka/**", "!$test"]
          deny:
            - pkg: delay-scheduler/cmd
            - pkg: delay-scheduler/test
            - pkg: delay-scheduler/bench
            - pkg: delay-scheduler/service
            - pkg: delay-scheduler/scheduler
            - pkg: delay-scheduler/forward
            - pkg: delay-scheduler/bucket
        # Users' tests import the kit, and must not have to compile the server.
        schedulertest:
          list-mode: strict
          files: ["${config-path}/schedulertest/**", "!$test"]
          allow:
            - $gostd
            - github.com/testcontainers/testcontainers-go
            - delay-scheduler/retry$
            - delay-scheduler/schedulertest/internal/
        # What depends on time must compile and be tested without a Kafka client.
        core:
          list-mode: lax
          files: ["${config-path}/scheduler/**", "${config-path}/forward/**", "${config-path}/retry/**", "${config-path}/config/**", "${config-path}/devbroker/**", "!$test"]
          deny:
            - pkg: delay-scheduler/cmd
            - pkg: delay-scheduler/test
            - pkg: delay-scheduler/bench
            - pkg: delay-scheduler/service
            - pkg: delay-scheduler/kafka
            - pkg: delay-scheduler/schedulertest
            - pkg: delay-scheduler/scheduler$
            - pkg: delay-scheduler/forward$
            - pkg: delay-scheduler/retry$
            - pkg: delay-scheduler/config$
            - pkg: delay-scheduler/devbroker$
            - pkg: delay-scheduler/internal/kafkaio/
        internal:
          list-mode: lax
          files: ["${config-path}/internal/**", "!$test"]
          deny:
            - pkg: delay-scheduler/
          allow:
            - delay-scheduler/internal/
            - delay-scheduler/delay
        bucket:
          list-mode: strict
          files: ["${config-path}/bucket/**", "!$test"]
          allow:
            - $gostd
            - delay-scheduler/delay$
        delay:
          list-mode: strict
          files: ["${config-path}/delay/**", "!$test"]
          allow:
            - $gostd
            - delay-scheduler/delay/internal/
        # The stored formats depend on nothing, and the checker, which uses proc, must stay independent of the product.
        leaf:
          list-mode: strict
          files: ["${config-path}/internal/offset/*.go", "${config-path}/internal/base/proc/*.go", "!$test"]
          allow:
            - $gostd
        # The benchmark compares us with a copy through the library's own producer.
        sarama:
          list-mode: lax
          files: ["$all", "!${config-path}/internal/kafkaio/*/**", "!${config-path}/internal/testing/testkafka/**", "!${config-path}/bench/**", "!$test"]
          deny:
            - pkg: github.com/IBM/sarama
              desc: "only the subpackages of internal/kafkaio know the client"
        viper:
          list-mode: lax
          files: ["$all", "!${config-path}/config/*.go"]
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
