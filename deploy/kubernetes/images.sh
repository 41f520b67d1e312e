#!/bin/bash
# Builds the images of EKS clusters from conda-forge's and Debian's packages, and pushes them to the built-in registry.
#
#   images.sh [--output DIR] [--no-push] [VERSION]...
#
# VERSION is a minor version of Kubernetes, such as 1.34. The archives are named etcd.tar, control-plane-VERSION.tar and
# node-VERSION.tar. An archive is built again only if this script has changed; delete it to pick up newer packages.
#
# Requires mmdebstrap and micromamba, but neither root nor Docker. The push uses `barque`, or the program in $BARQUE, with
# its current context.
set -euo pipefail
shopt -s inherit_errexit
umask 022

readonly DEFAULT_VERSIONS=(1.33 1.34)
# Debian 13 has etcd 3.5. API servers need its watch progress notifications, which Debian 12's version lacks.
readonly SUITE=trixie ETCD_VERSION=3.5
readonly NODE_PACKAGES=bash,ca-certificates,conntrack,containerd,containernetworking-plugins,coreutils,grep,iproute2,iptables,mount,nftables,runc,sed,socat,util-linux
readonly NODE_IMAGES=usr/share/barque/images

fail() {
    echo "images.sh: $*" >&2
    exit 1
}

