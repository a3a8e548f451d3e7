# `make help` lists the targets. Development tools are built from the modules under tools/.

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

VERSION := $(shell sed -n 's/^const Number = "\(.*\)"/\1/p' internal/sys/version/version.go)
COMMIT := $(shell git describe --always --abbrev=7 --dirty=.dirty --exclude='*' 2>/dev/null)
GO_LDFLAGS := -X skep/internal/sys/version.commit=$(COMMIT)

COMMANDS := $(patsubst %/main.go,./%,$(wildcard cmd/*/main.go examples/*/main.go))
MODULES := tools/protogen test/interop test/browser test/chaos test/engines

LINT := $(GO) tool -modfile=$(CURDIR)/tools/golangci-lint/go.mod golangci-lint
VULN := $(GO) tool -modfile=$(CURDIR)/tools/govulncheck/go.mod govulncheck

.PHONY: help
help: ## List the targets.
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-25s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: build
build: ## Build the commands into bin/, and the pinned restic into libexec/ (its first build takes minutes).
	$(GO) build -ldflags '$(GO_LDFLAGS)' -o $(BIN)/ $(COMMANDS)
	GO=$(GO) tools/build-restic $(dir $(BIN))libexec/skep

.PHONY: install
install: build ## Install swarmd, swarmctl, restic, completions and systemd units under PREFIX.
	packaging/stage bin "$(PREFIX)" "$(DESTDIR)$(PREFIX)"

DIST = GO=$(GO) VERSION=$(VERSION) GO_LDFLAGS='$(GO_LDFLAGS)' packaging/dist

.PHONY: package dist dist-host programs
package: ARCHS = amd64
package: programs ## Build bin/swarmctl, and the Debian package for amd64 servers in dist/ (ARCHS=arm64).
	SYSTEMS= $(DIST) $(ARCHS)
dist: programs ## Write the Debian packages, archives for servers and clients, and checksums to dist/.
	SYSTEMS='$(SYSTEMS)' $(DIST) $(ARCHS)
dist-host: programs
	SYSTEMS=linux $(DIST) $$($(GO) env GOHOSTARCH)
# These flags are those of the packages, so that nothing is compiled twice.
programs:
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(GO_LDFLAGS)' -o $(BIN)/ ./cmd/swarmd ./cmd/swarmctl

.PHONY: cross
cross: ## Check that the programs of `make dist` compile for arm64 and macOS.
	CGO_ENABLED=0 GOOS=linux GOARCH=arm64 $(GO) build -trimpath ./cmd/swarmd ./cmd/swarmctl
	CGO_ENABLED=0 GOOS=darwin GOARCH=amd64 $(GO) build -trimpath -o /dev/null ./cmd/swarmctl

.PHONY: test-install
test-install: dist-host ## Run a service from the package, the archive and `make install` (needs dpkg, systemd-analyze).
	packaging/test

.PHONY: test-alerts
test-alerts: ## Test the alert rules (needs promtool).
	promtool check rules packaging/prometheus/alerts.yml
	promtool test rules packaging/prometheus/alerts_test.yml

.PHONY: run
run: build ## Run a one-node swarm with examples/hello; Ctrl-C stops it.
	@exec examples/run

.PHONY: dev
dev: build ## Run three managers and two workers on this machine; Ctrl-C stops them.
	@exec examples/dev

.PHONY: test
test: ## Run the unit and cluster tests (needs only Go).
	$(GO) test -timeout=30m ./...

# The race detector finds nothing in a package whose code and tests start no goroutine and share no state.
CONCURRENT = $(shell grep -lE '^\s*go |\.Go\b|"sync(/atomic)?"' $$($(GO) list -f '{{.Dir}}/*.go' ./...) | \
	grep -v '\.pb\.go$$' | xargs dirname | sort -u)
# These tests run in fake time, so other work on the machine cannot affect them.
FAKE_TIME := $(addprefix $(CURDIR)/internal/testing/,testcluster sim)
# In Go 1.26 all timers of a synctest bubble share one context of the race detector, which crashes when two threads
# run due timers at once. The detector compares the order of accesses, so it also finds races on one processor.
RACE := CGO_ENABLED=1 $(GO) test -race -cpu=1 -timeout=60m

