# shellcheck shell=bash disable=SC2154 # mod.rs and the quick starts set the variables
# The functions that the pages of this folder use.

app=routewright.test/testapp:1

# until_it_prints TEXT COMMAND...: repeats a command until a line of its output has the text, and prints that line.
until_it_prints() {
    local end=$((SECONDS + 240)) output
    until output=$("${@:2}" 2>&1) || :; grep -m1 -F -- "$1" <<<"$output"; do
        [ $SECONDS -lt $end ] || { echo "${*:2} did not print $1 but: $output" >&2; return 1; }
        sleep 1
    done
}

on_nodes() {
    local node
    for node in $(kind get nodes); do docker exec "$node" "$@"; done
}

rolled_out() { kubectl -n "$1" rollout status "deployment/$2" --timeout=5m; }
upgrade() { helm upgrade routewright charts/routewright -n routewright --reset-then-reuse-values --wait "$@" >/dev/null; }
start_pod() { kubectl -n "$1" run "$2" --image=$app "${@:3}" && kubectl -n "$1" wait "pod/$2" --for=condition=Ready --timeout=3m; }
pods_of() { kubectl -n tyk get pods -l "routewright.dev/data-plane=$1" -o "jsonpath={.items[*].$2}{'\n'}"; }
gateway() { kubectl -n tyk get gateway public -o "jsonpath={.status.$1}"; }
readiness() { gateway 'conditions[?(@.type=="routewright.dev/DataPlaneReady")].reason'; }
bracket() { if [[ $1 = *:* ]]; then echo "[$1]"; else echo "$1"; fi; }

# status_of PATH [OPTIONS OF curl]: sends a request with a cookie to $address.
status_of() {
    curl -s -m 20 --noproxy '*' -o /dev/null -w "$1 %{http_code}\n" -b session=1 -H 'Host: shop.example.com' "${@:2}" "http://$(bracket "$address")$1"
}

# Ends only if each kind of route answers as it should.
try_routes() {
    local path
    for path in /service /pods /hop; do until_it_prints 200 status_of $path; done
    until_it_prints 200 status_of /orders -H "Authorization: $key"
    until_it_prints 200 status_of /jwt -H "Authorization: $token"
    for path in /orders /jwt; do status_of $path | grep 401; done
    status_of /missing | grep 500
}

# reach NAMESPACE WORKLOAD PORT: prints the distinct results of the Pod `tenant` at all addresses of a workload's Pods.
reach() {
    local ip
    for ip in $(pods_of "$2" 'status.podIPs[*].ip'); do
        kubectl -n "$1" exec tenant -- /app dial "$(bracket "$ip"):$3" &
    done | sort -u | xargs
}

# reach_all NAMESPACE
reach_all() {
    echo "$1: listener $(reach "$1" public-tyk 62080), API $(reach "$1" public-tyk 63096)," \
        "hop $(reach "$1" public-tyk 63099), Valkey $(reach "$1" public-tyk-redis 6379)"
}

# Counts the attempts to connect to the wildcard's host, on any port.
count_wildcard() { on_nodes iptables -nvxL wildcard | awk '/REJECT/ { sum += $1 } END { print sum, "connections" }'; }

# Garage 2.2 cannot give itself a layout.
start_prebuilt_garage() {
    local garage=(kubectl -n storage exec deployment/garage -- /garage) node
    sed -e 's/, --single-node//' -e 's#image: .*#image: routewright.test/garage:prebuilt#' samples/garage-to-try.yaml | kubectl apply -f -
    node=$(until_it_prints 'NO ROLE' "${garage[@]}" status)
    "${garage[@]}" layout assign -z test -c 1G "${node%% *}"
    "${garage[@]}" layout apply --version 1
}
