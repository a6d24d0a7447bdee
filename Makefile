# Builds, tests and packages this repository. `make help` lists the targets.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

GO      ?= go
BIN     := bin
TOOLS   := .cache/bin
# Computed once, at its first use. Without Go it is empty, and the image's builder finds it.
VERSION ?= $(eval VERSION := $$(shell GOOS= GOARCH= $(GO) run ./internal/base/version/print 2>/dev/null))$(VERSION)

GOLANGCI_VERSION := v2.15.0
GOLANGCI         := $(TOOLS)/golangci-lint-$(GOLANGCI_VERSION)/golangci-lint
# Not part of CI: its database is on the network.
GOVULNCHECK_VERSION := v1.9.0
NFPM_VERSION := v2.48.0
NFPM         := $(TOOLS)/nfpm-$(NFPM_VERSION)/nfpm

# PKG narrows a target to some packages: make test PKG=./bucket/...
PKG ?= ./...
# EXCEPT leaves packages out of test, test-integration and test-race: make test EXCEPT=./kafka/...
EXCEPT ?=
# RACE=1 gives `make test` the race detector.
RACE ?=
# RUN narrows it to some tests: make test RUN=TestF01
RUN ?=
# FLAGS are further flags of go test.
FLAGS ?=
# PARALLEL is how many packages are tested at one time.
PARALLEL ?= 3
# BENCH are flags of the benchmark: make bench BENCH="-only steady"
BENCH ?=
# SCREENSHOTS is a directory for pictures of every page: make test-ui SCREENSHOTS=/tmp/console
SCREENSHOTS ?=
# PART (1 to 8) narrows `make chaos`: make chaos PART=2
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

# Results are never cached: Go cannot see that a test depends on a binary or a broker.
# Vet has its own target.
TEST := -count=1 -vet=off -p $(PARALLEL) -run '$(RUN)' $(FLAGS)

# Every build tag. A run with all of them and a run with none cover every file.
TAGS := chaos,clients,compat,fault,long,screenshot,soak,ui

# The slowest packages start first.
FIRST := ./test/cases ./test/checker ./test/tutorial ./test/security ./internal/testing/testkafka ./scheduler ./kafka/...
# PKG without EXCEPT. With -e, a wrong name is passed on for go test to report.
PACKAGES = $(filter-out $(if $(EXCEPT),$(shell $(GO) list $(EXCEPT))),$(shell $(GO) list -e $(if $(filter ./...,$(PKG)),$(FIRST)) $(PKG)))

# SQLite is translated C, whose memory the race detector cannot see, so only its Go driver is
# instrumented.
RACE_BUILD := -race '-gcflags=modernc.org/...=-race=false -d=checkptr=0' -gcflags=modernc.org/sqlite=
# The programs that tests build are the same as without the race detector.
RACE_FLAGS := $(RACE_BUILD) -exec 'env CGO_ENABLED=$(CGO_ENABLED)'
# A test binary would sleep for a second before it exits.
RACE_ENV := CGO_ENABLED=1 GORACE=atexit_sleep_ms=0

