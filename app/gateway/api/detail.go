package api

import (
	"cmp"
	"errors"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Detail says in fields what an event or a reason says to people. app/gateway/openapi.json lists
// the kinds and causes. Later versions may add others.
type Detail struct {
	Kind   string `json:"kind"`
	Cause  string `json:"cause,omitempty"`
	Worker string `json:"worker,omitempty"`
	Job    string `json:"other_job,omitempty"` // that takes, gives or keeps workers
	// Step is the step that the event is about, or else the newest one in the coordinators' log.
	Step       int64  `json:"step"`
	Generation uint64 `json:"generation"`       // 0: none yet, or unknown
	Result     string `json:"result,omitempty"` // of an evaluation, as the worker words it
	Fault      bool   `json:"fault,omitempty"`  // something went wrong

	// Objections have failed the job, and Waiver is the line of a job file that waives them.
	Objections []objection.Objection `json:"objections,omitempty"`
	Waiver     string                `json:"waiver,omitempty"`
}

// Cause is one of the reasons for a generation.
type Cause struct {
	Cause  string `json:"cause"`
	Worker string `json:"worker,omitempty"`
	Job    string `json:"other_job,omitempty"` // that gets the worker
	Fault  bool   `json:"fault,omitempty"`     // of the worker, if there is one
}

func describeDetail(d history.Detail) Detail {
	raised, _ := errors.AsType[*objection.Error](objection.Decode(d.Objections))
	raised = cmp.Or(raised, &objection.Error{})
	return Detail{d.Kind, d.Cause, d.Worker, d.Job, d.Step, d.Generation, d.Result, d.IsFault(), raised.Objections, raised.Waiver}
}

func describeCauses(g *rpcpb.GenerationInfo) (causes []Cause) {
	for _, d := range history.CausesOf(g.Causes, g.Reason) {
		causes = append(causes, Cause{d.Cause, d.Worker, d.Job, d.IsFault()})
	}
	return causes
}
