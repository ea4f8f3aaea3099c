# shellcheck shell=bash
# In the guest: engines on TCP, whose drives are set up as upstream's manual has it.
# shellcheck source=compat-tests/guest/site.sh
. "$(dirname "$0")/site.sh"

have_joined() {
    [ "$(dmg system query --verbose | grep -c Joined)" = "$(grep -c '^- targets' /etc/daos/daos_server.yml)" ]
}

# configure TARGETS "ADDRESS..."...: an engine for each list.
configure() {
    local addresses index=0
    echo "transport_config: {allow_insecure: true}" | tee /etc/daos/daos_{server,agent,control}.yml >/dev/null
    cat >>/etc/daos/daos_server.yml <<END
provider: ofi+tcp
mgmt_svc_replicas: [localhost]
control_metadata: {path: /var/daos/control}
control_log_file: /var/log/daos/server.log
engines:
END
    for addresses in "${@:2}"; do
        cat >>/etc/daos/daos_server.yml <<END
- targets: $1
  fabric_iface: lo
  fabric_iface_port: 3${index}000
  log_mask: INFO
  log_file: /var/log/daos/engine$index.log
  env_vars: [DAOS_MD_CAP=32, DAOS_DEVICE_TIMEOUT=${DEVICE_TIMEOUT:-60}]
  spdk_iobuf: {small_pool_count: 128, large_pool_count: 16}
  storage:
  - {class: ram, scm_mount: /mnt/daos$index, scm_size: 4}
  - {class: nvme, bdev_roles: [wal, meta, data], bdev_list: ["${addresses// /\", \"}"]}
END
        index=$((index + 1))
    done
}

# start_server [PREFIX...]: the command goes after the prefix.
start_server() {
    "$@" daos_server start >>/var/log/daos/server.out 2>&1 &
    server=$!
    pgrep -x daos_agent >/dev/null || { daos_agent >/var/log/daos/agent.out 2>&1 & }
    eventually dmg storage scan
}

stop_server() {
    kill "$server"
    wait "$server"
}

create_pool() {
    eventually have_joined
    dmg pool create tank --scm-size 256M --nvme-size 3G --properties rd_fac:0
    daos container create tank files --type POSIX
}

driver_of() {
    basename "$(readlink "/sys/bus/pci/devices/$1/driver")"
}
