# Configuration of daos_s3; docs/s3.md has every key. `daos_s3 key add USER` makes access keys.

# The pool whose POSIX containers are the buckets. Its ACL has to let the user daos_s3 in.
pool: tank

# For other hosts than this one:
# listen: 0.0.0.0:9000
# cert: /etc/daos/certs/s3.crt
# key: /etc/daos/certs/s3.key

# Metrics for Prometheus:
# telemetry_port: 9193
