#!/usr/bin/env bash
# from-git.sh STAGE [rust|go|python...]: programs outside the checkout get the bindings from a git URL, which has this tree's last commit,
# and store a file.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
[ $# -gt 0 ] || set -- rust go python
top=$(realpath "$(dirname "$0")/../..")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
url=file://$work/daos.git
git init --quiet --bare --initial-branch=main "$work/daos.git"
git -C "$work/daos.git" fetch --quiet --update-shallow "$top" HEAD:main
unset LD_LIBRARY_PATH LIBRARY_PATH PKG_CONFIG_PATH PYTHONPATH

in_system() { "$stage/bin/daos_server" dev --targets 1 --size 256M --data-size 0 -- "$@"; }

stores() { # stores FILE TEXT COMMAND...: after the command, the daos tool finds the file with that text
    # shellcheck disable=SC2016 # for the inner shell
    in_system sh -ec '"$@"; daos filesystem copy --src "daos://dev/dev/$0" --dst "$0.copy" >/dev/null' "$1" "${@:3}"
    [ "$(cat "$1.copy")" = "$2" ] || fail "${*:3} has not stored $1"
}

part_rust() {
    export CARGO_TARGET_DIR=$work/target CARGO_PROFILE_DEV_DEBUG=false
    cargo init --quiet --vcs none --name program
    cargo add --quiet --git "$url" daos-object-store
    cargo add --quiet --no-default-features object_store@0.14 tokio --features tokio/macros,tokio/rt-multi-thread
    cp "$top/compat-tests/installs/from-git/main.rs" src
    cargo build --quiet
    # By cargo, which adds the search paths of build scripts to LD_LIBRARY_PATH.
    stores greeting greeting cargo run --quiet greeting

    # daos-api alone, by a path that is no regular expression of itself.
    git clone --quiet "$url" "$work/c++ (copy)"
    cargo remove --quiet daos-object-store object_store tokio
    cargo add --quiet --path "$work/c++ (copy)/bindings"
    cp "$top/bindings/examples/measurements.rs" src/main.rs
    cargo build --quiet
    in_system cargo run --quiet
    # With GNU ld, too, which is the linker on other targets than x86-64.
    cargo rustc --quiet -- -C link-arg=-fuse-ld=bfd
    in_system "$CARGO_TARGET_DIR/debug/program"
}

# The commands and the program of the README. Go takes no file URL, so git maps a reserved name to it.
part_go() {
    "$top/scripts/install.sh" golang-go
    block() { sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/{/^\`/!p}" "$top/bindings/go/README.md"; }
    export GIT_CONFIG_COUNT=2 GIT_CONFIG_KEY_0=url.file://$work/.insteadOf GIT_CONFIG_VALUE_0=https://git.test/
    export GIT_CONFIG_KEY_1=protocol.ssh.allow GIT_CONFIG_VALUE_1=never
    export GOPRIVATE=git.test GOPROXY=off GOMODCACHE=$work/modules GOFLAGS=-modcacherw PKG_CONFIG_PATH=$stage/lib/pkgconfig
    go mod init hello
    block go >main.go
    sh -ec "$(block sh | sed 's|HOST/PATH|git.test/daos|')"
    go mod tidy
    [[ $(go list -f '{{.Dir}}' daos) == "$GOMODCACHE"/* ]]
    go build
    stores hello.txt hello ./hello
}

part_python() {
    "$top/scripts/install.sh" python3-venv
    python3 -m venv venv
    venv/bin/pip install --quiet --disable-pip-version-check "git+$url#subdirectory=pydaos"
    stores a one "$PWD/venv/bin/python" -c 'import fsspec; fsspec.filesystem("daos").pipe("daos://dev/dev/a", b"one")'
    PATH=$stage/bin:$PATH venv/bin/python - <<'END'
import fsspec, pydaos

with pydaos.dev(data_size=0) as system:
    fs = fsspec.filesystem("daos")
    fs.pipe(f"{system.url}/a", b"one")
    assert fs.cat(f"{system.url}/a") == b"one"
END
}

for part; do
    echo "== $part"
    mkdir "$work/$part"
    cd "$work/$part"
    ("part_$part")
done
echo "from git: $# passed, 0 failed"
