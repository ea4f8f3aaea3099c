# make demo       builds DAOS, starts a system from nothing, runs a C program and fio on it; KEEP=1 leaves it running
# make stage      programs, libraries, headers and pkgconfig files in target/stage
#                 PROFILE=release: the optimised build that is shipped, in target/stage-release
#                 SPDK=1: with an engine that drives NVMe through SPDK; for packages, one more package with that
# make packages   Debian packages of that build, in target/packages
# make install    all that the packages have, to PREFIX=/usr/local, with DESTDIR before it
# make wheel, make tarball, make rpms  the same for any Linux with glibc 2.28, in target/packages. They need micromamba
#
# make test       unit and system tests, short simulator runs, the ABI, compatibility with releases, the main consumers
# make lint       format, linters, rustdoc and the book
# make check      the linters and the unit tests: some minutes
# make test-long  all other tests, in up to six hours; it goes on where it stopped. ONLY="sim drills": those; SOAK=10: longer
# make fixtures NAME=release  records stored systems, formats and interfaces that later versions have to keep
#
# make bench      figures beside their limits, to target/bench/results.json; PARTS="objects kv": only those
# make bench-table  the last figures into the tables and the plot of docs/performance.md
# make bench-interception  fio under the interception libraries, beside its dfs engine
# make bench-s3   large GETs and PUTs through daos_s3, beside libdfs; SYSTEM="--size 8G --data-size 0" in memory
# make bench-rooms  more figures of placement, store, data tier and metadata log, each alone
# make io500 IOR=folder   phases like those of IO500: a table, and target/io500.svg; IO500="--ranks 4 --seconds 30"
#
# docs/contributing.md has the parts of each tier, which are targets too, and their settings.

# What is installed or measured is optimised, unless PROFILE says otherwise.
PROFILE ?= $(if $(filter packages install wheel tarball rpms installs quickstart containers bench io500,$(MAKECMDGOALS)),release,dev)
$(if $(filter dev demo release dist optimised,$(PROFILE)),,$(error PROFILE=$(PROFILE) is unknown: take dev, demo, release or dist))
PACKAGES = $(CURDIR)/target/packages
# Of docs, those with commands, in their order.
PAGES = quickstart programs s3 monitoring
STAGE = $(CURDIR)/target/stage$(if $(filter dev,$(PROFILE)),,-$(PROFILE))
SHIPPED = $(CURDIR)/target/stage-release
# The directory of cargo's output, and the profile that cargo builds first: `dist` is made from `release`. `optimised` is another name of that.
BUILT = $(patsubst dev,debug,$(PROFILE:optimised=release))
CARGO_PROFILE = $(patsubst dist,release,$(PROFILE:optimised=release))
OUTPUT = $(or $(CARGO_TARGET_DIR),target)/$(BUILT:dist=release)
$(if $(filter-out 0 1,$(SPDK)),$(error SPDK=$(SPDK) is unknown: take 1 or 0; PKG_CONFIG_PATH names an installed SPDK))
WITH_SPDK = $(filter 1,$(SPDK))
$(if $(and $(WITH_SPDK),$(filter wheel tarball rpms,$(MAKECMDGOALS))),$(error SPDK=1 is for stage, install and packages only))
SPDK_ENGINE = $(if $(WITH_SPDK),SPDK_ENGINE=$(OUTPUT)/daos_engine_spdk)
# In a variable of its own: a change of PKG_CONFIG_PATH would have other crates built again.
FIND_SPDK = SPDK_PKG_CONFIG_PATH=$$(scripts/spdk.sh) && export SPDK_PKG_CONFIG_PATH
# Crates that only serve tests. Where tests follow, all is built at once: with another selection, dependencies have other features,
# and half of the workspace is compiled twice.
TEST_CRATES = daos-compat-tests daos-counts daos-formats daos-fuzz daos-launcher daos-model daos-object-store daos-seeds daos-sim
# More crates that a build without tests does without.
LEFT_OUT =
# The tests have the fail points compiled in, which do nothing outside the simulator. Clippy checks the code without them.
FAIL_POINTS = --features daos-sim/planted
WITH_TESTS = --workspace --lib --bins --tests $(FAIL_POINTS)
WITHOUT_TESTS = --workspace $(addprefix --exclude ,$(TEST_CRATES) $(LEFT_OUT))
WORKSPACE = $(if $(filter dev,$(PROFILE)),$(WITH_TESTS),$(WITHOUT_TESTS))
# Runs a command that builds for glibc 2.28, in target/portable.
PORTABLE = packaging/portable/toolchain.sh
NEXTEST = DAOS_STAGE=$(STAGE) cargo nextest run $(WITH_TESTS) --cargo-profile $(CARGO_PROFILE)
SIM = $(or $(CARGO_TARGET_DIR),target)/release/daos_sim

