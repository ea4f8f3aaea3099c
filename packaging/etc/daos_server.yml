# Configuration of daos_server: one host that keeps its pools in a file, and so over a reboot. It runs with 4 GB of memory.
# `daos_server config validate` checks this file, `daos_server config generate` writes one for the hardware of this host, and
# docs/configuration.md has every key. Without `engines`, the server only reports what hardware there is.

name: daos_server
port: 10001

# Hosts of the system's database: one, or an odd number of them; the same on all hosts. To change them, see docs/administration.md.
mgmt_svc_replicas: [localhost]

# telemetry_port: 9191

control_log_file: /var/log/daos/daos_server.log

# Superblocks, the system's database and the pool services. It must be on a disk.
control_metadata:
  path: /var/daos

provider: ofi+tcp
engines:
- targets: 2                          # threads for data, each on a core of its own
  fabric_iface: lo                    # clients on this host only; for others, name a real interface: eth0
  fabric_iface_port: 31316
  log_file: /var/log/daos/daos_engine.0.log
  storage:
  - class: ram                        # working copy of the metadata; up to half of the memory, or scm_size GiB
    scm_mount: /mnt/daos0
  - class: file                       # or kdev (a whole block device) or nvme, both without bdev_size
    bdev_list: [/var/daos/data0]
    bdev_size: 16                     # GB
    bdev_roles: [wal, meta, data]
