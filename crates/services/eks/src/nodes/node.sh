#!/bin/bash
# The entry point of a Kubernetes node: prepares the container, then supervises containerd, the kubelet and kube-proxy.
#
# The task definition provides NODE_VCPUS, NODE_MEMORY_MIB, NODE_LABELS, NODE_TAINTS (JSON), CLUSTER_DNS and
# REGISTRY_HOSTS. The files in $FILES are specific to the task.
set -euo pipefail

readonly FILES=/etc/barque CONFIG=/run/barque PKI=/run/kubelet/pki DISK=/var/lib/barque
readonly POD_ENDPOINT=169.254.170.23 POD_ENDPOINT_PORT=2703
readonly AGENT=169.254.170.2 AGENT_PORT=51679 POD_RANGE=100.64.0.0/10
# Sets NODE_NAME, NODE_ADDRESS, POD_PREFIX, VPC_RANGE, TASK_ID and API_SERVER.
. "$FILES/identity"
NODE_ZONE=$(busybox wget -q -O - "$ECS_CONTAINER_METADATA_URI_V4/task" | sed -n 's/.*"AvailabilityZone":"\([^"]*\)".*/\1/p')

# Makes the root file system an overlay of the image and the disk, so that every hostPath outlives the task.
switch_to_disk() {
    local root=/tmp/root target mounts
    # The mounts below these are carried along with them.
    mounts=$(awk '$5 == "/" { root = $1 } { parent[$5] = $2 } END { for (path in parent) if (parent[path] == root) print path }' \
        /proc/self/mountinfo | sort)
    mkdir -p "$root" "$DISK"/{root,work,kubelet,volumes}
    mount -t overlay -o "lowerdir=/,upperdir=$DISK/root,workdir=$DISK/work,index=off" disk "$root"
    for target in $mounts; do
        mount --rbind "$target" "$root$target"
    done

    # The kubelet cannot measure the use of an overlay.
    mkdir -p "$root/var/lib/kubelet"
    mount --bind "$DISK/kubelet" "$root/var/lib/kubelet"

    cd "$root"
    pivot_root . .
    umount --lazy .
    cd /
}

# The kubelet sets these parameters, which belong to the whole machine, and exits if it cannot.
shadow_kernel_parameters() {
    local parameter file
    for parameter in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        file=$(mktemp -p "$CONFIG")
        echo "${parameter#*=}" >"$file"
        mount --bind "$file" "/proc/sys/${parameter%=*}"
    done
}

# Pods get cgroups below the container's, so the task's limits include them.
prepare_cgroups() {
    local pid
    if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
        # A cgroup that delegates controllers cannot have processes of its own.
        mkdir -p /sys/fs/cgroup/system
        for pid in $(</sys/fs/cgroup/cgroup.procs); do
            echo "$pid" 2>/dev/null >/sys/fs/cgroup/system/cgroup.procs || true
        done
        sed 's/[^ ][^ ]*/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
    else
        # The container has no cgroup of its own in these hierarchies.
        umount /sys/fs/cgroup/systemd /sys/fs/cgroup/unified 2>/dev/null || true
    fi
}

prepare_network() {
    local chain
    echo 1 >/proc/sys/net/ipv4/ip_forward
    # A pod cannot send from the address of another pod. The kernel applies the greater of an interface's value and
    # that of `all`, which is inherited from the machine, where it may be 2 (loose).
    echo 0 >/proc/sys/net/ipv4/conf/all/rp_filter
    echo 1 >/proc/sys/net/ipv4/conf/default/rp_filter
    ip route add blackhole "$POD_PREFIX"
    iptables -t nat -N POD-EGRESS
    iptables -t nat -A POD-EGRESS -d "$VPC_RANGE" -j RETURN
    iptables -t nat -A POD-EGRESS -j MASQUERADE
    iptables -t nat -A POSTROUTING -s "$POD_PREFIX" ! -d "$POD_RANGE" -o eth0 -j POD-EGRESS
    # Pods may use the agent's DNS server, but not the endpoints that act as the node.
    iptables -t raw -A PREROUTING ! -i lo -d "$AGENT" -p tcp ! --dport 53 -j DROP
    # Their own endpoint is relayed from its address, by which the agent distinguishes them from the node. It does not
    # listen on port 80, which a pod on the host network may need.
    ip address add "$POD_ENDPOINT/32" dev lo
    for chain in PREROUTING OUTPUT; do
        iptables -t nat -A "$chain" -d "$POD_ENDPOINT" -p tcp --dport 80 -j DNAT --to-destination ":$POD_ENDPOINT_PORT"
    done

    mkdir -p /etc/cni/net.d
    cat >/etc/cni/net.d/10-barque.conflist <<JSON
{"cniVersion": "1.0.0", "name": "barque", "plugins": [
  {"type": "ptp", "mtu": $(</sys/class/net/eth0/mtu), "ipam": {"type": "host-local", "dataDir": "/run/cni-ipam",
    "ranges": [[{"subnet": "$POD_PREFIX"}]], "routes": [{"dst": "0.0.0.0/0"}]}},
  {"type": "portmap", "capabilities": {"portMappings": true}}]}
JSON
}

