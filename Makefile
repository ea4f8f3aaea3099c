# make demo       builds DAOS, starts a system from nothing, runs a C program and fio on it; KEEP=1 leaves it running
# make stage      programs, libraries, headers and pkgconfig files in target/stage
#                 PROFILE=release: the data path optimised, in target/stage-release. PROFILE=dist: what is installed and measured
# make packages   Debian packages in target/packages; PROFILE=dist for those that are installed
# make install    all that the packages have, to PREFIX=/usr/local, with DESTDIR before it; PROFILE=dist
# make wheel, make tarball, make rpms  the same for any Linux with glibc 2.28, in target/packages; PROFILE=dist. They need micromamba
#
# make check      format, lints, unit tests: some minutes
# make test       that, rustdoc, system tests, short simulator runs, the ABI, compatibility with releases, the main consumers
# make test-long  all other tests: hours
# make fixtures NAME=release  records stored systems, formats and interfaces that later versions have to keep
#
# make bench      figures beside their limits, to target/bench/results.json; PARTS="objects kv": only those
# make bench-table  the last figures into the table of docs/performance.md
# make bench-interception  fio under the interception libraries, beside its dfs engine
# make bench-s3   large GETs and PUTs through daos_s3, beside libdfs; SYSTEM="--size 8G --data-size 0" in memory
# make bench-rooms  more figures of placement, store, data tier and metadata log, each alone
# make io500 IOR=folder   phases like those of IO500: a table, and target/io500.svg; IO500="--ranks 4 --seconds 30"
#
# docs/contributing.md has the parts of each tier, which are targets too, and their settings.

PROFILE ?= dev
PACKAGES = $(CURDIR)/target/packages
# Of docs, those with commands, in their order.
PAGES = quickstart programs s3 monitoring
STAGE = $(CURDIR)/target/stage$(if $(filter dev,$(PROFILE)),,-$(PROFILE))
# The directory of cargo's output, and the profile that cargo builds first: `dist` is made from `optimised`.
BUILT = $(if $(filter dev,$(PROFILE)),debug,$(PROFILE))
CARGO_PROFILE = $(PROFILE:dist=optimised)
# Crates that only serve tests. Where tests follow, all is built at once: with another selection, dependencies have other features,
# and half of the workspace is compiled twice.
TEST_CRATES = daos-compat-tests daos-counts daos-formats daos-fuzz daos-object-store daos-seeds daos-sim
# More crates that a build without tests does without.
LEFT_OUT =
WITH_TESTS = --workspace --lib --bins --tests
WITHOUT_TESTS = --workspace $(addprefix --exclude ,$(TEST_CRATES) $(LEFT_OUT))
WORKSPACE = $(if $(filter dev,$(PROFILE)),$(WITH_TESTS),$(WITHOUT_TESTS))
# Runs a command that builds for glibc 2.28, in target/portable.
PORTABLE = packaging/portable/toolchain.sh
NEXTEST = DAOS_STAGE=$(STAGE) cargo nextest run --workspace --cargo-profile $(CARGO_PROFILE)
SIM = cargo run -q --profile optimised -p daos-sim --features planted --

# Properties get the same cases in each run, as other tests do from daos-seeds. `make soak` draws new ones.
export PROPTEST_RNG_SEED ?= 1

# What `make test-long` runs.
LONG = consumers-long costs counts drills upgrade ageing sim sim-disks sim-services sim-background sim-leases sim-planted sim-crossings sim-growth faults mixed memcheck tsan fuzz soak quickstart containers \
	crates parquet vol adios2 fsx glibc installs aarch64 trees guest refusals released-long

.PHONY: help setup build stage harness check test test-long lint rustdoc unit system disk-drill abi released fixtures consumers io500 demo install \
	packages portable wheel tarball rpms bench bench-rooms bench-table bench-interception bench-s3 clean $(LONG)

# Each step keeps all cores busy by itself.
.NOTPARALLEL:

help:
	@sed -n '/^$$/q; s/^# \?//p' Makefile

setup:
	@scripts/setup.sh

build:
	@scripts/setup.sh build
	@scripts/libfabric.sh $(or $(CARGO_TARGET_DIR),target)/$(BUILT:dist=optimised)
	cargo build $(WORKSPACE) --profile $(CARGO_PROFILE)
	$(if $(filter dist,$(PROFILE)),packaging/dist/build.sh)

stage: build
	@packaging/stage.sh $(STAGE) $(BUILT)

# The stage, and the programs that test it.
harness: WORKSPACE = $(WITH_TESTS)
harness: setup stage

check: lint unit
	@echo "make check: all passed"

test: check rustdoc system disk-drill abi released consumers
	@echo "make test: all passed"

test-long:
	@$(MAKE) --no-print-directory --keep-going $(LONG)
	@echo "make test-long: all passed"

