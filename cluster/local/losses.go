package local

import (
	"context"
	"encoding/json"

	"github.com/ringleader-dev/ringleader/app/runs"
)

// recordStep adds a step to the report and to loss.csv, unless a worker has reported it before.
func (r *run) recordStep(m Message) (isNew bool) {
	if m.Name != "step" || m.Step <= r.report.Steps {
		return false
	}
	r.report.addStep(m.At.Sub(r.submitted), m.Event)
	r.losses.AddRow(runs.LossRow{Step: m.Step, Loss: m.Loss, Users: m.Users, Uncounted: m.Uncounted,
		LearningRate: m.LearningRate, GradientNorm: m.GradientNorm,
		UsersPerS: float64(m.Users) / max(m.Seconds, 1e-9)})
	return true
}

// stopWorkers ends the workers, and records the steps that they complete until then.
func (r *run) stopWorkers() {
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		stopProcesses(r.cluster.Workers)
	}()
	for {
		select {
		case m := <-r.cluster.messages:
			r.recordStep(m)
		case <-stopped:
			for len(r.cluster.messages) > 0 {
				r.recordStep(<-r.cluster.messages)
			}
			return
		}
	}
}

// recallLoss gives the report the loss of a last step that an earlier command has trained. Before
// version 0.9, only loss.csv recorded it exactly.
func (r *run) recallLoss(ctx context.Context) {
	report, p := r.report, r.plan
	if len(report.Trace) > 0 || p.Resumed.URL == "" {
		return
	}
	report.recalled = true
	if origin, _ := p.Opener.Stores.ReadOrigin(ctx, p.Resumed.URL); origin != nil && origin.End != nil && origin.End.Loss != nil {
		report.FinalLoss = *origin.End.Loss
		return
	}
	for _, run := range []string{p.Dir, p.Resumed.URL} {
		if losses, _ := runs.ReadLosses(run, report.Steps); len(losses) > 0 && losses[len(losses)-1].Step == report.Steps {
			report.FinalLoss = losses[len(losses)-1].Loss
			return
		}
	}
	report.recalled, report.lacksLoss = false, true
}

// MarshalJSON writes an unknown final loss as null, because 0 would win every comparison.
func (r *Report) MarshalJSON() ([]byte, error) {
	type plain Report
	if !r.lacksLoss {
		return json.Marshal((*plain)(r))
	}
	return json.Marshal(struct {
		*plain
		FinalLoss *float64 `json:"final_loss"`
	}{plain: (*plain)(r)})
}
