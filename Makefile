# Builds, tests and packages this repository. `make help` lists the targets.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

export GO ?= go
BIN := bin
TOOLS := .cache/bin
# Computed once, at its first use. Without Go it is empty, and the image's builder finds it.
VERSION ?= $(eval VERSION := $$(shell GOOS= GOARCH= $(GO) run ./internal/base/version/cmd/print 2>/dev/null))$(VERSION)

GOLANGCI := "$$("$(CURDIR)/test/tool.sh" golangci-lint)"
# Not part of CI: its database is on the network.
GOVULNCHECK_VERSION := v1.9.0

# PKG narrows a target to some packages: make test PKG=./bucket/...
PKG ?= ./...
# EXCEPT leaves packages out of test and test-integration: make test EXCEPT=./internal/kafkaio/...
EXCEPT ?=
# RACE=1 gives test and test-models the race detector.
RACE ?=
# RUN narrows a target to some tests: make test RUN=TestF01
RUN ?=
# FLAGS are further flags of go test.
FLAGS ?=
# PARALLEL is how many packages are tested at one time. Under the race detector they wait less and compute more.
PARALLEL ?= $(if $(RACE),3,4)
# BENCH are flags of the benchmark: make bench BENCH="-only steady"
BENCH ?=
# SCREENSHOTS is a directory for pictures of every page: make test-ui SCREENSHOTS=/tmp/console
SCREENSHOTS ?=
# PART (1 to 7) narrows `make chaos`: make chaos PART=2
PART ?= all
# SEED is the seed of every randomised test. It is pinned, except in the targets that explore.
ifneq ($(origin SEED),command line)
SEED := 1
test-seeds chaos chaos-kills: SEED := $(shell echo $$((RANDOM << 15 | RANDOM + 2)))
endif
export TEST_SEED = $(SEED)
export RAPID_SEED = $(SEED)
# FUZZTIME is how long each fuzz target runs.
FUZZTIME ?= 20s
# MINUTES is how long test-stress runs.
MINUTES ?= 30

# IMAGE and VERSION name what `make image` builds.
IMAGE ?= delay-scheduler
# ARCH is the image's, if it is not the Docker engine's. That needs BuildKit.
ARCH ?=
# BUILDER_IMAGE replaces the Go image that the Dockerfile names.
BUILDER_IMAGE ?=
# PLATFORMS are what `make dist` builds: make dist PLATFORMS=linux/amd64
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
# `make install` writes to DESTDIR/PREFIX/bin.
PREFIX  ?= /usr/local
DESTDIR ?=

# Modules beside the main one, which ./... does not see.
MODULES = $(patsubst %/go.mod,%,$(wildcard */go.mod */*/go.mod))

# Tests that need no broker must not find a JVM by chance.
NO_JVM := JAVA_HOME=/none

# GOTEST is go test with progress, and fails if no test ran. The broker around it is shared by all packages.
GOTEST = "$(CURDIR)/test/gotest.sh" -p $(PARALLEL) -run '$(value RUN)'
WITH_BROKER := $(TOOLS)/broker --

# Every build tag. A run with all of them and a run with none cover every file.
TAGS := chaos,clients,compat,fault,long,screenshot,soak,ui

# The slowest packages start first.
FIRST := ./test/cases ./service/app ./service/cli ./service/schedules/runner ./test/checker ./test/tutorial ./test/security ./kafka ./internal/kafkaio/... ./scheduler
# PKG without EXCEPT. With -e, a wrong name is passed on for go test to report.
PACKAGES = $(filter-out $(if $(EXCEPT),$(shell $(GO) list $(EXCEPT))),$(shell $(GO) list -e $(if $(filter ./...,$(PKG)),$(FIRST)) $(PKG)))
# $(call narrowed,LIST) is PKG if that is given, or else the list.
narrowed = $(if $(filter ./...,$(PKG)),$1,$(PKG))
# The packages that need no broker. Their slow tests are models and simulations.
CORE := ./scheduler/... ./internal/offset ./bucket ./delay ./forward ./retry
# The product's packages that start a goroutine, in their source or their tests.
START_GOROUTINES = $(sort $(dir $(shell grep -rlE --include='*.go' '^[[:space:]]*go [[:alpha:]]|\.Go\>' $(filter-out ./bench/ ./examples/ ./test/,$(wildcard ./*/)))))
# Commands, pages and searches are not on a record's path, and take minutes under the race detector.
OPERATOR_TOOLS := $(addprefix ./service/,admin/ cli/% console/% deadletter/api/ dev/% pending/% pendingapi/ schedules/manage/)
CONCURRENT = $(filter-out $(OPERATOR_TOOLS),$(START_GOROUTINES))

