#!/usr/bin/env bash
# kubernetes.sh IMAGES COMMAND...: runs a command beside a Kubernetes of one node that is made for it, with the images of an archive,
# `localhost/pause` among them: the real servers, kubelet and containerd, in namespaces of their own, of which nothing stays. Its default
# storage class has four directories as volumes, and RBAC is enforced. Needs root;
# Kubernetes itself comes from conda-forge by micromamba, and stays under target/kubernetes.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
top=$(dirname "$here")
tools=$top/target/kubernetes

if [ -z "${KUBERNETES_NODE:-}" ]; then
    "$top/scripts/install.sh" containerd containernetworking-plugins curl iproute2 openssl runc
    [ -x "$tools/bin/kubelet" ] ||
        micromamba create --quiet --yes --prefix "$tools" --channel conda-forge coredns etcd kubernetes-{client,node,server} > /dev/null
    KUBERNETES_NODE=$(mktemp -d /tmp/daos-kubernetes.XXXXXX)
    export KUBERNETES_NODE
    result=0
    unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc "$0" "$(realpath "$1")" "${@:2}" || result=$?
    [ $result = 0 ] || tail -n 5 "$KUBERNETES_NODE"/*.log || true
    # Groups of processes that were killed with their namespace.
    find /sys/fs/cgroup -depth -type d -path '*/kubepods*' -exec rmdir {} + 2> /dev/null || true
    rm -rf --one-file-system "$KUBERNETES_NODE"
    exit $result
fi

images=$1
shift
folder=$PWD
export PATH=$tools/bin:$PATH KUBECONFIG=$KUBERNETES_NODE/kubeconfig
cd "$KUBERNETES_NODE"
# The first address of the services, where pods look for the API server: there is no kube-proxy to send them on.
address=10.88.0.1

# Manifests name the kubelet's usual directory, and its mounts have to propagate.
for place in /var/lib /var/log /run; do
    mkdir -p "host$place"
    mount --bind "host$place" $place
    mount --make-shared $place
done
# The kubelet would set these for the whole host.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
    echo "${setting#*=}" > "host/$(basename "${setting%=*}")"
    mount --bind "host/$(basename "${setting%=*}")" "/proc/sys/${setting%=*}"
done

# The kubelet makes groups below the root that it sees: ours.
findmnt --raw --noheadings --types cgroup --output TARGET | while read -r place; do
    controller=$(basename "$place")
    [ "$controller" != systemd ] || controller=none,name=systemd
    umount "$place"
    mount -t cgroup -o "$controller" cgroup "$place"
done
ip link set lo up
ip link add pods type bridge
ip address add $address/16 dev pods
ip link set pods up
ip route add default via 10.88.0.2

openssl genrsa -out accounts.key 2048 2> /dev/null
echo "tester,tester,tester,system:masters" > tokens
cat > kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{name: here, cluster: {server: "https://$address", insecure-skip-tls-verify: true}}]
users: [{name: tester, user: {token: tester}}]
contexts: [{name: here, context: {cluster: here, user: tester}}]
current-context: here
END
cat > containerd.toml <<END
version = 2
root = "$PWD/containerd"
state = "$PWD/containerd-state"
[grpc]
address = "$PWD/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = "$PWD"
END
cat > pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isGateway": true,
  "ipam": {"type": "host-local", "dataDir": "$PWD/addresses",
    "ranges": [[{"subnet": "10.88.0.0/16", "rangeStart": "10.88.1.1", "gateway": "$address"}]]}}]}
END
cat > kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix://$PWD/containerd.sock
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ""
volumeStatsAggPeriod: 5s
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
END
cat > Corefile <<END
. {
  bind $address
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG here
  }
  cache 30
  ready $address:8181
}
END

start() { "$@" > "$1.log" 2>&1 & }
wait_for() {
    for _ in {1..90}; do
        ! "$@" > /dev/null 2>&1 || return 0
        sleep 1
    done
    echo "kubernetes.sh: not within 90 seconds: $*" >&2
    exit 1
}
start etcd --data-dir=etcd --log-level=error
start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$address --cert-dir=apiserver --token-auth-file=tokens \
    --service-account-issuer=https://here --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key \
    --service-cluster-ip-range=10.88.0.0/24 --secure-port=443 --kubelet-preferred-address-types=InternalIP --authorization-mode=RBAC \
    --allow-privileged
start containerd --config=containerd.toml
wait_for ctr --address=containerd.sock version
ctr --address=containerd.sock --namespace=k8s.io images import "$images" > import.log
wait_for kubectl get --raw=/readyz
start kube-controller-manager --kubeconfig=kubeconfig --service-account-private-key-file=accounts.key --leader-elect=false \
    --root-ca-file=apiserver/apiserver.crt
start kube-scheduler --kubeconfig=kubeconfig --leader-elect=false
start kubelet --config=kubelet.yaml --kubeconfig=kubeconfig --cert-dir=kubelet-keys --node-ip=$address
start coredns -conf=Corefile
wait_for kubectl wait --for=condition=Ready --timeout=1s nodes --all
wait_for curl --fail http://$address:8181/ready
kubectl create --filename - > volumes.log <<END
{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
  metadata: {name: directories, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}
END
for number in 0 1 2 3; do
    kubectl create --filename - >> volumes.log <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: directory-$number}
spec: {storageClassName: directories, capacity: {storage: 5Gi}, accessModes: [ReadWriteOnce],
  hostPath: {path: $PWD/volumes/$number, type: DirectoryOrCreate}}
END
done
wait_for kubectl get serviceaccount default
cd "$folder"
"$@"