# Properties get the same cases in each run, as other tests do from daos-seeds. `make soak` draws new ones.
export PROPTEST_RNG_SEED ?= 1

# An ordinary user's PATH lacks these on Debian, and the tests use ip and mkfs.
export PATH := $(PATH):/usr/sbin:/sbin

# The consumers that `make test` runs.
CONSUMERS = pydaos s3 go control fio pil4dfs dfuse

# The steps of `make test-long`.
LONG = $(shell awk '/^[a-z]/ { print $$1 }' scripts/long.tsv)

.PHONY: help setup libfabric spdk-engine build stage harness check test test-long lint rustdoc unit system disk-drill histories-short abi released fixtures consumers io500 demo install \
	packages portable wheel tarball rpms bench bench-rooms bench-table bench-interception bench-s3 clean \
	clippy linters environments scripts make-install destination $(CONSUMERS) $(LONG)

# Each step keeps all cores busy by itself.
.NOTPARALLEL:

help:
	@sed -n '/^$$/q; s/^# \?//p' Makefile

setup:
	@scripts/setup.sh test

libfabric:
	@scripts/setup.sh build
	@scripts/libfabric.sh $(OUTPUT)

# Only the engine gets SPDK. It is built with the whole workspace's features, so that the other crates are compiled once.
spdk-engine: libfabric
	$(FIND_SPDK) && cargo build $(patsubst --tests,--test whole,$(filter-out --lib --bins,$(WORKSPACE))) --bin daos_engine --features daos-engine/spdk --profile $(CARGO_PROFILE)
	ln -f $(OUTPUT)/daos_engine $(OUTPUT)/daos_engine_spdk

build: libfabric $(if $(WITH_SPDK),spdk-engine)
	cargo build $(WORKSPACE) --profile $(CARGO_PROFILE)
	$(if $(filter dist,$(PROFILE)),packaging/dist/build.sh)

stage: build
	@packaging/stage.sh $(STAGE) $(BUILT)
	$(if $(WITH_SPDK),@rm $(STAGE)/bin/daos_engine && cp $(OUTPUT)/daos_engine_spdk $(STAGE)/bin/daos_engine)

# The stage, and the programs that test it.
harness: WORKSPACE = $(WITH_TESTS)
harness: setup stage

# The builds that the long tests share.
shipped: setup
	@$(MAKE) --no-print-directory stage PROFILE=release

shipped-portable:
	@$(MAKE) --no-print-directory portable PROFILE=release

simulator: setup
	cargo build --release -p daos-sim --features planted

old-release: setup
	@scripts/old-release.sh 0.3

check: lint unit

# The system tests keep two cores busy by themselves. The other steps don't, and run in three lanes.
test: setup
	@scripts/steps.py test setup "environments | libfabric" harness stage system \
		"$(filter-out control,$(CONSUMERS)) | histories-short control disk-drill scripts make-install | unit abi released"

test-long: setup
	@scripts/long.py $(ONLY)

lint:
	@scripts/setup.sh lint
	@scripts/steps.py lint stage "clippy rustdoc | linters"

clippy:
	cargo clippy --workspace --all-targets --features daos-fuzz/targets -- -D warnings

