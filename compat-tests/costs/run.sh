#!/usr/bin/env bash
# run.sh STAGE [instructions] [bytes]: what a 4 KiB overwrite costs three engines in each class, beside class S1; measure.py has the limits.
# Instructions need an optimised stage. PROFILES names a directory that keeps their profiles, for callgrind_annotate.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1") here=$(realpath "$(dirname "$0")")
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cc -O2 -Wall -Werror "$here/overwrite.c" -I"$stage/include" -L"$stage/lib" -ldfs -ldaos -lgurt -o "$work/overwrite"
export PATH=$stage/bin:$work:$PATH LD_LIBRARY_PATH=$stage/lib PROFILES=${PROFILES:-$work}

# The server starts the programs that are beside it. Only tasks are counted: how long an engine polls depends on the machine.
cp "$stage/bin/daos_server" "$stage/bin/daos_agent" "$work"
cat >"$work/daos_engine" <<END
#!/bin/sh
export LD_LIBRARY_PATH="$stage/lib"
exec valgrind -q --tool=callgrind --fair-sched=yes --separate-threads=yes --instr-atstart=no --toggle-collect='<async_task::raw::RawTask<*>>::run' \\
    --callgrind-out-file="$PROFILES/%p" "$stage/bin/daos_engine" "\$@"
END
chmod +x "$work/daos_engine"

[ $# -gt 0 ] || set -- bytes instructions
for part; do
    case $part in
    instructions) system=("$work/daos_server" dev --data-size 0) ;;
    bytes) system=(daos_server dev --md-on-ssd --data-size 3G) ;;
    *) echo "costs: there is no part $part" >&2 && exit 2 ;;
    esac
    "${system[@]}" --engines 3 --targets 1 --size 512M -- python3 "$here/measure.py" "$part"
done
