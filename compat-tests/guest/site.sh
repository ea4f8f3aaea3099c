# shellcheck shell=bash
# In the guest: a site's steps to two engines on verbs, with certificates, and nothing configured by hand.
export PATH=$STAGE/bin:/guest:/usr/sbin:/usr/bin:/sbin:/bin LD_LIBRARY_PATH=$STAGE/lib DAOS_POOL=tank DAOS_CONT=files HOME=/root
trap '[ $? = 0 ] || { echo "failed: $BASH_COMMAND" >/var/log/daos/test.out; tail -n 15 /var/log/daos/*; }' EXIT

# eventually COMMAND...: until it succeeds, for five minutes at most.
eventually() {
    local deadline=$((SECONDS + 300))
    until "$@" >/run/said 2>&1; do
        [ $SECONDS -lt $deadline ] || { cat /run/said; return 1; }
        sleep 1
    done
}

passed() {
    echo "== $1 ($SECONDS s)"
}

have_joined() {
    [[ $(dmg system query) == *"0-1 "*Joined* ]]
}

# set_up_system MODULE...
set_up_system() {
    mkdir -p /lib/modules /etc/daos /var/log/daos /var/daos /run/daos_server /run/daos_agent
    ln -s "$MODULES"/lib/modules/* /lib/modules
    modprobe -a "$@"
    hostname guest
    echo "127.0.0.1 localhost guest" >/etc/hosts
    ulimit -l unlimited -n 65536
    ip link set lo up
    cd /run || return
}

set_up_host() {
    set_up_system dummy crc32_generic rdma_rxe rdma_ucm nvme virtio_blk nfit nd_pmem crc32c_generic ext4
    ip link add fabric0 type dummy
    ip address add 192.0.2.1/24 dev fabric0
    ip link set fabric0 mtu 9000 up
    rdma link add rxe0 type rxe netdev fabric0
    daos_server certs generate /run/certificates >/dev/null
    cp -a /run/certificates/daosCA/certs /etc/daos
}

# start_daos OPTION...: with these options of `config generate`.
start_daos() {
    daos_server config generate --num-engines 2 "$@" >/etc/daos/daos_server.yml
    grep -q 'provider: .*ofi+verbs' /etc/daos/daos_server.yml
    daos_server start >/var/log/daos/server.out 2>&1 &
    daos_agent >/var/log/daos/agent.out 2>&1 &
    eventually dmg storage scan
}

# format_daos OPTION...: with these options of `pool create`.
format_daos() {
    dmg storage format
    eventually have_joined
    dmg pool create tank "$@"
    daos container create tank files --type POSIX --properties rd_lvl:rank
}
