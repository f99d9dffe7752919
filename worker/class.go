package worker

import (
	"context"
	"fmt"
	"maps"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/hostprobe"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// describeLimits tells a leader which jobs the worker cannot train.
func (a *agent) describeLimits() *rpcpb.WorkerLimits {
	limits := &rpcpb.WorkerLimits{}
	if err := a.cfg.Unconfined; err != nil {
		limits.Unconfined = err.Error()
	}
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

// noteOtherNumerics is noteOtherClass for what a program's class leaves out: its libraries, and the
// arithmetic of its host.
func (g *generation) noteOtherNumerics(ctx context.Context, store checkpoints.Store, dir string, m *checkpoints.Manifest) {
	if !g.spec.What.HasProgram() {
		return
	}
	now := &g.spec.What.Program
	recorded := m.Libraries[hostprobe.ManifestKey]
	if recorded != g.assign.HostProbe { // opening the program has compared that one
		for _, note := range hostprobe.ListNotes(g.replica.source.Model().HostProbe, recorded, "where the checkpoint was written", now.Host) {
			g.replica.note(note)
		}
	}
	text, err := checkpoints.ReadJob(ctx, store, dir, m)
	if err != nil {
		g.agent.cfg.Log.Warn("cannot compare the program's libraries with the checkpoint's", "job", g.assign.JobId, "error", err)
		return
	}
	stored, _ := job.FromCanonical(text) // Go programs may store any JSON
	if was := stored.What.Program.Numerics; was != "" && was != now.Numerics {
		g.replica.note(fmt.Sprintf("the checkpoint of step %d has what.program.numerics %q, and the job continues with %q; "+
			"its last bits may differ from those of a run in one numerics class", m.Step, was, now.Numerics))
	}
}

// listLibraries implements saver.Config.Libraries.
func (g *generation) listLibraries() map[string]string {
	probe := g.replica.source.Model().HostProbe
	if probe == "" {
		return g.agent.cfg.Libraries
	}
	libraries := map[string]string{hostprobe.ManifestKey: probe}
	maps.Copy(libraries, g.agent.cfg.Libraries)
	return libraries
}
