# Sends a receipt for each job. With TAKE="LINDEX jobs 0", a job stays in the queue until it is done.
redis() { redis-cli -e -u "$REDIS_URL" "$@"; }

while true; do
    # shellcheck disable=SC2086
    if job=$(redis $TAKE) && [ -n "$job" ]; then
        redis SET "receipt:$job" sent && redis LREM jobs 1 "$job"
    else
        sleep 0.1
    fi
done