# debian_tree NAME PACKAGES: extracts the packages, their dependencies and BusyBox into $work/NAME.
debian_tree() {
    local root=$work/$1 applet
    mmdebstrap --quiet --mode=chrootless --variant=extract --include="base-files,busybox-static,$2" "$SUITE" "$root"
    # The last two files are copies of the build host's.
    rm -rf "${root:?}"/{dev/*,usr/share/{man,info,locale},etc/{apt,hostname,resolv.conf}}
    find "$root/usr/share/doc" -type f ! -name copyright -delete
    # Extraction runs no maintainer scripts, which would create these files.
    printf 'root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n' >"$root/etc/passwd"
    printf 'root:x:0:\nnogroup:x:65534:\n' >"$root/etc/group"
    mkdir -p "$root/usr/local/bin"
    for applet in $("$root/usr/bin/busybox" --list); do
        [ -e "$root/usr/bin/$applet" ] || [ -L "$root/usr/sbin/$applet" ] || [ -e "$root/usr/sbin/$applet" ] ||
            ln -sf busybox "$root/usr/bin/$applet"
    done
}

# program_tree NAME FILE...: copies programs to /usr/local/bin of $work/NAME.
program_tree() {
    install -D -t "$work/$1/usr/local/bin" "${@:2}"
}

# Creates $work/libc. conda-forge's programs are position-independent, and so need a dynamic loader. A loader works only
# with the libc of its own release, so it must not come from the build host.
libc_tree() {
    [ -d "$work/libc" ] || debian_tree libc libc6
}

# conda_prefix NAME PACKAGE...: installs the packages once, and prints the directory of their programs.
conda_prefix() {
    local prefix=$work/conda-$1
    [ -d "$prefix" ] ||
        micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge --no-deps "${@:2}" >&2
    echo "$prefix/bin"
}

# write_image FILE TAG COMMAND TREE...: writes an archive in the format of `docker save`, with one layer per tree. COMMAND
# is a JSON array. Equal trees yield equal layers, which the registry and the agents store once.
write_image() {
    local file=$1 tag=$2 command=$3 tree digests="" layers=""
    shift 3
    for tree; do
        if [ ! -f "$work/$tree.tar.gz" ]; then
            tar --create --file="$work/$tree.tar" --directory="$work/$tree" --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 .
            sha256sum <"$work/$tree.tar" | cut -d' ' -f1 >"$work/$tree.sha256"
            gzip -1 --no-name "$work/$tree.tar"
        fi
        digests+=",\"sha256:$(cat "$work/$tree.sha256")\""
        layers+=",\"$tree.tar.gz\""
    done
    cat >"$work/config.json" <<JSON
{"architecture":"$(dpkg --print-architecture)","os":"linux","rootfs":{"type":"layers","diff_ids":[${digests#,}]},
 "config":{"Env":["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],$command}}
JSON
    echo "[{\"Config\":\"config.json\",\"RepoTags\":[\"$tag\"],\"Layers\":[${layers#,}]}]" >"$work/manifest.json"
    mkdir -p "$(dirname "$file")"
    tar --create --file="$file.partial" --directory="$work" --owner=0 --group=0 --numeric-owner --mtime=@0 \
        manifest.json config.json "${@/%/.tar.gz}"
    mv "$file.partial" "$file"
}

build_etcd() {
    debian_tree etcd etcd-server,etcd-client
    ln -s -t "$work/etcd/usr/local/bin" /usr/bin/{etcd,etcdctl,etcdutl}
    write_image "$1" "$2" '"Cmd":["etcd"]' etcd
}

build_control_plane() {
    local programs
    programs=$(conda_prefix "server-$3" "kubernetes-server=$3")
    program_tree "control-plane-$3" "$programs"/kube-{apiserver,controller-manager,scheduler}
    libc_tree
    write_image "$1" "$2" '"Cmd":["kube-apiserver"]' libc "control-plane-$3"
}

# The layer that all versions of the node share. It includes the images that every node needs, so that a node becomes
# ready without a registry.
build_node_base() {
    local root=$work/node name programs
    debian_tree node "$NODE_PACKAGES"
    for name in {iptables,ip6tables}{,-save,-restore}; do ln -sf xtables-nft-multi "$root/usr/sbin/$name"; done
    mkdir -p "$root/etc/ssl/certs"
    cat "$root"/usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"

    debian_tree extras catatonit
    program_tree pause "$work/extras/usr/bin/catatonit"
    write_image "$root/$NODE_IMAGES/pause.tar" barque.local/pause:1 '"Entrypoint":["catatonit","-P"]' pause

    install -D "$work/extras/usr/bin/busybox" "$work/busybox/bin/busybox"
    install -d -m 1777 "$work/busybox/tmp"
    install -D -m 644 -t "$work/busybox/etc" "$work"/extras/etc/{passwd,group}
    for name in $("$work/busybox/bin/busybox" --list | grep -vx busybox); do ln -s busybox "$work/busybox/bin/$name"; done
    write_image "$root/$NODE_IMAGES/busybox.tar" barque.local/busybox:1 '"Cmd":["sh"]' busybox

    programs=$(conda_prefix coredns coredns)
    program_tree coredns "$programs/coredns"
    libc_tree
    write_image "$root/$NODE_IMAGES/coredns.tar" barque.local/coredns:1 '"Entrypoint":["coredns"]' libc coredns
}

build_node() {
    local programs
    [ -d "$work/node" ] || build_node_base
    programs=$(conda_prefix "node-$3" "kubernetes-node=$3")
    program_tree "node-$3" "$programs"/{kubelet,kube-proxy}
    write_image "$1" "$2" '"Cmd":["bash"]' node "node-$3"
}

# publish FUNCTION ARCHIVE TAG [VERSION]: builds an archive unless this version of the script has built it, and pushes it.
publish() {
    local file=$output/$2.tar tag=$3
    if [ ! -f "$file" ] || [ "$(cat "$file.script" 2>/dev/null)" != "$script_digest" ]; then
        for tool in mmdebstrap micromamba; do
            command -v "$tool" >/dev/null || fail "failed to build $tag: $tool is not installed"
        done
        echo "Building $tag" >&2
        "$1" "$file" "$tag" "${4:-}"
        echo "$script_digest" >"$file.script"
    fi

    if "$push"; then
        echo "Pushing $tag" >&2
        "${BARQUE:-barque}" image push --archive "$file" "$tag" >"$work/push.log" 2>&1 || fail "$(cat "$work/push.log")"
    else
        echo "$file"
    fi
}

output=kubernetes-images push=true versions=()
while [ "$#" -gt 0 ]; do
    case $1 in
    --output) output=${2:?--output needs a directory} && shift ;;
    --no-push) push=false ;;
    1.[0-9][0-9]) versions+=("$1") ;;
    *) fail "unknown argument $1; usage: images.sh [--output DIR] [--no-push] [VERSION]..." ;;
    esac
    shift
done
[ "${#versions[@]}" -gt 0 ] || versions=("${DEFAULT_VERSIONS[@]}")
! "$push" || command -v "${BARQUE:-barque}" >/dev/null || fail "barque is not on the PATH; set BARQUE, or use --no-push"

script_digest=$(sha256sum <"${BASH_SOURCE[0]}")
mkdir -p "$output"
output=$(realpath "$output")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# APT downloads as its own user.
chmod 755 "$work"

publish build_etcd etcd "eks/etcd:$ETCD_VERSION"
for version in "${versions[@]}"; do
    publish build_control_plane "control-plane-$version" "eks/control-plane:$version" "$version"
    publish build_node "node-$version" "eks/node:$version" "$version"
done
