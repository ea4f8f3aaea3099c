#!/usr/bin/env bash
# run.sh STAGE [PART]...: ages pools with metadata on SSD; age.c has the limits. TIMES: how often a pool's size is written.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cc -O2 -Wall -Werror "$(dirname "$0")/age.c" -I"$stage/include" -L"$stage/lib" -ldfs -ldaos -lgurt -o "$work/age"
export PATH=$stage/bin:$work:$PATH LD_LIBRARY_PATH=$stage/lib

# on ENGINES MEMORY CLASS COMMAND: runs it with two pools, which have so much memory and 1 GiB of data on each rank, and a container `files`.
on() {
    echo "ageing: $4, with $3"
    daos_server dev --engines "$1" --md-on-ssd --targets 1 --size 512M --data-size 3G -- bash -ec "
        dmg pool destroy dev --recursive >/dev/null
        for pool in aged fresh; do
            dmg pool create \$pool --scm-size $2 --nvme-size 1GiB --properties rd_fac:0
            daos container create \$pool files --type POSIX --file-oclass $3 --dir-oclass RP_2G1 --properties rd_fac:1,rd_lvl:rank
        done >/dev/null
        $4
        daos container check aged files >/dev/null"
}

[ $# -gt 0 ] || set -- small pieces replicated coded
failed=0
for part; do
    case $part in
    small) on 2 64MiB RP_2GX "age small aged files 2" ;;
    pieces) on 2 16MiB RP_2GX "age pieces aged files" ;;
    replicated) on 2 64MiB RP_2GX "age churn aged files 2 ${TIMES:-10} fresh" ;;
    coded) on 3 64MiB EC_2P1GX "age churn aged files 1.5 ${TIMES:-10} fresh" ;;
    *) echo "ageing: there is no part $part" && false ;;
    esac || failed=$((failed + 1))
done
echo "ageing: $(($# - failed)) passed, $failed failed"
[ "$failed" = 0 ]
