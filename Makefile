# make test   everything that must hold: format, lints, unit and system tests, ABI, real consumers
# make demo   a system from nothing, a C program and fio on it (KEEP=1 leaves it running)
# make packages  Debian packages under target/packages; PROFILE=dist for those that are installed
# make quickstart  all commands in docs as they stand, on a clean Debian with the packages
# make containers  all commands in docs/containers.md: an image, and a system on a real Kubernetes of one node (five minutes; not part of
#             make test)
# make install PROFILE=dist  all that packages have, to PREFIX=/usr/local, with DESTDIR before it
# make vol    HDF5 and h5py on HDF5's own file and through ROMIO's DAOS driver; VOL_DAOS=/path/to/built/connector: on HDF5's
#             DAOS connector, its own test programs included (builds HDF5 once: some minutes; not part of make test)
# make io500  phases like those of IO500 by IOR=/path/to/its/sources: a table, and target/io500.svg; IO500="--ranks 4 --seconds 30"
# make adios2 ADIOS2's DAOS engine: its tests on 1 and 2 ranks (builds ADIOS2 once: some minutes; not part of make test)
# make parquet  Parquet files in a container through the crate object_store (builds Arrow once: some minutes; not part of make test)
# make crates  the Rust API packed for publishing, and its examples built from that elsewhere (some minutes; not part of make test)
# make sim    whole systems under faults in a simulator; SEEDS=1000, FIRST=1
# make sim-crossings  every fault of a list at every moment of another: EVERY=1 for all 780 (four minutes)
# make sim-planted  whether the simulator finds bugs that are planted on purpose
# make faults real engines killed, stopped, cut off while clients check what they read; ROUNDS=100, SEED=1, FAULTS="--help"
# make mixed  a system of two versions that are upgraded host by host: this one and a build that stands for the next; FAULTS
# make sim-growth  what a start, a join and a pool cost in messages, from 8 to 512 engines; ENGINES=8,16,32
# make bench  figures beside their limits, to target/bench/results.json; PARTS="objects kv": only those
# make counts instructions of operations on the hot path against a table; RENEW=1 writes it anew
# make bench-table  the last figures into the table of BENCHMARKS.md
# make bench-rooms  more figures of placement, store, data tier and metadata log, each alone
# make abi    the C ABI against its tables
# make tsan   eight threads on the libraries under ThreadSanitizer
# make memcheck  every C function with wrong arguments, and all C test programs, under valgrind: errors and leaks
# make stage  bin, lib, include and pkgconfig under target/stage (PROFILE=release: target/stage-release).
#             PROFILE=dist is what is installed and measured: the data path optimised by a profile, which takes longer

PROFILE ?= dev
PACKAGES = $(CURDIR)/target/packages
# Of docs, those with commands, in their order.
PAGES = quickstart programs monitoring
STAGE = $(CURDIR)/target/stage$(if $(filter dev,$(PROFILE)),,-$(PROFILE))
# The folder of cargo's output, and what is built: with `dist` nothing that only serves development.
BUILT = $(if $(filter dev,$(PROFILE)),debug,$(PROFILE))
WORKSPACE = --workspace $(if $(filter dist,$(PROFILE)),--exclude daos-sim --exclude daos-counts --exclude daos-compat-tests \
	--exclude daos-object-store)

.PHONY: help setup build stage test lint unit abi tsan mixed sim sim-crossings sim-planted sim-growth faults memcheck \
	consumers vol io500 adios2 parquet crates demo install packages quickstart containers bench bench-rooms bench-table \
	counts clean

help:
	@sed -n 's/^# //p' Makefile

setup:
	@scripts/setup.sh

build: setup
	scripts/libfabric.sh target/$(BUILT:dist=release)
	cargo build $(WORKSPACE) --profile $(PROFILE:dist=release)
	$(if $(filter dist,$(PROFILE)),packaging/dist/build.sh)

stage: build
	@packaging/stage.sh $(STAGE) $(BUILT)

lint: setup
	cargo fmt --all --check
	cargo clippy --workspace --all-targets -- -D warnings
	cargo check -q --manifest-path fuzz/Cargo.toml --target-dir target/fuzz

# Unit and system tests; the latter use the staged programs and libraries. Those of the fabric run with the system's libfabric, too.
unit: stage
	DAOS_STAGE=$(STAGE) cargo nextest run --workspace --cargo-profile $(PROFILE) --no-fail-fast
	DAOS_LIBFABRIC=libfabric.so.1 cargo nextest run --workspace --cargo-profile $(PROFILE) -E 'package(daos-fabric)'

abi: stage
	@cargo run -q --profile $(PROFILE) -p daos-compat-tests --bin abi-check -- --stage $(STAGE)

