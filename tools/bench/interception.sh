#!/usr/bin/env bash
# interception.sh STAGE: fio's rates on a mount, under each interception library, and without a mount, as fractions of what its dfs engine
# reaches. One job with one request at a time, on one target in memory; the median of ROUNDS (5) ratios, each taken in turns of a second.
. "$(dirname "$0")/../../scripts/strict.sh"
here=$(realpath "$(dirname "$0")")
stage=$(realpath "$1")
if [ -z "${FIO:-}" ]; then
    FIO=$("$here/../../compat-tests/consumers/build.sh" fio "$stage")/fio
    FIO=$FIO exec "$stage/bin/daos_server" dev --targets 1 --size 8G --data-size 0 -- "$0" "$stage"
fi

work=$(mktemp -d)
trap 'cd /; fusermount3 -u -z "$work/mount"; rm -rf --one-file-system "$work"' EXIT
cd "$work"
mkdir mount
dfuse mount "$DAOS_POOL" "$DAOS_CONT"

rate() { # rate WAY OPTION...: operations a second
    local variables=() engine=(--ioengine=psync "--filename=$work/mount/file")
    case $1 in
    dfs) engine=(--ioengine=dfs "--pool=$DAOS_POOL" "--cont=$DAOS_CONT" --filename=file) ;;
    dfuse) engine+=(--direct=1) ;;
    alone)
        engine=(--ioengine=psync "--filename=$work/alone/file")
        variables=("LD_PRELOAD=$stage/lib/libpil4dfs.so" "D_IL_MOUNT_POINT=$work/alone" "D_IL_POOL=$DAOS_POOL" "D_IL_CONTAINER=$DAOS_CONT")
        ;;
    *) variables=("LD_PRELOAD=$stage/lib/$1.so") ;;
    esac
    env "${variables[@]}" "$FIO" --name=rate --size=256m "${engine[@]}" "${@:2}" --output-format=terse | awk -F';' '/^3;/ { print $8 + $49 }'
}

median() { sort -g "$1" | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }

ways=(dfuse libioil libpil4dfs alone)
for job in "--rw=randread --bs=4k --time_based --runtime=1" "--rw=write --bs=1m --loops=2"; do
    read -ra options <<<"$job"
    rm -f ./*.rates
    for ((round = 0; round < ${ROUNDS:-5}; round++)); do
        for way in dfs "${ways[@]}"; do
            # A file that nothing has cached, and whose old versions take no space.
            rm -f mount/file
            rate dfs --rw=write --bs=1m >/dev/null
            got=$(rate "$way" "${options[@]}")
            [ "$way" != dfs ] || of_engine=$got
            awk "BEGIN { printf \"%.2f\n\", \"$way\" == \"dfs\" ? $got : $got / $of_engine }" >>"$way.rates"
        done
    done
    echo "${options[*]:0:2}: dfs engine $(median dfs.rates) op/s"
    for way in "${ways[@]}"; do echo "  $way: $(median "$way.rates")"; done
done
