#!/usr/bin/env bash
# go.sh ARGUMENT...: the go command, which finds the client as daos/control and its dependencies in Debian's packages. It downloads no module.
. "$(dirname "$0")/../../scripts/strict.sh"
here=$(realpath "$(dirname "$0")")
"$here/../../scripts/install.sh" golang-go golang-google-grpc-dev golang-google-protobuf-dev golang-gopkg-yaml.v3-dev
path=$(realpath -m "$here/../../target/control-gopath")
mkdir -p "$path/src/daos"
[ "$path/src/daos/control" -ef "$here/go" ] || ln -sfn "$here/go" "$path/src/daos/control"
GO111MODULE=off GOPATH=$path:/usr/share/gocode exec go "$@"
