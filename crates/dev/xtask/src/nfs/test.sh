# Runs in the guest. Arguments: the barque binary, Python with boto3, and the directory of the test scripts.
set -eu
barque=$1 python=$2 scripts=$3
export HOME="$TMPDIR"
cd
trap 'tail -n 15 dev.log host-2.log' EXIT

# The second host has its own network, mounts and name, so it is a separate client with a separate cache.
ip netns add host-2
ip link add lan type veth peer name lan netns host-2
ip address add 10.0.0.1/24 dev lan
ip link set lan up
ip -n host-2 address add 10.0.0.2/24 dev lan
ip -n host-2 link set lan up
ip -n host-2 link set lo up

mkdir export
modprobe nfsd
mount -t nfsd nfsd /proc/fs/nfsd
exportfs -o rw,fsid=0,no_root_squash,no_subtree_check "10.0.0.0/24:$PWD/export"
rpc.mountd -N 2 -N 3 >mountd.log 2>&1
echo '-3 +4' >/proc/fs/nfsd/versions
echo 10 >/proc/fs/nfsd/nfsv4gracetime
echo 'tcp 2049' >/proc/fs/nfsd/portlist
echo 2 >/proc/fs/nfsd/threads

"$barque" dev --runtime oci --masters 1 --agents 1 --listen 0.0.0.0 --lost-after-ms 300000 >dev.log 2>&1 &
connected() { [ "$("$barque" instance ls 2>/dev/null | grep -c ACTIVE)" = "$1" ]; }
until connected 1; do sleep 1; done
eval "$("$barque" env)"

sed -e 's/agent-1/host-2/' -e '/^ingress_\|^introspection_addr\|^monitoring_addr/d' -e '/^masters/s/127.0.0.1/10.0.0.1/' \
    .barque/dev/agents/agent-1.toml >host-2.toml
nsenter --net=/run/netns/host-2 unshare --mount --uts \
    sh -c 'hostname host-2; exec "$0" agent --config host-2.toml' "$barque" >host-2.log 2>&1 &
until connected 2; do sleep 1; done

"$barque" config set efs.nfs_export=10.0.0.1:/
"$python" "$scripts/shell_image.py" shell.tar shell:1
"$barque" image load shell.tar
"$python" "$scripts/file_systems.py" nfs shell:1

[ "$(find export -type f -printf %f)" = remaining ]
trap - EXIT
echo 'guest: nfs passed'