SEEDED = $(shell $(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | awk '/ .*(internal\/testing\/testseed|pgregory.net\/rapid)/ {print $$1}')

.PHONY: help
help: ## List the targets
	@awk 'BEGIN {FS = ":.*## "} /^[a-z-]+:.*## / {printf "  %-17s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
	@echo
	@echo "  KAFKA_VERSION=3.9.1 make test-integration    on another version of Apache Kafka"
	@echo "  make test PKG=./bucket RUN=F01               some packages, some tests"
	@echo "  make chaos PART=2 SEED=7                     one of its eight parts, with a given seed"
	@echo "  SOAK_MINUTES=1 make soak                     a short one, for trying; SOAK_RATE, SOAK_SEED"

# Without -trimpath, which would compile every dependency a second time beside the tests.
.PHONY: build
build: ## Build bin/scheduler
	$(GO) build -ldflags "-X main.version=$(VERSION)" -o $(BIN)/scheduler ./cmd/scheduler

.PHONY: build-tests
build-tests: ## Compile the tests into Go's cache, so that no compiler runs beside them (also with RACE=1)
	$(if $(RACE),$(RACE_ENV)) $(GO) list -export -test -deps $(if $(RACE),$(RACE_BUILD)) -f '{{if .Error}}{{.Error}}{{end}}' $(PKG)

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
dist: $(if $(filter linux/%,$(PLATFORMS)),$(NFPM)) ## Write archives, Debian packages and checksums for PLATFORMS to dist/
	@GO=$(GO) NFPM=$(NFPM) deploy/package/dist.sh "$(VERSION)" $(PLATFORMS)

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
	$(if $(RACE),$(RACE_ENV)) test/failed.sh $(GO) test -short -timeout 10m $(if $(RACE),$(RACE_FLAGS)) $(TEST) $(PACKAGES)

# TestChaos* are left to make chaos-kills, unless RUN names them.
.PHONY: test-integration
test-integration: $(TOOLS)/broker ## Run the quick and the slow tests, also on Apache Kafka and PostgreSQL (Java, Maven)
	test/failed.sh $(TOOLS)/broker -- $(GO) test -timeout 40m $(if $(RUN),,-skip ^TestChaos) $(TEST) $(PACKAGES)
ifeq ($(PKG)$(RUN)$(EXCEPT),./...)
	$(MAKE) --no-print-directory test-deploy test-examples
endif

.PHONY: test-seeds
test-seeds: $(TOOLS)/broker ## Run the packages that have randomised tests with a new seed, or with SEED
	@echo "To repeat this run: make test-seeds SEED=$(SEED)"
	test/failed.sh $(TOOLS)/broker -- $(GO) test -timeout 20m -skip ^TestChaos $(TEST) $(if $(filter ./...,$(PKG)),$(SEEDED),$(PKG))

.PHONY: test-compat
test-compat: $(TOOLS)/broker ## Check the API, the stored data and mixed groups against both releases, 0.1.0 and 0.2.0
	internal/testing/testpostgres/install.sh
	TEST_POSTGRES=required $(TOOLS)/broker -- $(GO) test -tags compat -count=1 -timeout 20m -run '$(RUN)' $(FLAGS) ./test/compat

.PHONY: test-deploy
test-deploy: ## Check Dockerfile, deploy/, alerts and dashboard against the program
	cd test/deploy && $(GO) test -timeout 20m $(TEST) ./...
	test/deploy/promtool.sh

# Its SQLite takes a minute to compile the first time. That is paid once: lint, build and
# test share what is in Go's build cache, as long as all of them compile with the same flags.
.PHONY: test-examples
test-examples: ## Test examples/ as their users would build them (a part of make test-integration)
	cd examples/payments && $(GO) test -timeout 20m $(TEST) ./...

.PHONY: test-containers
test-containers: ## Run the image, compose.yaml and docs/start/install.md in Docker (as root, on Debian)
	test/containers/run.sh -run '$(RUN)' $(FLAGS)

.PHONY: test-kubernetes
test-kubernetes: ## Run the image and the Helm chart on a one-node Kubernetes cluster (as root, on Debian)
	test/kubernetes/run.sh -run '$(RUN)' $(FLAGS)

.PHONY: test-race
test-race: ## Run all tests that need no JVM under the race detector
	$(NO_JVM) $(RACE_ENV) test/failed.sh $(GO) test $(RACE_FLAGS) -timeout 15m $(TEST) $(PACKAGES)

.PHONY: test-cpu
test-cpu: ## Run the packages without a client on 1, 2 and 4 processors
	$(NO_JVM) $(GO) test -cpu 1,2,4 -timeout 15m $(TEST) ./delay ./bucket ./offset ./retry ./scheduler ./forward

.PHONY: test-security
test-security: ## Run the product against a secured Apache Kafka (a part of make test-integration)
	$(GO) test -count=1 -timeout 10m -run '$(RUN)' $(FLAGS) ./test/security

.PHONY: test-clients
test-clients: ## Run the examples of the documents as printed: kcat, Python, Java, Go, Node.js
	test/clients/install.sh
	test/clients/maven.sh
	test/clients/python.sh
	$(GO) test -tags clients -count=1 -timeout 20m -run '$(RUN)' $(FLAGS) ./test/clients

.PHONY: test-api
test-api: ## Test the HTTP API against its OpenAPI file (Schemathesis)
	test/api/install.sh
	$(GO) test -tags clients -count=1 -timeout 3m -run TestAPIConformsToOpenAPISpec $(FLAGS) ./deadletter/api

.PHONY: test-ui
test-ui: ## Test the web console in headless Chromium, on Apache Kafka and PostgreSQL
	test/ui/install.sh
	internal/testing/testpostgres/install.sh
	TEST_POSTGRES=required $(if $(SCREENSHOTS),TEST_SCREENSHOTS="$(abspath $(SCREENSHOTS))") \
		test/failed.sh $(GO) test -tags ui -timeout 15m $(TEST) ./test/ui

.PHONY: screenshot
screenshot: ## Write docs/images/console.png, the overview of scheduler dev --sample (2 minutes)
	test/ui/install.sh
	$(GO) test -tags ui,screenshot -count=1 -timeout 5m -run '^TestScreenshot$$' ./test/ui

.PHONY: test-postgres
test-postgres: ## Run the incident store on a real PostgreSQL (TEST_POSTGRES_URL, or one of its own)
	internal/testing/testpostgres/install.sh
	TEST_POSTGRES=required $(GO) test -count=1 -timeout 10m -run '$(RUN)' $(FLAGS) ./deadletter/store

.PHONY: golden
golden: ## Regenerate the golden failure records of other frameworks
	$(GO) test -tags clients -count=1 -timeout 20m -run '$(RUN)' $(FLAGS) ./test/dialects

.PHONY: vuln
vuln: ## Look for known vulnerabilities in the dependencies (needs the network)
	$(GO) run golang.org/x/vuln/cmd/govulncheck@$(GOVULNCHECK_VERSION) ./...

.PHONY: test-long
test-long: $(TOOLS)/broker ## Run the failure cases with their real durations (an hour)
	$(TOOLS)/broker -- $(GO) test -tags long -timeout 2h -p 1 -run '$(RUN)' $(FLAGS) $(PKG)

.PHONY: chaos
chaos: ## Kill, freeze, reconfigure and cut off schedulers on three restarting brokers, in both delivery modes (35 minutes)
	$(GO) test -count=1 -vet=off -v -timeout 60m -run ^TestFullChaos$$ ./test/checker -chaos.part $(PART) $(FLAGS)

.PHONY: chaos-kills
chaos-kills: build $(TOOLS)/broker ## Kill consumers and schedulers on Apache Kafka, with failures, delays, cancels and schedules (10 minutes)
	$(TOOLS)/broker -- $(GO) test -tags chaos -count=1 -v -timeout 30m -p 1 -run ^TestChaos $(FLAGS) ./test/cases ./test/checker ./test/schedules
	$(TOOLS)/broker -- $(SHELL) -c '$(GO) run ./test/checker -bin $(BIN)/scheduler -brokers $$TEST_KAFKA_BROKERS -n 300000 -delay 90s -kill 30'

.PHONY: soak
soak: ## Run a mixed load with kills and outages and check memory and deliveries (SOAK_MINUTES=20)
	$(GO) test -tags soak -count=1 -v -timeout $$(( $${SOAK_MINUTES:-20} + 10 ))m $(FLAGS) ./test/soak

.PHONY: fuzz
fuzz: ## Run every fuzz target for FUZZTIME
	@grep -rno --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | sort | while IFS=: read -r file _ name; do \
		echo "$${file%/*} $${name#func }"; \
		$(NO_JVM) $(GO) test -run '^$$' -fuzz "^$${name#func }$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 1s "$${file%/*}"; \
	done

.PHONY: bench
bench: ## Benchmark on Apache Kafka and update docs/reference/benchmarks.md (70 minutes, or BENCH=-quick)
	$(GO) run ./bench -write $(BENCH)

.PHONY: bench-micro
bench-micro: ## Run the Go benchmarks of the packages
	$(NO_JVM) $(GO) test -run '^$$' -bench . -benchmem $(FLAGS) $(PKG)

# .golangci.yml has the tags that add files; the second run is for those that replace files.
.PHONY: lint
lint: $(GOLANGCI) ## Check types, go vet, style, import rules, formatting and go.mod
	$(GOLANGCI) run --allow-parallel-runners ./...
	$(GOLANGCI) run --allow-parallel-runners --build-tags $(TAGS) \
		$$(grep -rlE '^//go:build .*(chaos|fault|long)' --include='*.go' * | sed 's|^|./|; s|/[^/]*$$||' | sort -u)
	@for module in $(MODULES); do (set -x; cd $$module && $(abspath $(GOLANGCI)) run --allow-parallel-runners ./... && $(GO) mod tidy -diff); done
	$(GO) mod verify >/dev/null
	$(GO) mod tidy -diff

.PHONY: vet
vet: ## Run go vet on every module, with and without the build tags
	$(GO) vet ./...
	$(GO) vet -tags $(TAGS) ./...
	@for module in $(MODULES); do (set -x; $(GO) vet -C $$module ./...); done

.PHONY: fmt
fmt: $(GOLANGCI) ## Format all files
	$(GOLANGCI) fmt ./...

.PHONY: generate
generate: ## Generate docs/reference/configuration.md, and benchmarks.md with its chart
	$(GO) generate ./...

.PHONY: clean
clean: ## Remove the build outputs
	rm -rf $(BIN) dist $(TOOLS)/broker .cache/test

# This wrapper runs tests beside a broker. It is built because `go run` would not pass signals on to it.
.PHONY: $(TOOLS)/broker
$(TOOLS)/broker:
	@mkdir -p $(TOOLS)
	@$(GO) build -o $@ ./internal/testing/testkafka/cmd/broker

# $(call tool,PACKAGE,VERSION) links the target to that program in the user's cache, which all
# checkouts share. The first use compiles it.
define tool
@dir="$${XDG_CACHE_HOME:-$$HOME/.cache}/delay-scheduler/$(@F)-$2"; \
if [ ! -x "$$dir/$(@F)" ]; then echo "installing $(@F) $2 into $$dir"; GOBIN="$$dir" GOOS= GOARCH= $(GO) install $1@$2; fi; \
mkdir -p $(@D); ln -sf "$$dir/$(@F)" $@
endef

.PHONY: nfpm
nfpm: $(NFPM)
$(NFPM):
	$(call tool,github.com/goreleaser/nfpm/v2/cmd/nfpm,$(NFPM_VERSION))

# A linter in PATH is not used, because another version would report other findings.
$(GOLANGCI):
	$(call tool,github.com/golangci/golangci-lint/v2/cmd/golangci-lint,$(GOLANGCI_VERSION))
