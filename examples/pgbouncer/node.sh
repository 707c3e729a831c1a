# Starts PostgreSQL, and PgBouncer in front of it: node.sh DATA IP PORT
programs=/usr/lib/postgresql/15/bin
data=$1 ip=$2 port=$3

# A deadlock blocks half of the pool until it is detected.
"$programs/postgres" -D "$data" -h "$ip" -p "$port" -c unix_socket_directories= -c deadlock_timeout=100ms &
# After a failed login to its server, PgBouncer refuses clients for 15 s.
until "$programs/pg_isready" -q -h "$ip" -p "$port"; do
    kill -0 $! || exit 1
    sleep 0.1
done
exec /usr/sbin/pgbouncer pgbouncer.ini
