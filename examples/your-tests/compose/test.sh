#!/bin/sh
# Queues a job, and expects its receipt within 15 seconds. A container can take several to restart.
set -eu
redis() { redis-cli -e -u "$REDIS_URL" "$@"; }

job=$(date +%s%N)
redis RPUSH jobs "$job" >/dev/null
for _ in $(seq 150); do
    receipt=$(redis GET "receipt:$job")
    [ -z "$receipt" ] || exit 0
    sleep 0.1
done
echo "AssertionError: the job has no receipt" >&2
exit 1
