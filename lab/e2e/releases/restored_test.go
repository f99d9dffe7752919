package releases

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// enterFolder returns a site in a folder of this one, which it creates if necessary.
func (s *site) enterFolder(name string) *site {
	inner := *s
	inner.dir = filepath.Join(s.dir, name)
	inner.environment = slices.Clone(s.environment)
	noError(s.T, os.MkdirAll(inner.dir, 0o755))
	return &inner
}

func (s *site) copyFolder(from, to string) {
	s.Helper()
	noError(s.T, os.CopyFS(filepath.Join(s.dir, to), os.DirFS(filepath.Join(s.dir, from))))
}

// recordRestoredCluster leaves a restored coordinator, its backup, and the coordinator that it has
// replaced. A paused job will continue a portable run. The directory "short" lacks that job, which
// only its witness can tell.
func (s *site) recordRestoredCluster() {
	c := s.enterFolder("disaster")
	c.writeFile("portable.py", s.readFile("portable.py"))
	c.writeFile("job.yaml", portableJob)
	c.writeFile("token", c.runCommand("token new"))
	stop := c.startCoordinator("--data-dir replaced")
	c.runCommand("queue set early --weight 2")
	c.runCommand("coordinator backup first.backup")
	stop()

	c.runCommand("coordinator restore first.backup --data-dir coordinator")
	stop = c.startCoordinator("--ring-transport grpc")
	stopWorkers := c.startTwoWorkers()
	const submit = "job submit job.yaml --set how.workers.min=2 --set how.store=" + here + "/jobs/portable --key "
	c.runCommand(fmt.Sprintf("%sbegun --set how.stop_at=%d --wait", submit, halfway))
	stopWorkers()
	c.copyFolder("coordinator", "short")
	c.runCommand(submit + "paused")
	c.runCommand("job pause paused")
	c.runCommand("coordinator backup backup")
	stop()
	c.writeFile("short/witness", c.readFile("coordinator/witness"))
}

// startTwoWorkers waits until both workers have attached.
func (s *site) startTwoWorkers() (stop func()) {
	stopFirst := s.startWorker("--id first --dir first")
	stopSecond := s.startWorker("--id second --dir second")
	s.awaitIdleWorkers(2)
	return func() {
		stopFirst()
		stopSecond()
	}
}

// continueRestoredCluster is the sequel of recordRestoredCluster.
func (s *site) continueRestoredCluster() []string {
	c := s.enterFolder("disaster")
	if _, err := c.tryCommand("coordinator backup short.backup --data-dir short"); err == nil || !strings.Contains(err.Error(), "--salvage") {
		s.Errorf("a log that ends before its witness: %v; expected a refusal that names --salvage", err)
	}
	c.runCommand("coordinator backup short.backup --data-dir short --salvage")
	c.runCommand("coordinator backup intact.backup --data-dir coordinator")

	const ofJob = `^\.(id|key|run|state|job_digest|checkpoints\[\d+\]\.(step|state_digest)|events\[\d+\]\.(kind|time)|.*ring_transport)$`
	c.runCommand("coordinator restore backup --data-dir again")
	stop := c.startCoordinator("--data-dir again")
	fromBackup := c.selectValues(c.runCommand("job show begun --json"), ofJob)
	stop()

	defer c.startCoordinator("--data-dir replaced")()
	replaced := c.address
	defer c.startCoordinator("--ring-transport grpc")()
	both := c.runCommand("coordinator list --json --coordinators", c.address+","+replaced)
	defer c.startTwoWorkers()()
	c.runCommand("job resume paused")
	c.awaitEnd("paused", "succeeded")
	return []string{
		fromBackup,
		c.selectValues(c.runCommand("job show begun --json"), ofJob),
		fmt.Sprint("coordinators of another cluster: ", strings.Count(both, `"other_cluster": true`)),
		regexp.MustCompile(`started at step \d+`).FindString(c.runCommand("job show paused")),
		c.runCommand("checkpoint digest paused"),
		c.readFile("jobs/portable/outputs/arithmetic-26.txt"),
	}
}
