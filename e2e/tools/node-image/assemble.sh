#!/bin/bash
# Assembles a Docker engine and a node image for kind from packages, in the current folder. Installs nothing on the machine.
# The folder `given` has the programs that Debian lacks, and `kind`, the source of kind.
# Leaves `debian` and `packages`, the layers of the engine's root; `store`, its images; and the clients.
set -euo pipefail
umask 022
here=$(dirname "$(realpath "$0")")
version=$(given/kubeadm version -o short)
images=$(given/kubeadm config images list --kubernetes-version "$version")

fetch_debian() {
    local archive apt=(apt-get -o Dir="$PWD/debian" -o Dir::State::status="$PWD/debian/var/lib/dpkg/status" -o APT::Sandbox::User=root)
    apt-get download debootstrap || { apt-get update && apt-get download debootstrap; }
    dpkg -x debootstrap_*.deb packages
    DEBOOTSTRAP_DIR=$PWD/packages/usr/share/debootstrap unshare --mount --pid --fork --mount-proc \
        packages/usr/sbin/debootstrap --force-check-gpg --variant=minbase \
        --include=systemd,systemd-sysv,dbus,conntrack,iptables,nftables,iproute2,ethtool,ca-certificates,curl,jq,procps,containerd \
        trixie debian
    "${apt[@]}" update
    "${apt[@]}" download docker.io docker-cli docker-buildx tini etcd-server containernetworking-plugins
    for archive in *.deb; do dpkg -x "$archive" packages; done
    rm -rf ./*.deb debian/{var/cache/apt,var/lib/apt,usr/share/{doc,man,locale},dev}/*
    cp packages/usr/bin/docker packages/usr/libexec/docker/cli-plugins/docker-buildx .
}

name() { grep "/$1:" <<<"$images"; }
script() { install -D /dev/stdin "stage$1"; }

# add PROGRAM: stages a program of Debian with its libraries.
add() {
    local file
    for file in "$1" $(chroot debian ldd "$1" | grep -o '/[^ ]*'); do chroot debian cat "$file" | script "$file"; done
}

# begin PROGRAM: stages a program with a shell and libc. conda-forge's programs need the loader, although ldd denies that.
begin() {
    install -D -t stage/usr/local/bin "$1"
    mkdir -m 1777 stage/tmp
    add /bin/sh
}

# finish NAME [OPTIONS OF docker import]
finish() {
    tar -C stage -c . | ./docker import -c 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' "${@:2}" - "$1"
    rm -rf stage
}

make_control_plane_images() {
    local program
    for program in kube-{apiserver,controller-manager,scheduler,proxy}; do
        begin "given/$program"
        [ "$program" != kube-proxy ] || add /usr/sbin/nft
        # With Go's default, the garbage collector takes a quarter of the API server's CPU time.
        finish "$(name "$program")" -c 'ENV GOGC=400'
    done
    install -D -t stage given/pause
    finish "$(name pause)" -c 'ENTRYPOINT ["/pause"]' -c 'USER 65535:65535'

    begin packages/usr/bin/etcd
    script /usr/local/sbin/etcd <<'END'
#!/bin/sh
# kubeadm writes the flags of etcd 3.6, and this is 3.5.
for flag; do
    shift
    case $flag in --feature-gates=*) ;; --watch-progress*) set -- "$@" "--experimental-${flag#--}" ;; *) set -- "$@" "$flag" ;; esac
done
exec /usr/local/bin/etcd "$@"
END
    finish "$(name etcd)"

    # CoreDNS 1.8 cannot read kubeadm's Corefile. With this one, names outside the cluster fail at once.
    begin given/coredns
    printf '%s\n' '.:53 {' errors health ready 'kubernetes cluster.local in-addr.arpa ip6.arpa {' 'pods insecure' '}' '}' \
        | script /Corefile
    finish "$(name coredns)" -c 'ENTRYPOINT ["/bin/sh", "-c", "exec coredns -conf /Corefile"]'
}

make_node_image() {
    local unit units=stage/etc/systemd/system
    cp -a debian stage
    cp -r --no-preserve=mode given/kind/images/base/files/. stage/
    chmod +x stage/{usr/local,kind}/bin/*
    install -t stage/usr/bin given/kube{adm,let,ctl}
    install -D -t stage/opt/cni/bin packages/usr/lib/cni/{ptp,host-local,portmap,loopback}
    install "$here/prepare.sh" stage/usr/local/bin/prepare
    ln -s /usr/bin/containerd stage/usr/local/bin/
    mkdir -p stage/etc/{kubernetes/manifests,cni/net.d}
    printf %s "$version" >stage/kind/version
    # kind applies this file, and prepare.sh sets up the network.
    script /kind/manifests/default-cni.yaml <<<'{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "static-cni"}}'
    # A machine without CAP_SYS_RESOURCE can neither raise a limit nor lower an OOM score.
    chroot debian sh -c "ctr oci spec | jq 'del(.process.rlimits)'" >stage/etc/containerd/cri-base.json
    sed -i -e 's/restrict_oom_score_adj = false/restrict_oom_score_adj = true\n  enable_unprivileged_ports = true/' \
        -e "s#sandbox_image = .*#sandbox_image = \"$(name pause)\"#" stage/etc/containerd/config.toml
    printf '[plugins."io.containerd.grpc.v1.cri".cni]\n  bin_dir = "/opt/cni/bin"\n' >>stage/etc/containerd/config.toml
    # No unit may touch the machine's devices, modules, clock or kernel settings.
    rm -rf "$units"/*.wants stage/usr/lib/systemd/system/{multi-user,local-fs,timers,sysinit}.target.wants stage/{etc,usr/lib}/sysctl.d
    for unit in systemd-{udevd,udev-trigger,sysctl,binfmt,modules-load,random-seed,pstore,remount-fs,logind,timesyncd}.service \
        {console-getty,getty@,serial-getty@,container-getty@,modprobe@}.service getty.target proc-sys-fs-binfmt_misc.{auto,}mount; do
        ln -sf /dev/null "$units/$unit"
    done
    printf 'ReadKMsg=no\nAudit=\n' >>stage/etc/systemd/journald.conf
    mkdir "$units/multi-user.target.wants"
    ln -s ../{kubelet,containerd,undo-mount-hacks}.service "$units/multi-user.target.wants/"
    finish routewright.test/node:base -c 'ENV container=docker' -c 'STOPSIGNAL SIGRTMIN+3'

    # shellcheck disable=SC2016 # the container's shell expands it
    xargs ./docker save <<<"$images" | ./docker run -i --name preload --network none routewright.test/node:base bash -c \
        'containerd </dev/null 2>/dev/null & for _ in {1..300}; do [ -S /run/containerd/containerd.sock ] || sleep 0.2; done
        ctr -n k8s.io images import --no-unpack --all-platforms - && kill $! && wait'
    ./docker commit -c 'ENTRYPOINT ["/usr/local/bin/prepare", "/usr/local/bin/entrypoint", "/sbin/init"]' \
        -c 'CMD ["--show-status=true"]' preload routewright.test/node:assembled
    ./docker rm preload
    xargs ./docker rmi <<<"$images"
}

fetch_debian
STATE=$(mktemp -d -t routewright-assembly-XXXXXX)
mkdir "$STATE/log"
export STATE DOCKER_HOST=unix://$STATE/docker.sock DOCKER_CONFIG=$STATE
# The engine ends when this script's end closes the pipe.
exec 3> >(ENGINE=$PWD TTL=3600 setsid bash "$here/keeper.sh" hold)
for _ in {1..120}; do ./docker version >/dev/null 2>&1 && break; sleep 0.5; done
./docker version || { cat "$STATE/log/engine.log"; exit 1; }
make_control_plane_images
make_node_image
mkdir store
cp -a "$STATE"/engine/docker/{image,overlay2} store/
rm -r given
