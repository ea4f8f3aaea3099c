#!/usr/bin/env bash
# strip.sh PREFIX OPTION: strips the programs and libraries below PREFIX, and fails if one needs a glibc later than 2.28.
. "$(dirname "$0")/../../scripts/strict.sh"
while IFS= read -r -d '' file; do
    cmp --silent --bytes 4 "$file" <(printf '\177ELF') || continue
    strip "$2" "$file"
    newest=$({ readelf --version-info "$file" | grep -o 'GLIBC_2[.0-9]*' || true; echo GLIBC_2.28; } | sort -V | tail -1)
    if [ "$newest" != GLIBC_2.28 ]; then
        echo "${file#"$1"/} needs $newest: it was not built by packaging/portable/toolchain.sh; remove target/portable" >&2
        exit 1
    fi
done < <(find "$1" -type f -perm -u+x -print0)
