# Configuration of daos_agent; docs/configuration.md has every key.

name: daos_server

# Some or all of the servers' mgmt_svc_replicas.
access_points: [localhost]

log_file: /var/log/daos/daos_agent.log

# Metrics of this host's client processes.
# telemetry_port: 9192
# telemetry_enabled: true

# Master keys of encrypted containers; docs/encryption.md.
# encryption_key_file: /etc/daos/master_keys
