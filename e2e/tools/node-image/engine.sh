#!/bin/bash
# Pid 1 of a Docker engine in namespaces of its own, without a route out. keeper.sh starts and ends it.
# The engine's root is the Debian in ENGINE. Of the machine's files it sees only STATE, where its socket is.
set -euo pipefail
trap 'echo "the engine failed at line $LINENO"' ERR

is_cgroup_v2() { [ -e /sys/fs/cgroup/cgroup.controllers ]; }

# has_autogroup CGROUP: whether the scheduler takes each session in that group for one process.
has_autogroup() { [ "$1" = / ] && grep -qs 1 /proc/sys/kernel/sched_autogroup_enabled; }

join_cgroups() {
    local controllers path group file
    while IFS=: read -r _ controllers path; do
        controllers=${controllers#name=}
        if is_cgroup_v2; then
            [ -z "$controllers" ] || continue
            # The caller's group has processes, so it cannot pass its controllers on.
            group=/sys/fs/cgroup/${STATE##*/}
        else
            group=/sys/fs/cgroup/${controllers:-unified}${path%/}/${STATE##*/}
        fi
        [ -d "${group%/*}" ] || continue
        echo "$group" >>"$STATE/cgroups"
        mkdir -p "$group"
        if [ "$controllers" = cpuset ]; then
            for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" >"$group/$file"; done
        fi
        # The whole cluster weighs as much as three processes, unless all other tests together weigh as much as one.
        if [ -e "$group/cpu.shares" ] && ! has_autogroup "$path"; then echo 3072 >"$group/cpu.shares"; fi
        echo 0 >"$group/cgroup.procs"
    done <<<"$(</proc/self/cgroup)"
}

mount_cgroups() {
    local at=sys/fs/cgroup controllers
    if is_cgroup_v2; then
        mount -t cgroup2 cgroup2 $at
        mkdir $at/init
        echo 0 >$at/init/cgroup.procs
        sed -E 's/[a-z_]+/+&/g' $at/cgroup.controllers >$at/cgroup.subtree_control
        return
    fi
    mount -t tmpfs -o mode=755 tmpfs $at
    while IFS=: read -r _ controllers _; do
        [ -z "$controllers" ] || mount -t cgroup -o "X-mount.mkdir,${controllers/name=/none,name=}" cgroup "$at/${controllers#name=}"
    done </proc/self/cgroup
    # Without this mount, all nodes share one group of that hierarchy.
    mount -t cgroup2 -o X-mount.mkdir cgroup2 $at/unified
}

if [ $# -eq 0 ]; then
    # The machine's /proc is still mounted, so this is the pid that the outside sees.
    read -r -a self </proc/self/stat
    echo "${self[0]} ${self[21]}" >"$STATE/engine.new"
    mv "$STATE/engine.new" "$STATE/engine.pid"
    join_cgroups
    exec unshare --cgroup bash "$0" inside
fi

mkdir -p "$STATE"/engine/{upper,work,root,docker}
if [ -d "$ENGINE/store" ]; then
    # Docker never changes the files of an image, so links save loading a gigabyte.
    cp -al "$ENGINE/store/overlay2" "$STATE/engine/docker/" 2>/dev/null || cp -a "$ENGINE/store/overlay2" "$STATE/engine/docker/"
    cp -a "$ENGINE/store/image" "$STATE/engine/docker/"
fi
cd "$STATE/engine"
mount -t overlay -o "lowerdir=$ENGINE/packages:$ENGINE/debian,upperdir=upper,workdir=work" overlay root
cd root
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t tmpfs tmpfs run
mount_cgroups
# These settings belong to the whole machine.
for folder in kernel vm fs; do mount --bind -o ro proc/sys/$folder proc/sys/$folder; done
# A privileged container gets every device of its engine, so the engine has no disk and no console.
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/{null,zero,full,random,urandom,tty,kmsg} dev/
mount --bind -o X-mount.mkdir "$STATE" ".$STATE"
echo 'nameserver 127.0.0.1' >etc/resolv.conf
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
pivot_root . mnt
hash -r
umount --lazy /mnt
mount --make-rshared /
ip link set lo up
# When pid 1 ends, everything in the namespaces ends.
env -i PATH=$PATH timeout "$TTL" dockerd --host "unix://$STATE/docker.sock" --group root --data-root "$STATE/engine/docker" \
    --exec-root /run/docker --storage-driver overlay2 &
wait $!
