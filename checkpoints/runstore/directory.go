package runstore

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
	"github.com/ringleader-dev/ringleader/job"
)

// The files in the directory of a local run.
const (
	RunStore   = "store"    // the checkpoints, unless the job has a how.store
	RunJob     = "job.json" // the job in canonical form
	RunState   = "state"    // one word: running, succeeded, failed or cancelled
	RunNumber  = ".run"     // the number of its last run; since version 0.9
	RunHistory = ".runs"    // a Trained for each run, as JSON, the latest first; since version 0.10
)

// maxTrained bounds the runs in RunHistory.
const maxTrained = 100

// Trained is a run that a directory has trained.
type Trained struct {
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

// ReadTrained returns the runs that a directory has trained, the latest first. It returns nil for a
// folder that is not the directory of a run.
func ReadTrained(name string) (trained []Trained) {
	dir := findFolder(name)
	// The directory of a checkpoint has a job too.
	if dir == "" || readText(dir, RunJob) == "" || readText(dir, checkpoints.IndexName) != "" {
		return nil
	}
	if json.Unmarshal([]byte(readText(dir, RunHistory)), &trained) != nil {
		trained = nil
	}
	number, _ := strconv.Atoi(readText(dir, RunNumber))
	if slices.ContainsFunc(trained, func(t Trained) bool { return t.Origin.Run >= number }) {
		return trained
	}
	// An earlier version has trained here last. A copy of a directory may have lost its hidden
	// files, and then the number is 0.
	last := Trained{Origin: checkpoints.Origin{Run: number}, OnlyNumber: true}
	if readText(dir, RunState) == "succeeded" {
		losses := readText(dir, "loss.csv")
		row := losses[strings.LastIndexByte(losses, '\n')+1:]
		_, _ = fmt.Sscanf(row, "%d,%g", &last.ResultStep, &last.ResultLoss) // it may have no row
	}
	return slices.Insert(trained, 0, last)
}

func writeTrained(dir string, trained []Trained) error {
	text, err := json.Marshal(trained[:min(len(trained), maxTrained)])
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(filepath.Join(dir, RunHistory), append(text, '\n'), 0o666)
}

// Number returns the number of the run in its store.
func (t Trained) Number() int { return max(t.Origin.Run, checkpoints.FirstRun) }

// resultStep returns the step at which the run has last succeeded in the directory, or 0.
func (t Trained) resultStep() ringleader.Step {
	step, _ := checkpoints.StepOfDir(t.Result)
	return max(step, t.ResultStep)
}

// FindIn returns the run in a catalog, or nil if it has no checkpoint there.
func (t Trained) FindIn(catalog *Catalog) *Run {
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

func (t Trained) findByNumber(catalog *Catalog) *Run {
	run := catalog.FindNumber(t.Number())
	if t.ResultStep == 0 || run != nil && run.Newest().Step >= t.ResultStep {
		return run
	}
	return cmp.Or(t.findTakenOver(catalog), run)
}

// findTakenOver returns a run with the result that this one lacks, or nil. A later run of version
// 0.9 took a checkpoint over if it reached the same state, and listed its step as kept.
func (t Trained) findTakenOver(catalog *Catalog) *Run {
	var passed []Checkpoint
	for _, later := range catalog.Runs {
		for _, c := range later.Checkpoints {
			switch {
			case c.Step != t.ResultStep || later.Number() <= t.Number() || c.Origin.Job != "":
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
	origin.Run = t.Number()
	catalog.Restore(origin, passed[0].Dir)
	return catalog.Find(&origin)
}

// RecordStart records in the directory of a local run which run its job is about to train. Call it
// before RunJob is replaced.
func RecordStart(dir, storeURL string, origin *checkpoints.Origin) error {
	next := Trained{Origin: *origin, Outside: FindPlace(storeURL) != FindPlace(filepath.Join(dir, RunStore))}
	next.Origin.Kept = nil
	trained := ReadTrained(dir)
	if len(trained) > 0 && trained[0].Origin.IsSameRun(origin) && trained[0].Origin.Nonce == origin.Nonce {
		next.Result = trained[0].Result
		trained = trained[1:]
	}
	if err := writeTrained(dir, slices.Insert(trained, 0, next)); err != nil {
		return err
	}
	return atomicfile.WriteFile(filepath.Join(dir, RunNumber), fmt.Appendln(nil, origin.Run), 0o666)
}

// RecordResult records the checkpoint with which the run of RecordStart has succeeded.
func RecordResult(dir, checkpointURL string) error {
	trained := ReadTrained(dir)
	if trained == nil {
		return fmt.Errorf("record the result in %s: its %s is gone", dir, RunJob)
	}
	_, trained[0].Result = SplitURL(checkpointURL)
	return writeTrained(dir, trained)
}

// ReadJobFile returns the RunJob of a directory, which is empty if it cannot be read.
func ReadJobFile(name string) []byte { return []byte(readText(findFolder(name), RunJob)) }

// ReadLastJob returns the job that a directory has trained last, and that job's store.
func ReadLastJob(dir string) (spec job.Spec, storeURL string, err error) {
	spec, err = job.FromCanonical(ReadJobFile(dir))
	if hasRunStore(dir) { // the directory may have moved
		return spec, filepath.Join(dir, RunStore), err
	}
	return spec, spec.How.Store, err
}

// checkRecords returns an error if a directory has a record that ReadTrained cannot use.
func checkRecords(name string) error {
	dir := findFolder(name)
	if dir == "" {
		return nil
	}
	for _, record := range []string{RunJob, RunHistory, RunNumber} {
		file := filepath.Join(dir, record)
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if !json.Valid(text) {
			return fmt.Errorf("%s: %w", file, checkpoints.ErrCorrupt)
		}
	}
	return nil
}
