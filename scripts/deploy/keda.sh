#!/usr/bin/env bash
# Prints the folder with KEDA's Go module, which contains its operator and its schemas.
set -euo pipefail
module=github.com/kedacore/keda/v2@v2.20.2
cd /
go mod download $module
echo "$(go env GOMODCACHE)/$module"
