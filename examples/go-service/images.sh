#!/bin/sh
# Makes the images NAME:1 and NAME:2 of the two releases, without a registry. NAME is go-service by default.
set -eu
cd "$(dirname "$0")"
programs=$(mktemp -d)
trap 'rm -rf "$programs"' EXIT
# The image gets this directory too.
chmod 755 "$programs"
for release in 1 2; do
    # GOFLAGS=-race adds the race detector.
    go build -buildvcs=false -ldflags "-X main.builtAs=$release" -o "$programs/go-service"
    # The campaigns' own commands need sh and curl, and a test needs sync.
    PATH=$programs:$PATH ../compose/image.sh "${1:-go-service}:$release" go-service sh curl sync
done
