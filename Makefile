# Commands to build, try, test and measure Quorate. `make` without a target lists them.
#
# Everything is built into ./target, or into CARGO_TARGET_DIR if that is set.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
.PHONY: help setup run console test build plugin verify fix bench bench-fleet bench-million bench-enrol bench-shim burst e2e validate-deploy check-all
.PHONY: book manual
.PHONY: jepsen jepsen-planted deployment sim sim-planted manifests package package-test e2e-kubernetes e2e-vlans takeover test-long instructions fuzz

# Finds the compilers and RocksDB of this machine; needed in every recipe that builds.
ENV := . scripts/env.sh;
# The binaries that end-to-end tests and benchmarks start.
BINARIES := -p quorate-server -p quorate-shim -p quorate-agent -p quorate-ctl
# The same without optimisation. `--workspace` gives dependencies the features that they have in `make test`, so that they
# are not compiled again.
DEBUG := cargo build --locked --workspace --bin quorate-server --bin quorate --bin quorate-agent --bin quoratectl
# The folder with the binaries. Recipes start them from there, because `cargo run` would build them again with other
# features.
BUILT := $${CARGO_TARGET_DIR:-target}
ARGS ?=

help: ## List these targets
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | awk -F '\t' '{ printf "  make %-16s %s\n", $$1, $$2 }'

setup: ## Install missing packages and tools (Debian; needs root)
	@scripts/setup.sh

run: setup ## Demonstrate a local cluster: pods, a killed leader, lost disks (KEEP=1 leaves it running)
	@scripts/run.sh

console: ## Show the console of a local cluster with 5,000 pods (ARGS="--no-browser --port 7680")
	@scripts/setup.sh console
	@$(ENV) $(DEBUG) --bin quorate-demo
	@$(BUILT)/debug/quorate-demo $(ARGS)

build: setup ## Build the binaries into target/debug
	@$(ENV) $(DEBUG)

# Static, so that it runs on every Linux node, and small. It does not resolve host names.
plugin: setup ## Build the CNI plugin as a static binary
	@$(ENV) host="$$(rustc -vV | sed -n 's/^host: //p')"; \
	  RUSTFLAGS='-C target-feature=+crt-static --cfg getrandom_backend="linux_getrandom"' \
	  cargo build --locked --profile plugin --target "$$host" -p quorate-shim; \
	  ls -l "$${CARGO_TARGET_DIR:-target}/$$host/plugin/quorate"

# Builds the binaries first, because tests start them. Tests are built in the same command, so that common dependencies are
# compiled only once, with the features that tests add.
test: ## Run the tests, including those with real binaries
	@scripts/setup.sh test
	@$(ENV) cargo build --workspace --bins --tests --locked
	@$(ENV) scripts/test.sh $(ARGS)

test-long: ## Run all tests, also the long ones, and try many random cases (CASES=4000)
	@scripts/setup.sh browser
	@LONG=1 PROPTEST_CASES=$(or $(CASES),4000) $(MAKE) --no-print-directory test

fuzz: setup ## Feed arbitrary bytes to the parsers, for three minutes each (ARGS="backup ledger" TIME=600)
	@scripts/fuzz.sh $(ARGS)

verify: ## Check format, lints, documents, licences and security advisories (NO_ADVISORIES=1 does not download these)
	@scripts/setup.sh verify
	@scripts/verify.sh

book: ## Build the manual as a site in target/book, and check its links
	@scripts/setup.sh book
	@scripts/book.sh

# The tests that check these parts also write them. That of the controller's metrics needs Kubernetes.
manual: ## Write the generated parts of the manual: the reference, and the output of commands; needs root
	@scripts/setup.sh kubernetes
	@QUORATE_WRITE_MANUAL=1 $(MAKE) --no-print-directory test ARGS="-- the_manual_has runbook:: two_controllers_make"

check-all: ## Run every check that .ci/run leaves out; needs root and hours (ARGS="sim e2e")
	@scripts/check-all.sh $(ARGS)

fix: ## Fix the format, and lints that can be fixed automatically
	@scripts/setup.sh lint
	@$(ENV) cargo clippy --workspace --all-targets --locked --fix --allow-dirty --allow-staged
	@$(ENV) cargo fmt --all

