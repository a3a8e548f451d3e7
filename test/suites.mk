# The test suites that .ci/run, .ci/release-plan and .ci/soak-plan name. `make suites` lists them.
# internal/testing/releasecheck fails if a test belongs to none of those. TESTFLAGS adds flags to `go test`.

# .ci/install puts the programs that Debian lacks here.
export PATH := $(PATH):$(SKEP_CACHE)/tools

# Random tests begin with this seed. Only `make soak` draws another one.
SEED := 1
export RAPID_SEED ?= $(SEED)

# The linter runs vet. Collecting garbage less often saves about a fifth of the CPU time.
UNIT_TEST := GOGC=400 $(GO) test -vet=off
# Go's test cache does not notice a change to the programs that a test starts.
PROGRAM_TEST := SKEP_BIN=$${SKEP_BIN:-$(BIN)} $(GO) test -vet=off -count=1
# Engine tests share one budget of engines. Each has its own time limit, because -timeout would count the wait for them.
ENGINE_TEST := cd test/engines && $(PROGRAM_TEST) -tags=slow -timeout=0

# The releases whose stored data this tree must open.
RELEASES := 4cbf4b0 e845c70 810a147 9888c0d3 b2929b82 cea8cf2d 116bc313 da862be5 b89061fa 16e7d66e 59bb0a97 ee4afd1c a304f41a
EARLIEST := $(firstword $(RELEASES))
LATEST := $(lastword $(RELEASES))

.PHONY: first-release latest-release
first-release: $(SKEP_CACHE)/release-$(EARLIEST)/swarmd
latest-release: $(SKEP_CACHE)/release-$(LATEST)/swarmd
$(SKEP_CACHE)/release-%/swarmd:
	GO=$(GO) tools/build-release $* $(@D)

## Without Docker

GENERATED := '*.pb.go' docs/reference/swarmctl.md docs/reference/swarmd.md

.PHONY: check-generated
check-generated: generate ## The generated files are committed.
	@if [[ -n $$(git status --porcelain -- $(GENERATED)) ]]; then \
		git status --short -- $(GENERATED); \
		echo "generated files are out of date: run make generate and commit the result" >&2; \
		exit 1; \
	fi

.PHONY: check-workflows
check-workflows: ## The GitHub workflows and the one in docs/ci.md pass actionlint.
	actionlint
	sed -n '/^name: Deploy$$/,/^```/{/^```/!p}' docs/ci.md | actionlint -stdin-filename docs/ci.md -

.PHONY: cross cross-macos
cross: ## The programs compile for arm64.
	GOOS=linux GOARCH=arm64 $(GO) build ./cmd/swarmd ./cmd/swarmctl
cross-macos: ## swarmctl compiles for macOS.
	GOOS=darwin GOARCH=amd64 $(FAST_GO) build -o /dev/null ./cmd/swarmctl

UPGRADE_TEST := $(PROGRAM_TEST) -tags=upgrade -timeout=30m ./internal/testing/upgrade

.PHONY: test-upgrade test-upgrade-latest test-upgrade-first
test-upgrade: test-upgrade-latest test-upgrade-first
test-upgrade-latest: commands latest-release ## Upgrade a running swarm from the latest release, and go back.
	$(UPGRADE_TEST) -skip='^TestManagersUpgradeTogether$$' $(TESTFLAGS)
test-upgrade-first: commands first-release ## Upgrade managers that are several releases behind, all together.
	$(UPGRADE_TEST) -run='^TestManagersUpgradeTogether$$' $(TESTFLAGS)
# TestManagersUpgradeTogether also starts from 0.12.0.
test-upgrade-first: $(SKEP_CACHE)/release-ee4afd1c/swarmd

.PHONY: test-processes rollout test-memory
test-processes: ## Scripts with real swarmd processes.
	$(PROGRAM_TEST) -tags=slow -timeout=30m -run=TestSlowScripts ./cmd/swarmd $(TESTFLAGS)
rollout: ## A rolling update drops no request while leaders are killed.
	$(PROGRAM_TEST) -tags=slow -run=TestRollouts ./cmd/swarmd $(TESTFLAGS)
test-memory: programs ## 100,000 pending replicas fit in a cgroup of 256 MB.
	SKEP_MEMORY_SWARMD=$(BIN)/swarmd $(PROGRAM_TEST) -v -run=TestManagerFitsInCgroup ./cmd/swarmd $(TESTFLAGS)

.PHONY: test-install
test-install: dist-host ## The package, the archive and `make install` each run a service.
	packaging/test
	packaging/test-portable

