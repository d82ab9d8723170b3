#!/bin/bash
# Runs in each assembled node, before kind's entrypoint.
set -euo pipefail

# The machine's kernel settings are read-only. The kubelet finds the values that it would write.
for folder in kernel vm fs; do mount --bind -o ro /proc/sys/$folder /proc/sys/$folder; done
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
    key=${setting%=*}
    echo "${setting#*=}" >"/run/${key//\//.}"
    mount --bind "/run/${key//\//.}" "/proc/sys/$key"
done
sysctl -qw net.ipv4.ip_forward=1

# In place of kindnet: the node with the address x.x.x.N has the Pods 10.244.N.0/24.
address=$(ip -j -4 address show eth0 | jq -r '.[0].addr_info[0].local')
for n in {2..9}; do [ "$n" = "${address##*.}" ] || ip route replace "10.244.$n.0/24" via "${address%.*}.$n"; done
jq -n --arg subnet "10.244.${address##*.}.0/24" '{cniVersion: "0.3.1", name: "static", plugins: [
    {type: "ptp", ipam: {type: "host-local", dataDir: "/run/cni", routes: [{dst: "0.0.0.0/0"}], ranges: [[{subnet: $subnet}]]}},
    {type: "portmap", capabilities: {portMappings: true}}]}' >/etc/cni/net.d/10-static.conflist
exec "$@"
