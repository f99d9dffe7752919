package open

import (
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/job"
)

// ReadAttempt returns what the directory of a local run records about its last command, or nil.
func ReadAttempt(dir string) *Attempt {
	trained := runstore.ReadTrained(dir)
	before, storeURL, err := runstore.ReadLastJob(dir)
	if err != nil || trained == nil {
		return nil
	}
	return &Attempt{Dir: dir, What: before.What, Store: storeURL, Run: trained[0].Number(), trained: &trained[0]}
}

// RecordStart records in the directory of a local run which run its job is about to train. Call it
// before RunJob is replaced.
func RecordStart(dir string, spec job.Spec, start Start) error {
	return runstore.RecordStart(dir, spec.How.Store, start.Origin)
}

// RecordResult records the checkpoint with which the run of RecordStart has succeeded.
func RecordResult(dir, checkpointURL string) error { return runstore.RecordResult(dir, checkpointURL) }
