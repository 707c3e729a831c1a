#!/bin/sh
# Runs `docker run IMAGE test` as `elenchus test`, and `docker run IMAGE sh` as it is.
#
# The commands of Elenchus come first, since `test` is a program too.
case $(elenchus --help) in
    *"
  ${1:-} "*) exec elenchus "$@" ;;
esac
case ${1:--} in
    -*) ;;
    *) ! command -v "$1" >/dev/null || exec "$@" ;;
esac
exec elenchus "$@"
