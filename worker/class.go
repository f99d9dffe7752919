package worker

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// describeLimits tells a leader which built-in jobs the worker cannot train.
func (a *agent) describeLimits() *rpcpb.WorkerLimits {
	limits := &rpcpb.WorkerLimits{}
	if err := a.cfg.NoKernels; err != nil {
		limits.BuiltIn = err.Error()
	}
	if err := device.CheckPrecision(a.cfg.Device, "bfloat16"); err != nil {
		limits.Bfloat16 = err.Error()
	}
	return limits
}

// numericsClass returns the class in which this worker computes the job.
func (g *generation) numericsClass() string {
	return numerics.OfJob(g.agent.cfg.Device.Class(), g.spec.What.HasProgram())
}

// hasClassOf reports whether a checkpoint of the job was computed in this worker's class.
func (g *generation) hasClassOf(m *checkpoints.Manifest) bool {
	return numerics.AreAlike(m.Numerics, g.numericsClass(), g.spec.What.HasProgram())
}

// noteOtherClass adds a line to the job's history if it continues a checkpoint of another class.
// Later checkpoints name only the new class.
func (g *generation) noteOtherClass(m *checkpoints.Manifest) {
	if m.Numerics != "" && !g.hasClassOf(m) {
		g.replica.note(fmt.Sprintf("the checkpoint of step %d is of numerics class %s, and the job continues in %s; "+
			"its last bits may differ from those of a run in one class", m.Step, m.Numerics, g.numericsClass()))
	}
}
