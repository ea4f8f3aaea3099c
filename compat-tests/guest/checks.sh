#!/usr/bin/env bash
# checks.sh ram|dcpm|kdev|nvme: in the guest, the demo, fio, the API models and the death of engines under load, on verbs and this class.
set -euo pipefail
class=$1
# shellcheck source=compat-tests/guest/site.sh
. "$(dirname "$0")/site.sh"

set_up_host
sizes=(--scm-size 512M --nvme-size 3G)
case $class in
ram)
    start_daos --use-tmpfs-scm --scm-only
    sizes=(--scm-size 1G)
    ;;
dcpm)
    for node in 0 1; do
        ndctl create-namespace --force --reconfig "namespace$node.0" --mode fsdax
        mkfs.ext4 -q "/dev/pmem$node"
        mkdir "/mnt/daos$node"
        mount "/dev/pmem$node" "/mnt/daos$node"
    done
    daos_server config generate --num-engines 2 --scm-only >/run/check.yml
    [[ $(daos_server config validate -o /run/check.yml) == *"has no DAX"* ]]
    for node in 0 1; do
        umount "/mnt/daos$node"
        mount -o dax "/dev/pmem$node" "/mnt/daos$node"
    done
    [[ $(daos_server config validate -o /run/check.yml) != *WARNING* ]]
    start_daos --scm-only
    sizes=(--scm-size 2G)
    ;;
kdev)
    start_daos --disks /dev/vda,/dev/vdb
    for disk in vda vdb; do
        mkfs.ext4 -q /dev/$disk
        mount --mkdir /dev/$disk /mnt/$disk
    done
    [[ $(dmg storage format --force 2>&1) == *"/dev/vda is left as it is"* ]]
    for disk in vda vdb; do
        umount /mnt/$disk
        e2fsck -fn /dev/$disk
        blkdiscard --force /dev/$disk
    done
    passed "mounted disks are left alone"
    ;;
nvme) start_daos --use-tmpfs-scm ;;
esac
grep -q "class: $class" /etc/daos/daos_server.yml
[[ $(dmg network scan) == *ofi+verbs*fabric0* ]]
format_daos "${sizes[@]}" --properties rd_fac:0
passed "two engines on verbs"

demo
transfers
passed "the demo, and transfers of all sizes"
for job in write:1m:32m randwrite:4k:2m randrw:64k:8m; do
    IFS=: read -r pattern block size <<<"$job"
    fio --name="$pattern" --ioengine=dfs --pool=tank --cont=files --rw="$pattern" --bs="$block" --size="$size" --iodepth=8 --numjobs=2 \
        --verify=crc32c --do_verify=1 --verify_fatal=1 | tee /run/fio.out
    grep -q 'READ: ' /run/fio.out
done
passed "fio with verification"
# The model of files is compared with a local file system, which needs user attributes.
modprobe brd rd_nr=1 rd_size=1048576
mkfs.ext4 -q /dev/ram0
mkdir /mnt/local
mount /dev/ram0 /mnt/local
for model in object array kv pipeline posix; do
    STEPS=200 COPIES=2 TMPDIR=/mnt/local api-models $model
done
passed "the API models"

export COPIES=2
records write 1 >/run/acknowledged &
writer=$!
has_written() {
    [ "$(wc -l </run/acknowledged)" -ge "$1" ]
}
for engine in 1 0; do
    eventually has_written $(($(wc -l </run/acknowledged) + 100))
    pkill -KILL -f "daos_engine.*/mnt/daos$engine"
done
eventually has_written $(($(wc -l </run/acknowledged) + 100))
kill $writer
eventually have_joined
cut -d ' ' -f 2 /run/acknowledged >/run/numbers
verified=$(records verify /run/numbers)
passed "both engines killed under load: $verified"

if [ "$class" = nvme ]; then
    health=$(dmg --json storage query list-devices --health | tr -d ' \n')
    [[ $health == *'"pci_addr":"0000:81:00.0"'* && $health =~ \"host_bytes_written\":[1-9] && $health =~ \"temperature\":3 ]]
    passed "SMART values"
fi
if grep 'is refused' /var/log/daos/*; then false; fi
