# What kubernetes.sh and slurm.sh share: the user's command, the script of a shard, and the merge.
# shellcheck shell=bash

# A new name for each run. It keeps the results of earlier runs out of the merge.
name=elenchus-$(date -u +%Y%m%d-%H%M%S)-$(od -An -N3 -tx1 /dev/urandom | tr -d ' ')
out=$name shards='' cpus=2 memory=2G

say() { echo "${0##*/}: $*" >&2; }
refuse() { say "$*"; exit 254; }
fail() { say "$*"; exit 255; }
quote() { local word escaped="'\\''"; for word; do printf "'%s' " "${word//\'/$escaped}"; done; }

# Splits the user's command into `command`, for the shards, and `merge`. Sets `file` if it has a campaign file.
read_command() {
    local seed='' word
    [[ $shards =~ ^[1-9][0-9]*$ ]] || refuse "--shards must be a number of at least 1"
    [[ ${1:-} =~ ^(campaign|hunt)$ ]] || refuse "after --, give a command that starts with campaign or hunt"
    command -v elenchus >/dev/null || refuse "elenchus is not in PATH; the merge needs it on this machine"
    command=() merge=(merge) file=''
    while (($#)); do
        word=$1
        shift
        case $word in
            --fail-on | --junit | --summary)
                (($#)) || refuse "$word needs a value"
                merge+=("$word" "$1")
                shift
                continue ;;
            --fail-on=* | --junit=* | --summary=* | --json) merge+=("$word"); continue ;;
            --resume) continue ;;
            --shard | --shard=*) refuse "--shard: each shard gets its own; give --shards before --" ;;
            --store | --store=*) refuse "--store: the results go into a new directory; give --out before --" ;;
            --hosts | --hosts=* | --at | --at=*)
                refuse "${word%%=*}: the shards would disturb each other on one cluster; run this without a fleet" ;;
            --seed | --seed=*) seed=given ;;
            *.toml) [ ! -f "$word" ] || file=$word ;;
        esac
        command+=("$word")
    done
    # A mistake in these flags must not wait for the end of the fleet.
    elenchus "${merge[@]}" --help >/dev/null || exit 254
    if [ -z "$seed" ] && ! { [ -n "$file" ] && grep -Eq "^[[:space:]]*[\"']?seed[\"']?[[:space:]]*=" "$file"; }; then
        seed=$(((RANDOM << 15 | RANDOM) % 1000000))
        command+=(--seed "$seed")
        say "the seed is $seed"
    fi
}

# Creates the output directory with shard.sh, which runs shard $1 in this working directory and store.
# The store is new, so a shard that finds its own results was requeued, and keeps them.
# A finding is a result, so only a shard that could not finish exits with an error.
write_shard() {
    local directory=$1 store=$2
    mkdir -p -- "$(dirname -- "$out")" && mkdir -- "$out" || refuse "--out must name a new directory"
    cat >"$out/shard.sh" <<END
#!/bin/sh
cd $(quote "$directory") || exit 254
exec elenchus $(quote "${command[@]}" --store "$store")--fail-on never --resume --shard "\$1/$shards"
END
}

# Exits with the code of the merge, which is not 0 if a shard is missing or unfinished.
merge_shards() {
    local results=("$out"/store/*/*/results.jsonl) code=0
    if [ -e "${results[0]}" ]; then
        elenchus "${merge[@]}" --index "$out/index.html" "$out/store" || code=$?
    else
        tail -n 10 "$out"/logs/* >&2 || true
        say "no shard started its trials"
        code=254
    fi
    ((code < 2)) || say "the output of the shards is in $out/logs"
    exit "$code"
}
