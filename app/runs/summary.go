package runs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
)

// Summary is what a run says about itself.
type Summary struct {
	Run         string          `json:"run"`                    // as the user named it
	Name        string          `json:"name,omitempty"`         // of the job
	Store       string          `json:"store"`                  // URL of the run's store
	JobDigest   string          `json:"job_digest,omitempty"`   // of the newest checkpoint
	StateDigest string          `json:"state_digest,omitempty"` // of the newest checkpoint
	Steps       ringleader.Step `json:"steps"`
	// WorkerHours is the time of all steps, each times its workers.
	WorkerHours float64 `json:"worker_hours"`
	// Scores has the newest point of each curve of evaluations.
	Scores map[string]Estimate `json:"scores"`
	// Best is the best evaluation by the job's metric, if the run has one.
	Best *BestEvaluation `json:"best,omitempty"`
	// What has the job's fields: "what.optimizer.lr". It is empty before the first checkpoint,
	// unless the run is local.
	What   map[string]any  `json:"what"`
	Curves []curves.Series `json:"curves"` // sorted by name
}

// Estimate is the result of an evaluation. Low and High are the ends of its 95 % interval, or both
// 0 if it has none.
type Estimate struct {
	Step  ringleader.Step `json:"step"`
	Value float64         `json:"value"`
	Low   float64         `json:"low,omitempty"`
	High  float64         `json:"high,omitempty"`
}

// BestEvaluation is the value of a job's metric at the step that the name step-best means.
type BestEvaluation struct {
	Metric string          `json:"metric"`
	Step   ringleader.Step `json:"step"`
	Value  float64         `json:"value"`
}

// SummarizeRun reads the curves, the job and the newest checkpoint of a run. run is its number in
// its store, or 0 if that is unknown. An error that wraps checkpoints.ErrCorrupt comes with a
// summary without the damaged parts, and so does a denial of some of the curves.
func SummarizeRun(ctx context.Context, stores open.Stores, runURL string, run int) (*Summary, error) {
	named, err := stores.FindRun(ctx, runURL, stores.Warn)
	if err != nil {
		return nil, err
	}
	store := named.Store
	defer store.Close()
	s := &Summary{Run: runURL, Store: store.URL(), What: map[string]any{}, Scores: map[string]Estimate{}}
	var damage error
	if s.Curves, err = ReadRunCurves(ctx, stores, runURL, cmp.Or(run, named.Number)); errors.Is(err, checkpoints.ErrCorrupt) || len(s.Curves) > 0 {
		damage = err
	} else if err != nil {
		return nil, err
	}
	record, err := s.readCheckpoint(ctx, store, named.Checkpoints)
	if err != nil {
		return nil, open.WithStoreCode(err)
	}
	unranked := s.readBest(ctx, curves.StoredRun{Store: store, Run: cmp.Or(run, named.Number)}, record)
	if len(s.What) == 0 && open.IsLocal(runURL) { // no checkpoint yet
		if dir, err := open.LocalPath(runURL); err == nil {
			if text, err := os.ReadFile(filepath.Join(dir, open.RunJob)); err == nil {
				s.readWhat(text)
			}
		}
	}
	if s.Steps == 0 && len(s.Curves) == 0 {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("run %s: has no curves and no checkpoint", runURL))
	}
	s.readScores()
	return s, cmp.Or(damage, unranked)
}

// SummarizeCurves is SummarizeRun for a job of whose store only the curves can be read.
func SummarizeCurves(ctx context.Context, store checkpoints.Store, j api.Job) (*Summary, error) {
	s := &Summary{Run: j.ID, Name: j.Name, Store: store.URL(), What: map[string]any{}, Scores: map[string]Estimate{}}
	var err error
	if s.Curves, err = curves.ReadRun(ctx, store, j.Run); err != nil && !errors.Is(err, checkpoints.ErrCorrupt) {
		return nil, open.WithStoreCode(err)
	}
	if n := len(j.Checkpoints); n > 0 {
		s.Steps, s.JobDigest, s.StateDigest = ringleader.Step(j.Checkpoints[n-1].Step), j.JobDigest, j.Checkpoints[n-1].StateDigest
	} else if len(s.Curves) == 0 {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("job %s: has no curves and no checkpoint", j.ID))
	}
	unranked := s.readBest(ctx, curves.StoredRun{Store: store, Run: j.Run}, checkpoints.Record{})
	s.readScores()
	return s, cmp.Or(err, unranked)
}

