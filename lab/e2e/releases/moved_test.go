package releases

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// configuredJob trains plane.py with a gradient that takes the job's config.
var configuredJob = strings.NewReplacer(
	"portable.py, host: portable, config: {", "configured.py, config: {scale: 2, ",
	"mixed:", "optimizer: {lr: 0.05}\n  mixed:",
).Replace(portableJob)

// configuredGradient follows plane.py.
const configuredGradient = `
unscaled = gradient

def gradient(params, batch, step, config):
    points, targets = batch
    return unscaled(params, (points, targets * np.float32(config["scale"])), step)
`

// recordMovedStores leaves a coordinator whose stores have moved from "before" to "jobs". One store
// has three nights, of which the second has a mark. A paused job will continue the run of the
// other. An exported model names its job.
func (s *site) recordMovedStores() {
	c := s.enterFolder("moved")
	c.writeFile("configured.py", s.readFile("plane.py")+configuredGradient)
	c.writeFile("job.yaml", configuredJob)
	c.writeFile("token", c.runCommand("token new"))
	stop := c.startCoordinator("--stores " + here + "/before")
	stopWorker := c.startWorker("")
	const submit = "job submit job.yaml --set how.store=" + here + "/before/"
	c.runCommand(submit + "nightly --key night-1 --wait")
	c.runCommand(submit + "nightly --key night-2 --wait --start-from night-1")
	c.runCommand(submit + "nightly --key night-3 --wait --start-from night-2")
	c.runCommand("job keep night-2")
	c.runCommand("checkpoint export night-1 --out night-1.safetensors")
	c.runCommand(fmt.Sprintf("%splane --key begun --wait --set how.stop_at=%d", submit, halfway))
	stopWorker()
	c.runCommand(submit + "plane --key paused")
	c.runCommand("job pause paused")
	stop()

	c.copyFolder("before", "jobs")
	defer c.startCoordinator()()
	c.runCommand("coordinator move-stores --yes", here+"/before", here+"/jobs")
	c.runCommand("coordinator backup backup")
	noError(s.T, os.RemoveAll(filepath.Join(c.dir, "before")))
}

// continueMovedStores is the sequel of recordMovedStores.
func (s *site) continueMovedStores() []string {
	c := s.enterFolder("moved")
	const ofJob = `^\.(id|key|run|state|store|job_digest|checkpoints\[\d+\]\.(step|state_digest)|events\[\d+\]\.(kind|time))$`
	observed := []string{c.selectValues(c.runCommand("checkpoint show night-1.safetensors --json"), `^\.(.*digest|step)$`)}

	// Without a cluster, only its mark protects the second night.
	c.copyFolder("jobs/nightly", "copy")
	c.runCommand("checkpoint prune copy --keep-runs 1 --yes --without-cluster --token-file missing")
	observed = append(observed, c.selectValues(c.runCommand("checkpoint list copy --json"), `\.(run|step|state_digest)$`))

	c.runCommand("coordinator restore backup --data-dir again")
	stop := c.startCoordinator("--data-dir again")
	observed = append(observed, c.selectValues(c.runCommand("job show night-2 --json"), ofJob))
	stop()

	defer c.startCoordinator()()
	observed = append(observed, c.selectValues(c.runCommand("job show begun --json"), ofJob))
	defer c.startWorker("")()
	c.runCommand("job resume paused")
	c.awaitEnd("paused", "succeeded")
	return append(observed,
		regexp.MustCompile(`started at step \d+`).FindString(c.runCommand("job show paused")),
		c.runCommand("checkpoint digest paused"),
		c.runCommand("checkpoint digest night-1"),
	)
}