# SQLite is translated C, whose memory the race detector cannot see, so only its Go driver is
# instrumented.
RACE_BUILD := -race '-gcflags=modernc.org/...=-race=false -d=checkptr=0' -gcflags=modernc.org/sqlite=
# The programs that tests build are the same as without the race detector.
RACE_FLAGS = $(if $(RACE),$(RACE_BUILD) -exec 'env CGO_ENABLED=$(CGO_ENABLED)')
# A test binary would sleep for a second before it exits.
RACE_ENV = $(if $(RACE),CGO_ENABLED=1 GORACE=atexit_sleep_ms=0)

SEEDED = $(shell $(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | awk '/ .*(internal\/testing\/testseed|pgregory.net\/rapid)/ {print $$1}')

# The packages that run programs, whose changes Go's result cache cannot see. The only outside
# server that a quick test can get is the Kerberos KDC.
RUN_PROGRAMS = $(shell $(GO) list -e -f '{{.ImportPath}} {{.Imports}} {{.TestImports}} {{.XTestImports}}' $(PKG) | \
	awk '/ .*(os\/exec|testing\/test(proc|export)|\/schedulertest)/ {print $$1}'; \
	grep -rlF --include='*_test.go' testkafka.NewKDC * | sed 's|^|delay-scheduler/|; s|/[^/]*$$||')
# Any of these turns the cache off. rapid reads its variables before Go tracks the environment.
NOT_DEFAULT = $(strip $(RACE) $(FLAGS) $(filter-out 1,$(TEST_SEED) $(RAPID_SEED)) $(filter-out RAPID_SEED,$(filter RAPID_%,$(.VARIABLES))))
# $(call with-cache,PACKAGES,UNCACHED) are the last arguments of GOTEST.
with-cache = --uncached $(filter $2,$1) --cached $(filter-out $2,$1)

# The directories of the PACKAGES that have tests.
TEST_DIRS = $(patsubst delay-scheduler/%,%,$(shell $(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $(PACKAGES)))
# Those whose tests use sockets or processes, or read the clock without synctest.
TIMING_NAMES := (testkafka|testproc|testcli|devbroker|fakecluster|kfake|exec|net)\.[A-Z]|MockBroker|httptest\.New.*Server|http\.(Get|DefaultClient)|Eventually
CLOCK_NAMES := (time|wall)\.(Now|Since|Sleep|After)|WithTimeout
TIMING_DIRS = $(shell uses() { grep -qE "$$1" $$dir/*_test.go; }; for dir in $(TEST_DIRS); do \
	if uses '$(TIMING_NAMES)' || { uses '$(CLOCK_NAMES)' && ! uses synctest; }; then echo $$dir; fi; done)

.PHONY: help
help: ## List the targets
	@awk 'BEGIN {FS = ":.*## "} /^[a-z-]+:.*## / {printf "  %-17s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
	@echo
	@echo "  KAFKA_VERSION=3.9.1 make test-integration    on another version of Apache Kafka"
	@echo "  make test PKG=./bucket RUN=F01               some packages, some tests"
	@echo "  make chaos PART=2 SEED=7                     one of its seven parts, with a given seed"
	@echo "  SOAK_MINUTES=1 make soak                     a short one, for trying; SOAK_RATE, SOAK_SEED"

# Without -trimpath, which would compile every dependency a second time beside the tests.
.PHONY: build
build: ## Build bin/scheduler
	$(GO) build -ldflags "-X main.version=$(VERSION)" -o $(BIN)/scheduler ./cmd/scheduler

# sudo often drops Go from PATH. The result of an earlier `make build` is then installed.
.PHONY: install
install: $(if $(shell command -v $(GO)),build) ## Install the scheduler in PREFIX/bin (/usr/local/bin)
	@test -f $(BIN)/scheduler || { echo "make install: $(GO) is not in PATH: run make build first, as a user who has Go" >&2; exit 1; }
	mkdir -p $(INSTALL_DIR)
	install -m 755 $(BIN)/scheduler $(INSTALL_DIR)/scheduler

.PHONY: uninstall
uninstall: ## Remove what make install installed
	rm -f $(INSTALL_DIR)/scheduler

# sh and zsh leave the tilde in PREFIX=~/.local to the program.
INSTALL_DIR = "$(DESTDIR)$(if $(filter ~ ~/%,$(PREFIX)),$(HOME)$(PREFIX:~%=%),$(PREFIX))/bin"

.PHONY: dist
dist: ## Write archives, Debian packages and checksums for PLATFORMS to dist/
	@nfpm=$(if $(filter linux/%,$(PLATFORMS)),$$(test/tool.sh nfpm)); NFPM=$$nfpm deploy/package/dist.sh "$(VERSION)" $(PLATFORMS)

.PHONY: set-version
set-version: ## Write VERSION=1.2.3 into the program, the libraries, the chart, the guides and the changelog
	$(GO) run ./internal/base/version/cmd/set "$(VERSION)"

# A tag cannot contain the plus sign of +dirty.
.PHONY: image
image: ## Build the image IMAGE:VERSION, also tagged latest
	docker build $(if $(BUILDER_IMAGE),--build-arg BUILDER_IMAGE=$(BUILDER_IMAGE)) \
		$(if $(ARCH),--platform linux/$(ARCH) --build-arg TARGETARCH=$(ARCH)) \
		--build-arg VERSION=$(VERSION) --build-arg REVISION=$$(git rev-parse HEAD 2>/dev/null) \
		$(if $(VERSION),-t $(IMAGE):$(subst +,-,$(VERSION))) -t $(IMAGE):latest .

.PHONY: demo
demo: build ## Delay records, kill the scheduler halfway and count what arrives (20 seconds)
	@$(BIN)/scheduler demo

.PHONY: demo-retry
demo-retry: build ## Fail, retry, dead-letter and replay payments (20 seconds)
	@$(BIN)/scheduler demo retry

.PHONY: test
test: ## Run the quick tests, which need only Go
	@echo "Compiling and testing. Each package is listed when it ends."
	@$(RACE_ENV) $(GOTEST) -short -timeout 10m $(RACE_FLAGS) $(FLAGS) \
		$(if $(NOT_DEFAULT),$(PACKAGES),$(call with-cache,$(PACKAGES),$(RUN_PROGRAMS)))

# The two slowest packages start first.
.PHONY: test-race
test-race: ## Run the quick tests under the race detector, in the packages that start goroutines, except operators' tools
	@$(MAKE) --no-print-directory test RACE=1 PKG='$(call narrowed,./scheduler ./retry $(CONCURRENT))'

# Code that starts no goroutine can still run in those of a library, as an HTTP handler does. That of offset and delay cannot.
.PHONY: test-race-rest
test-race-rest: ## Run the quick tests under the race detector, in the packages that test-race leaves out
	@$(MAKE) --no-print-directory test RACE=1 EXCEPT='$(CONCURRENT) ./internal/offset ./delay'

# The tests of delay and bucket only compute, although TIMING_DIRS finds them.
.PHONY: test-stress
test-stress: EXCEPT += $(if $(filter ./...,$(PKG)),./delay ./bucket)
test-stress: PARALLEL = 6
test-stress: ## Repeat the quick tests that use sockets, processes or the real clock under load, for MINUTES (30)
	@RUN='$(value RUN)' PARALLEL=$(PARALLEL) test/stress.sh '$(MINUTES)' $(if $(filter ./...,$(PKG)),$(TIMING_DIRS),$(TEST_DIRS))

.PHONY: test-models
test-models: ## Run all tests of the core packages; TEST_ONE_SEED=1 runs each model once
	@$(NO_JVM) $(RACE_ENV) $(GOTEST) -timeout 30m $(RACE_FLAGS) $(FLAGS) $(call narrowed,$(CORE))

# TestChaos* are left to make chaos-kills, unless RUN names them.
.PHONY: test-integration
test-integration: EXCEPT += $(if $(filter ./...,$(PKG)$(RUN)),$(CORE))
test-integration: $(TOOLS)/broker ## Run all tests outside the core packages, also on Apache Kafka and PostgreSQL (Java, Maven)
	@$(WITH_BROKER) $(GOTEST) -timeout 40m $(if $(RUN),,-skip ^TestChaos) $(FLAGS) $(PACKAGES)

.PHONY: test-seeds
test-seeds: $(TOOLS)/broker ## Run the packages that have randomised tests with a new seed, or with SEED
	@echo "To repeat this run: make test-seeds SEED=$(SEED)"
	@$(WITH_BROKER) $(GOTEST) -timeout 20m -skip ^TestChaos $(FLAGS) $(call narrowed,$(SEEDED))

.PHONY: test-libraries
test-libraries: ## Lint, type-check, build and unit-test the Java and Python libraries
	test/clients/install.sh
	test/clients/maven.sh
	test/clients/python.sh

.PHONY: test-compat
test-compat: test-libraries $(TOOLS)/broker ## Check the stored data of every release, and the APIs and mixed groups of the last
	internal/testing/testpostgres/install.sh
	@TEST_POSTGRES=required $(WITH_BROKER) $(GOTEST) -tags compat -timeout 20m $(FLAGS) ./test/compat

.PHONY: record-compat
record-compat: $(TOOLS)/broker ## Record what RELEASE stores, for test-compat
	test/clients/install.sh
	internal/testing/testpostgres/install.sh
	@TEST_POSTGRES=required $(WITH_BROKER) $(GOTEST) -tags compat -timeout 20m $(FLAGS) ./test/compat -record=$(or $(RELEASE),$(error set RELEASE, as in RELEASE=1.1.0))

.PHONY: test-deploy
test-deploy: ## Check Dockerfile, deploy/, alerts and dashboard against the program
	@cd test/deploy && $(GOTEST) -timeout 20m $(FLAGS) ./...
	test/deploy/promtool.sh

# Its SQLite takes a minute to compile the first time. That is paid once: lint, build and
# test share what is in Go's build cache, as long as all of them compile with the same flags.
.PHONY: test-examples
test-examples: build ## Test examples/ as their users would build them
	@cd examples/payments && $(GOTEST) -timeout 20m $(FLAGS) ./...
	@cd examples/billing && DELAY_SCHEDULER_BINARY="$(abspath $(BIN))/scheduler" $(GOTEST) -timeout 20m $(FLAGS) ./...

.PHONY: test-containers
test-containers: ## Run the image, compose.yaml and docs/start/install.md in Docker (as root, on Debian)
	test/containers/run.sh -run '$(value RUN)' $(FLAGS)

.PHONY: test-kubernetes
test-kubernetes: ## Run the image and the Helm chart on a one-node Kubernetes cluster (as root, on Debian)
	test/kubernetes/run.sh -run '$(value RUN)' $(FLAGS)

.PHONY: test-cpu
test-cpu: ## Run the core packages on 1, 2 and 4 processors
	@$(NO_JVM) $(GOTEST) -cpu 1,2,4 -timeout 15m $(FLAGS) $(call narrowed,$(CORE))

.PHONY: test-security
test-security: ## Run the product against a secured Apache Kafka (a part of make test-integration)
	@$(GOTEST) -timeout 10m $(FLAGS) ./test/security

.PHONY: test-clients
test-clients: test-libraries $(TOOLS)/broker ## Run the libraries on Apache Kafka, and the examples of the documents as printed
	@$(WITH_BROKER) $(GOTEST) -tags clients -timeout 30m $(FLAGS) ./test/clients

.PHONY: test-api
test-api: ## Test the HTTP API against its OpenAPI file (Schemathesis)
	test/api/install.sh
	$(GOTEST) -tags clients -timeout 3m -run TestAPIConformsToOpenAPISpec $(FLAGS) ./service/deadletter/api

.PHONY: test-ui
test-ui: ## Test the web console in headless Chromium, on Apache Kafka and PostgreSQL
	test/ui/install.sh
	internal/testing/testpostgres/install.sh
	TEST_POSTGRES=required $(if $(SCREENSHOTS),TEST_SCREENSHOTS="$(abspath $(SCREENSHOTS))") \
		$(GOTEST) -tags ui -timeout 15m $(FLAGS) ./test/ui

.PHONY: screenshot
screenshot: ## Write docs/images/console.png, the overview of scheduler dev --sample (2 minutes)
	test/ui/install.sh
	$(GOTEST) -tags ui,screenshot -timeout 5m -run '^TestScreenshot$$' ./test/ui

.PHONY: test-postgres
test-postgres: ## Run the incident store on a real PostgreSQL (TEST_POSTGRES_URL, or one of its own)
	internal/testing/testpostgres/install.sh
	TEST_POSTGRES=required $(GOTEST) -timeout 10m $(FLAGS) ./service/deadletter/store

.PHONY: golden
golden: ## Regenerate the golden failure records of other frameworks
	$(GOTEST) -tags clients -timeout 20m $(FLAGS) ./test/dialects

.PHONY: vuln
vuln: ## Look for known vulnerabilities in the dependencies (needs the network)
	$(GO) run golang.org/x/vuln/cmd/govulncheck@$(GOVULNCHECK_VERSION) ./...

.PHONY: test-long
test-long: $(TOOLS)/broker ## Run the failure cases with their real durations (an hour)
	$(WITH_BROKER) $(GOTEST) -tags long -timeout 2h -p 1 $(FLAGS) $(PKG)

.PHONY: chaos
chaos: ## Kill, freeze, reconfigure and cut off schedulers on three restarting brokers, in both delivery modes (35 minutes)
	$(GOTEST) -v -timeout 60m -run ^TestFullChaos$$ ./test/checker -chaos.part $(PART) $(FLAGS)

.PHONY: chaos-kills
chaos-kills: build $(TOOLS)/broker ## Kill consumers and schedulers on Apache Kafka, with failures, delays, cancels and schedules (15 minutes)
	$(WITH_BROKER) $(GOTEST) -tags chaos -v -timeout 30m -p 1 -run ^TestChaos $(FLAGS) ./test/cases ./test/checker ./test/schedules
	$(WITH_BROKER) $(SHELL) -c '$(GO) run ./test/checker -bin $(BIN)/scheduler -brokers $$TEST_KAFKA_BROKERS -n 300000 -delay 90s -kill 30'

.PHONY: soak
soak: ## Run a mixed load with kills and outages and check memory and deliveries (SOAK_MINUTES=20)
	$(GOTEST) -tags soak -v -timeout $$(( $${SOAK_MINUTES:-20} + 10 ))m $(FLAGS) ./test/soak

.PHONY: fuzz
fuzz: ## Run every fuzz target for FUZZTIME
	@grep -rno --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | sort | while IFS=: read -r file _ name; do \
		echo "$${file%/*} $${name#func }"; \
		$(NO_JVM) $(GO) test -run '^$$' -fuzz "^$${name#func }$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 1s "$${file%/*}"; \
	done

.PHONY: bench
bench: ## Benchmark on Apache Kafka and update the published figures (165 minutes, or BENCH=-quick)
	$(GO) run ./bench -write $(BENCH)

.PHONY: bench-micro
bench-micro: ## Run the Go benchmarks of the packages
	$(NO_JVM) $(GO) test -run '^$$' -bench . -benchmem $(FLAGS) $(PKG)

# .golangci.yml has the tags that add files; the second run is for those that replace files.
.PHONY: lint
lint: ## Check types, go vet, style, import rules, formatting and go.mod
	$(GO) run ./test/lint/statements
	$(GOLANGCI) run --allow-parallel-runners ./...
	$(GOLANGCI) run --allow-parallel-runners --build-tags $(TAGS) \
		$$(grep -rlE '^//go:build .*(chaos|fault|long)' --include='*.go' * | sed 's|^|./|; s|/[^/]*$$||' | sort -u)
	@for module in $(MODULES); do (set -x; cd $$module && $(GOLANGCI) run --allow-parallel-runners ./... && $(GO) mod tidy -diff); done
	$(GO) mod verify >/dev/null
	$(GO) mod tidy -diff

.PHONY: lint-scripts
lint-scripts: ## Lint the shell scripts, the JavaScript and the GitHub workflows
	test/lint/run.sh

.PHONY: vet
vet: ## Run go vet on every module, with and without the build tags
	$(GO) vet ./...
	$(GO) vet -tags $(TAGS) ./...
	@for module in $(MODULES); do (set -x; $(GO) vet -C $$module ./...); done

.PHONY: fmt
fmt: ## Format all files
	$(GOLANGCI) fmt ./...

.PHONY: generate
generate: ## Generate the command and configuration references, the benchmark pages, their chart and the README's figures
	$(GO) generate ./...

.PHONY: clean
clean: ## Remove the build outputs
	rm -rf $(BIN) dist $(TOOLS)/broker .cache/test

# This wrapper runs tests beside a broker. It is built because `go run` would not pass signals on to it.
.PHONY: $(TOOLS)/broker
$(TOOLS)/broker:
	@mkdir -p $(TOOLS)
	@$(GO) build -o $@ ./internal/testing/testkafka/cmd/broker