configure_containerd() {
    local host
    for host in $REGISTRY_HOSTS; do
        mkdir -p "/etc/containerd/certs.d/$host"
        # containerd 1.7 ignores a file without the table.
        printf 'server = "http://%s/barque/registry"\n[host]\n' "$AGENT" >"/etc/containerd/certs.d/$host/hosts.toml"
    done
    cat >"$CONFIG/containerd.toml" <<TOML
version = 2
[debug]
level = "warn"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "barque.local/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni.bin_dir = "/usr/lib/cni"
registry.config_path = "/etc/containerd/certs.d"
TOML
}

# The kubelet renews the node's certificate and replaces the link. kube-proxy follows it.
write_kubeconfig() {
    local current=$PKI/kubelet-client-current.pem
    mkdir -p "$PKI"
    ln -s "$FILES/client.pem" "$current"
    cat >"$CONFIG/kubeconfig" <<YAML
apiVersion: v1
kind: Config
clusters: [{name: eks, cluster: {server: "$API_SERVER", certificate-authority: $FILES/ca.crt}}]
users: [{name: node, user: {client-certificate: $current, client-key: $current}}]
contexts: [{name: eks, context: {cluster: eks, user: node}}]
current-context: eks
YAML
}

configure_kubelet() {
    # The kubelet sees the whole machine, so what exceeds the node's size is declared as reserved.
    local cpus=$(($(grep -c ^processor /proc/cpuinfo) - NODE_VCPUS))
    local memory_mib=$(($(awk '/^MemTotal/ { print $2 }' /proc/meminfo) / 1024 - NODE_MEMORY_MIB))
    cat >"$CONFIG/kubelet.yaml" <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
providerID: "barque:///$NODE_NAME"
authentication: {x509: {clientCAFile: $FILES/ca.crt}}
registerWithTaints: $NODE_TAINTS
rotateCertificates: true
serverTLSBootstrap: true
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
clusterDNS: [$CLUSTER_DNS]
clusterDomain: cluster.local
maxPods: 58
serializeImagePulls: false
systemReserved: {cpu: "$((cpus > 0 ? cpus : 0))", memory: $((memory_mib > 0 ? memory_mib : 0))Mi}
kubeReserved: {cpu: 70m, memory: 300Mi}
evictionHard: {memory.available: 100Mi, nodefs.available: 2Gi, nodefs.inodesFree: 5%}
YAML

    mkdir -p "$CONFIG/bin"
    printf '#!/bin/sh\nexec busybox wget -q -O - http://%s/barque/registry/login\n' "$AGENT" >"$CONFIG/bin/registry-login"
    chmod +x "$CONFIG/bin/registry-login"
    cat >"$CONFIG/credential-providers.yaml" <<YAML
apiVersion: kubelet.config.k8s.io/v1
kind: CredentialProviderConfig
providers:
- name: registry-login
  apiVersion: credentialprovider.kubelet.k8s.io/v1
  matchImages: ["${REGISTRY_HOSTS// /\", \"}"]
  defaultCacheDuration: 10m
YAML
}

# Imports the images that are part of the node's image, and exempts them from garbage collection.
import_images() {
    local archive image
    until [ -S /run/containerd/containerd.sock ]; do sleep 0.1; done
    for archive in /usr/share/barque/images/*.tar; do ctr -n k8s.io images import "$archive" >/dev/null; done
    for image in $(ctr -n k8s.io images list --quiet); do
        ctr -n k8s.io images label "$image" io.cri-containerd.pinned=pinned >/dev/null
    done
}

# Restarts a daemon when it exits. Pods keep running meanwhile.
supervise() {
    while true; do
        "$@" || true
        echo "node: $1 exited; restarting it" >&2
        sleep 2
    done
}

trap 'exit 0' TERM INT
switch_to_disk
mkdir -p "$CONFIG"
mount --make-rshared /
# The machine's kernel log is not the node's.
ln -sf /dev/null /dev/kmsg
# The masters recognize the status of this task by it.
echo "$TASK_ID" >/etc/machine-id
shadow_kernel_parameters
prepare_cgroups
prepare_network
configure_containerd
write_kubeconfig
configure_kubelet

supervise containerd --config="$CONFIG/containerd.toml" &
import_images
supervise kubelet --config="$CONFIG/kubelet.yaml" --kubeconfig="$CONFIG/kubeconfig" --cert-dir="$PKI" \
    --hostname-override="$NODE_NAME" --node-ip="$NODE_ADDRESS" \
    --node-labels="$NODE_LABELS,topology.kubernetes.io/zone=$NODE_ZONE" \
    --image-credential-provider-config="$CONFIG/credential-providers.yaml" --image-credential-provider-bin-dir="$CONFIG/bin" &
# Without its add-on, kube-proxy has no permission to read Services, and changes no rules.
supervise kube-proxy --kubeconfig="$CONFIG/kubeconfig" --hostname-override="$NODE_NAME" --bind-address="$NODE_ADDRESS" \
    --cluster-cidr="$POD_RANGE" --conntrack-max-per-core=0 --oom-score-adj=0 &
supervise socat -T 300 "TCP-LISTEN:$POD_ENDPOINT_PORT,bind=$POD_ENDPOINT,reuseaddr,fork,max-children=500,backlog=128" \
    "TCP:$AGENT:$AGENT_PORT,bind=$POD_ENDPOINT" &
wait