.PHONY: test-alerts
test-alerts: ## The Prometheus alert rules.
	promtool check rules packaging/prometheus/alerts.yml
	promtool test rules packaging/prometheus/alerts_test.yml

.PHONY: interop
interop: commands ## Compatibility with the SwarmKit module, its client and its agent.
	$(GO) build -o $(BIN)/ ./internal/testing/recode
	cd test/interop && SKEP_SEED=$(SEED) $(PROGRAM_TEST) ./... $(TESTFLAGS)

.PHONY: test-browser
test-browser: build ## The dashboard in headless Chromium (SCREENSHOTS=DIR keeps pictures).
	cd test/browser && $(PROGRAM_TEST) . $(TESTFLAGS)

CHAOS_TEST = cd test/chaos && SKEP_SEED=$(SEED) CHAOS_ROUNDS=$${CHAOS_ROUNDS:-$(1)} $(PROGRAM_TEST) -v -failfast .

.PHONY: chaos-short
chaos-short: commands ## Kill, freeze and partition leaders, three times each.
	$(call CHAOS_TEST,3) -short -timeout=15m $(TESTFLAGS)

SIM_TEST := $(UNIT_TEST) -count=1 -timeout=0 ./internal/testing/sim/...

.PHONY: sim-fixed
sim-fixed: ## The first 100 seeds of each simulator.
	$(SIM_TEST) -run='^TestSeeds(With.*)?$$|^TestDeathBeforeEveryTransaction$$' $(TESTFLAGS) -seeds=100

# The race detector finds nothing in a package whose code and tests start no goroutine and share no state.
# The goroutines of datasim take turns.
CONCURRENT = $(shell grep -lE '^\s*go |\.Go\b|"sync(/atomic)?"' $$($(GO) list -find -f '{{.Dir}}/*.go' ./...) | \
	grep -vE '\.pb\.go$$|/sim/datasim/' | xargs dirname | sort -u | sed 's|^$(CURDIR)|.|')
RACE_CORE := ./raft ./raft/transport ./store ./store/loop ./rpc ./agent ./manager ./node \
	./internal/engine/nodelink ./internal/engine/nodelink/nodelinkserver ./internal/stack/deploy/deployserver
# These tests run in fake time, so other work on the machine cannot affect them.
FAKE_TIME := ./internal/testing/testcluster ./internal/testing/sim
RACE_TEST := CGO_ENABLED=1 $(GO) test -vet=off -count=1 -race -tags=slow -skip=TestRollouts -timeout=60m

.PHONY: race-core
race-core: ## The race detector on raft, the store, the loops and the servers.
	$(RACE_TEST) $(filter $(RACE_CORE),$(CONCURRENT)) $(TESTFLAGS)

## With Docker Engines (as root; SKEP_ENGINE=DIR selects another engine)

# One script for each main feature.
MAIN_FEATURES := ^TestDifferential|^TestTakeoverOneMachine$$|^TestBackups$$/^node_lost$$|^TestUpgrade$$/^data$$
MAIN_FEATURES := $(MAIN_FEATURES)|^TestScripts$$/^(ci-job|local_data|network|schedule)$$
MAIN_FEATURES := $(MAIN_FEATURES)|^TestPaired$$/^(compose|devices_like_compose|encryption|exec|firewall|health|move|roles|ship|stack|traffic)$$
# test-engines-other runs every test that these patterns do not give to another target.
OWN_TARGETS := ^Test(Apps|Nights|DeployChecks|PowerCuts|Scripts|Paired|Takeover|Backups|SlowBackups|Recovery|SlowNetwork|MoveFaults|Soak)|Numbers$$