linters: stage
	cargo fmt --all --check
	scripts/lint.sh $(STAGE)
	scripts/layers.py
	git apply --check sim/planted/*.patch
	scripts/repository.sh
	scripts/promtool.sh check rules packaging/prometheus/alerts.yml
	scripts/promtool.sh test rules packaging/prometheus/alerts_test.yml

# With examples, dependencies have the features with which `clippy` has checked them. libdaos-common has the library name of daos-common.
rustdoc:
	RUSTDOCFLAGS="-Dwarnings -Arustdoc::private_intra_doc_links" cargo doc --workspace --exclude libdaos-common --no-deps --lib --examples

# .config/nextest.toml says which tests belong to which tier.
unit: harness
	$(NEXTEST) --profile unit

# Tests of the fabric run with the system's libfabric, too.
system: harness
	$(NEXTEST) --profile system
	DAOS_LIBFABRIC=libfabric.so.1 $(NEXTEST) -E 'package(daos-fabric)'

refusals: harness
	$(NEXTEST) --run-ignored only -E 'test(refusals::)'

disk-drill: setup stage
	compat-tests/drills/run.sh $(STAGE) dead_disk disk_added hosts_retire leader_without_engine

drills: setup stage
	compat-tests/drills/run.sh $(STAGE) $(DRILLS)

lives: setup stage
	DRILLS_FILE=lives.py compat-tests/drills/run.sh $(STAGE)

upgrade: setup stage
	compat-tests/drills/upgrade.sh $(STAGE)

ageing: shipped
	compat-tests/ageing/run.sh $(SHIPPED) $(PARTS)

# All pasts side by side: each ends with half a minute of waiting for space.
histories-short: harness
	compat-tests/histories/run.sh $(STAGE) target/$(BUILT:dist=release)/api-models --seeds 2 --jobs 7

histories: harness shipped
	compat-tests/histories/run.sh $(SHIPPED) target/$(BUILT:dist=release)/api-models \
		--seeds $(or $(SEEDS),200) --first $(or $(FIRST),1) $(if $(PASTS),--pasts $(PASTS))

abi: harness
	@target/$(BUILT:dist=release)/abi-check --stage $(STAGE)

released: setup stage
	compat-tests/released/run.sh $(STAGE)

released-long: setup stage
	LONG=1 compat-tests/released/run.sh $(STAGE)

fixtures: harness
	compat-tests/released/run.sh $(STAGE) $(or $(NAME),$(error NAME has to name the release or format version: NAME=vos-9))
	DAOS_RECORD_FORMATS=$(NAME) $(NEXTEST) stored_format

fuzz: setup
	fuzz/run.sh $(or $(FUZZ_SECONDS),120)

soak: harness
	scripts/soak.sh env $(NEXTEST) --profile soak

tsan: stage
	compat-tests/tsan/run.sh $(STAGE)

model:
	cargo test --release -p daos-model -- --ignored --nocapture --test-threads 1

# Runs the simulator's seeds with some options. A process keeps some memory of each run: a hundred seeds at a time.
SIM_SEEDS = first=$(or $(FIRST),1); left=$(or $(SEEDS),1000); while [ $$left -gt 0 ]; do \
		count=$$((left < 100 ? left : 100)); \
		$(SIM) --seeds $$count --first $$first $(1) || exit; \
		first=$$((first + count)); left=$$((left - count)); \
	done

sim: simulator
	$(call SIM_SEEDS)
	$(call SIM_SEEDS,--lasting)

# Small stores for the pool service: an old image of a host copies them whole.
sim-disks: export DAOS_MD_CAP = 16
sim-disks: simulator
	$(call SIM_SEEDS,--disks)

sim-services: export DAOS_MD_CAP = 16
sim-services: simulator
	$(call SIM_SEEDS,--services)

sim-background: export DAOS_MD_CAP = 16
sim-background: simulator
	$(call SIM_SEEDS,--background)

sim-leases: export DAOS_MD_CAP = 16
sim-leases: simulator
	$(call SIM_SEEDS,--leases)

sim-lives: export DAOS_MD_CAP = 16
sim-lives: export DAOS_REBUILD_DELAY = 5
sim-lives: export DAOS_THIN_MEMORY = 1
sim-lives: SEEDS ?= 500
sim-lives: simulator
	$(call SIM_SEEDS,--lives)

# Needs root, or user namespaces; all that it starts is in namespaces of its own and ends with it.
faults: harness
	@DAOS_STAGE=$(STAGE) LD_LIBRARY_PATH=$(STAGE)/lib target/$(BUILT:dist=release)/faults \
		--rounds $(or $(ROUNDS),100) $(if $(SEED),--seed $(SEED)) $(FAULTS)

mixed: setup
	scripts/libfabric.sh target/$(BUILT)
	cargo build $(WORKSPACE) --profile $(PROFILE) --features daos-proto/next,daos-wire/next
	packaging/stage.sh $(STAGE)-next $(BUILT)
	@$(MAKE) --no-print-directory faults ROUNDS=$(or $(ROUNDS),10) FAULTS="--beside $(STAGE)-next $(FAULTS)"

sim-crossings: simulator
	$(SIM) crossings --every $(or $(EVERY),1)

sim-planted: export DAOS_MD_CAP = 16
sim-planted: setup
	sim/planted/run.sh --planted --seeds $(or $(SEEDS),2000)

sim-growth: ENGINES ?= 8,16,32,64,128,256,512
sim-growth: simulator
	$(SIM) growth --engines $(ENGINES)

memcheck: harness
	DAOS_STAGE=$(STAGE) compat-tests/valgrind.sh memcheck tests

consumers: $(CONSUMERS)

pydaos: stage
	compat-tests/consumers/pydaos.sh $(STAGE)

s3: stage
	compat-tests/consumers/s3.sh $(STAGE)

go: stage
	compat-tests/consumers/go.sh $(STAGE)

control: stage
	compat-tests/consumers/control.sh $(STAGE)

fio: stage
	compat-tests/consumers/fio.sh $(STAGE)

pil4dfs: stage
	compat-tests/consumers/pil4dfs.sh $(STAGE)

dfuse: stage
	compat-tests/consumers/dfuse.sh $(STAGE)

# What the consumers download, so that it doesn't fail after the build.
environments: setup
	@compat-tests/consumers/environment.sh pydaos s3 pjdfstest
	@compat-tests/consumers/control.sh --prepare

scripts:
	python3 -B -m unittest discover compat-tests/setup

make-install: stage
	compat-tests/installs/make-install.sh $(STAGE)

from-git: stage
	compat-tests/installs/from-git.sh $(STAGE)

copy-on-write: stage
	compat-tests/installs/copy-on-write.sh $(STAGE)
	DAOS_THIN_MEMORY=0 DAOS_MD_CAP=16 compat-tests/installs/copy-on-write.sh $(STAGE)

package-life: shipped
	OLD_STAGE=$${OLD_STAGE:-$$(scripts/old-release.sh 0.3)} compat-tests/installs/life.sh $(SHIPPED) $(PARTS)

consumers-long: shipped
	compat-tests/consumers/romio.sh $(SHIPPED)
	compat-tests/consumers/mpi.sh $(SHIPPED)
	compat-tests/consumers/mpi.sh $(SHIPPED) "Intel MPI"
	compat-tests/consumers/mpi_io.sh $(SHIPPED)
	LONG=1 compat-tests/consumers/control.sh $(SHIPPED)
	FILES=10000 compat-tests/consumers/pil4dfs.sh $(SHIPPED)
	LONG=1 compat-tests/consumers/dfuse.sh $(SHIPPED)
	LONG=1 compat-tests/consumers/pydaos.sh $(SHIPPED)
	compat-tests/consumers/ai.sh $(SHIPPED)
	compat-tests/consumers/page.sh $(SHIPPED)
	compat-tests/consumers/nfs.sh $(SHIPPED)
	compat-tests/consumers/grafana.sh

fsx: shipped
	compat-tests/consumers/fsx.sh $(SHIPPED)

mounts: harness
	MOUNT_SECONDS=$(or $(MOUNT_SECONDS),600) $(NEXTEST) --profile soak -E 'test(/^mount_contention::/) & binary(system)'

guest: harness shipped
	API_MODELS=target/debug/api-models compat-tests/guest/run.sh $(SHIPPED) $(PARTS)

# The device suite and whole systems on SPDK's aio driver, and then on controllers in a guest.
spdk: setup
	@$(MAKE) --no-print-directory stage PROFILE=release SPDK=1
	$(if $(filter package,$(or $(PARTS),package)),@$(MAKE) --no-print-directory packages SPDK=1)
	$(FIND_SPDK) && PACKAGES=$(PACKAGES) compat-tests/spdk/run.sh $(SHIPPED) $(PARTS)

glibc: harness shipped-portable
	compat-tests/consumers/glibc.sh $(STAGE) release

trees: harness
	TREES_SEEDS=$(or $(SEEDS),50) TREES_FIRST=$(or $(FIRST),1) $(NEXTEST) --profile soak -E 'test(/^trees::/) & binary(system)'

connector: stage
ifeq ($(VOL_DAOS),)
	@scripts/cannot-run.sh daos_hdf5 "VOL_DAOS has to name HDF5's DAOS connector"
else
	compat-tests/consumers/h5py.sh $(STAGE) $(VOL_DAOS)
endif

vol: stage $(if $(VOL_DAOS),connector)
	compat-tests/consumers/mpi.sh $(STAGE) HDF5
	compat-tests/consumers/hdf5.sh $(STAGE) $(VOL_DAOS)

$(if $(filter io500,$(MAKECMDGOALS)),$(if $(IOR),,$(error IOR has to name the directory with ior and mdtest)))
io500: stage
	@compat-tests/consumers/io500.sh $(STAGE) "$(IOR)" $(IO500)

adios2: stage
	compat-tests/consumers/adios2.sh $(STAGE)

parquet: stage
	compat-tests/consumers/parquet.sh $(STAGE)

crates: stage
	compat-tests/consumers/crates.sh $(STAGE)

demo:
	@demo/make.sh

destination:
	@packaging/destination.sh

install: destination build
	$(SPDK_ENGINE) packaging/install.sh $(BUILT)

# Those of optimised builds have their debugging symbols in packages beside them.
packages:
	@scripts/install.sh debhelper
	@$(MAKE) --no-print-directory build PROFILE=$(PROFILE)
	mkdir -p $(PACKAGES)
	rm -f $(PACKAGES)/*.deb
	$(if $(filter dev demo,$(PROFILE)),DEB_BUILD_OPTIONS=noautodbgsym) $(if $(WITH_SPDK),DEB_BUILD_PROFILES=pkg.daos.spdk) \
		$(SPDK_ENGINE) BUILT=$(BUILT) PACKAGES=$(PACKAGES) debian/rules binary

portable:
	@$(PORTABLE) $(MAKE) --no-print-directory build PROFILE=$(PROFILE) WORKSPACE="$(WITHOUT_TESTS)"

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

bench: stage
	@tools/bench/run.sh $(STAGE) $(PARTS)

bench-interception: shipped
	@tools/bench/interception.sh $(SHIPPED)

bench-s3: shipped
	@SPEED=1 compat-tests/consumers/s3.sh $(SHIPPED) $(or $(SYSTEM),--data-size 8G)

bench-table:
	@[ ! -e target/bench/results.json ] || LD_LIBRARY_PATH=target/stage-release/lib target/stage-release/bin/daos_bench table --into docs/performance.md
	@python3 -B tools/bench/peers/tables.py
	@scripts/plot.py

# On tmpfs what is memory's; the data tier and the log on a disk.
bench-rooms: setup
	cargo bench -q -p daos-common --bench placement
	TMPDIR=/dev/shm cargo bench -q -p daos-vos --bench vos --bench growth
	mkdir -p target/bench
	TMPDIR=$(CURDIR)/target/bench cargo bench -q -p daos-blob --bench device
	TMPDIR=$(CURDIR)/target/bench cargo bench -q -p daos-wal --bench wal

costs: shipped
	compat-tests/costs/run.sh $(SHIPPED) $(PARTS)

counts: setup
	@cargo run -q --release -p daos-counts -- tools/counts/counts.tsv $(if $(RENEW),--renew)

clean:
	cargo clean
