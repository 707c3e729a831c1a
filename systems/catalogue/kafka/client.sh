# Runs the client with the driver in the directory $1. If only the SSH hosts have that, it uses CLASSPATH.
if [ -d "$1" ]; then
    export CLASSPATH="$1/*${CLASSPATH:+:$CLASSPATH}"
elif [ -z "$CLASSPATH" ]; then
    echo "the client needs Kafka's jars on this machine too: copy them to $1, or set CLASSPATH" >&2
    exit 1
fi
shift
exec sh "$(dirname "$0")/run.sh" -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=warn KafkaClient "$@"