// ShowAs takes the settings from a job's spec as the coordinators have shown it to the caller, so
// that the summary hides what they hide. A job that has ended long ago may have no spec.
func (s *Summary) ShowAs(spec []byte) {
	if len(spec) == 0 {
		maps.DeleteFunc(s.What, func(field string, _ any) bool { return strings.HasPrefix(field, "what.program.") })
		return
	}
	clear(s.What)
	s.readWhat(spec)
}

// readCheckpoint reads the manifest and the job of the first intact checkpoint, if there is one,
// and returns its record of the best validation.
func (s *Summary) readCheckpoint(
	ctx context.Context, store checkpoints.Store, found []checkpoints.Found,
) (record checkpoints.Record, _ error) {
	for _, f := range found {
		m, _, err := checkpoints.ReadManifest(ctx, store, f.Dir)
		if checkpoints.IsDamage(err) {
			continue // unfinished or damaged
		} else if err != nil {
			return record, err
		}
		s.Steps, s.JobDigest, s.StateDigest = m.Step, m.Job.String(), m.State.String()
		text, err := checkpoints.ReadJob(ctx, store, f.Dir, m)
		if err != nil {
			return record, err
		}
		s.readWhat(text)
		return checkpoints.ReadRecord(ctx, store, f.Dir, m)
	}
	return record, nil
}

// readBest ranks the evaluations. record comes from the checkpoint at s.Steps.
func (s *Summary) readBest(ctx context.Context, run curves.StoredRun, record checkpoints.Record) error {
	ranking, err := curves.ReadRunRanking(ctx, job.Best{}, record, s.Steps, run)
	if steps := ranking.ListSteps(); len(steps) > 0 && ranking.Metric.Name != "" {
		value := ranking.Metric.Orient(ranking.Scores[steps[0]])
		if !math.IsNaN(value) && !math.IsInf(value, 0) {
			s.Best = &BestEvaluation{Metric: ranking.Metric.Name, Step: steps[0], Value: value}
		}
	}
	return open.WithStoreCode(err)
}

// readWhat reads the fields that determine the bits, also of jobs that this version cannot run.
func (s *Summary) readWhat(spec []byte) {
	var content struct {
		Name string         `json:"name"`
		What map[string]any `json:"what"`
	}
	numbers := json.NewDecoder(bytes.NewReader(printable.DropPartNames(spec)))
	numbers.UseNumber()
	if numbers.Decode(&content) == nil { // a text that is no job has no fields
		s.Name = content.Name
		flattenFields(s.What, "what", content.What)
	}
}

// flattenFields adds a value by its path, or the fields of an object or of a list of objects.
func flattenFields(to map[string]any, path string, v any) {
	isObject := func(v any) bool { _, ok := v.(map[string]any); return ok }
	if object, ok := v.(map[string]any); ok {
		for name, inner := range object {
			flattenFields(to, path+"."+name, inner)
		}
	} else if list, _ := v.([]any); slices.ContainsFunc(list, isObject) {
		for i, inner := range list {
			flattenFields(to, fmt.Sprintf("%s[%d]", path, i), inner)
		}
	} else {
		to[path] = v
	}
}

// readScores finds the newest results of evaluations, the newest step and the cost.
func (s *Summary) readScores() {
	for _, c := range s.Curves {
		last := len(c.Steps) - 1
		s.Steps = max(s.Steps, c.Steps[last])
		if c.Name == curves.WorkerSeconds {
			for _, seconds := range c.Values {
				s.WorkerHours += seconds / 3600
			}
		}
		if curves.IsScore(c.Name) {
			e := Estimate{Step: c.Steps[last], Value: c.Values[last]}
			e.Low, e.High = s.valueAt(c.Name+curves.Low, e.Step), s.valueAt(c.Name+curves.High, e.Step)
			s.Scores[c.Name] = e
		}
	}
}

// Curve returns the curve of a name, or one without points.
func (s *Summary) Curve(name string) curves.Series {
	i, ok := slices.BinarySearchFunc(s.Curves, name, func(c curves.Series, name string) int { return strings.Compare(c.Name, name) })
	if !ok {
		return curves.Series{Name: name}
	}
	return s.Curves[i]
}

// valueAt returns the value of a curve at a step, or 0.
func (s *Summary) valueAt(name string, step ringleader.Step) float64 {
	c := s.Curve(name)
	if i, ok := slices.BinarySearch(c.Steps, step); ok {
		return c.Values[i]
	}
	return 0
}
