# Starts a node of a Galera cluster: node.sh SERVER INDEX DATA IP PORT PEERS [OPTION…]
server=$1 index=$2 data=$3 ip=$4 port=$5 peers=$6
shift 6

# The first node bootstraps the cluster on its first start, and rejoins it on later ones.
if [ "$index" = 1 ] && [ ! -e "$data/founded" ]; then
    touch "$data/founded"
    peers=
fi
# The path of a socket is limited to 107 bytes, so it is relative to --datadir.
exec "$server" --no-defaults --datadir="$data/db" --socket=../socket --tmpdir="$data" \
    --bind-address="$ip" --port="$port" --init-file="$PWD/users.sql" \
    --binlog-format=ROW --innodb-autoinc-lock-mode=2 --innodb-lock-wait-timeout=2 --skip-name-resolve \
    --wsrep-on=ON --wsrep-provider="$PWD/galera.so" --wsrep-cluster-name=elenchus \
    --wsrep-cluster-address="gcomm://$peers" --wsrep-node-address="$ip" --wsrep-sst-method=rsync "$@"
