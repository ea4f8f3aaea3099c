#!/usr/bin/env bash
# page.sh STAGE [FOLDER]: the page of `web_port` in a real browser, on a throw-away system that is written to and read. FOLDER gets pictures of
# it, as a desk and as a phone see it.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
"$here/../../scripts/install.sh" chromium chromium-driver
export here folder=${2:+$(realpath "$2")} port=$((20000 + $$ % 10000)) PATH=$stage/bin:$PATH LD_LIBRARY_PATH=$stage/lib

look() {
    seq 1000000 > "$DAOS_AGENT_DRPC_DIR/numbers"
    for copy in {1..300}; do
        daos filesystem copy --src="$DAOS_AGENT_DRPC_DIR/numbers" --dst="daos://dev/dev/numbers$copy"
        daos filesystem copy --src="daos://dev/dev/numbers$copy" --dst="$DAOS_AGENT_DRPC_DIR/copy$copy"
    done > /dev/null 2>&1 &
    python3 "$here/page.py" "http://127.0.0.1:$port/" $folder
}
export -f look
timeout 200 daos_server dev --web-port="$port" -- bash -c look
