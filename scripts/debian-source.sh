#!/usr/bin/env bash
# debian-source.sh NAME DIR [SUITE]: unpacks the source package NAME of SUITE (bookworm), without a changed line, into DIR.
# Where the archive serves the upstream tarball but not the packaging around it, the tarball alone is unpacked.
# What sources.tsv pins is taken from there, and needs no apt.
. "$(dirname "$0")/strict.sh"
name=$1 dir=$(realpath -m "$2") suite=${3:-bookworm}
[ -d "$dir" ] && exit 0
if grep -q "^$name"$'\t' "$(dirname "$0")/sources.tsv"; then exec "$(dirname "$0")/source.sh" "$name" "$dir"; fi
if ! command -v apt-get >/dev/null; then
    echo "debian-source.sh: this host has no apt: unpack the release of $name that Debian $suite has into $dir" >&2
    exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# A private apt state with source entries: the machine's own lists stay as they are.
mkdir -p "$work"/{lists/partial,cache/archives/partial,src}
"$(dirname "$0")/install.sh" debian-archive-keyring
options=(-o "Dir::Etc::sourcelist=$work/src.sources" -o Dir::Etc::sourceparts=/dev/null
    -o "Dir::State::lists=$work/lists" -o "Dir::Cache=$work/cache" -o APT::Sandbox::User=root)
found=
for mirror in $("$(dirname "$0")/mirrors.sh"); do
    printf '%s\n' "Types: deb-src" "URIs: $mirror" "Suites: $suite" "Components: main" \
        "Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg" >"$work/src.sources"
    if apt-get "${options[@]}" update -qq --error-on=any; then found=$mirror && break; fi
done
[ -n "$found" ] || fail "no mirror has the sources of Debian $suite: name one in DEBIAN_MIRROR, or unpack $name into $dir"
cd "$work"
if apt-get "${options[@]}" source -qq --download-only --only-source "$name"; then
    dpkg-source -x ./*.dsc unpacked >/dev/null
else
    tarball=$(find . -maxdepth 1 -name "${name}_*.orig.tar.*" | head -1)
    [ -n "$tarball" ] || { echo "debian-source.sh: the archive serves neither $name's packaging nor its tarball" >&2; exit 1; }
    echo "debian-source.sh: $name's packaging is not served; using its upstream tarball alone" >&2
    mkdir unpacked
    tar -C unpacked --strip-components=1 -xf "$tarball"
fi
cd /
mkdir -p "$(dirname "$dir")"
mv "$work/unpacked" "$dir"
