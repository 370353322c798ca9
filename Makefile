# Everything here needs Node.js 26, npm, make, a C compiler and PostgreSQL: Bun is brought by npm into .tools, PostgreSQL is the one found on the
# machine or, where there is none, one from conda-forge, brought by micromamba. No root, no writable HOME.

ifneq ($(findstring ',$(CURDIR)),)
$(error Bun cannot load a macro from a path with an apostrophe, such as $(CURDIR). Move the clone to a path without one)
endif

NODE_MAJOR_MIN := 26
BUN_VERSION := 1.5.0
# Relative, as every path that make or a shell reads here: the directory of the clone may have blanks in its name.
TOOLS := .tools
BUN := $(TOOLS)/node_modules/bun/bin/bun.exe
BUN_STAMP := $(TOOLS)/bun-$(BUN_VERSION).stamp
PACKAGES_STAMP := node_modules/.packages.stamp

VERSION = $(shell sed -n 's/^  "version": "\(.*\)",$$/\1/p' package.json)
# Never a tag's name: the executable is the same in a clone with and without tags.
COMMIT = $(shell git describe --exclude '*' --always --abbrev=12 --dirty 2>/dev/null || echo unknown)

# Caches lie in .tools: a HOME that cannot be written is no trouble, and one that does not exist is not made.
export npm_config_cache := $(CURDIR)/$(TOOLS)/npm-cache
export npm_config_update_notifier := false
# `npm install -g` sets it for everything that it starts, and packages would be installed there.
unexport npm_config_global
export BUN_INSTALL_CACHE_DIR := $(CURDIR)/$(TOOLS)/bun-cache
export XDG_CACHE_HOME := $(CURDIR)/$(TOOLS)/cache
export BUN_RUNTIME_TRANSPILER_CACHE_PATH := $(CURDIR)/$(TOOLS)/bun-transpiled
# The e2e tests and the benchmark run the compiled binary, never the sources. (Not GUACAMOLE_…: a member refuses
# variables of that name which it does not know.)
export TESTED_BINARY := $(CURDIR)/dist/guacamole

RUN_TOOL := $(BUN) --bun node_modules/.bin
# Biome colours a pipe, too.
BIOME := $(RUN_TOOL)/biome
BIOME_FLAGS := --error-on-warnings $(if $(MAKE_TERMOUT),,--colors=off)
RUN_TESTS := $(BUN) test/support/runner/run-tests.ts $(addprefix --jobs ,$(JOBS))
RUN_ENCLOSED := $(BUN) test/support/runner/run-enclosed.ts
SIMULATIONS := test/simulation/raft test/simulation/control-plane
SEEDS ?= 100
# The files that differ from that commit, or are new. Without git nobody knows, so Biome gets all.
SINCE ?= HEAD
CHANGED = $(shell git diff --name-only --diff-filter=d '$(SINCE)' -- 2>/dev/null && git ls-files --others --exclude-standard || echo .)
# Without any path Biome would take all, so it always gets one that it ignores.
BIOME_ON_CHANGED = $(BIOME_FLAGS) --no-errors-on-unmatched package.json $(CHANGED)

# --use-system-ca: otherwise a host whose CAs are one file, without links named by their hashes, trusts only those that Bun brings.
# __dirname: pino would embed the clone's path, for its transports, which guacamole does not use.
COMPILE = $(BUN) build --compile --minify-syntax --minify-whitespace --bytecode --format=esm --splitting --sourcemap \
  --no-compile-autoload-dotenv --no-compile-autoload-bunfig --compile-exec-argv=--use-system-ca \
  --define __dirname='"/"' --define GUACAMOLE_VERSION='"$(VERSION)"' --define GUACAMOLE_COMMIT='"$(COMMIT)"' \
  src/main/main.ts src/main/raft-worker.ts src/main/disk-worker.ts
# What executables for arm64 are made of.
ARM64_BUN := $(TOOLS)/arm64/package/bin/bun
ARM64_CC ?= aarch64-linux-gnu-gcc
# Before its release a version has the number of its commits, so that each build replaces the one before.
BUILD_NUMBER = $(shell git rev-list --count HEAD 2>/dev/null || echo 0).g$(shell git rev-parse --short=12 HEAD 2>/dev/null || echo 0)
PACKAGE_VERSION = $(VERSION)$(if $(shell git tag --points-at HEAD 'v$(VERSION)' 2>/dev/null),,~$(BUILD_NUMBER))
# A trial sorts before every other build of its version.
IS_TRIAL := $(filter 1,$(value UNTESTED))
RELEASE_VERSION = $(if $(IS_TRIAL),$(VERSION)~0.untested.$(BUILD_NUMBER),$(PACKAGE_VERSION))
# The packages' files have the time of the commit.
package: export SOURCE_DATE_EPOCH = $(shell git log -1 --no-show-signature --format=%ct 2>/dev/null || date +%s)
# These reach the scripts as they were typed: neither make nor a shell expands them.
unexport ADDRESS REGISTRY KEY PREVIOUS OLDEST RESULTS UNTESTED
release: export RELEASE_ADDRESS := $(value ADDRESS)
release release-key: export RELEASE_KEY := $(value KEY)
release package: export RELEASE_REGISTRY := $(value REGISTRY)
release: export RELEASE_PREVIOUS := $(value PREVIOUS)
release: export RELEASE_OLDEST := $(value OLDEST)
release: export RELEASE_RESULTS := $(value RESULTS)
release: export RELEASE_UNTESTED := $(value UNTESTED)

BUILDER ?= $(firstword $(shell for tool in buildah podman docker; do command -v $$tool; done))
# The bases name one Debian release, because another may sort text differently. Debian's podman resolves no short name.
BASE_IMAGE ?= docker.io/library/debian:trixie-slim
POSTGRES_IMAGE ?= docker.io/library/postgres:18-trixie
IMAGE ?= guacamole:$(VERSION)
# The directory with the executable, which also gets its licences and its SBOM.
IMAGE_CONTEXT := dist
# A release's images begin with the newest bases.
release: export BUILDER := podman
release: export BUILDER_ARGS := --pull=always --no-cache
RELEASE_TAG = $(subst ~,-,$(RELEASE_VERSION))

.DEFAULT_GOAL := help
.PHONY: help setup demo check audit static format test test-full test-long test-deep test-table test-some simulate simulate-long mutants faults soak record record-release record-pages picture bench bench-failover bench-applications bench-api build build-arm64 majors prepare package site release release-key image clean distclean

help: ## Show this list
	@sed -n 's/^\([a-z0-9-]*\):.*## \(.*\)/  make \1@\2/p' Makefile | awk -F@ '{ printf "%-20s %s\n", $$1, $$2 }'

setup: $(PACKAGES_STAMP) ## Install the pinned Bun and the packages (other targets do this when needed)

HOW_TO_GET_NODE := Get it from nodejs.org or conda-forge, as docs/development.md describes.

$(BUN_STAMP):
	@found="$$(node --version 2>/dev/null)"; major="$${found#v}"; [ "$${major%%.*}" -ge $(NODE_MAJOR_MIN) ] 2>/dev/null || { \
	  echo "make: Node.js $(NODE_MAJOR_MIN) or later is needed, and PATH has $${found:-none}. $(HOW_TO_GET_NODE)" >&2; exit 1; }
	@command -v npm >/dev/null || { echo "make: npm is missing. It comes with Node.js. $(HOW_TO_GET_NODE)" >&2; exit 1; }
	@echo "setup: Bun $(BUN_VERSION) from npm"
	@mkdir -p $(TOOLS)
	@npm install --prefix $(TOOLS) --no-save --no-audit --no-fund --ignore-scripts --loglevel=error bun@$(BUN_VERSION)
	@cd $(TOOLS)/node_modules/bun && node install.js
	@test "$$($(BUN) --version)" = $(BUN_VERSION)
	@touch $@

$(ARM64_BUN): $(BUN_STAMP)
	@mkdir -p $(TOOLS)/arm64
	@npm pack --silent --pack-destination $(TOOLS)/arm64 @oven/bun-linux-aarch64@$(BUN_VERSION) >/dev/null
	@tar -xzf $(TOOLS)/arm64/oven-bun-linux-aarch64-$(BUN_VERSION).tgz -C $(TOOLS)/arm64
	@touch $@

$(PACKAGES_STAMP): $(BUN_STAMP) package.json bun.lock
	@echo "setup: packages as in bun.lock"
	@$(BUN) install --frozen-lockfile --ignore-scripts
	@touch $@

demo: build ## Run three local members through two failovers, and check every acknowledged row (ARGS=--keep leaves it running)
	@bin_dir="$$($(BUN) test/support/postgres/find-postgres.ts)" && dist/guacamole demo --bin-dir "$$bin_dir" \
	  $(addprefix --pgbouncer ,$(wildcard $(TOOLS)/pgbouncer-trixie/pgbouncer)) $(ARGS)

check: setup ## Before each commit: the types, and the format, lint and unit tests of the changed files (SINCE=main: of a branch)
	@echo "check: format and lint"
	@$(BIOME) ci $(BIOME_ON_CHANGED)
	@echo "check: types"
	@$(RUN_TOOL)/tsc
	@$(if $(filter . src/console/% src/api/%,$(CHANGED)),$(RUN_TOOL)/tsc --project src/console)
	@$(RUN_TESTS) --for-changes $(CHANGED)

audit: $(BUN_STAMP) ## Check bun.lock against the registry's security advisories (DIRECTORY=src/packaging/site: the site's)
	@cd "$(or $(DIRECTORY),.)" && $(abspath $(BUN)) audit

static: setup
	@echo "check: format and lint"
	@$(BIOME) ci $(BIOME_FLAGS) .
	@echo "check: types"
	@$(RUN_TOOL)/tsc
	@$(RUN_TOOL)/tsc --project src/console
	@echo "check: unused files, exports and packages"
	@$(RUN_TOOL)/knip --no-progress

format: setup ## Format the changed files, sort their imports, and apply the linter's safe fixes (SINCE=main: of a branch)
	@$(BIOME) check --write $(BIOME_ON_CHANGED)

test: build ## Run the quick tests, with failovers and a restore on real PostgreSQL
	@$(BUN) test/support/postgres/find-postgres.ts >/dev/null
	@# No shell in between: make waits until the runner has counted what a signal cut short.
	@exec $(RUN_TESTS) $(RUNNER_ARGS) --for-release test

test-full: static build ## Run the linter, the type checker, the quick tests and all others but the long ones (ONLY=rest: after make test)
	@$(BUN) test/support/postgres/find-postgres.ts --all >/dev/null
	@exec $(RUN_TESTS) $(RUNNER_ARGS) --for-release $(or $(ONLY),test rest)

test-long: build ## Run the long tests, which a release needs (hours on two cores), without the files that have passed on this source: PART=faults (PART=--help lists them), SHARD=2/8, JOBS=4
	@$(BUN) test/support/postgres/find-postgres.ts --all >/dev/null
	@exec $(RUN_TESTS) --remember $(addprefix --shard ,$(SHARD)) $(RUNNER_ARGS) $(or $(PART),long)

test-deep: ## Run what is worth its time only now and then, such as the soak's scripts and the largest searches: PART=soak, and the same variables
	@exec $(MAKE) --no-print-directory test-long PART=$(or $(PART),deep)

test-table: setup ## Show which files of the long tests have passed, have failed or have not run on this source
	@$(BUN) test/support/postgres/find-postgres.ts --all >/dev/null
	@$(RUN_TESTS) --remember --table $(addprefix --shard ,$(SHARD)) $(RUNNER_ARGS) $(or $(PART),long)

test-some: build ## Run some test files or folders: TESTS="test/e2e/failover/failover.test.ts test/unit/raft"
	@$(BUN) test/support/postgres/find-postgres.ts --all >/dev/null
	@$(RUN_TESTS) $(TESTS)

simulate: setup ## Simulate many clusters (SEEDS=1000), or repeat one history (SEED=42)
	@SEEDS=$(SEEDS) $(if $(SEED),SEED=$(SEED)) $(RUN_TESTS) $(SIMULATIONS)

simulate-long: setup ## Simulate Raft groups (ARGS=cluster: whole clusters) until one violates an invariant
	@$(BUN) test/simulation/$(if $(filter cluster,$(ARGS)),control-plane,raft)/run-simulation.ts $(filter-out cluster,$(ARGS))

mutants: setup ## Change the core in small ways, and list each change that no quick test notices (AREA=raft, FILES=, AGAIN=1, THOROUGH=1, SAMPLE=200, JOBS=2)
	@$(BUN) test/mutants/stryker.ts
	@$(RUN_ENCLOSED) --in-memory test/mutants/run-mutants.ts $(addprefix --area ,$(AREA)) $(if $(AGAIN),--again) $(if $(THOROUGH),--thorough) \
	  $(addprefix --sample ,$(SAMPLE)) $(addprefix --seed ,$(SEED)) $(addprefix --jobs ,$(JOBS)) $(FILES)

faults: build ## Inject faults into hosts in network namespaces, and check for data loss (root; ARGS="--repeat 10", --help)
	@$(BUN) test/support/postgres/find-postgres.ts >/dev/null
	@$(RUN_ENCLOSED) test/faults/run-faults.ts $(ARGS)

soak: build ## Run random commands and faults on real servers, with checks after each round (root; ARGS="--minutes 60", --help)
	@$(BUN) test/support/postgres/find-postgres.ts --all >/dev/null
	@$(BUN) test/support/pooler/pgbouncer.ts >/dev/null
	@$(RUN_ENCLOSED) --in-memory test/soak/run-soak.ts $(ARGS)

# These write a generated table or an output. Those in test/tidy come last, because one of them checks the outputs of the others.
RECORDING_TESTS = $(shell grep -rlE --include='*.test.ts' 'expectGenerated|wording/outputs' test/unit test/tidy)

record: $(if $(TESTS),build,setup) ## Rewrite the wording of messages, generated tables, transcripts and scenarios, or a page's sample output: TESTS=test/manual/quick-start.test.ts (read the diff)
	@# The messages come first, because the other tests read them.
	@$(if $(TESTS),,RECORD=1 $(RUN_TESTS) test/tidy/wording.test.ts)
	@RECORD=1 $(RUN_TESTS) $(or $(TESTS),$(RECORDING_TESTS) test/transcripts test/scenarios)

record-release: build ## Have the releases' own code write their fixtures again, after a test was extended: TESTS=test/unit/store/released-logs.test.ts
	@RECORD_RELEASE=1 $(RUN_TESTS) $(TESTS)

record-pages: setup ## Rewrite only the manual's tables that are generated from the code
	@RECORD=1 $(RUN_TESTS) $$(grep -rl --include='*.test.ts' 'expectGenerated(' test)

picture: build ## Retake the README's screenshot of the console, on a real cluster (needs chromium, and looks best with the font Inter)
	@$(BUN) test/support/postgres/find-postgres.ts >/dev/null
	@$(RUN_ENCLOSED) test/support/console/take-picture.ts

bench: build ## Benchmark Raft, an idle host, pgbench, a major upgrade and WAL archiving, each against a peer or baseline (root; ARGS=--help)
	@$(BUN) test/support/pooler/pgbouncer.ts >/dev/null
	@$(BUN) test/bench/fetch-patroni.ts
	@TESTED_POSTGRES_BIN_DIR="$$($(BUN) test/support/postgres/find-postgres.ts)" $(RUN_ENCLOSED) test/bench/bench.ts $(ARGS)

bench-failover: build ## Benchmark write downtime after each failure, against Patroni, pg_auto_failover and bare PostgreSQL (root; ARGS=--help)
	@$(BUN) test/support/pooler/pgbouncer.ts >/dev/null
	@$(BUN) test/bench/fetch-patroni.ts
	@TESTED_POSTGRES_BIN_DIR="$$($(BUN) test/support/postgres/find-postgres.ts)" $(RUN_ENCLOSED) test/bench/bench-failover.ts $(ARGS)

bench-applications: build ## Benchmark how soon Django, Rails and four other stacks commit again after each failure, against Patroni (root; ARGS=--help)
	@$(BUN) test/support/pooler/pgbouncer.ts >/dev/null
	@$(BUN) test/support/applications/install.ts
	@$(BUN) test/bench/fetch-patroni.ts
	@TESTED_POSTGRES_BIN_DIR="$$($(BUN) test/support/postgres/find-postgres.ts)" $(RUN_ENCLOSED) test/bench/bench-applications.ts $(ARGS)

bench-api: build ## Benchmark the API's latency and throughput, against Patroni's (root; ARGS=--help)
	@$(BUN) test/bench/fetch-patroni.ts
	@TESTED_POSTGRES_BIN_DIR="$$($(BUN) test/support/postgres/find-postgres.ts)" $(RUN_ENCLOSED) test/bench/bench-api.ts $(ARGS)

# For .ci/run, whose quick tests must run on the same major versions as the rest.
majors: setup
	@$(BUN) test/support/postgres/find-postgres.ts --all >/dev/null

build: setup ## Compile the executable, dist/guacamole
	@command -v $(firstword $(CC)) >/dev/null || { echo "make: a C compiler is missing (Debian: apt-get install gcc)" >&2; exit 1; }
	@echo "build: dist/guacamole $(VERSION) ($(COMMIT))"
	@mkdir -p dist
	@# Each build gives its source maps new names.
	@rm -f dist/*.js.map
	@$(COMPILE) --outfile dist/guacamole

# For `npm install -g` of a git URL: npm clones it, runs this, and packs the result. npm first puts a link to its clone where the package is to be
# installed, and would then overwrite each file while it reads it. So the link becomes an empty directory.
# package.json calls the dependencies bundled, so that npm does not install them again: the executable contains them.
prepare:
	@place="$$npm_config_global_prefix/lib/node_modules/guacamole"; \
	case "$$PWD" in \
	  */_cacache/tmp/*) if [ "$$place" -ef . ]; then rm "$$place" && mkdir "$$place"; else $(MAKE) build && rm -r node_modules; fi ;; \
	  *) $(MAKE) build ;; \
	esac

build-arm64: setup $(ARM64_BUN) ## Compile the executable for arm64, dist/arm64/guacamole
	@mkdir -p dist/arm64
	@rm -f dist/arm64/*.js.map
	@command -v $(firstword $(ARM64_CC)) >/dev/null || { echo "make: $(ARM64_CC) is missing (Debian: apt-get install gcc-aarch64-linux-gnu)" >&2; exit 1; }
	@CC='$(ARM64_CC)' $(COMPILE) --target=bun-linux-arm64 --compile-executable-path=$(ARM64_BUN) --outfile dist/arm64/guacamole

package: build build-arm64 ## Build packages for Debian and Red Hat (amd64, arm64), npm, Helm, Compose and Ansible, with SHA-256 sums, in dist/packages
	@command -v dpkg-deb >/dev/null || { echo "make package: dpkg-deb is missing (Debian: apt-get install dpkg)" >&2; exit 1; }
	@command -v rpmbuild >/dev/null || { echo "make package: rpmbuild is missing (Debian: apt-get install rpm)" >&2; exit 1; }
	@$(BUN) src/packaging/make-package.ts $(PACKAGE_VERSION) dist/packages amd64=dist/guacamole arm64=dist/arm64/guacamole
	@cat dist/packages/SHA256SUMS

site: setup ## Build the manual as a site with a search, in dist/site
	@$(BUN) src/packaging/site/make-site.ts dist/site

release-key: setup ## Create the key that signs releases: KEY=DIRECTORY
	@$(BUN) src/packaging/release/make-key.ts

release: setup ## Make everything that is published, in dist/release: ADDRESS=https://… REGISTRY=HOST/PATH KEY=DIRECTORY (PREVIOUS, OLDEST, RESULTS, UNTESTED=1)
	@$(BUN) src/packaging/release/make-release.ts check $(RELEASE_VERSION)
	@$(if $(IS_TRIAL),,$(BUN) test/support/runner/release-gate.ts)
	@$(MAKE) --no-print-directory package PACKAGE_VERSION=$(RELEASE_VERSION) REGISTRY="$$RELEASE_REGISTRY"
	@$(MAKE) --no-print-directory --old-file=build image PACKAGE_VERSION=$(RELEASE_VERSION) IMAGE="$$RELEASE_REGISTRY:$(RELEASE_TAG)"
	@rm -rf dist/images && mkdir dist/images
	@for kind in sidecar postgres; do \
	  $(BUILDER) save --quiet --format=oci-archive --output=dist/images/guacamole-$(RELEASE_TAG)-$$kind-amd64.oci.tar \
	    "$$RELEASE_REGISTRY:$(RELEASE_TAG)-$$kind" || exit; \
	done
	@$(BUN) src/packaging/release/make-release.ts assemble $(RELEASE_VERSION)

image: build ## Build container images: the sidecar, and PostgreSQL with the supervisor (BASE_IMAGE, POSTGRES_IMAGE, SECOND_MAJOR, PACKAGES, MINIMAL, BUILDER)
	@test -n "$(BUILDER)" || { echo "make image: none of buildah, podman, docker is here; install one" >&2; exit 1; }
	@$(BUN) src/packaging/notices/make-notices.ts $(PACKAGE_VERSION) $(IMAGE_CONTEXT)
	@echo "image: $(IMAGE)-sidecar on $(BASE_IMAGE), by $(BUILDER)"
	@$(BUILDER) build $(BUILDER_ARGS) -f Containerfile --target sidecar --build-arg BASE_IMAGE=$(BASE_IMAGE) \
	  --build-arg MINIMAL="$(MINIMAL)" --build-arg VERSION=$(VERSION) -t $(IMAGE)-sidecar $(IMAGE_CONTEXT)
	@echo "image: $(IMAGE)-postgres on $(POSTGRES_IMAGE), by $(BUILDER)"
	@$(BUILDER) build $(BUILDER_ARGS) -f Containerfile --target postgres --build-arg POSTGRES_IMAGE=$(POSTGRES_IMAGE) \
	  --build-arg BASE_IMAGE=$(BASE_IMAGE) --build-arg SECOND_MAJOR="$(SECOND_MAJOR)" --build-arg PACKAGES="$(PACKAGES)" \
	  --build-arg MINIMAL="$(MINIMAL)" --build-arg VERSION=$(VERSION) -t $(IMAGE)-postgres $(IMAGE_CONTEXT)

clean: ## Remove build output (distclean also removes downloads)
	@rm -rf dist coverage

distclean: clean
	@rm -rf node_modules .tools