bench: ## Measure single allocations and throughput, compared with etcd (ARGS="--rounds 3 --zones --before FOLDER")
	@scripts/setup.sh bench && scripts/setup.sh etcd
	@$(ENV) cargo build --release --locked $(BINARIES) -p quorate-bench
	@$(ENV) PATH="$$QUORATE_TOOLS/etcd/usr/bin:$$PATH" $(BUILT)/release/quorate-bench allocation $(ARGS)

bench-fleet: setup ## Measure what 50, 500 and 5,000 nodes cost the replicas, at rest and in faults (ARGS="--nodes 50 --before FOLDER")
	@$(ENV) cargo build --release --locked $(BINARIES) -p quorate-bench
	@$(ENV) ulimit -n "$$(ulimit -Hn)"; $(BUILT)/release/quorate-bench fleet $(ARGS)

bench-million: setup ## Measure memory, restarts and snapshots with a million allocations (ARGS="--allocations 100000")
	@$(ENV) cargo build --release --locked $(BINARIES) -p quorate-bench
	@$(ENV) $(BUILT)/release/quorate-bench million $(ARGS)

bench-enrol: setup ## Measure how long 5,000 nodes take to enrol at once (ARGS="--nodes 500")
	@$(ENV) cargo build --release --locked $(BINARIES) -p quorate-bench
	@$(ENV) ulimit -n "$$(ulimit -Hn)"; $(BUILT)/release/quorate-bench enrol $(ARGS)

# Uses the static plugin of a release. The other binaries are release builds too, because every ADD uses them.
bench-shim: plugin ## Measure time and memory of plugin calls, compared with host-local (ARGS="--zones --before FOLDER")
	@scripts/setup.sh bench
	@$(ENV) cargo build --release --locked $(BINARIES) -p quorate-bench
	@$(ENV) host="$$(rustc -vV | sed -n 's/^host: //p')"; \
	  $(BUILT)/release/quorate-bench plugin \
	  --plugin "$${CARGO_TARGET_DIR:-target}/$$host/plugin/quorate" $(ARGS)

instructions: ## Check how many instructions apply and the codec need
	@scripts/setup.sh instructions
	@$(ENV) cargo build --release --locked $(BINARIES) -p quorate-bench -p quorate-instructions --bin quorate-instructions
	@$(BUILT)/release/quorate-instructions

burst: setup ## Measure 500 concurrent ADDs and DELs, compared with host-local (ARGS="--adds 500")
	@$(ENV) cargo build --release --locked $(BINARIES) -p quorate-bench
	@$(ENV) $(BUILT)/release/quorate-bench burst $(ARGS)

package: ## Build images, chart, Debian packages and tools into dist/; needs root (ARGS=images)
	@scripts/setup.sh package
	@deploy/package/build.sh $(ARGS)

package-test: ## Install what `make package` has built in a clean Debian, and use it there; needs root
	@scripts/setup.sh package
	@deploy/package/test.sh

manifests: ## Write the kustomize base, and the chart's schema and README, from deploy/chart
	@scripts/validate-deploy.sh --write

validate-deploy: setup ## Check chart and manifests with schemas and the real binaries, without a cluster
	@scripts/validate-deploy.sh

# Debug binaries, because speed does not matter here.
e2e: ## Test with real containerd, podman and Kubernetes under faults; needs root (ARGS="--list", "--scenario podman --keep")
	@scripts/setup.sh e2e
	@$(ENV) $(DEBUG) --bin quorate-e2e
	@$(ENV) $(BUILT)/debug/quorate-e2e $(ARGS)
	@$(if $(ARGS),,QUORATE_BIN_DIR=$(BUILT)/debug testbed/e2e/kubernetes/test.sh)

e2e-vlans: build ## Test probes under ipvlan and vlan, in User-mode Linux; needs root
	@scripts/setup.sh uml
	@QUORATE_BIN_DIR=$(BUILT)/debug testbed/e2e/vlans.sh

e2e-kubernetes: build ## Only the part of `make e2e` with images and chart on three Kubernetes nodes (ARGS=--quick)
	@scripts/setup.sh e2e
	@QUORATE_BIN_DIR=$(BUILT)/debug testbed/e2e/kubernetes/test.sh $(ARGS)

# Makes a single run if any of these variables is set, and the whole suite otherwise. The default WORKLOAD is `allocate`,
# the default NEMESIS is `none`.
RUN := $(strip $(WORKLOAD)$(NEMESIS)$(TIME)$(RATE))
SEEDED = $(if $(SEED),--seed $(SEED))

