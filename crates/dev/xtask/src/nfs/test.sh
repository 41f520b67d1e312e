# Runs in the guest. Arguments: the barque binary, Python with boto3, and the directory of the test scripts.
set -eu
barque=$1 python=$2 scripts=$3
export HOME="$TMPDIR"
cd
trap 'tail -n 15 *.log' EXIT

# The second host has its own network, mounts and name, so it is a separate client with a separate cache.
ip netns add host-2
ip link add lan type veth peer name lan netns host-2
ip address add 10.0.0.1/24 dev lan
ip link set lan up
ip -n host-2 address add 10.0.0.2/24 dev lan
ip -n host-2 link set lan up
ip -n host-2 link set lo up

mkdir export
# BusyBox's modprobe does not wait for a concurrent one, so two first mounts cannot load the client.
/guest/modprobe -a nfsd nfsv4
mount -t nfsd nfsd /proc/fs/nfsd
exportfs -o rw,fsid=0,no_root_squash,no_subtree_check "10.0.0.0/24:$PWD/export"
rpc.mountd -N 2 -N 3 >mountd.log 2>&1
echo '-3 +4' >/proc/fs/nfsd/versions
echo 10 >/proc/fs/nfsd/nfsv4gracetime
echo 'tcp 2049' >/proc/fs/nfsd/portlist
echo 2 >/proc/fs/nfsd/threads

# The guest has no systemd, so this follows the guide to a manual installation.
"$barque" authority create authority.pem
"$barque" authority certificate >ca.pem
(umask 077; "$barque" authority operator admin >admin.pem)
master='name = "master-1"
zone = "us-east-1a"
raft_addr = "10.0.0.1:7020"
control_addr = "10.0.0.1:7010"
aws_addr = "10.0.0.1:7030"'
cat >server.toml <<EOF
$master
authority = "$PWD/authority.pem"
data_dir = "$PWD/master"
lost_after_ms = 300000
efs = { nfs_export = "10.0.0.1:/", waive_encryption = true }
[[masters]]
$master
EOF
"$barque" server --config server.toml >master.log 2>&1 &
processes=$!

for host in host-1 host-2; do
    cat >$host.toml <<EOF
name = "$host"
zone = "us-east-1a"
masters = ["10.0.0.1:7010"]
join_token = "$("$barque" authority token)"
data_dir = "$PWD/$host"
runtime = "oci"
EOF
    chmod 600 $host.toml
    network=/proc/$$/ns/net
    [ $host = host-1 ] || network=/run/netns/$host
    nsenter --net=$network unshare --mount --uts \
        sh -c 'hostname $1; exec "$0" agent --config $1.toml' "$barque" $host >$host.log 2>&1 &
    processes="$processes $!"
done

export BARQUE_ENDPOINT=https://10.0.0.1:7010 BARQUE_IDENTITY="$PWD/admin.pem"
until [ "$("$barque" instance ls 2>/dev/null | grep -c ACTIVE)" = 2 ]; do
    for process in $processes; do kill -0 "$process"; done
    sleep 1
done
eval "$("$barque" key create admin)"
export AWS_ENDPOINT_URL=https://10.0.0.1:7030 AWS_CA_BUNDLE="$PWD/ca.pem" AWS_DEFAULT_REGION=us-east-1

"$python" "$scripts/shell_image.py" shell.tar shell:1
"$barque" image load shell.tar
"$python" -u "$scripts/file_systems.py" nfs shell:1

[ "$(find export -type f -printf %f)" = remaining ]
trap - EXIT
echo 'guest: nfs passed'
