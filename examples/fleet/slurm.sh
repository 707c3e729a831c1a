#!/usr/bin/env bash
# Runs a campaign or a hunt as a Slurm job array, and merges the results. README.md is the guide.
set -euo pipefail

usage="usage: slurm.sh --shards N [--out DIR] [--cpus N] [--memory SIZE] [--SBATCH-OPTION=VALUE...] \\
    -- campaign|hunt ARGUMENT..."
# sbatch runs a copy of a script, which has no common.sh beside it.
[ -e "$(dirname "$0")/common.sh" ] || { echo "run slurm.sh itself, not through sbatch; $usage" >&2; exit 254; }
. "$(dirname "$0")/common.sh"

options=(--parsable)
while [ "${1:-}" != -- ]; do
    case ${1:-}:$# in
        --help:*) echo "$usage"; exit ;;
        *:[01]) refuse "$usage" ;;
        --shards:* | --out:* | --cpus:* | --memory:*) printf -v "${1#--}" %s "$2"; shift ;;
        --array=* | --output=* | --error=* | --open-mode=* | --job-name=* | --clusters=* | --wrap=*)
            refuse "${1%%=*} cannot be used with a fleet" ;;
        --*=*) options+=("$1") ;;
        *) refuse "unknown option $1; $usage" ;;
    esac
    shift
done
shift
read_command "$@"
[[ $out = /* ]] || out=$PWD/$out
[[ $out != *[%\\]* ]] || refuse "Slurm would replace the % or \\ in $out; choose another --out"
# These would hide running tasks from squeue.
for variable in ${!SQUEUE_@}; do unset "$variable"; done

write_shard "$PWD" "$out/store"
mkdir "$out/logs"
# A requeued task resumes its shard, and adds to its log.
job=$(sbatch --cpus-per-task="$cpus" --mem="$memory" "${options[@]}" --job-name="$name" --array="1-$shards" \
    --requeue --open-mode=append --output="$out/logs/shard-%a.log" \
    --wrap="exec sh $(quote "$out/shard.sh") \$SLURM_ARRAY_TASK_ID") || fail "sbatch did not accept the job"
job=${job%%;*}
trap 'say "cancelling job $job"; scancel "$job" || true; trap - INT TERM' INT TERM
say "submitted job $job; the results go to $out"

# If the controller does not answer, the tasks may still be running.
until tasks=$(squeue --all --noheader --name="$name" --format=%i) && [ -z "$tasks" ]; do
    sleep 5 || true
done
trap - INT TERM
merge_shards