lint: harness
	cargo fmt --all --check
	cargo clippy --workspace --all-targets --features daos-fuzz/targets -- -D warnings
	scripts/lint.sh $(STAGE)
	scripts/layers.py
	scripts/repository.sh
	scripts/promtool.sh check rules packaging/prometheus/alerts.yml
	scripts/promtool.sh test rules packaging/prometheus/alerts_test.yml

# With examples, dependencies have the features with which `lint` has checked them. libdaos-common has the library name of daos-common.
rustdoc: setup
	RUSTDOCFLAGS="-Dwarnings -Arustdoc::private_intra_doc_links" cargo doc --workspace --exclude libdaos-common --no-deps --lib --examples

# .config/nextest.toml says which tests belong to which tier.
unit: harness
	$(NEXTEST) --profile unit

# Tests of the fabric run with the system's libfabric, too.
system: harness
	@rm -f target/not-run.txt
	$(NEXTEST) --profile system
	DAOS_LIBFABRIC=libfabric.so.1 $(NEXTEST) -E 'package(daos-fabric)'
	@[ ! -e target/not-run.txt ] || cat target/not-run.txt

refusals: harness
	$(NEXTEST) --run-ignored only -E 'test(refusals::)'

disk-drill: setup stage
	compat-tests/drills/run.sh $(STAGE) dead_disk

drills: setup stage
	compat-tests/drills/run.sh $(STAGE) $(DRILLS)

upgrade: setup stage
	compat-tests/drills/upgrade.sh $(STAGE)

ageing: setup
	@$(MAKE) --no-print-directory stage PROFILE=release
	compat-tests/ageing/run.sh $(CURDIR)/target/stage-release $(PARTS)

abi: harness
	@target/$(BUILT:dist=optimised)/abi-check --stage $(STAGE)

released: setup stage
	compat-tests/released/run.sh $(STAGE)

released-long: setup stage
	LONG=1 compat-tests/released/run.sh $(STAGE)

fixtures: harness
	compat-tests/released/run.sh $(STAGE) $(or $(NAME),$(error NAME has to name the release or format version: NAME=vos-9))
	DAOS_RECORD_FORMATS=$(NAME) $(NEXTEST) stored_format

fuzz: setup
	fuzz/run.sh $(or $(FUZZ_SECONDS),120)

soak: setup
	@$(MAKE) --no-print-directory harness PROFILE=optimised
	scripts/soak.sh $(CURDIR)/target/stage-optimised

tsan: stage
	compat-tests/tsan/run.sh $(STAGE)

# Runs the simulator's seeds with some options. A process keeps some memory of each run: a hundred seeds at a time.
SIM_SEEDS = first=$(or $(FIRST),1); left=$(or $(SEEDS),1000); while [ $$left -gt 0 ]; do \
		count=$$((left < 100 ? left : 100)); \
		$(SIM) --seeds $$count --first $$first $(1) || exit; \
		first=$$((first + count)); left=$$((left - count)); \
	done

sim: setup
	$(call SIM_SEEDS)
	$(call SIM_SEEDS,--lasting)

# Small stores for the pool service: an old image of a host copies them whole.
sim-disks: export DAOS_MD_CAP = 16
sim-disks: setup
	$(call SIM_SEEDS,--disks)

sim-services: export DAOS_MD_CAP = 16
sim-services: setup
	$(call SIM_SEEDS,--services)

sim-background: export DAOS_MD_CAP = 16
sim-background: setup
	$(call SIM_SEEDS,--background)

sim-leases: export DAOS_MD_CAP = 16
sim-leases: setup
	$(call SIM_SEEDS,--leases)

# Needs root, or user namespaces; all that it starts is in namespaces of its own and ends with it.
faults: harness
	@DAOS_STAGE=$(STAGE) LD_LIBRARY_PATH=$(STAGE)/lib target/$(BUILT:dist=optimised)/faults \
		--rounds $(or $(ROUNDS),100) $(if $(SEED),--seed $(SEED)) $(FAULTS)

mixed: setup
	scripts/libfabric.sh target/$(BUILT)
	cargo build $(WORKSPACE) --profile $(PROFILE) --features daos-proto/next,daos-wire/next
	packaging/stage.sh $(STAGE)-next $(BUILT)
	@$(MAKE) --no-print-directory faults ROUNDS=$(or $(ROUNDS),10) FAULTS="--beside $(STAGE)-next $(FAULTS)"

sim-crossings: setup
	$(SIM) crossings --every $(or $(EVERY),1)

sim-planted: export DAOS_MD_CAP = 16
sim-planted: setup
	$(SIM) --planted --seeds $(or $(SEEDS),2000)

sim-growth: ENGINES ?= 8,16,32,64,128,256,512
sim-growth: setup
	$(SIM) growth --engines $(ENGINES)

memcheck: harness
	DAOS_STAGE=$(STAGE) compat-tests/valgrind.sh memcheck tests

consumers: stage
	compat-tests/consumers/fio.sh $(STAGE)
	compat-tests/consumers/pil4dfs.sh $(STAGE)
	compat-tests/consumers/dfuse.sh $(STAGE)
	compat-tests/consumers/pydaos.sh $(STAGE)
	compat-tests/consumers/go.sh $(STAGE)
	compat-tests/consumers/s3.sh $(STAGE)

