# shellcheck shell=bash
# Sourced: a copy of the packaging that packs a stage's programs, with neither cargo nor a build.

packaging_paths=(debian include packaging pkgconfig proto/proto pydaos scripts LICENSE)

copy_packaging() { # copy_packaging TREE
    mkdir -p "$1"
    git ls-files -z --cached --others --exclude-standard "${packaging_paths[@]}" | tar -c --null --ignore-failed-read -T - | tar -x -C "$1"
}

add_build() { # add_build TREE STAGE LICENCES: STAGE as the build `debug`; LICENCES is what licences.sh has gathered
    local file
    mkdir -p "$1/target/debug"
    for file in "$2"/bin/* "$2"/lib/*.so "$2"/lib/daos/hdf5/*.so; do
        strip -o "$1/target/debug/${file##*/}" "$file"
    done
    cp -r "$3" "$1/target/licences"
    # shellcheck disable=SC2016 # for that script
    printf '#!/bin/sh\ninstall -D -m 644 -t "$1" target/licences/*\n' >"$1/packaging/licences.sh"
}
