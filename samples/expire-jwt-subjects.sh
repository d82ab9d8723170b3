#!/bin/sh
# Makes Tyk's Redis drop the sessions of JWT subjects that have no time to live: each ends with its last token, and at once if
# that token has no exp. Keys and the counters of limits stay. Tyk creates a session anew for the next valid token.
#
# The arguments go to valkey-cli or redis-cli, and REDIS_PASSWORD is the password. A Redis Cluster is not supported.
# For the managed Gateway tyk/public:
#
#   kubectl -n tyk exec -i deployment/public-tyk-redis -- sh < samples/expire-jwt-subjects.sh
set -eu

cli=$(command -v valkey-cli || command -v redis-cli)
if [ -n "${REDIS_PASSWORD:-}" ]; then export REDISCLI_AUTH="$REDIS_PASSWORD"; fi
if [ "$("$cli" "$@" PING)" != PONG ]; then
  echo "Redis does not answer; check the arguments and REDIS_PASSWORD" >&2
  exit 1
fi

batch='
local count = 0
for _, key in ipairs(ARGV) do
  if redis.call("TTL", key) == -1 then
    local is_json, session = pcall(cjson.decode, redis.pcall("GET", key))
    local metadata = is_json and type(session) == "table" and session.meta_data
    if type(metadata) == "table" and metadata.TykJWTSessionID then
      count = count + redis.call("EXPIREAT", key, string.format("%d", tonumber(session.expires) or 0))
    end
  end
end
return count'

"$cli" "$@" --scan --pattern 'apikey-*' | tr '\n' '\0' | xargs -0 -n 500 "$cli" "$@" EVAL "$batch" 0 | awk '
  /^[0-9]*$/ { count += $0; next }
  { print > "/dev/stderr"; failed = 1 }
  END { print "sessions that now expire: " count + 0; exit failed }'
