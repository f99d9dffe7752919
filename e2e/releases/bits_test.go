package releases

import (
	"flag"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

var selectedJobs = flag.String("jobs", "", "the jobs of TestReleasedBits, with blanks between them (default: all)")

var comparedJobs = map[string]struct {
	job    string
	python func(*testing.T) string
}{
	"dense":        {describeTorchJob("dense"), pythontest.Torch},
	"own":          {describeTorchJob("own"), pythontest.Torch},
	"sparse":       {describeTorchJob("sparse"), pythontest.Torch},
	"joint":        {describeTorchJob("joint"), pythontest.Torch},
	"stream":       {describeTorchJob("stream"), pythontest.Torch},
	"jax":          {describeTorchJob("tree"), pythontest.Torch},
	"numpy":        {describePlaneJob("sgd"), pythontest.NumPy},
	"pinnerformer": {shopJob, pythontest.NumPy},
}

// TestReleasedBits trains each kind of job with the last release, with today's code, and with a
// gang of both. All three run on this machine, so their bits must be equal on any processor.
func TestReleasedBits(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	release := os.Getenv("RINGLEADER_RELEASED")
	if release == "" {
		t.Skip("RINGLEADER_RELEASED does not name a build of the last release; make test-bits sets it")
	}
	names := strings.Fields(*selectedJobs)
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(comparedJobs))
	}
	for _, name := range names {
		c, ok := comparedJobs[name]
		if !ok {
			t.Fatalf("-jobs %s: want some of %s", name, slices.Sorted(maps.Keys(comparedJobs)))
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := newSite(t, release, t.TempDir(), c.python(t))
			today := newSite(t, buildToday(t), old.dir, c.python(t))
			old.copyPrograms()
			old.writeFile("job.yaml", c.job)
			if c.job == shopJob {
				old.importFirstDay()
			}
			want := old.runCommand("checkpoint digest", old.trainAlone("old"))
			if today.checkDigest(today.trainAlone("today"), want); t.Failed() {
				return // a gang would wait in vain for two workers that agree
			}
			today.checkDigest(trainTogether(old, today), want)
		})
	}
}

// fiveShards cannot be divided evenly between two workers, nor between two lanes.
const fiveShards = " --set what.shards=5"

// trainAlone trains job.yaml in one lane, and returns the folder of the run.
func (s *site) trainAlone(dir string) string {
	s.Helper()
	s.runCommand("local job.yaml --lanes 1 --dir " + dir + fiveShards)
	return dir
}

// trainTogether trains job.yaml in a cluster that is halfway through an upgrade: the coordinator
// and one of two workers are today's, the other worker and the client are old. It returns the
// job's store.
func trainTogether(old, today *site) string {
	today.Helper()
	today.writeFile("token", today.runCommand("token new"))
	today.startCoordinator()
	old.environment = today.environment
	old.startWorker("--dir old-worker")
	today.startWorker("--lanes 2")
	old.runCommand("job submit job.yaml --key both --set how.workers.min=2 --set how.workers.max=2" + fiveShards)
	return today.awaitEnd("both", "succeeded")
}