consumers-long: stage
	compat-tests/consumers/romio.sh $(STAGE)
	compat-tests/consumers/mpi.sh $(STAGE)
	FILES=10000 compat-tests/consumers/pil4dfs.sh $(STAGE)
	LONG=1 compat-tests/consumers/dfuse.sh $(STAGE)
	LONG=1 compat-tests/consumers/pydaos.sh $(STAGE)
	compat-tests/consumers/page.sh $(STAGE)
	compat-tests/consumers/grafana.sh

fsx:
	@$(MAKE) --no-print-directory stage PROFILE=release
	compat-tests/consumers/fsx.sh $(CURDIR)/target/stage-release

guest: harness
	@$(MAKE) --no-print-directory stage PROFILE=release
	API_MODELS=target/debug/api-models compat-tests/guest/run.sh $(CURDIR)/target/stage-release $(PARTS)

glibc: harness portable
	compat-tests/consumers/glibc.sh $(STAGE) $(BUILT)

trees: harness
	TREES_SEEDS=$(or $(SEEDS),50) TREES_FIRST=$(or $(FIRST),1) $(NEXTEST) --profile soak -E 'test(/^trees::/) & binary(system)'

vol: stage
	$(if $(VOL_DAOS), compat-tests/consumers/h5py.sh $(STAGE) $(VOL_DAOS))
	compat-tests/consumers/mpi.sh $(STAGE) HDF5
	compat-tests/consumers/hdf5.sh $(STAGE) $(VOL_DAOS)

# Figures want what is installed.
io500:
	@$(MAKE) --no-print-directory PROFILE=dist IOR="$(or $(IOR),$(error IOR has to name the folder with ior and mdtest))" io500-run

.PHONY: io500-run
io500-run: stage
	@compat-tests/consumers/io500.sh $(STAGE) "$(IOR)" $(IO500)

adios2: stage
	compat-tests/consumers/adios2.sh $(STAGE)

parquet: stage
	compat-tests/consumers/parquet.sh $(STAGE)

crates: stage
	compat-tests/consumers/crates.sh $(STAGE)

demo:
	@demo/make.sh

install: build
	packaging/install.sh $(BUILT)

# Those of `dist` have their debugging symbols in packages beside them.
packages: build
	scripts/install.sh debhelper python3-pip python3-setuptools python3-wheel
	mkdir -p $(PACKAGES)
	rm -f $(PACKAGES)/*.deb
	$(if $(filter dist,$(PROFILE)),,DEB_BUILD_OPTIONS=noautodbgsym) BUILT=$(BUILT) PACKAGES=$(PACKAGES) debian/rules binary

portable:
	@$(PORTABLE) $(MAKE) --no-print-directory build WORKSPACE="$(WITHOUT_TESTS)"

wheel tarball rpms: portable
	$(PORTABLE) packaging/portable/$@.sh $(BUILT) $(PACKAGES)

installs: wheel tarball rpms
	compat-tests/installs/run.sh $(PACKAGES) $(PARTS)

aarch64:
	@scripts/setup.sh build
	scripts/aarch64.sh $(WITHOUT_TESTS)

quickstart: packages
	packaging/quickstart.sh $(PACKAGES) $(PAGES:%=docs/%.md)

containers: packages
	compat-tests/containers.sh $(PACKAGES)

bench:
	@$(MAKE) --no-print-directory PROFILE=dist bench-run

.PHONY: bench-run
bench-run: stage
	@tools/bench/run.sh $(STAGE) $(PARTS)

bench-interception:
	@$(MAKE) --no-print-directory stage PROFILE=release
	@tools/bench/interception.sh $(CURDIR)/target/stage-release

bench-s3:
	@$(MAKE) --no-print-directory stage PROFILE=optimised
	@SPEED=1 compat-tests/consumers/s3.sh $(CURDIR)/target/stage-optimised $(or $(SYSTEM),--data-size 8G)

bench-table:
	@LD_LIBRARY_PATH=target/stage-dist/lib target/stage-dist/bin/daos_bench table --into docs/performance.md

# On tmpfs what is memory's; the data tier and the log on a disk.
bench-rooms: setup
	cargo bench -q -p daos-common --bench placement
	TMPDIR=/dev/shm cargo bench -q -p daos-vos --bench vos --bench growth
	mkdir -p target/bench
	TMPDIR=$(CURDIR)/target/bench cargo bench -q -p daos-blob --bench device
	TMPDIR=$(CURDIR)/target/bench cargo bench -q -p daos-wal --bench wal

costs: setup
	@$(MAKE) --no-print-directory stage PROFILE=release
	compat-tests/costs/run.sh $(CURDIR)/target/stage-release $(PARTS)

counts: setup
	@cargo run -q --profile optimised -p daos-counts -- tools/counts/counts.tsv $(if $(RENEW),--renew)

clean:
	cargo clean
