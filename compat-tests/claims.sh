#!/usr/bin/env bash
# claims.sh: what docs/kubernetes.md says of claims without showing a command. Runs on the cluster that the page's commands have left.
set -euxo pipefail

eventually() {
    for _ in {1..120}; do
        ! "$@" || return 0
        sleep 1
    done
    echo "claims.sh: not within 120 seconds: $*" >&2
    return 1
}
daos() { kubectl exec daos-client -- daos "$@"; }
has_event() { kubectl get events --field-selector "involvedObject.name=$1" | grep -F "$2"; }
volume_of() { kubectl get pvc "$1" --output jsonpath='{.spec.volumeName}'; }
bound() { kubectl wait --for=jsonpath='{.status.phase}'=Bound "${@/#/pvc/}" --timeout=6m; }
gone() { kubectl wait --for=delete "${@/#/pv/}" --timeout=2m; }
claim() { # claim NAME CLASS [MORE]
    kubectl create --filename - <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $1}
spec: {storageClassName: "$2", accessModes: [ReadWriteMany], resources: {requests: {storage: 1.5G}}, ${3:-}}
END
}
class() { # class NAME MORE
    kubectl create --filename - <<END
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: $1}, provisioner: csi.daos.io, $2}
END
}
pod() { # pod NAME VOLUME
    kubectl create --filename - <<END
apiVersion: v1
kind: Pod
metadata: {name: $1}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: data, persistentVolumeClaim: $2}]
  containers: [{name: work, image: localhost/daos, imagePullPolicy: IfNotPresent, command: [sleep, infinity],
    workingDir: /data, volumeMounts: [{name: data, mountPath: /data}]}]
END
}
usage_is_reported() {
    kubectl get --raw "/api/v1/nodes/$(uname -n)/proxy/metrics" | awk -v metric="kubelet_volume_stats_$1{" -v claim="\"$2\"" -v least="$3" '
        index($1, metric) == 1 && index($1, claim) && $2 + 0 >= least { found = 1 } END { exit !found }'
}

class kept 'reclaimPolicy: Retain, volumeBindingMode: WaitForFirstConsumer, mountOptions: [noexec],
    parameters: {pool: tank, properties: "quota_objects:1000"}'
class early 'parameters: {pool: later}'
class misspelt 'parameters: {pool: tank, propertys: "rd_fac:1"}'
claim kept kept
claim early early
claim misspelt misspelt
claim block daos 'volumeMode: Block'
claim clone daos 'dataSource: {kind: PersistentVolumeClaim, name: shared}'
claim chosen daos 'selector: {matchLabels: {a: b}}'
daos container create tank own --type=POSIX
daos filesystem copy --src=/etc/debian_version --dst=daos://tank/own/version
kubectl create --filename - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: own, annotations: {pv.kubernetes.io/provisioned-by: csi.daos.io}}
spec: {capacity: {storage: 1.5G}, accessModes: [ReadWriteMany], persistentVolumeReclaimPolicy: Delete,
  csi: {driver: csi.daos.io, volumeHandle: tank/own}}
END
claim own '' 'volumeName: own'
pod reader '{claimName: shared, readOnly: true}'
pod keeper '{claimName: kept}'
pod owner '{claimName: own}'

# Refusals reach the user, and a claim is served when what it lacked is there.
eventually has_event misspelt 'unknown parameter "propertys"'
eventually has_event block 'no block volumes'
eventually has_event clone 'leave the data source out'
eventually has_event chosen 'leave the selector out'
eventually has_event early 'there is no pool later'
kubectl wait --for=condition=Ready pod/reader pod/keeper pod/owner --timeout=3m
kubectl exec daos-client -- dmg pool set-prop tank label:later
bound early
kubectl exec daos-client -- dmg pool set-prop later label:tank

# Mounts. The kubelet has the flags too, not only the driver's own mount namespace.
kubectl exec reader -- sh -c 'sha256sum --check sums && touch new 2>&1 | grep "Read-only file system"'
grep "/pods/$(kubectl get pod reader --output jsonpath='{.metadata.uid}')/.* fuse.daos ro," /proc/self/mounts
kubectl exec keeper -- grep ' /data fuse.daos rw,nosuid,nodev,noexec' /proc/self/mounts
kubectl exec owner -- cmp version /etc/debian_version
eventually usage_is_reported capacity_bytes shared $((256 << 20))
eventually usage_is_reported used_bytes shared $((100 << 20))
eventually usage_is_reported inodes kept 1000

# Deletion: also while the controller is away, and of a persistent volume before its claim.
shared=$(volume_of shared) kept=$(volume_of kept) early=$(volume_of early)
daos container get-attr tank "$shared" daos_csi.claim | grep default/shared
kubectl scale deployment daos-csi-controller --replicas=0
kubectl wait --for=delete pod --selector part=controller --timeout=2m
kubectl delete pv "$early" "$kept" --wait=false
kubectl delete statefulset/work pod/reader pod/keeper pod/owner
kubectl delete pvc shared kept early own misspelt block clone chosen
kubectl scale deployment daos-csi-controller --replicas=1
gone "$shared" "$kept" "$early"
eventually has_event own 'did not make this container'
[ "$(daos --json container list tank | sed -n 's/.*"label": "\(.*\)".*/\1/p' | sort | xargs)" = "own $kept" ]
eventually awk '/ \/var\/lib\/kubelet\/.* fuse.daos / { exit 1 }' /proc/self/mounts
echo "claims.sh: all passed"