# FEATURE names a folder of the paired scripts. Only the command line can set it.
FEATURE :=
PAIRED_DIR := test/engines/testdata/paired
FEATURES := $(sort $(notdir $(patsubst %/,%,$(dir $(wildcard $(PAIRED_DIR)/*/*.txtar)))))
ifneq ($(FEATURE),$(firstword $(filter $(FEATURES),$(FEATURE))))
$(error unknown FEATURE '$(FEATURE)': choose one of $(FEATURES))
endif
FEATURE_SCRIPTS = ^TestPaired$$/^($(shell basename -s .txtar $(PAIRED_DIR)/$(FEATURE)/*.txtar | paste -sd '|'))$$
# The tests that test-engines runs with a feature's scripts.
TESTS_OF_backup := |^TestBackups$$
TESTS_OF_docker := |^TestDifferential|^TestTakeover
TESTS_OF_project := |^TestEventsLikeCompose$$
TESTS_OF_sites := |^TestDeployChecks$$
TESTS_OF_stack := |^TestStackFiles$$
RUN_FEATURE = $(if $(FEATURE),-run='$(FEATURE_SCRIPTS)$(TESTS_OF_$(FEATURE))')

.PHONY: test-engines test-engines-main test-engines-workers test-engines-paired test-engines-other
test-engines: build latest-release ## All but the slow tests (FEATURE=network selects a feature, TESTFLAGS='-run TestPaired/sites' a script).
	cd test/engines && $(PROGRAM_TEST) -parallel=4 -timeout=0 -skip="$${SKIP_ENGINE_TESTS:-}" $(RUN_FEATURE) ./... $(TESTFLAGS)
test-engines-main: build latest-release ## One script for each main feature.
	$(ENGINE_TEST) -parallel=4 -run='$(MAIN_FEATURES)' . $(TESTFLAGS)
test-engines-workers: build ## Engines that join as workers, without a swarmd.
	$(ENGINE_TEST) -parallel=3 -run='^TestScripts' . $(TESTFLAGS)
test-engines-paired: build ## Engines with a swarmd on their host (FEATURE=network selects a feature).
	$(ENGINE_TEST) -parallel=3 -run='$(if $(FEATURE),$(FEATURE_SCRIPTS),^TestPaired)' . $(TESTFLAGS)
test-engines-other: build latest-release $(SKEP_CACHE)/release-ee4afd1c/swarmd ## Comparisons with Docker and Compose, and upgrades with data.
	$(ENGINE_TEST) -parallel=2 -skip='$(OWN_TARGETS)' . $(TESTFLAGS)

# The page names the tests, as in `TestPaired/health`.
ASSUMPTIONS = $(shell grep -oE '`Test\w+(/[a-z_-]+)?`' docs/contributing/assumptions.md | tr -d '`' | sort -u | sed 's|/|$$/^|; s|.*|^&$$|' | paste -sd '|')

.PHONY: test-assumptions
test-assumptions: build ## What Skep assumes about Docker and Traefik, to judge a new release of either.
	$(UNIT_TEST) -count=1 -run=Traefik ./internal/sites/site
	$(ENGINE_TEST) -parallel=6 -run='$(ASSUMPTIONS)' . $(TESTFLAGS)

.PHONY: test-engines-deploys test-engines-network test-engines-moves test-engines-backups test-engines-takeover
test-engines-deploys: build ## Slow, broken and stalled deploys behind Traefik.
	$(ENGINE_TEST) -parallel=2 -run='^TestDeployChecks' . $(TESTFLAGS)
test-engines-network: build ## Faults of the network between nodes.
	$(ENGINE_TEST) -parallel=2 -run='^TestSlowNetwork' . $(TESTFLAGS)
test-engines-moves: build ## Five faults during the move of a volume.
	$(ENGINE_TEST) -parallel=2 -run='^TestMoveFaults' . $(TESTFLAGS)
test-engines-backups: build latest-release ## Backups, disasters and restores.
	$(ENGINE_TEST) -parallel=3 -run='^Test(Slow)?Backups|^TestRecovery' . $(TESTFLAGS)
test-engines-takeover: build ## Every takeover, with one version of the engine.
	$(ENGINE_TEST) -parallel=3 -run='^TestTakeover' . $(TESTFLAGS)

LIFE_TEST = export LIFE_SEED=$${LIFE_SEED:-$(SEED)} LIFE_ROUNDS=$${LIFE_ROUNDS:-$(1)}; $(ENGINE_TEST) -v ./life

.PHONY: test-life-short
test-life-short: build ## 20 rounds that mix operations and faults on three managers.
	$(call LIFE_TEST,20) $(TESTFLAGS)

.PHONY: app-images test-apps-short
app-images:
	tools/build-app-images $(SKEP_CACHE)/apps
test-apps-short: build app-images ## WordPress, Django and Node behind Traefik, and a project behind Caddy, judged by a visitor.
	$(ENGINE_TEST) -short -run='^TestApps' . $(TESTFLAGS)

.PHONY: test-nights
test-nights: build app-images ## Six nights of automatic updates, good and bad, while a visitor writes.
	$(ENGINE_TEST) -parallel=2 -run='^TestNights' . $(TESTFLAGS)

.PHONY: test-power-cuts
test-power-cuts: build ## A site loses each of its machines, and is repaired with the printed commands.
	$(ENGINE_TEST) -parallel=1 -run='^TestPowerCuts' . $(TESTFLAGS)

## Long searches, for `make soak`

.PHONY: sim sim-new test-seeds
sim: ## The simulators on SEEDS seeds (default 10000), beginning with FIRST.
	$(SIM_TEST) -first=$${FIRST:-1} -seeds=$${SEEDS:-10000}
sim-new: ## The simulators on new seeds, for SIM_SECONDS (default 600).
	GO=$(GO) tools/new-seeds $${SIM_SECONDS:-600}
test-seeds: ## Random edits of stacks, with SKEP_SEEDS (default 4) times as many fixed seeds.
	SKEP_SEEDS=$${SKEP_SEEDS:-4} $(UNIT_TEST) -count=1 -timeout=60m -run='OfRandomEdits$$|^TestPlanPredictsTheTasks' ./cli $(TESTFLAGS)

SEEDED = $(shell git grep -lE 'testcluster\.Seeds\b|pgregory\.net/rapid' -- '*_test.go' | xargs dirname | sort -u | sed 's|^|./|')

.PHONY: test-random
test-random: ## The cluster and property tests with the seed SEED.
	SKEP_SEED=$(SEED) $(UNIT_TEST) -count=1 -timeout=60m $(SEEDED) $(TESTFLAGS)

.PHONY: race race-rest race-fake-time race-real-time
race: race-real-time race-fake-time
race-fake-time: ## The race detector on the cluster tests and the simulator.
	SKEP_SEED=$(SEED) $(RACE_TEST) $(FAKE_TIME) $(TESTFLAGS)
race-rest: ## The race detector on all other concurrent packages.
	$(RACE_TEST) $(filter-out $(RACE_CORE) $(FAKE_TIME),$(CONCURRENT)) $(TESTFLAGS)
race-real-time:
	$(RACE_TEST) $(or $(RACE_PACKAGES:%=./%),$(filter-out $(FAKE_TIME),$(CONCURRENT))) $(TESTFLAGS)

.PHONY: chaos test-life
chaos: commands ## CHAOS_ROUNDS (default 50) rounds, longer faults, and no needless election.
	$(call CHAOS_TEST,50) -timeout=0 $(TESTFLAGS)
test-life: build ## test-life-short with LIFE_ROUNDS (default 100) rounds.
	$(call LIFE_TEST,100) $(TESTFLAGS)

.PHONY: test-apps
test-apps: build app-images ## test-apps-short with ten good and three bad deploys of each application.
	$(ENGINE_TEST) -run='^TestApps' . $(TESTFLAGS)

.PHONY: test-engines-long test-engines-variants test-engines-slow
test-engines-long: build ## Half an hour without a false alarm, and the limit of a hung backup.
	$(ENGINE_TEST) -parallel=4 -run='^TestSoakWaits' . $(TESTFLAGS)
test-engines-variants: build ## The other faults of moves, types of storage and rounds, and a full subnet.
	$(ENGINE_TEST) -parallel=2 -run='^TestSoak' -skip='^TestSoakWaits' . $(TESTFLAGS)
test-engines-slow: test-engines-network test-engines-moves test-engines-backups test-engines-long test-engines-variants

.PHONY: test-arm
test-arm: latest-release ## The arm64 package under qemu-user: a project runs, and its backups restore.
	$(MAKE) --no-print-directory package ARCHS=arm64
	.ci/install arm
	packaging/test-arm dist/skep_$(VERSION)_arm64.deb $(GO) test -C test/engines -vet=off -count=1 -timeout=0 -run='^TestBackups$$/^removed$$' . $(TESTFLAGS)

# The guest would outlive a soak whose time is over.
.PHONY: test-hosts-idle
test-hosts-idle: ## Connections through IPVS outlast 18 idle minutes, on an emulated host.
	$(call LOCK_AND_MAKE,dist-host); \
	.ci/install hosts; \
	trap 'test/hosts/vms down' EXIT; PACKAGE_COMMIT=$(COMMIT) test/hosts/run idle

.PHONY: other-engines test-docker-api-versions test-takeover
other-engines:
	for v in 26 28; do tools/get-engine $$v $(SKEP_CACHE)/engine$$v; done
test-docker-api-versions: build other-engines ## The Docker API, compared with engines 26 and 28.
	for v in 26 28; do \
		(export SKEP_ENGINE=$(SKEP_CACHE)/engine$$v/bin; $(ENGINE_TEST) -run='TestDifferential|TestScripts/docker-api' . $(TESTFLAGS)); \
	done
test-takeover: export SKEP_ENGINES = $(if $(SKEP_ENGINE),,$(SKEP_CACHE)/engine26/bin:$(SKEP_CACHE)/engine28/bin)
test-takeover: build $(if $(SKEP_ENGINE),,other-engines) ## Every takeover, mixing in engines 26 and 28 unless SKEP_ENGINE is set.
	$(ENGINE_TEST) -v -parallel=2 -run='^TestTakeover' . $(TESTFLAGS)