jepsen: ## Check guarantees under real faults; needs root: the suite, or one run (WORKLOAD= NEMESIS= TIME= SEED= RATE=)
	@scripts/setup.sh jepsen
	@$(ENV) $(DEBUG) --bin quorate-jepsen
	@$(ENV) $(BUILT)/debug/quorate-jepsen $(if $(RUN),test $(if $(WORKLOAD),--workload $(WORKLOAD)) \
	  $(if $(NEMESIS),--nemesis $(NEMESIS)) $(if $(TIME),--time $(TIME)) $(if $(RATE),--rate $(RATE)),suite) $(SEEDED) $(ARGS)

# The bugs are only in separate binaries, which no other target builds. `--workspace` makes sure that dependencies get the
# same features as in the other targets and are not compiled again.
jepsen-planted: ## Test the checkers of `make jepsen` with binaries that contain bugs; needs root (ARGS="--bug NAME")
	@scripts/setup.sh jepsen
	@$(ENV) $(DEBUG) --bin quorate-jepsen
	@$(ENV) cargo build --locked --workspace --features quorate-server/planted-bugs,quorate-shim/planted-bugs \
	  --bin quorate-server-planted --bin quorate-planted
	@$(ENV) $(BUILT)/debug/quorate-jepsen planted $(SEEDED) $(ARGS)

deployment: ## Measure how 500 and 1000 pods are created and deleted, next to published figures; needs root
	@scripts/setup.sh jepsen
	@$(ENV) cargo build --release --locked $(BINARIES) -p quorate-jepsen
	@$(ENV) $(BUILT)/release/quorate-jepsen deployment $(SEEDED) $(ARGS)

takeover: setup ## Rehearse the move of 10,000 addresses from whereabouts and back, while pods come and go (SEED=)
	@$(ENV) $(DEBUG)
	@$(ENV) cargo test --quiet --workspace --locked --test system -- --ignored --nocapture ten_thousand_addresses_move

# The profile `sim` is optimised for thousands of runs, but keeps assertions.
SIMULATION := cargo build --locked --profile sim -p quorate-sim

sim: setup ## Simulate replicas and nodes with their network, disks and clocks (SEEDS=1000), or repeat one simulation (SEED=)
	@$(ENV) $(SIMULATION) --bin quorate-sim
	@$(if $(SEED)$(ARGS),,$(BUILT)/sim/quorate-sim --saved $(wildcard sim/regressions/* sim/known-faults/*))
	@$(ENV) $(BUILT)/sim/quorate-sim $(if $(SEED),--seed $(SEED),$(if $(SEEDS),--seeds $(SEEDS))) $(ARGS)

sim-planted: setup ## Test the simulation with deliberate bugs, which it must find within SEEDS=1000
	@$(ENV) $(SIMULATION) --features planted-bugs --bin quorate-sim-planted
	@$(ENV) $(BUILT)/sim/quorate-sim-planted $(if $(SEEDS),--seeds $(SEEDS)) $(ARGS)

# Releases: see docs/develop/release.md.
.PHONY: release-check release publish release-test test-arm64 test-upgrade

release-check: ## Check that TAG=vX.Y.Z is the version of Cargo.toml, the chart and the changelog
	@deploy/package/release/check.sh

release: ## Make the files of a release from dist/amd64 and dist/arm64 (TAG= REPOSITORY_URL=)
	@scripts/setup.sh release
	@deploy/package/release/assemble.sh

publish: ## Push images and chart of `make release`, and create the release on GitHub (TAG= REPOSITORY_URL= REGISTRY=)
	@scripts/setup.sh release
	@deploy/package/release/publish.sh

release-test: ## Publish what `make package` has built to a registry on loopback, and pull it; needs root
	@scripts/setup.sh release
	@deploy/package/release/test.sh

test-arm64: ## Build plugin and agent for arm64, and use them under qemu-user; needs root
	@scripts/setup.sh arm64
	@deploy/package/test-arm64.sh

test-upgrade: ## Test this build beside the binaries of the last release, which it builds from git if they are missing
	@scripts/setup.sh test
	@scripts/released.sh --build >/dev/null
	@$(ENV) $(DEBUG)
	@$(ENV) scripts/test.sh --test system $(ARGS) -- --ignored
