package gpucheck

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/stats"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/lab/chaos"
)

// jobFile is a job of the check.
type jobFile struct {
	Path    string
	Set     []string // as for --set
	Workers int      // of its largest gang
}

func (f jobFile) with(set ...string) jobFile {
	f.Set = slices.Concat(f.Set, set)
	return f
}

// countWorkers gives each GPU a worker. Two workers share a single GPU, so that one can be killed.
func countWorkers(gpus int) int { return max(gpus, 2) }

// load opens the job for GPUs. Its deadlines allow for a notebook's few cores and cold caches.
func (f jobFile) load(ctx context.Context, opener open.Opener) (job.Spec, error) {
	f = f.with(fmt.Sprint("what.shards=", f.Workers), "how.device=cuda", "how.max_restarts=2", "how.deadlines.hang=1m", "how.deadlines.assemble=5m")
	spec, _, err := opener.LoadJob(ctx, f.Path, f.Set)
	return spec, err
}

// checkPromise trains a job twice on one GPU, and then on all GPUs through a kill.
func (c *checker) checkPromise(ctx context.Context, file jobFile) (string, error) {
	spec, err := file.load(ctx, c.opener)
	if err != nil {
		return "", err
	}
	first, err := c.trainJob(ctx, local.Options{Job: spec, Workers: 1})
	if err != nil {
		return "", err
	}
	gangs := []int{1, file.Workers}
	kill := fmt.Sprintf("and through a kill with %d workers", file.Workers)
	if len(c.gpus) == 1 && c.gpus[0].IsExclusive {
		gangs = gangs[:1]
		kill = "which admits one process at a time, so no second worker was killed"
	}
	for _, workers := range gangs {
		again, err := c.trainJob(ctx, local.Options{Job: spec, Workers: workers})
		if err != nil {
			return "", err
		}
		if again.StateDigest != first.StateDigest {
			return "", fmt.Errorf("the results do not repeat: the state digest is %s, and then %s in a gang of %d", first.StateDigest, again.StateDigest, workers)
		}
	}
	early, late := averageLosses(first.Trace)
	if hasFallen := late < early; !hasFallen {
		return "", fmt.Errorf("the mean loss goes from %.4g to %.4g; expected it to fall", early, late)
	}
	found := fmt.Sprintf("state digest %s twice on one GPU, %s; loss %.4g to %.4g", first.StateDigest, kill, early, late)
	declined := selectNotes(first, "cuBLASLt declined")
	if len(declined) > 0 {
		c.report.addLimit(Limit{slowBuiltIn, "cuBLASLt has no algorithm for some matrix products", upgradeLibrary})
	}
	return strings.Join(append([]string{found}, declined...), "; "), nil
}

// trainJob trains on a cluster of this machine. Of several workers, it kills one halfway.
func (c *checker) trainJob(ctx context.Context, run local.Options) (_ *local.Report, err error) {
	if run.Dir, err = os.MkdirTemp(c.dir, "run-"); err != nil {
		return nil, err
	}
	run.Coordinators = 1
	run.Lanes = 1
	expected := []int{run.Workers}
	var faults []string
	if run.Workers > 1 {
		faults = append(faults, fmt.Sprint("kill:worker:1@", run.Job.LastStep()/2))
		expected = append(expected, run.Workers-1)
	}
	report, err := chaos.RunFaults(ctx, c.opener, run, faults, c.Display())
	if err != nil {
		return nil, err
	}
	// A further generation means that a worker has failed or disagreed, even if the run recovered.
	var sizes []int
	var reasons []string
	for _, g := range report.Generations {
		sizes = append(sizes, len(g.Members))
		reasons = append(reasons, g.Reason)
	}
	if !slices.Equal(sizes, expected) {
		return nil, fmt.Errorf("the generations have %v workers; expected %v: %s", sizes, expected, strings.Join(reasons, "; "))
	}
	return report, nil
}

// averageLosses returns the mean losses of the first and the last third of the steps.
func averageLosses(steps []local.CompletedStep) (early, late float64) {
	var losses []float64
	for _, step := range steps {
		losses = append(losses, step.Loss)
	}
	third := len(losses) / 3
	return stats.Mean(losses[:third]), stats.Mean(losses[len(losses)-third:])
}

// selectNotes returns the notes of a run that contain one of some phrases.
func selectNotes(report *local.Report, phrases ...string) []string {
	return slices.DeleteFunc(slices.Clone(report.Notes), func(note string) bool {
		return !slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(note, phrase) })
	})
}
