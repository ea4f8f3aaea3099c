#!/usr/bin/env bash
# preflight.sh build|demo|lint|test: checks what can't be installed, before anything long begins, and names all that is wrong at once.
. "$(dirname "$0")/strict.sh"
cd "$(dirname "$0")/.."
goal=$1
problems=()

check_rust() {
    local needed found remedy
    needed=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    remedy="install Rust $needed or later with rustup (https://rustup.rs), and put ~/.cargo/bin first on the PATH"
    if ! found=$(cargo --version 2>/dev/null >&2 && rustc --version | cut -d' ' -f2); then
        [ -z "${SUDO_USER:-}" ] || remedy+="; if $SUDO_USER has it, run make without sudo"
        problems+=("cargo and rustc don't run: $remedy")
    elif ! printf '%s\n' "$needed" "$found" | sort --version-sort --check=quiet; then
        problems+=("$(command -v rustc) is Rust $found: $remedy")
    elif [ "$goal" = lint ] && ! { cargo fmt --version && cargo clippy --version; } >/dev/null 2>&1; then
        problems+=("rustfmt or clippy is missing: rustup component add rustfmt clippy")
    fi
}

check_space() { # check_space DIRECTORY GIB REMEDY
    local free
    if [ ! -d "$1" ] || [ ! -w "$1" ]; then
        problems+=("$1 is no directory that you can write to: $3")
    elif free=$(($(stat --file-system --format '%a * %S' "$1") >> 30)) && [ "$free" -lt "$2" ]; then
        problems+=("$1 has $free GiB free, and $2 are needed: $3")
    fi
}

# The demo and the tests compile programs into the temporary directory.
check_execution() {
    local probe
    probe=$(mktemp 2>/dev/null) || return 0
    chmod +x "$probe"
    [ -x "$probe" ] || problems+=("${probe%/*} is mounted with noexec: set TMPDIR to another directory")
    rm "$probe"
}

check_rust
# Neither make nor libfabric's configure can handle these.
[[ $PWD != *[[:space:]\"\'\$\#\&\;\(\)\\:,]* ]] ||
    problems+=("the path '$PWD' has a blank or one of \"'\$#&;()\\:, in it: move the sources to a path without")
target=${CARGO_TARGET_DIR:-$PWD/target}
mkdir -p "$target" 2>/dev/null || true
case $goal in
test) [ -d "$target/debug" ] || build_gib=6 ;;
*) [ -d "$target/libfabric" ] || build_gib=3 ;;
esac
check_space "$target" "${build_gib:-1}" "free some space, take it over if sudo has made it, or move the sources"
if [ "$goal" = demo ] || [ "$goal" = test ]; then
    check_space "${TMPDIR:-/tmp}" 0 "set TMPDIR to another directory"
    check_execution
    [ -e /proc/self/exe ] || problems+=("/proc isn't mounted: mount -t proc proc /proc")
fi
if [ "$goal" = test ]; then
    [ "$(realpath -m "$target")" = "$(realpath -m target)" ] ||
        problems+=("the tests look for the build in ./target: unset CARGO_TARGET_DIR, and make that a link if need be")
    check_space /dev/shm 3 "mount -o remount,size=8G /dev/shm, or give the container --shm-size=8g"
    check_space /var/tmp 20 "the tests' engines have their devices there; free some space"
fi

[ ${#problems[@]} -gt 0 ] || exit 0
echo "This host isn't ready for 'make $goal':" >&2
printf '  - %s\n' "${problems[@]}" >&2
exit 1
