#!/usr/bin/env bash
# Prints the path of a MinIO server, which is installed from conda-forge into the cache if necessary.
#
#   RINGLEADER_MINIO=$(scripts/minio.sh) go test ./checkpoints/s3
#
# With --cached, the script installs nothing, and prints nothing unless the cache has a server.
exec "$(dirname "$0")/conda-program.sh" minio minio-server 2024.12.18.13.15.44 "$@"
