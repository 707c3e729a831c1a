#!/bin/sh
# Runs a class from src/, with the jars in lib/ and in CLASSPATH. Changed sources are compiled first.
#
# Usage: run.sh [JAVA_OPTION...] CLASS [ARGUMENT...]
set -eu
project=$(cd "$(dirname "$0")" && pwd)
jars="$project/lib/*${CLASSPATH:+:$CLASSPATH}"

cache="${TMPDIR:-/tmp}/elenchus-java-$(id -u)"
(umask 077 && mkdir -p "$cache")
[ -O "$cache" ] && [ ! -L "$cache" ] || { echo "$cache belongs to another user; set TMPDIR" >&2; exit 1; }

inputs() {
    find -L "$project/src" -name '*.java' -exec cat {} +
    ls -lL "$(command -v java)"
    [ ! -d "$project/lib" ] || ls "$project/lib"
    echo "${CLASSPATH:-}"
}
classes="$cache/$(inputs | cksum | tr ' ' -)"

if [ ! -d "$classes/" ]; then
    # Several nodes may compile at once, and none may see the other's unfinished classes.
    fresh=$(mktemp -d "$classes.XXXXXX")
    find -L "$project/src" -name '*.java' \
        -exec javac -J-XX:TieredStopAtLevel=1 -proc:none -encoding UTF-8 -cp "$jars" -d "$fresh" {} + >&2 ||
        { rm -r "$fresh"; exit 1; }
    ln -sfn "$fresh" "$classes"
fi
exec java -XX:+UseSerialGC -XX:-UsePerfData -cp "$classes:$jars" "$@"
