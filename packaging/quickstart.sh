#!/usr/bin/env bash
# quickstart.sh PACKAGES PAGE...: runs the commands of pages as they stand, in one shell, on a Debian that is made for them and has systemd,
# the packages of a folder, and nothing else. Blocks `sh` are run, with a second after each, as people take it too; blocks that name a
# path (`yaml PATH`) are written there. What the first page has under "The end" comes last. Needs root; nothing of this host is touched.
. "$(dirname "$0")/../scripts/strict.sh"
packages=$(realpath "$1")
shift
pages=$(realpath "$@")
[ "$(id -u)" = 0 ] || exec sudo "$(realpath "$0")" "$packages" $pages
cd "$(dirname "$0")/.."
scripts/install.sh mmdebstrap systemd-container

clean=$(mktemp -d /tmp/daos-clean.XXXXXX)
trap 'rm -rf "$clean"' EXIT
echo "making a clean Debian"
# What the packages depend on is there already: in the container there is no network.
mkdir "$clean/packages"
cp "$packages"/*.deb "$clean/packages"
asked=$(sed -n 's/^apt-get install -y \([a-z].*\)/\1/p' $pages)
needed=$(for package in "$packages"/*.deb; do dpkg-deb -f "$package" Depends Recommends; done |
    sed -e 's/^[A-Z][a-z]*: //' | tr ',' '\n' | sed -e 's/|.*//' -e 's/(.*//' -e 's/ //g' | sort -u | grep -v -e '^daos' -e '^$'
    tr ' ' '\n' <<< "$asked")
mmdebstrap --quiet --variant=minbase --include="systemd-sysv,curl,$(echo "$needed" | paste -sd,)" \
    --customize-hook="copy-in $clean/packages /root" --customize-hook='echo 127.0.0.1 localhost > "$1/etc/hosts"' \
    "$(. /etc/os-release; echo "$VERSION_CODENAME")" "$clean/root"

# Before the end comes: Prometheus's makers find nothing wrong with our metrics but names that upstream has given.
metrics_are_sound() {
    local port upstreams='^(engine_(events_dead_ranks|io_latency|nvme_commands|pool_(ops|xferred|vos_space|vos_aggregation)|startup)|client_pool_(ops|xferred))'
    for port in 9191 9192; do
        curl -sSf "http://localhost:$port/metrics" > /tmp/metrics
        grep -q -E '^(engine|client)_pool_xferred' /tmp/metrics
        promtool check metrics < /tmp/metrics > /tmp/complaints 2>&1 || true
        if grep -v -E "$upstreams[a-z_]* .* \"_(total|sum)\" suffix$" /tmp/complaints; then exit 1; fi
    done
}
export checks=
[[ $asked != *prometheus* ]] || checks="$(declare -f metrics_are_sound); metrics_are_sound"

{
    echo "set -euxo pipefail; export HOME=/root; cd /root/packages"
    awk '
        /^#/ { last = FNR == NR && /^## The end$/ }
        /^```/ && inside { put(file ? "END_OF_FILE" : "sleep 1"); inside = file = 0; next }
        /^```sh$/ { inside = 1; next }
        /^```[a-z]+ \// { inside = file = 1; put("cat > " $2 " <<\"END_OF_FILE\""); next }
        inside { put($0) }
        function put(line) { if (last) end = end line "\n"; else print line }
        END { print ENVIRON["checks"]; printf "%s", end }' $pages
    echo "systemd-analyze verify --man=no daos_server.service daos_agent.service daos_s3.service"
    echo "rm -rf /root/packages; apt-get purge -y daos"
} > "$clean/root/page.sh"
cat > "$clean/root/etc/systemd/system/page.service" <<'END'
[Unit]
After=multi-user.target
SuccessAction=exit
FailureAction=exit
[Service]
Type=oneshot
ExecStart=/bin/bash /page.sh
StandardOutput=file:/page.log
StandardError=inherit
END
ln -s ../page.service "$clean/root/etc/systemd/system/multi-user.target.wants/page.service"

result=0
SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 timeout 300 systemd-nspawn --quiet --directory="$clean/root" --register=no --keep-unit --private-network \
    --bind=/dev/fuse --boot > "$clean/boot.log" < /dev/null || result=$?
cat "$clean/root/page.log"
if [ $result != 0 ]; then
    tail -n 20 "$clean/boot.log" "$clean"/root/var/log/daos/*
    exit $result
fi
