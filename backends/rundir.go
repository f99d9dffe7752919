package backends

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/runstore"
	"github.com/ringleader-dev/ringleader/job"
)

// The files in which the directory of a local run records the runs that it has trained.
const (
	RunNumber  = ".run"  // the number of the last one; since version 0.9
	RunHistory = ".runs" // a trainedRun for each, as JSON, the latest first; since version 0.10
)

// maxTrained bounds the runs in RunHistory.
const maxTrained = 100

// trainedRun is a run that a directory has trained.
type trainedRun struct {
	Origin  checkpoints.Origin `json:"origin"`
	Outside bool               `json:"outside,omitempty"` // its store is not the folder RunStore
	Result  string             `json:"result,omitempty"`  // the checkpoint of its last success

	// Versions before 0.10 recorded only the run's number. The last row of their loss.csv has the
	// step and the loss of the result.
	OnlyNumber bool            `json:"only_number,omitempty"`
	ResultStep ringleader.Step `json:"result_step,omitempty"`
	ResultLoss float64         `json:"result_loss,omitempty"`
}

// readText returns a file of a directory without the space around it, or "".
func readText(dir, name string) string {
	text, _ := os.ReadFile(filepath.Join(dir, name))
	return string(bytes.TrimSpace(text))
}

// readTrained returns the runs that a directory has trained, the latest first. It returns nil for a
// folder that is not the directory of a run.
func readTrained(dir string) (trained []trainedRun) {
	// The directory of a checkpoint has a job too.
	if readText(dir, RunJob) == "" || readText(dir, checkpoints.IndexName) != "" {
		return nil
	}
	if json.Unmarshal([]byte(readText(dir, RunHistory)), &trained) != nil {
		trained = nil
	}
	number, _ := strconv.Atoi(readText(dir, RunNumber))
	if slices.ContainsFunc(trained, func(t trainedRun) bool { return t.Origin.Run >= number }) {
		return trained
	}
	// An earlier version has trained here last. A copy of a directory may have lost its hidden
	// files, and then the number is 0.
	last := trainedRun{Origin: checkpoints.Origin{Run: number}, OnlyNumber: true}
	if readText(dir, "state") == "succeeded" {
		losses := readText(dir, "loss.csv")
		row := losses[strings.LastIndexByte(losses, '\n')+1:]
		_, _ = fmt.Sscanf(row, "%d,%g", &last.ResultStep, &last.ResultLoss) // it may have no row
	}
	return slices.Insert(trained, 0, last)
}

func writeTrained(dir string, trained []trainedRun) error {
	text, err := json.Marshal(trained[:min(len(trained), maxTrained)])
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(filepath.Join(dir, RunHistory), append(text, '\n'), 0o666)
}

func (t trainedRun) number() int { return max(t.Origin.Run, checkpoints.FirstRun) }

// resultStep returns the step at which the run has last succeeded in the directory, or 0.
func (t trainedRun) resultStep() ringleader.Step {
	step, _ := checkpoints.StepOfDir(t.Result)
	return max(step, t.ResultStep)
}

// findIn returns the run in a catalog, or nil if it has no checkpoint there.
func (t trainedRun) findIn(catalog *runstore.Catalog) *runstore.Run {
	if t.OnlyNumber {
		return t.findByNumber(catalog)
	}
	run := catalog.FindNonce(t.Origin.Nonce)
	if run != nil {
		catalog.Restore(*run.Origin, t.Result)
		return run
	}
	run = catalog.Find(&t.Origin)
	if run != nil && run.Origin != nil && run.Origin.Nonce != "" {
		// Another attempt has begun the run with this number. Only an equal result ties it to ours.
		return catalog.FindWriter(t.Result)
	}
	catalog.Restore(t.Origin, t.Result)
	return catalog.Find(&t.Origin)
}

func (t trainedRun) findByNumber(catalog *runstore.Catalog) *runstore.Run {
	run := catalog.FindNumber(t.number())
	if t.ResultStep == 0 || run != nil && run.Newest().Step >= t.ResultStep {
		return run
	}
	return cmp.Or(t.findTakenOver(catalog), run)
}

// findTakenOver returns a run with the result that this one lacks, or nil. A later run of version
// 0.9 took a checkpoint over if it reached the same state, and listed its step as kept.
func (t trainedRun) findTakenOver(catalog *runstore.Catalog) *runstore.Run {
	var passed []runstore.Checkpoint
	for _, later := range catalog.Runs {
		for _, c := range later.Checkpoints {
			switch {
			case c.Step != t.ResultStep || later.Number() <= t.number() || c.Origin.Job != "":
			case c.IsResult() && c.Origin.End.Loss != nil && *c.Origin.End.Loss == t.ResultLoss:
				return later // it has taken over the best checkpoint too
			case !c.IsResult() && slices.Contains(c.Origin.Kept, int64(c.Step)):
				passed = append(passed, c)
			}
		}
	}
	if len(passed) != 1 {
		return nil
	}
	origin := *passed[0].Origin
	origin.Run = t.number()
	catalog.Restore(origin, passed[0].Dir)
	return catalog.Find(&origin)
}

// ReadAttempt returns what the directory of a local run records about its last command, or nil.
func ReadAttempt(dir string) *Attempt {
	trained := readTrained(dir)
	before, err := job.FromCanonical([]byte(readText(dir, RunJob)))
	if err != nil || trained == nil {
		return nil
	}
	a := &Attempt{Dir: dir, What: before.What, Store: before.How.Store, Run: trained[0].number(), trained: &trained[0]}
	if hasRunStore(dir) { // the directory may have moved
		a.Store = filepath.Join(dir, RunStore)
	}
	return a
}

// RecordStart records in the directory of a local run which run its job is about to train. Call it
// before RunJob is replaced.
func RecordStart(dir string, spec job.Spec, start Start) error {
	next := trainedRun{Origin: *start.Origin, Outside: FindPlace(spec.How.Store) != FindPlace(filepath.Join(dir, RunStore))}
	next.Origin.Kept = nil
	trained := readTrained(dir)
	if len(trained) > 0 && trained[0].Origin.IsSameRun(start.Origin) && trained[0].Origin.Nonce == start.Origin.Nonce {
		next.Result = trained[0].Result
		trained = trained[1:]
	}
	if err := writeTrained(dir, slices.Insert(trained, 0, next)); err != nil {
		return err
	}
	return atomicfile.WriteFile(filepath.Join(dir, RunNumber), fmt.Appendln(nil, start.Origin.Run), 0o666)
}

// RecordResult records the checkpoint with which the run of RecordStart has succeeded.
func RecordResult(dir, checkpointURL string) error {
	trained := readTrained(dir)
	if trained == nil {
		return fmt.Errorf("record the result in %s: its %s is gone", dir, RunJob)
	}
	_, trained[0].Result = splitURL(checkpointURL)
	return writeTrained(dir, trained)
}
