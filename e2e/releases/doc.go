// Package releases opens files that earlier versions of the program wrote: data sets, checkpoints,
// embeddings, keys, and the log of a coordinator. testdata has an archive for each version, which
// is named after its commit. Since c3b923f1, an archive also has the answers of the version's
// commands and HTTP API, which later answers may only extend. Since 8589448a, it also has own
// optimizers, a day of the daily loop, a project and a sweep. Since a71bce78, it also has large
// tables, a joint loss, a stream, learned item vectors, a secret, outputs and a deleted job.
// Since ba8c9354, it also has validations with an early stop, both trainers, a stream of columns,
// and a kept job. Since cabb23f5, it also has scripts whose hooks keep state, and a data set with
// item vectors and its embeddings. Since 393ee192, it also has a script with an installed callback,
// a short trend, one of two parts of embeddings, and checkpoints that wait for their evaluation.
// Since 43b9f943, it also has stores with origins, exact24, an unfinished fork, embeddings with the
// learned score, and a paused job that continues the run of another job.
// A second archive of cabb23f5 has a cluster with an emulated GPU.
//
// TestReleasedBits (make test-bits) trains jobs with a build of the last release and with today's.
//
// testdata also has the Go packages and the protocols of the last release, with which make lint
// compares those of today.
//
// At a release, run these commands on its commit, add the version to the list `recorded`, and put
// the commit into scripts/released-build.sh and .ci/promises:
//
//	make build tools
//	TOOLS=.cache/tools scripts/release-files.sh
//	export RINGLEADER_PYTHON=$(scripts/python-venv.sh)
//	export RINGLEADER_TORCH=$(scripts/program-python.sh)
//	go test ./e2e/releases -run 'TestRecord$' -record "$PWD/bin/ringleader"
//	make cuda emulation
//	export LD_LIBRARY_PATH=$PWD/.cache/cuda-build/emulation
//	go test ./e2e/releases -run 'TestRecord$' -gpu -record "$PWD/bin/ringleader-cuda"
package releases