# Wants a nightly toolchain with rust-src; not part of `make test`.
tsan: stage
	compat-tests/tsan/run.sh $(STAGE)

sim: setup
	cargo run -q --release -p daos-sim -- --seeds $(or $(SEEDS),1000) --first $(or $(FIRST),1)

# Needs root, or user namespaces; all that it starts is in namespaces of its own and ends with it.
faults: stage
	@DAOS_STAGE=$(STAGE) LD_LIBRARY_PATH=$(STAGE)/lib target/$(BUILT)/faults \
		--rounds $(or $(ROUNDS),100) $(if $(SEED),--seed $(SEED)) $(FAULTS)

mixed: setup
	scripts/libfabric.sh target/$(BUILT)
	cargo build --workspace --profile $(PROFILE) --features daos-proto/next
	packaging/stage.sh $(STAGE)-next $(BUILT)
	@$(MAKE) --no-print-directory faults ROUNDS=$(or $(ROUNDS),10) FAULTS="--beside $(STAGE)-next $(FAULTS)"

sim-crossings: setup
	cargo run -q --release -p daos-sim --features planted -- crossings --every $(or $(EVERY),4)

sim-planted: setup
	cargo run -q --release -p daos-sim --features planted -- --planted --seeds $(or $(SEEDS),2000)

sim-growth: setup
	cargo run -q --release -p daos-sim -- growth --engines $(or $(ENGINES),8,16,32,64,128,256,512)

memcheck: stage
	DAOS_STAGE=$(STAGE) compat-tests/valgrind.sh memcheck tests

consumers: stage
	compat-tests/consumers/fio.sh $(STAGE)
	compat-tests/consumers/romio.sh $(STAGE)
	compat-tests/consumers/mpi.sh $(STAGE)
	compat-tests/consumers/pil4dfs.sh $(STAGE)
	compat-tests/consumers/dfuse.sh $(STAGE)
	compat-tests/consumers/pydaos.sh $(STAGE)
	compat-tests/consumers/go.sh $(STAGE)
	compat-tests/consumers/page.sh $(STAGE)
	compat-tests/consumers/grafana.sh

vol: stage
	compat-tests/consumers/mpi.sh $(STAGE) HDF5
	compat-tests/consumers/hdf5.sh $(STAGE) $(VOL_DAOS)

# Figures want what is installed.
io500:
	@$(MAKE) --no-print-directory PROFILE=dist IOR="$(or $(IOR),$(error IOR has to name the folder of IOR's sources))" io500-run

.PHONY: io500-run
io500-run: stage
	@compat-tests/consumers/io500.sh $(STAGE) "$(IOR)" $(IO500)

adios2: stage
	compat-tests/consumers/adios2.sh $(STAGE)

parquet: stage
	compat-tests/consumers/parquet.sh $(STAGE)

crates: stage
	compat-tests/consumers/crates.sh $(STAGE)

test: lint unit counts sim-planted sim-crossings abi consumers quickstart
	@echo "make test: all passed"

demo:
	@$(MAKE) --no-print-directory PROFILE=release demo-run

.PHONY: demo-run
demo-run: stage
	@demo/run.sh $(STAGE)

install: build
	packaging/install.sh $(BUILT)

# Those of `dist` have their debugging symbols in packages beside them.
packages: build
	scripts/install.sh debhelper python3-pip python3-setuptools python3-wheel
	mkdir -p $(PACKAGES)
	rm -f $(PACKAGES)/*.deb
	$(if $(filter dist,$(PROFILE)),,DEB_BUILD_OPTIONS=noautodbgsym) BUILT=$(BUILT) PACKAGES=$(PACKAGES) debian/rules binary

quickstart: packages
	packaging/quickstart.sh $(PACKAGES) $(PAGES:%=docs/%.md)

containers: packages
	compat-tests/containers.sh $(PACKAGES)

bench:
	@$(MAKE) --no-print-directory PROFILE=dist bench-run

.PHONY: bench-run
bench-run: stage
	@tools/bench/run.sh $(STAGE) $(PARTS)

bench-table:
	@LD_LIBRARY_PATH=target/stage-dist/lib target/stage-dist/bin/daos_bench table --into BENCHMARKS.md

# On tmpfs what is memory's; the data tier and the log on a disk.
bench-rooms: setup
	cargo bench -q -p daos-common --bench placement
	TMPDIR=/dev/shm cargo bench -q -p daos-vos --bench vos --bench growth
	mkdir -p target/bench
	TMPDIR=$(CURDIR)/target/bench cargo bench -q -p daos-blob --bench device
	TMPDIR=$(CURDIR)/target/bench cargo bench -q -p daos-journal --bench journal

counts: setup
	@cargo run -q --release -p daos-counts -- tools/counts/counts.tsv $(if $(RENEW),--renew)

clean:
	cargo clean
