# `make help` lists the commands, and `make suites` the parts of the tests and the benchmarks.
# Development tools are built from the modules under tools/.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

GO ?= go
BIN := $(CURDIR)/bin
PREFIX ?= /usr/local
ARCHS ?= amd64 arm64
SYSTEMS ?= linux darwin
# Earlier releases, other engines and disk images are kept outside the clone, so that every checkout shares them.
export SKEP_CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/skep
# Every target compiles with the settings of the packages, so that all targets and checkouts share Go's build cache.
# The packages have no information for debuggers, and stack traces and profiles need none.
export CGO_ENABLED ?= 0
SHARED_FLAGS := -trimpath -gcflags=all=-dwarf=false
export GOFLAGS := $(SHARED_FLAGS) $(filter-out $(SHARED_FLAGS),$(shell $(GO) env GOFLAGS))
# Collecting garbage less often saves the compiler and the linker about a fifth of their CPU time, and costs memory.
FAST_GO := GOGC=$(or $(GOGC),400) GOMEMLIMIT=$(or $(GOMEMLIMIT),1GiB) $(GO)

VERSION := $(shell sed -n 's/^const Number = "\(.*\)"/\1/p' internal/sys/version/version.go)
COMMIT := $(shell git describe --always --abbrev=7 --dirty=.dirty --exclude='*' 2>/dev/null)
GO_LDFLAGS := -X skep/internal/sys/version.commit=$(COMMIT)
BUILD := $(FAST_GO) build -ldflags '-w $(GO_LDFLAGS)'

COMMANDS := $(patsubst %/main.go,./%,$(wildcard cmd/*/main.go examples/*/main.go))
MODULES := tools/protogen test/interop test/browser test/chaos test/engines

LINT := $(GO) tool -modfile=$(CURDIR)/tools/golangci-lint/go.mod golangci-lint
VULN := $(GO) tool -modfile=$(CURDIR)/tools/govulncheck/go.mod govulncheck
LIST := awk -F ':.*\#\# ' '/^\#\# / { print "\n" substr($$0, 4) } /^[a-z-]+:.*\#\# / { printf "  make %-" width "s %s\n", $$1, $$2 }'

# $(call LOCK_AND_MAKE,TARGETS) takes the machine's lock for the rest of a recipe's line, and makes the targets.
# As prerequisites, they would be built while another command holds the lock.
LOCK_AND_MAKE = source .ci/lock; take_lock make $@ $(CHAIN) $(STEPS); $(MAKE) --no-print-directory $(1)

include test/suites.mk test/benchmarks.mk

.PHONY: help
help:
	@$(LIST) width=14 Makefile

## Try and build

.PHONY: run dev programs hello
run: programs hello ## Run a one-node swarm with examples/hello.
	@exec examples/run
dev: programs hello ## Run three managers and two workers on this machine.
	@exec examples/dev
programs:
	$(BUILD) -o $(BIN)/ ./cmd/swarmd ./cmd/swarmctl
hello:
	$(BUILD) -o $(BIN)/ ./examples/hello

.PHONY: build commands
build: commands ## Build all commands into bin/, and restic into libexec/.
	GO=$(GO) tools/build-restic $(dir $(BIN))libexec/skep
commands:
	$(BUILD) -o $(BIN)/ $(COMMANDS)

.PHONY: install
install: build ## Install Skep with its systemd units under PREFIX.
	packaging/stage bin "$(PREFIX)" "$(DESTDIR)$(PREFIX)"

DIST = GO=$(GO) VERSION=$(VERSION) GO_LDFLAGS='$(GO_LDFLAGS)' packaging/dist

.PHONY: package dist dist-host
package: ARCHS = amd64
package: ## Build swarmctl and the Debian package (ARCHS=arm64).
	$(BUILD) -o '$(BIN)/' ./cmd/swarmctl
	SYSTEMS= $(DIST) $(ARCHS)
dist: programs ## Write all packages, archives and checksums to dist/.
	SYSTEMS='$(SYSTEMS)' $(DIST) $(ARCHS)
dist-host: programs
	SYSTEMS=linux $(DIST) $$($(GO) env GOHOSTARCH)

.PHONY: generate
generate: ## Regenerate the protobuf code and the CLI reference.
	$(GO) run -C tools/protogen . ../..
	$(BUILD) -o $(BIN)/ ./cmd/swarmd ./cmd/swarmctl
	for p in swarmctl swarmd; do tools/cli-reference $(BIN)/$$p >docs/reference/$$p.md; done

.PHONY: clean
clean: ## Remove bin/, libexec/ and dist/.
	rm -rf $(BIN) libexec dist

## Test (see docs/contributing/testing.md)

.PHONY: test
test: ## Run the unit and cluster tests; needs only Go.
	$(UNIT_TEST) -timeout=30m ./... $(TESTFLAGS)

.PHONY: lint vet
lint: ## Run golangci-lint on every module.
	$(LINT) run ./...
	for m in $(MODULES); do (cd $$m && $(LINT) run ./...); done
vet:
	$(GO) vet ./...
	for m in $(MODULES); do (cd $$m && $(GO) vet ./...); done

.PHONY: check
check: commands lint test ## Build, lint and test; run this before a commit.

.PHONY: check-release
check-release: ## Test every feature once (TARGETS='a b').
	@exec .ci/release $(TARGETS)

.PHONY: test-hosts
test-hosts: ## Test the package on emulated hosts (CHAIN=upkeep).
	$(call LOCK_AND_MAKE,dist ARCHS=amd64 SYSTEMS=linux); \
	PACKAGE_COMMIT=$(COMMIT) exec test/hosts/run $(CHAIN) $(STEPS)

.PHONY: soak
soak: ## Search for unknown faults (TIME=1h or TARGETS='a b').
	@exec .ci/soak $(if $(TIME),--time '$(TIME)') $(TARGETS)

# The tag is that of tools/build-restic.
.PHONY: vuln
vuln: ## Scan Skep and its restic for known vulnerabilities.
	status=0; \
	$(VULN) $(VULNFLAGS) ./... || status=$$?; \
	$(VULN) $(VULNFLAGS) -C tools/restic -tags=disable_grpc_modules github.com/restic/restic/cmd/restic || status=$$?; \
	exit $$status

.PHONY: suites
suites: ## List the single test suites and the benchmarks.
	@$(LIST) width=25 test/suites.mk test/benchmarks.mk
