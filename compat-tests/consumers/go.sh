#!/usr/bin/env bash
# go.sh STAGE [ARGUMENT-OF-GO-TEST...]: the tests and examples of bindings/go on a throw-away system, built by Debian's Go
# against the staged headers and libraries.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
"$here/../../scripts/install.sh" golang-go gcc pkg-config
cd "$here/../../bindings/go"
export PATH=$stage/bin:$PATH LD_LIBRARY_PATH=$stage/lib PKG_CONFIG_PATH=$stage/lib/pkgconfig
unformatted=$(gofmt -l .)
[ -z "$unformatted" ] || { echo "not as gofmt writes them: $unformatted" >&2; exit 1; }
go vet ./...
timeout 300 "$stage/bin/daos_server" dev -- go test -count=1 "$@" ./...
