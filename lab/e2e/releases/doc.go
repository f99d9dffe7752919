// Package releases checks that today's program keeps the promises of earlier releases.
//
// testdata has an archive for each release, named after its commit. An archive holds the files
// that the release wrote: data sets, checkpoints, embeddings, keys, and a coordinator's log and
// backup. Its record.json has what the release said about them: digests, recommendations, and the
// answers of its commands and HTTP API, which later answers may only extend. An archive with the
// suffix -cuda has a cluster with an emulated GPU.
//
// Every archive has its release's cluster and small programs. A large part is only in the archives
// whose release has stored it in a new way, and the other records do not mention it:
//
//	the daily loop                       8589448a, 393ee192, 43b9f943, d5c13a5f
//	sparse tables                        a71bce78, 64daf739
//	embeddings in parts                  393ee192
//	origins, and given item vectors      43b9f943
//	the learned score                    43b9f943 (version 1), a2736fc4 (version 2)
//	removals                             a2736fc4
//	daily logs and their ranker          277d312f, d5c13a5f
//	data set 4, and learned item vectors d5c13a5f
//	data set 5, and the served log       64daf739
//
// TestRecordedVersions opens each archive, continues its unfinished runs and jobs, and compares the
// results with the record. It skips the parts that an archive lacks. It passes on any processor:
// in a different numerics class, it compares digests only for programs whose arithmetic is the same
// everywhere, and the weights of the others within a tolerance. With a SAMPLE_SEED, as in make
// test-all, it continues only the oldest archive, the newest and one that it draws.
//
// TestReleasedBits (make test-bits) trains jobs with a build of the last release and with today's.
//
// TestListingsOfTheLastRelease compares the output of all list and show commands of both builds.
//
// TestRollingUpgrade replaces the processes of the last release during a job. No test compiles an
// earlier one: the archives with other suffixes hold files that only their release could write.
//
// testdata also has the protocols of the last release, with which make lint compares today's.
//
// At a release, extend TestRecord with what the release newly stores, and run these commands on its
// commit. An archive stays in the history for ever, so keep it below 1 MB, and add -pinnerformer
// only if the release stores that model's files differently. The same holds for the GPU's archive.
//
// Then add the commit to the list `recorded`, scripts/released-build.sh and .ci/promises,
// and empty the list `corrections`. Record its level in coordinator/release/released_test.go, and
// open the next one in coordinator/release/release.go. The release becomes release.Oldest: move the
// rows of the table of settings to coordinator/release/testdata/settings-of-oldest.txt, and delete
// the code that only served the release before it.
//
//	make build tools
//	TOOLS=.cache/tools scripts/release-files.sh
//	export RINGLEADER_PYTHON=$(scripts/python-venv.sh)
//	export RINGLEADER_TORCH=$(scripts/program-python.sh)
//	go test ./lab/e2e/releases -run 'TestRecord$' -record "$PWD/bin/ringleader"
//	make cuda emulation
//	export LD_LIBRARY_PATH=$PWD/.cache/cuda-build/emulation
//	go test ./lab/e2e/releases -run 'TestRecord$' -gpu -record "$PWD/bin/ringleader-cuda"
package releases