.PHONY: race race-fake-time race-real-time
race: race-real-time race-fake-time ## Run the tests of concurrent packages under the race detector (RACE_PACKAGES='raft store').
race-fake-time:
	$(RACE) $(filter $(FAKE_TIME),$(CONCURRENT))
race-real-time:
	@packages='$(filter $(or $(RACE_PACKAGES:%=$(CURDIR)/%),%),$(filter-out $(FAKE_TIME),$(CONCURRENT)))'; \
	if [[ -n $$packages ]]; then $(RACE) $$packages; fi

.PHONY: test-seeds
test-seeds: ## Run the tests that edit stacks at random with SKEP_SEEDS times as many seeds (default 4).
	SKEP_SEEDS=$${SKEP_SEEDS:-4} $(GO) test -timeout=60m -run='OfRandomEdits$$|^TestPlanPredictsTheTasks' ./cli

.PHONY: sim
sim: ## Run the simulators on SEEDS seeds (default 10000; slow), beginning with FIRST (default 1).
	$(GO) test -count=1 -timeout=0 ./internal/testing/sim/... -first $${FIRST:-1} -seeds $${SEEDS:-10000}

.PHONY: sim-new
sim-new: ## Run the simulators on seeds that were never run before, for SIM_SECONDS (default 1500).
	GO=$(GO) tools/new-seeds $${SIM_SECONDS:-1500}

.PHONY: rollout
rollout: ## Check that a rolling update drops no requests while leaders are killed.
	SKEP_ROLLOUT=1 $(GO) test -count=1 -run=TestRollouts ./cmd/swarmd

# The releases that this tree must stay compatible with. internal/testing/upgrade names them too.
RELEASES := 4cbf4b0 e845c70 810a147 9888c0d3 b2929b82
RELEASE_APIS := $(RELEASES:%=$(SKEP_CACHE)/release-%/api)

$(SKEP_CACHE)/release-%/api:
	GO=$(GO) tools/build-release $* $(@D)

.PHONY: apidiff
apidiff: $(RELEASE_APIS) ## Check that the exported Go API is compatible with every release.
	for api in $^; do \
		changes=$$($(GO) tool -modfile=tools/apidiff/go.mod apidiff -m -incompatible $$api skep); \
		if [[ -n $$changes ]]; then echo "$$api: $$changes"; exit 1; fi; \
	done

UPGRADE := SKEP_BIN=$(BIN) $(GO) test -tags=upgrade -count=1 -v ./internal/testing/upgrade

.PHONY: test-upgrade test-upgrade-latest test-upgrade-older
test-upgrade: apidiff test-upgrade-latest test-upgrade-older ## Upgrade a running swarm from each release, one node at a time, and go back.
test-upgrade-latest: build $(lastword $(RELEASE_APIS))
	$(UPGRADE) -run=/$(lastword $(RELEASES))
test-upgrade-older: build $(RELEASE_APIS)
	$(UPGRADE) -skip=/$(lastword $(RELEASES))

.PHONY: test-memory
test-memory: build ## Hold 100,000 pending replicas in a 256 MB cgroup and restart (needs root).
	SKEP_MEMORY_SWARMD=$(BIN)/swarmd $(GO) test -count=1 -v -run=TestManagerFitsInCgroup ./cmd/swarmd

.PHONY: test-docker
test-docker: ## Test the docker executor against a private engine (needs root, docker.io).
	agent/exec/docker/testdata/engine $(GO) test -count=1 ./agent/exec/docker

.PHONY: interop
interop: build ## Test compatibility with the SwarmKit Go module, its client and its agent.
	$(GO) build -o $(BIN)/ ./internal/testing/recode
	cd test/interop && SKEP_BIN=$(BIN) $(GO) test -count=1 ./...

.PHONY: test-browser
test-browser: build ## Test the dashboard in headless Chromium (SCREENSHOTS=DIR keeps pictures).
	cd test/browser && SKEP_BIN=$(BIN) $(GO) test -count=1 .

.PHONY: test-engines
test-engines: build ## Test with real Docker Engines (needs root, docker.io, docker-registry, ip, iptables; SKEP_ENGINE=DIR).
	cd test/engines && SKEP_BIN=$(BIN) $(GO) test -count=1 -parallel=4 -timeout=45m -skip="$${SKIP_ENGINE_TESTS:-}" ./...

