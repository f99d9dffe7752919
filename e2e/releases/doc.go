// Package releases opens files that earlier versions of the program wrote: data sets, checkpoints,
// embeddings, keys, and the log of a coordinator. testdata has an archive for each version, which
// is named after its commit. Since c3b923f1, an archive also has the answers of the version's
// commands and HTTP API, which later answers may only extend. Since 8589448a, it also has own
// optimizers, a day of the daily loop, a project and a sweep.
//
// testdata also has the Go packages and the protocols of the last release, with which make lint
// compares those of today.
//
// At a release, run these commands on its commit, and add the version to the list `recorded`:
//
//	make build tools
//	TOOLS=.cache/tools scripts/release-files.sh
//	export RINGLEADER_PYTHON=$(scripts/python-venv.sh)
//	export RINGLEADER_TORCH=$(scripts/program-python.sh)
//	go test ./e2e/releases -run 'TestRecord$' -record "$PWD/bin/ringleader"
package releases
