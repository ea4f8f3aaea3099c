#!/usr/bin/env bash
# s3.sh STAGE [PYTEST-ARGUMENT...]: the tests in s3/: boto3, rclone, s3cmd and s3fs-fuse against daos_s3 on a throw-away system.
# SPEED=1 measures instead (s3/speed.py), on a system that `daos_server dev` makes with the arguments.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
"$here/../../scripts/install.sh" rclone s3cmd s3fs openssl fuse3 python3-venv
venv=${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}/s3-python
"$here/environment.sh" s3
if [ ! -w /dev/fuse ] && [ "${SPEED:-0}" != 1 ]; then
    "$here/../../scripts/cannot-run.sh" "S3 beside a mount" "this machine has no /dev/fuse"
    set -- --ignore test_mount.py --ignore test_s3fs.py "$@"
fi

# The clients get their endpoint and keys from `daos_server dev`, and nothing of the caller's.
unset "${!AWS_@}" "${!RCLONE_@}" http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY
export AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
cd "$here/s3"
export PATH=$stage/bin:$PATH PYTHONPYCACHEPREFIX=$venv/cache
[ "${SPEED:-0}" != 1 ] || exec daos_server dev --s3 "$@" -- "$venv/bin/python" speed.py
timeout 1800 "$stage/bin/daos_server" dev --s3 --data-size 0 -- \
    "$venv/bin/python" -m pytest -q -rsfE -p no:cacheprovider -o faulthandler_timeout=120 --durations=3 "$@"
