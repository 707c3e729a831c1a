# server.sh JARS [JAVA_OPTION...]
#
# Cassandra's own script would read the machine's configuration, and take half of its memory.
jars=$1; shift
options=(-Xms256m -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData)
# As in its conf/jvm-server.options.
options+=(-ea -da:net.openhft...)
# Verifying its classes takes a good part of every start.
options+=(-XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote)
for package in java.base/java.{io,nio,lang,lang.reflect,math,net,util,util.concurrent,util.concurrent.atomic} \
    java.base/{sun.nio.ch,jdk.internal.misc,jdk.internal.ref} java.rmi/sun.rmi.{registry,server} \
    java.management/com.sun.jmx.remote.security java.management.rmi/com.sun.jmx.remote.internal.rmi \
    jdk.management/com.sun.management.internal; do
    options+=(--add-opens "$package=ALL-UNNAMED")
done

if [ -n "$JMX_ADDRESS" ]; then
    (umask 077 && echo "operator $(od -An -N16 -tx1 /dev/urandom | tr -d ' ')" | tee jmx.login > jmx.password)
    echo 'operator readwrite' > jmx.access
    options+=(
        -Djava.rmi.server.hostname="${JMX_ADDRESS%:*}"
        -D{cassandra.jmx.remote,com.sun.management.jmxremote.rmi}.port="${JMX_ADDRESS##*:}"
        -Dcom.sun.management.jmxremote.{authenticate=true,password.file=jmx.password,access.file=jmx.access}
    )
fi

# Cassandra 5.0 does not run on a later JDK than 17, which is rarely the machine's default.
java=java
for installed in /usr/lib/jvm/*-17*/bin/java; do
    [ ! -x "$installed" ] || java=$installed
done

agent=("$jars"/jamm-*.jar)
exec "$java" "${options[@]}" -javaagent:"${agent[0]}" -cp "$jars/*:." -Dlogback.configurationFile=logback.xml \
    -Dcassandra-foreground=yes -Dcassandra.config.allow_system_properties=true \
    -Dcassandra.skip_wait_for_gossip_to_settle=0 -Dcassandra.ring_delay_ms=1000 \
    -Dcassandra.memtable_row_overhead_computation_step=100 \
    "$@" org.apache.cassandra.service.CassandraDaemon
