#!/usr/bin/env bash
# containers.sh PACKAGES: runs the commands of docs/kubernetes.md as they stand: those up to the first kubectl with podman, the others on a
# Kubernetes of one node that has the image; then claims.sh, for what the page says without a command. Debian's own image is made here,
# under its name. Needs root.
. "$(dirname "$0")/../scripts/strict.sh"
packages=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
top=$(dirname "$here")
"$top/scripts/install.sh" mmdebstrap podman runc

work=$(mktemp -d /tmp/daos-containers.XXXXXX)
trap 'rm -rf "$work"' EXIT
# Nothing of this host's containers or network is touched.
cat > "$work/storage.conf" <<END
[storage]
driver = "overlay"
graphroot = "$work/images"
runroot = "$work/run"
END
cat > "$work/containers.conf" <<END
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
netns = "none"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
runtime = "runc"
tmp_dir = "$work/run"
END
export CONTAINERS_CONF=$work/containers.conf CONTAINERS_STORAGE_CONF=$work/storage.conf BUILDAH_ISOLATION=chroot TMPDIR=$work

mkdir "$work/sources" "$work/sources/target"
ln -s "$top/packaging" "$work/sources/packaging"
ln -s "$packages" "$work/sources/target/packages"
cd "$work/sources"
awk -v work="$work" '
    /^```/ { inside = $0 == "```sh"; next }
    inside && /^kubectl/ { on_cluster = 1 }
    inside { print > (work (on_cluster ? "/cluster.sh" : "/image.sh")) }' "$top/docs/kubernetes.md"

mmdebstrap --quiet --variant=minbase bookworm "$work/debian.tar"
podman import --quiet "$work/debian.tar" docker.io/library/debian:bookworm-slim
bash -euxo pipefail "$work/image.sh"
podman build --quiet --tag localhost/pause - <<< $'FROM localhost/daos\nCMD ["sleep", "infinity"]'
podman save --quiet --multi-image-archive --output "$work/images.tar" localhost/daos localhost/pause
printf '%q\n' "$here/claims.sh" >> "$work/cluster.sh"
"$here/kubernetes.sh" "$work/images.tar" timeout 900 bash -euxo pipefail "$work/cluster.sh"
