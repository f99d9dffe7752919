// Package runname parses the names of runs and checkpoints, and looks them up in a job's record.
// It is the part of package runstore that needs no store, so coordinators can use it too.
package runname

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Best stands for the directory of a run's best checkpoint, as in RUN/step-best.
const Best = "step-best"

// Last stands for the directory of a run's newest checkpoint, whether or not the run has succeeded.
const Last = "step-last"

// ErrNoResult says that a name was to stand for the result of a run that has none.
var ErrNoResult = errors.New("the run has not succeeded")

// Kind says which checkpoint of a run a name selects.
type Kind int

// The kinds of names.
const (
	Newest      Kind = iota // RUN
	ByDirectory             // RUN/step-00000300-1234abcd
	ByStep                  // RUN/step-00000300
	ByScore                 // RUN/step-best
	ByRecency               // RUN/step-last
)

// Name is a parsed name.
type Name struct {
	Run    string // a path, a URL, or the id or key of a job
	Suffix string // what follows Run, with its leading slash; empty for Newest
	Kind   Kind
	Step   int64 // for ByDirectory and ByStep
}

var syntax = regexp.MustCompile(`^(.+)(/step-(?:best|last|(\d{1,18})|(\d{8,18})-[0-9a-f]{8}))/*$`)

// Parse splits a name. Any text without a known suffix names a whole run.
func Parse(text string) Name {
	match := syntax.FindStringSubmatch(text)
	if match == nil {
		return Name{Run: text}
	}
	n := Name{Run: match[1], Suffix: match[2], Kind: ByScore}
	if n.Suffix == "/"+Last {
		n.Kind = ByRecency
	}
	if digits := match[3]; digits != "" {
		n.Kind = ByStep
		n.Step, _ = strconv.ParseInt(digits, 10, 64) // 18 digits fit
	}
	if digits := match[4]; digits != "" {
		n.Kind = ByDirectory
		n.Step, _ = strconv.ParseInt(digits, 10, 64)
	}
	return n
}

// NeedsLookup reports whether the name selects a checkpoint without giving its directory.
func (n Name) NeedsLookup() bool { return n.Kind != Newest && n.Kind != ByDirectory }

// LookUp returns the directory of the checkpoint that a name with a suffix selects in a job.
func (n Name) LookUp(j *rpcpb.JobInfo) (dir string, _ error) {
	switch n.Kind {
	case ByScore:
		return CheckBest(j.Id, j.Spec, j.Best.GetDirectory())
	case ByRecency:
		if c := FindRecorded(j, -1); c != nil {
			return c.Directory, nil
		}
		return "", fmt.Errorf("job %s has no checkpoint on record", j.Id)
	case ByStep:
		if c := FindRecorded(j, n.Step); c != nil {
			return c.Directory, nil
		}
		return "", fmt.Errorf("job %s has no checkpoint of step %d on record", j.Id, n.Step)
	}
	return strings.TrimPrefix(n.Suffix, "/"), nil
}

// FindRecorded returns the checkpoint that a job has recorded for a step, or nil. A negative step
// selects the newest one.
func FindRecorded(j *rpcpb.JobInfo, step int64) *rpcpb.CheckpointInfo {
	for _, c := range slices.Backward(j.GetCheckpoints()) {
		if step < 0 || c.Step == step {
			return c
		}
	}
	return nil
}

// RefuseJob returns the error for a name that was to stand for the result of a job. state is the
// job's, such as "failed".
func RefuseJob(id, state string) error {
	return fmt.Errorf("%w: the state of job %s is %s; to use its newest checkpoint anyway, name %[2]s/%[4]s", ErrNoResult, id, state, Last)
}

// CheckBest returns the directory that a job has recorded as its best. It fails if there is none,
// or if the job does not name its metric.
func CheckBest(id string, canonical []byte, recorded string) (dir string, _ error) {
	spec, err := job.FromCanonical(canonical)
	switch {
	case err != nil:
	case spec.GuessesBest():
		err = job.ErrNoMetric
	case recorded == "":
		err = errors.New("none has an evaluation")
	default:
		return recorded, nil
	}
	return "", fmt.Errorf("find the best checkpoint of job %s: %w", id, err)
}

// MayMean reports whether a path or URL may have stood for the checkpoint with a URL.
func MayMean(name, checkpoint string) bool {
	n := Parse(name)
	fits := n.Kind == ByScore || n.Kind == ByRecency || n.Kind == ByStep && n.Step == Parse(checkpoint).Step
	at := place.Of(checkpoint)
	return at.Within(place.Of(name)) || fits && at.Within(place.Of(n.Run))
}

// GuessesBest reports whether a job, in canonical form, leaves open which of its steps is the best.
func GuessesBest(canonical []byte) bool {
	spec, err := job.FromCanonical(canonical)
	return err == nil && spec.GuessesBest()
}
