#!/usr/bin/env bash
# Prints the path of a Valkey server, which is installed from conda-forge into the cache if necessary.
#
#   RINGLEADER_VALKEY=$(scripts/valkey.sh) go test ./recommender/serving/server/...
exec "$(dirname "$0")/conda-program.sh" valkey-server valkey-server 9.1.0 "$@"