SLOW = cd test/engines && SKEP_BIN=$(BIN) $(GO) test -tags=slow -count=1 -timeout=120m

.PHONY: test-engines-slow test-engines-network test-engines-moves test-engines-backups test-engines-long
test-engines-slow: build ## Run the engine scripts that take minutes each, beside the half-hour network test.
	$(MAKE) -o build -j2 -k test-engines-network test-engines-moves test-engines-backups test-engines-long
test-engines-network: build
	$(SLOW) -parallel=2 -run='^TestSlowNetwork$$' .
test-engines-moves: build
	$(SLOW) -parallel=1 -run='^TestMoveFaults' .
test-engines-backups: build
	$(SLOW) -parallel=1 -run='^TestSlowBackups$$' .
test-engines-long: build
	$(SLOW) -parallel=1 -run='^TestSlow' -skip='^TestSlow(Network|Backups)$$' .

.PHONY: test-life
test-life: build ## Mix operations and faults on three paired managers (needs root, restic; LIFE_SEED=1, LIFE_ROUNDS=100).
	cd test/engines && SKEP_BIN=$${SKEP_BIN:-$(BIN)} $(GO) test -tags=slow -count=1 -v -timeout=0 -run=TestLife ./life

.PHONY: test-docker-api-versions
test-docker-api-versions: build ## Compare the Docker API with engines 26 and 28, which it downloads.
	for v in 26 28; do \
		tools/get-engine $$v $(SKEP_CACHE)/engine$$v; \
		SKEP_ENGINE=$(SKEP_CACHE)/engine$$v/bin SKEP_BIN=$(BIN) $(GO) test -C test/engines -count=1 -timeout=20m -run='TestDifferential|TestScripts/docker-api' .; \
	done

.PHONY: bench-docker-api
bench-docker-api: build ## Measure the Docker API beside a stock manager (BENCH_SERVICES=1000; needs root).
	cd test/engines && SKEP_NUMBERS=1 SKEP_BIN=$(BIN) $(GO) test -count=1 -v -run=TestDockerAPINumbers .

.PHONY: bench-small
bench-small: build ## Compare swarms of one and three managers and 20 containers with stock ones (needs root).
	cd test/engines && SKEP_NUMBERS=1 SKEP_BIN=$(BIN) $(GO) test -count=1 -v -timeout=20m -run=TestSmallNumbers .

.PHONY: bench-pull
bench-pull: build ## Measure the downtime of a stop-first update with a slow registry, beside Docker (needs root).
	cd test/engines && SKEP_NUMBERS=1 SKEP_BIN=$(BIN) $(GO) test -count=1 -v -run=TestPullNumbers . | grep -E 'downtime|^ok|FAIL'

.PHONY: bench-tunnel
bench-tunnel: build ## Pass 1 GiB through exec and a forward, beside docker exec (BENCH_MIB=1024; needs root).
	cd test/engines && SKEP_NUMBERS=1 SKEP_BIN=$(BIN) $(GO) test -count=1 -v -run=TestTunnelNumbers . | grep -E 'MiB/s|peak memory|^ok|FAIL'

.PHONY: bench-backup
bench-backup: build ## Back up 2 GiB, beside plain restic (BENCH_MIB=2048; needs root, restic).
	cd test/engines && SKEP_NUMBERS=1 SKEP_BIN=$(BIN) $(GO) test -count=1 -v -timeout=30m -run=TestBackupNumbers . | grep -E 'result:|^ok|FAIL'

.PHONY: bench-move
bench-move: build ## Move 2 GiB and a million files, beside rsync over ssh (BENCH_MIB, BENCH_FILES; needs root, rsync).
	cd test/engines && SKEP_NUMBERS=1 SKEP_BIN=$(BIN) $(GO) test -count=1 -v -timeout=30m -run=TestMoveNumbers . | grep -E 'result:|^ok|FAIL'

.PHONY: bench-ship
bench-ship: build ## Deploy a one-line change to a 500 MiB image, beside a registry (BENCH_MIB=500; needs root).
	cd test/engines && SKEP_NUMBERS=1 SKEP_BIN=$(BIN) $(GO) test -count=1 -v -timeout=30m -run=TestShipNumbers . | grep -E 'result:|^ok|FAIL'

