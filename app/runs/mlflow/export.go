package mlflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints/curves"
)

// Run is a run to export.
type Run struct {
	Experiment string
	Name       string
	// ID identifies the run, in letters and digits. An export with the same ID continues an earlier
	// one.
	ID         string
	Parameters map[string]string
	Tags       map[string]string
	Curves     []curves.Series
	Status     Status // empty: Finished
}

// Status is the status of a run in MLflow.
type Status string

// The statuses.
const (
	Scheduled Status = "SCHEDULED"
	Running   Status = "RUNNING"
	Finished  Status = "FINISHED"
	Failed    Status = "FAILED"
	Killed    Status = "KILLED"
)

// Limits of a call of runs/log-batch.
const (
	maxEntries    = 1000
	maxParameters = 100 // also of tags
	maxValue      = 500 // bytes of a parameter, in old servers
)

// idTag is the tag with Run.ID.
const idTag = "ringleader.run"

// curveTag begins the tags that have the own name of a curve whose name in MLflow has a suffix.
const curveTag = "ringleader.curve."

type entry struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

type metric struct {
	Key       string  `json:"key"`
	Value     float64 `json:"value"`
	Timestamp int64   `json:"timestamp"` // unix milliseconds
	Step      int64   `json:"step"`
}

type batch struct {
	RunID      string   `json:"run_id"`
	Metrics    []metric `json:"metrics,omitempty"`
	Parameters []entry  `json:"params,omitempty"`
	Tags       []entry  `json:"tags,omitempty"`
}

// Export copies a run to the server, and returns the run's id there. After an error, a second call
// continues with the same run; the server ignores points that it has.
func (s Server) Export(ctx context.Context, r Run) (id string, err error) {
	experiment, err := s.findExperiment(ctx, r.Experiment)
	if err != nil {
		return "", err
	}
	began, ended := r.interval()
	if id, err = s.findRun(ctx, experiment, r, began); err != nil {
		return "", err
	}
	for _, b := range r.batches(id) {
		if err := s.call(ctx, "runs/log-batch", b, nil); err != nil {
			return id, err
		}
	}
	update := map[string]any{"run_id": id, "status": cmp.Or(r.Status, Finished)}
	if r.Status != Scheduled && r.Status != Running {
		update["end_time"] = ended
	}
	return id, s.call(ctx, "runs/update", update, nil)
}

// findExperiment returns the id of an experiment, which it creates if necessary.
func (s Server) findExperiment(ctx context.Context, name string) (string, error) {
	var found struct {
		Experiment struct {
			ID string `json:"experiment_id"`
		} `json:"experiment"`
	}
	byName := url.Values{"experiment_name": {name}}
	lookUp := func() error { return s.call(ctx, "experiments/get-by-name", byName, &found) }
	err := lookUp()
	if refused, ok := errors.AsType[*statusError](err); ok && refused.Code == "RESOURCE_DOES_NOT_EXIST" {
		if err := s.call(ctx, "experiments/create", map[string]string{"name": name}, nil); err != nil {
			return "", err
		}
		err = lookUp()
	}
	return found.Experiment.ID, err
}

// findRun returns the id of the run of an earlier export, or of a new one.
func (s Server) findRun(ctx context.Context, experiment string, r Run, began int64) (string, error) {
	type info struct {
		Info struct {
			ID string `json:"run_id"`
		} `json:"info"`
	}
	var found struct {
		Runs []info `json:"runs"`
	}
	filter := fmt.Sprintf("tags.`%s` = '%s'", idTag, r.ID)
	search := map[string]any{"experiment_ids": []string{experiment}, "filter": filter, "max_results": 1}
	if err := s.call(ctx, "runs/search", search, &found); err != nil {
		return "", err
	}
	if len(found.Runs) > 0 {
		return found.Runs[0].Info.ID, nil
	}
	var created struct {
		Run info `json:"run"`
	}
	err := s.call(ctx, "runs/create", map[string]any{
		"experiment_id": experiment, "run_name": r.Name, "start_time": began, "tags": []entry{{idTag, r.ID}}}, &created)
	return created.Run.Info.ID, err
}

// batches cuts the run into calls of runs/log-batch.
func (r *Run) batches(id string) (list []batch) {
	for chunk := range slices.Chunk(listEntries(r.Parameters), maxParameters) {
		list = append(list, batch{RunID: id, Parameters: chunk})
	}
	var names []string
	for _, c := range r.Curves {
		names = append(names, c.Name)
	}
	renamed, tags := distinctNames(names, cleanCurveName), map[string]string{}
	maps.Copy(tags, r.Tags)
	for name, to := range renamed {
		if to != cleanCurveName(name) {
			tags[curveTag+to] = name
		}
	}
	for chunk := range slices.Chunk(listEntries(tags), maxParameters) {
		list = append(list, batch{RunID: id, Tags: chunk})
	}
	var metrics []metric
	for _, c := range r.Curves {
		name := renamed[c.Name]
		for i, step := range c.Steps {
			metrics = append(metrics, metric{name, c.Values[i], int64(c.Times[i] * 1000), int64(step)})
		}
	}
	for chunk := range slices.Chunk(metrics, maxEntries) {
		list = append(list, batch{RunID: id, Metrics: chunk})
	}
	return list
}

func listEntries(values map[string]string) (all []entry) {
	keys := slices.Sorted(maps.Keys(values))
	renamed := distinctNames(keys, cleanName)
	for _, key := range keys {
		value := values[key]
		all = append(all, entry{renamed[key], value[:min(len(value), maxValue)]})
	}
	return all
}

// interval returns the times of the first and the last point, in unix milliseconds.
func (r *Run) interval() (began, ended int64) {
	for _, c := range r.Curves {
		if n := len(c.Times); n > 0 {
			first, last := int64(c.Times[0]*1000), int64(c.Times[n-1]*1000)
			if began == 0 || first < began {
				began = first
			}
			ended = max(ended, last)
		}
	}
	return began, ended
}
