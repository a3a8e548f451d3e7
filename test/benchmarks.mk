# Benchmarks report figures and assert no time. docs/reference/performance.md and docs/contributing/benchmarks.md
# have their methods and results.

## Benchmarks (on an idle machine; all but the first two need root and Docker)

.PHONY: swarmbench bench bench-scale bench-compare
swarmbench:
	$(BUILD) -o $(BIN)/ ./test/swarmbench
bench: ## The Go benchmarks and the suite of swarmbench.
	$(call LOCK_AND_MAKE,commands swarmbench); \
	$(GO) test -run='^$$' -bench=. -benchmem ./...; \
	exec $(BIN)/swarmbench suite --swarmd $(BIN)/swarmd
bench-scale: ## Plot the manager's CPU time and memory by the size of the swarm.
	$(call LOCK_AND_MAKE,commands swarmbench); \
	exec $(BIN)/swarmbench scale --swarmd $(BIN)/swarmd --svg $(BIN)/scale.svg $(BENCH_FLAGS)
bench-compare: ## Compare with the latest release, and with Docker 28 or SKEP_ENGINE=DIR.
	$(call LOCK_AND_MAKE,commands swarmbench latest-release); \
	$(if $(SKEP_ENGINE),$(SKEP_ENGINE)/dockerd --version,tools/get-engine 28 $(SKEP_CACHE)/engine28); \
	PATH=$(abspath $(or $(SKEP_ENGINE),$(SKEP_CACHE)/engine28/bin)):$$PATH exec unshare --net sh -c 'ip link set lo up && exec "$$@"' sh \
		$(BIN)/swarmbench compare --release $(SKEP_CACHE)/release-$(LATEST)/swarmd $(BENCH_FLAGS)

MEASURE = $(call LOCK_AND_MAKE,build); cd test/engines && SKEP_NUMBERS=1 $(PROGRAM_TEST) -v -timeout=30m .
RESULTS := grep -E 'result:|downtime|MiB/s|peak memory|^ok|FAIL'

.PHONY: bench-engines bench-small bench-docker-api bench-pull bench-network bench-tunnel bench-backup bench-update bench-move bench-ship bench-deploy bench-restart bench-from-compose bench-project
bench-engines: ## Joins and container starts, compared with Docker.
	$(MEASURE) -run=TestNumbers
bench-small: ## One and three managers with 20 containers, compared with Docker.
	$(MEASURE) -run=TestSmallNumbers
bench-docker-api: ## The Docker API, compared with a stock manager (BENCH_SERVICES=1000).
	$(MEASURE) -run=TestDockerAPINumbers
bench-pull: ## The downtime of a stop-first update with a slow registry.
	$(MEASURE) -run=TestPullNumbers | $(RESULTS)
bench-network: ## Traffic between containers with and without WireGuard. HOSTS=1 adds emulated hosts, and IPsec there.
	$(MEASURE) -run=TestNetworkNumbers | $(RESULTS)
	$(if $(HOSTS),$(MAKE) test-hosts CHAIN=network_numbers && grep result: $(or $(VMS_DIR),$(SKEP_CACHE)/hosts)/tunnel_numbers.log)
bench-tunnel: ## Exec and a forward, compared with docker exec (BENCH_MIB=1024).
	$(MEASURE) -run=TestTunnelNumbers | $(RESULTS)
bench-backup: ## A backup, compared with plain restic (BENCH_MIB=2048).
	$(MEASURE) -run=TestBackupNumbers | $(RESULTS)
bench-update: ## up --backup, rollback --with-data and an automatic update, compared with a restart (BENCH_MIB=2048, BENCH_ROUNDS=3).
	$(MEASURE) -run=TestUpdateNumbers | $(RESULTS)
	$(call LOCK_AND_MAKE,app-images)
	$(MEASURE) -tags=slow -run=TestAutomaticUpdateNumbers | $(RESULTS)
bench-move: ## Moves, compared with rsync over ssh and with a restart (BENCH_MIB, BENCH_FILES).
	$(MEASURE) -run=TestMoveNumbers | $(RESULTS)
bench-ship: ## A one-line change to an image, compared with a registry (BENCH_MIB=500).
	$(MEASURE) -run=TestShipNumbers | $(RESULTS)
bench-deploy: ## Good and bad deploys as visitors see them, compared with Compose (BENCH_ROUNDS=5).
	$(MEASURE) -run=TestDeployNumbers | $(RESULTS)
bench-restart: ## Services with host settings after a restart of Docker, compared with Compose (BENCH_SERVICES=30), and the hand-over of files.
	$(MEASURE) -run=TestRestartNumbers | $(RESULTS)
bench-from-compose: ## The downtime of a move from Compose, compared with down and up -d (BENCH_MIB=500, BENCH_ROUNDS=3).
	$(MEASURE) -run=TestFromComposeNumbers | $(RESULTS)
bench-project: ## stop, restart, up, logs and exec, compared with Compose (BENCH_ROUNDS=3).
	$(MEASURE) -run=TestProjectNumbers | $(RESULTS)
