#!/bin/bash
# keeper.sh hold|clean: keeps a kind cluster while its owner lives, and removes everything of it afterwards.
#   hold   waits until standard input closes (the owner has died, however), SIGTERM arrives, or TTL seconds have passed.
#          With KEEP=1 standard input does not count. With ENGINE, a Docker engine from that folder runs meanwhile.
#   clean  removes what a cluster left whose keeper is gone.
# STATE is the cluster's folder, and has its name.
set -u

end_engine() {
    local pid start fields group
    # Only ever the process that was recorded: same pid and same start time.
    if read -r pid start <"$STATE/engine.pid" && read -r -a fields <"/proc/$pid/stat" && [ "${fields[21]}" = "$start" ]; then
        kill -KILL "$pid"
        for _ in {1..600}; do [ -e "/proc/$pid" ] || break; sleep 0.05; done
    fi
    while read -r group; do
        for _ in {1..100}; do
            [ -d "$group" ] || break
            find "$group" -depth -type d -exec rmdir {} + || sleep 0.1
        done
    done <"$STATE/cgroups"
} 2>/dev/null

clean() {
    if [ -e "$STATE/engine.pid" ]; then
        end_engine
    elif [ -e "$STATE/kind.yaml" ]; then
        "$STATE/bin/kind" delete cluster --name "${STATE##*/}" --kubeconfig "$STATE/kind.kubeconfig"
    fi
    for _ in {1..50}; do rm -rf "$STATE" 2>/dev/null && break; sleep 0.1; done
    [ ! -e "$STATE" ]
}

[ "$1" = hold ] || { clean; exit; }
trap 'clean; exit' TERM INT HUP

if [ -n "${ENGINE:-}" ]; then
    unshare --mount --propagation private --pid --net --uts --ipc --fork --kill-child \
        bash "$(dirname "$0")/engine.sh" </dev/null >"$STATE/log/engine.log" 2>&1 &
    until [ -e "$STATE/engine.pid" ]; do
        kill -0 $! || exit
        sleep 0.02
    done
fi
if [ "${KEEP:-}" = 1 ]; then
    mkfifo "$STATE/silence"
    exec <>"$STATE/silence"
fi
# A trap runs only after `read` has returned.
while [ "$SECONDS" -lt "$TTL" ]; do
    read -r -t 1 _ || [ $? -gt 128 ] || break
done
clean
