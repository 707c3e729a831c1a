#!/usr/bin/env bash
# Runs a campaign or a hunt as an Indexed Job, fetches the results and merges them. README.md is the guide.
set -euo pipefail
. "$(dirname "$0")/common.sh"

usage="usage: kubernetes.sh --context NAME --namespace NAME --image IMAGE --shards N
    [--claim NAME | --storage-class NAME --size SIZE] [--upload PATH]... [--out DIR] [--cpus N] [--memory SIZE]
    [--restricted] [--manifest FILE] [--timeout DURATION] -- campaign|hunt ARGUMENT..."
context='' namespace='' image='' claim='' class='' size='' restricted='' timeout=5m uploads=()
manifest=$(dirname "$0")/kubernetes.yaml
while [ "${1:-}" != -- ]; do
    case ${1:-}:$# in
        --help:*) echo "$usage"; exit ;;
        *:[01]) refuse "$usage" ;;
        --context:* | --namespace:* | --image:* | --shards:* | --claim:* | --size:* | --out:* | --cpus:* | \
            --memory:* | --manifest:* | --timeout:*) printf -v "${1#--}" %s "$2"; shift ;;
        --storage-class:*) class=$2; shift ;;
        --upload:*) uploads+=("$2"); shift ;;
        --restricted:*) restricted=1 ;;
        *) refuse "unknown option $1; $usage" ;;
    esac
    shift
done
shift
[ -n "$context" ] && [ -n "$namespace" ] || refuse "give --context and --namespace; the current ones are never used"
[ -n "$image" ] || refuse "give --image; examples/image/README.md shows how to build one"
[ -z "$claim" ] || [ -z "$class$size" ] || refuse "--storage-class and --size are for a new claim, not for --claim"
[ -r "$manifest" ] || refuse "--manifest: cannot read $manifest"
for value in "$image" "$claim" "$class" "$size" "$cpus" "$memory"; do
    [[ $value =~ ^[A-Za-z0-9./:@_-]*$ ]] || refuse "'$value' is not a valid name or quantity in Kubernetes"
