# Runs the client with the driver in the directory $1. If only the SSH hosts have that, it uses CLASSPATH.
if [ -d "$1" ]; then
    if [ -z "$CLASSPATH" ] && ! ls "$1" | grep -q '^cassandra-driver-core'; then
        echo "$1 lacks cassandra-driver-core: pass a whole release as --binary, or set CLASSPATH" >&2
        exit 1
    fi
    export CLASSPATH="$1/*${CLASSPATH:+:$CLASSPATH}"
elif [ -z "$CLASSPATH" ]; then
    echo "the client needs Cassandra's jars on this machine too: copy them to $1, or set CLASSPATH" >&2
    exit 1
fi
shift
here=$(dirname "$0")
exec sh "$here/run.sh" -XX:TieredStopAtLevel=1 -Dlogback.configurationFile="$here/logback.xml" CassandraClient "$@"