.PHONY: test-takeover
test-takeover: build ## Run all takeover cases and faults, mixing in engines 26 and 28, or with SKEP_ENGINE=DIR alone.
	$(if $(SKEP_ENGINE),,for v in 26 28; do tools/get-engine $$v $(SKEP_CACHE)/engine$$v; done)
	cd test/engines && SKEP_ENGINES=$(if $(SKEP_ENGINE),,$(SKEP_CACHE)/engine26/bin:$(SKEP_CACHE)/engine28/bin) SKEP_BIN=$(BIN) \
		$(GO) test -tags=slow -count=1 -v -parallel=2 -timeout=90m -run=TestTakeover .

.PHONY: test-hosts
test-hosts: ## Test the Debian package on qemu guests (needs root, qemu, debootstrap, pebble; slow; SKEP_ENGINE=DIR).
	$(MAKE) dist ARCHS=amd64 SYSTEMS=linux
	PATH=$$PATH:$(SKEP_CACHE)/traefik/bin:$(SKEP_CACHE)/rclone/bin test/hosts/run $(STEPS)

.PHONY: bench-engines
bench-engines: build ## Compare join and container start times with stock Docker.
	cd test/engines && SKEP_NUMBERS=1 SKEP_BIN=$(BIN) $(GO) test -count=1 -v -run=TestNumbers .

CHAOS = cd test/chaos && CHAOS_ROUNDS=$(1) $(GO) test -count=1 -v -failfast

.PHONY: chaos
chaos: build ## Kill, freeze and partition leaders, 50 times each (needs root, ip, nft).
	$(call CHAOS,$${CHAOS_ROUNDS:-50}) -timeout=0 .

.PHONY: chaos-short
chaos-short: build ## Run the chaos tests with 3 rounds each.
	$(call CHAOS,$${CHAOS_ROUNDS:-3}) -short -timeout=15m .

.PHONY: bench
bench: build ## Run the Go benchmarks and swarmbench's suite.
	$(GO) test -run='^$$' -bench=. -benchmem ./...
	$(BIN)/swarmbench suite --swarmd $(BIN)/swarmd

.PHONY: bench-scale
bench-scale: build ## Plot the manager's CPU time and memory by swarm size, for docs/reference/performance.md.
	$(BIN)/swarmbench scale --swarmd $(BIN)/swarmd --svg docs/reference/scale.svg $(BENCH_FLAGS)

.PHONY: bench-compare
bench-compare: build $(lastword $(RELEASE_APIS)) ## Compare with the latest release and with Docker 28 or SKEP_ENGINE=DIR (needs root, docker.io).
	$(if $(SKEP_ENGINE),$(SKEP_ENGINE)/dockerd --version,tools/get-engine 28 $(SKEP_CACHE)/engine28)
	PATH=$(abspath $(or $(SKEP_ENGINE),$(SKEP_CACHE)/engine28/bin)):$$PATH unshare --net sh -c 'ip link set lo up && exec "$$@"' sh \
		$(BIN)/swarmbench compare --release $(SKEP_CACHE)/release-$(lastword $(RELEASES))/swarmd $(BENCH_FLAGS)

.PHONY: vet
vet: ## Run go vet on every module.
	$(GO) vet ./...
	for m in $(MODULES); do (cd $$m && $(GO) vet ./...); done

.PHONY: lint
lint: ## Run golangci-lint on every module (its first build takes a minute or two).
	$(LINT) run ./...
	for m in $(MODULES); do (cd $$m && $(LINT) run ./...); done

.PHONY: check
check: build lint test ## Build, lint and test; run this before committing.

.PHONY: check-release
check-release: ## Run every test but test-hosts, and resume after a failure (needs root; SKEP_ENGINE=DIR).
	.ci/release

.PHONY: generate
generate: ## Regenerate api/**/*.pb.go and the CLI reference in docs/reference/.
	$(GO) run -C tools/protogen . ../..
	$(GO) build -o $(BIN)/ ./cmd/swarmctl ./cmd/swarmd
	for p in swarmctl swarmd; do tools/cli-reference $(BIN)/$$p >docs/reference/$$p.md; done

.PHONY: vuln
vuln: ## Check dependencies for known vulnerabilities (needs network access).
	$(VULN) ./...

.PHONY: clean
clean: ## Remove bin/, libexec/ and dist/.
	rm -rf $(BIN) libexec dist