done
read_command "$@"
[ -z "$file" ] || uploads+=("$file")
for path in ${uploads[@]+"${uploads[@]}"}; do
    [ -e "$path" ] || refuse "--upload: $path does not exist"
    [[ $path != /* && /$path/ != */../* ]] ||
        refuse "cannot upload $path; run this in a directory that contains it, and give a relative path without .."
done
for word in "${command[@]}"; do [ "$word" != --sim ] || restricted=1; done

kube() { kubectl --context="$context" --namespace="$namespace" "$@"; }
create() { kube create --filename="$out/kubernetes.yaml" --selector="part=$1" >/dev/null; }
remove() { kube delete "$1" "$name" --ignore-not-found --cascade=foreground --timeout="$timeout" >/dev/null; }

# kubectl exec can lose a stream, or its end, and still exit with 0. gzip notices that, so every copy is compressed.
upload() { tar -chzf - "${@:2}" | kube exec --stdin "$name" -- tar -xzf - -C "$1"; }
fetch() { kube exec "$name" -- tar -czf - -C "/results/$name" store | tar -xzf - -C "$out" --no-same-owner; }
retry() {
    for _ in 1 2; do
        "$@" && return
        say "the $1 failed; trying again"
    done
    "$@"
}

start_copy_pod() {
    create copy || fail "cannot create a pod; for Pod Security and permissions, see $(dirname "$0")/README.md"
    kube wait "pod/$name" --for=condition=Ready --timeout="$timeout" >/dev/null && return
    kube get events --field-selector="involvedObject.name=$name" >&2 || true
    fail "the pod $name did not start within --timeout $timeout; check the image and the ReadWriteMany claim"
}

# Waits for the end of the Job, for its deletion, or for a signal. If the API server does not answer, it asks again.
wait_for_job() {
    local state shown='' format='{.status.conditions[?(@.status=="True")].type}|{.status.ready}|{.status.succeeded}'
    local conditions running done
    while [ -z "$is_interrupted" ]; do
        if state=$(kube get job "$name" --ignore-not-found --output="jsonpath=$format"); then
            IFS='|' read -r conditions running done <<<"$state"
            [[ -n $state && ! " $conditions " =~ \ (Complete|Failed)\  ]] || return 0
            [ "$state" = "$shown" ] || say "${running:-0} shards running, ${done:-0} of $shards done"
            shown=$state
        fi
        sleep 3 || true
    done
}

# A claim is deleted only if this run created it, and if it has no results that were not fetched.
clean_up() {
    local code=$?
    remove pod || true
    if [ -n "$is_unfetched" ]; then
        say "the results stay in the claim ${claim:-$name}, in $name/store; README.md shows how to fetch them"
    elif [ -n "$is_own_claim" ]; then
        remove persistentvolumeclaim || say "cannot delete the claim $name; delete it with kubectl"
    fi
    exit "$code"
}

[[ $out = /* ]] || out=./$out
write_shard "/results/$name/files" "/results/$name/store"
mkdir "$out/logs"
profile=Unconfined apparmor='{ type: Unconfined }' group=65534
[ -z "$restricted" ] || profile=RuntimeDefault apparmor=null
# With fsGroup, the kubelet would change the group of every file on the user's claim.
[ -z "$claim" ] || group=null
sed "s|\"@CLASS@\"|${class:+\"}${class:-null}${class:+\"}|; s|@SIZE@|${size:-10Gi}|; s|@CLAIM@|${claim:-$name}|
    s|@NAME@|$name|g; s|@SHARDS@|$shards|; s|@CPUS@|$cpus|; s|@MEMORY@|$memory|; s|@IMAGE@|$image|
    s|@PROFILE@|$profile|; s|@APPARMOR@|$apparmor|; s|@FSGROUP@|$group|" "$manifest" >"$out/kubernetes.yaml"

is_own_claim='' is_unfetched='' is_interrupted=''
if [ -n "$claim" ]; then
    kube get persistentvolumeclaim "$claim" >/dev/null || fail "cannot use --claim $claim in $namespace"
else
    create claim || fail "cannot create a claim in the namespace $namespace of $context"
    is_own_claim=1
fi
trap clean_up EXIT
trap 'exit 255' INT TERM
start_copy_pod
kube exec "$name" -- mkdir "/results/$name"{,/files,/store} ||
    fail "cannot write to the claim; the image needs mkdir, and user 65534 needs write access"
retry upload "/results/$name" -C "$out" shard.sh ||
    fail "cannot upload shard.sh; check that the image has tar and gzip, and that the node is not overloaded"
if ((${#uploads[@]})); then
    retry upload "/results/$name/files" -- "${uploads[@]}" ||
        fail "cannot upload ${uploads[*]}; check that they are readable, and that the claim has room"
fi
remove pod || fail "cannot delete the pod $name"

trap 'say "stopping the shards"; is_interrupted=1; trap "exit 255" INT TERM' INT TERM
create job || fail "cannot create the Job; it needs Kubernetes 1.30 or later, and the permissions in role.yaml"
is_unfetched=1
say "started the Job $name; the results go to $out"
wait_for_job
kube logs --selector="elenchus-fleet=$name" --prefix --tail=-1 --ignore-errors >"$out/logs/shards.log" || true
# A shard that could not start has no output.
columns='POD:.metadata.name,CODE:.status..exitCode,REASON:.status..reason,MESSAGE:.status..message'
kube get pods --selector="elenchus-fleet=$name" --output="custom-columns=$columns" >"$out/logs/pods.log" || true
remove job || fail "cannot delete the Job $name, which may still be running"

start_copy_pod
retry fetch || fail "cannot fetch the results into $out"
is_unfetched=''
merge_shards
