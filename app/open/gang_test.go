package open_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runmodel"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// toyCluster is the state machine of a cluster with one worker.
type toyCluster struct {
	*state.State
	t *testing.T
}

func newToyCluster(t *testing.T) *toyCluster {
	c := &toyCluster{state.New(), t}
	c.apply(&logpb.Command{Command: &logpb.Command_VersionAgreed{VersionAgreed: &logpb.VersionAgreed{LogVersion: state.RunsVersion}}})
	worker := &logpb.Worker{Id: "w", Incarnation: "1", Address: "w:1", Device: "cpu", NumericsClass: "k"}
	c.apply(&logpb.Command{Command: &logpb.Command_WorkerRegistered{WorkerRegistered: &logpb.WorkerRegistered{Worker: worker}}})
	return c
}

func (c *toyCluster) apply(command *logpb.Command) state.Result {
	index := c.View().Index + 1
	command.TimeMs = int64(index)
	command.Typed = true
	result, err := c.Apply(index, command)
	must(c.t, err)
	return result
}

// gang trains the toy model for one command.
type gang struct {
	t            *testing.T
	command      runmodel.Command
	inputs       runmodel.Inputs
	opener       open.Opener
	spec         job.Spec
	store        listingStore
	cluster      *toyCluster
	recordResult func(final string) // may be nil

	id      string // of the job
	origin  *checkpoints.Origin
	curves  curves.Recorder
	outcome runmodel.Outcome
}

func (g *gang) job() *logpb.Job { return g.cluster.View().Job(g.id) }

// submit completes an entry for the job, and applies it.
func (g *gang) submit(resumeURL string, resumeStep ringleader.Step, isFork bool, c *logpb.JobSubmitted) {
	text, err := job.Canonical(g.spec)
	must(g.t, err)
	g.id = fmt.Sprint("job-", g.cluster.View().Index)
	c.JobId = g.id
	c.Spec = text
	c.ResumeUrl = resumeURL
	c.ResumeStep = int64(resumeStep)
	c.Demand = &logpb.Demand{
		JobDigest: g.spec.What.Digest().String(), Store: storeURL, Device: "cpu", Shards: 1, MinWorkers: 1, MaxWorkers: 1, Fork: isFork,
		KeepCheckpoints: int32(g.spec.How.Checkpoint.Keep), KeepBest: int32(g.spec.CountBest()), Inherits: true,
	}
	g.cluster.apply(&logpb.Command{Command: &logpb.Command_JobSubmitted{JobSubmitted: c}})
}

func (g *gang) train() {
	j := g.job()
	g.origin, _ = checkpoints.DecodeOrigin(j.Start.Origin) // 0.8 has none
	g.outcome.FirstStep = int(j.ResumeStep)
	g.cluster.apply(&logpb.Command{Command: &logpb.Command_GenerationCreated{GenerationCreated: &logpb.GenerationCreated{
		JobId: g.id, Generation: &logpb.Generation{
			Number: 1, Reason: "started", ResumeUrl: j.ResumeUrl, ResumeStep: j.ResumeStep, NumericsClass: "k",
			Members: []*logpb.Member{{WorkerId: "w", Incarnation: "1", Shards: []int32{0}}},
		},
	}}})
	g.curves.Begin(ringleader.JobID(g.id), ringleader.Step(j.ResumeStep))
	defer g.storeCurves()
	st := g.loadState()
	for n := 0; g.outcome.Final == ""; n++ {
		if g.command.Ending != runmodel.Finish && n == g.command.After {
			g.stop()
			return
		}
		if !hasEnded(&g.spec, st) {
			st = advance(st, g.inputs)
		}
		g.evaluate(st)
		g.commit(st)
		if g.command.FailsEvaluation && hasEnded(&g.spec, st) {
			g.cluster.apply(&logpb.Command{Command: &logpb.Command_JobFailed{JobFailed: &logpb.JobFailed{JobId: g.id, Generation: 1, Error: "evaluation"}}})
			return
		}
	}
	g.storeOutput()
	if g.recordResult != nil {
		g.recordResult(g.outcome.Final)
	}
}

func (g *gang) loadState() *checkpoints.State {
	j := g.job()
	st := newState(g.spec.What.Digest(), ringleader.Step(j.ResumeStep), 0)
	for _, url := range []string{j.ResumeUrl, g.spec.What.Start.From} {
		if url != "" {
			c, err := g.opener.Stores.LoadCheckpoint(g.t.Context(), url, io.Discard)
			must(g.t, err)
			return newState(st.Job, st.Step, weightOf(c.State))
		}
	}
	return st
}

// stop cancels the job.
func (g *gang) stop() {
	g.cluster.apply(&logpb.Command{Command: &logpb.Command_JobControlled{JobControlled: &logpb.JobControlled{
		JobId: g.id, Action: logpb.JobAction_JOB_ACTION_CANCEL,
	}}})
	g.cluster.apply(&logpb.Command{Command: &logpb.Command_JobFinished{JobFinished: &logpb.JobFinished{
		JobId: g.id, State: logpb.JobState_JOB_STATE_CANCELLED, Reason: "cancelled",
	}}})
}

func (g *gang) evaluate(st *checkpoints.State) {
	score := float64(weightOf(st))
	g.curves.AddStep(curves.Entry{Step: st.Step, Time: time.Now()})
	g.curves.AddEvaluation(curves.Entry{Step: st.Step, Time: time.Now(), Score: &curves.Score{Metric: curves.Metric{Name: "score"}, Value: score}})
	g.cluster.apply(&logpb.Command{Command: &logpb.Command_JobEvaluated{JobEvaluated: &logpb.JobEvaluated{
		JobId: g.id, Step: int64(st.Step), Score: score, Metric: &logpb.Metric{Name: "score"},
	}}})
}

const outputName = "command.txt"

func (g *gang) storeOutput() {
	ctx := g.t.Context()
	update, err := outputs.BeginUpdate(ctx, g.store, cmp.Or(g.origin, &checkpoints.Origin{}).Run, []string{outputName})
	must(g.t, err)
	text := strings.NewReader(g.outcome.Output)
	must(g.t, outputs.Put(ctx, g.store, outputName, text, text.Size()))
	must(g.t, update.Finish(ctx, map[string]int64{outputName: text.Size()}, nil))
}

func (g *gang) storeCurves() {
	target := curves.Target{
		Open:  func(context.Context) (checkpoints.Store, error) { return g.store, nil },
		Limit: time.Minute, Generation: 1, Step: ringleader.Step(g.outcome.FirstStep), Log: slog.New(slog.DiscardHandler),
	}
	if g.origin != nil {
		target.Run = g.origin.Run
		target.Nonce = g.origin.Nonce
	}
	g.curves.Store(target).End()
	g.curves.Wait()
}

// commit stores a checkpoint, adds it to the log, and deletes what retention gives up.
func (g *gang) commit(st *checkpoints.State) {
	ctx := g.t.Context()
	dir := g.write(st)
	isFinal := hasEnded(&g.spec, st) && !g.command.FailsEvaluation
	committed := &logpb.CheckpointCommitted{
		JobId: g.id, InUse: g.cluster.View().ListInUse(g.job(), nil),
		Checkpoint: &logpb.Checkpoint{Step: int64(st.Step), Directory: dir, StateDigest: st.Digest().String(), Generation: 1, Final: isFinal},
	}
	if url := state.FindInheritURL(g.job()); url != "" {
		heir := runstore.Heir{Spec: &g.spec, Origin: g.origin, Storing: st.Step}
		found, err := heir.Inherit(ctx, g.store, g.store, path.Base(url))
		must(g.t, err)
		committed.InheritedMetric = &logpb.Metric{Name: found.Metric.Name}
		for _, c := range found.Checkpoints {
			committed.Inherited = append(committed.Inherited, &logpb.Checkpoint{Step: c.Step, Directory: c.Directory, Score: c.Score})
		}
	}
	result := g.cluster.apply(&logpb.Command{Command: &logpb.Command_CheckpointCommitted{CheckpointCommitted: committed}})
	g.outcome.Written = append(g.outcome.Written, dir)
	if isFinal {
		g.outcome.Final = dir
	} else if g.command.Ending == runmodel.Kill && len(g.outcome.Written) == g.command.After {
		return // the kill comes before the deletion
	}
	for _, retired := range g.cluster.View().ListDeletable(result, nil) {
		_, err := runstore.Retire(ctx, g.store, retired, g.origin)
		must(g.t, err)
	}
}

// write stores a checkpoint unless the store has it. As for a worker, the origin precedes the
// manifest.
func (g *gang) write(st *checkpoints.State) (dir string) {
	ctx := g.t.Context()
	g.store.Age(time.Second)
	dir = checkpoints.Dir(st.Step, st.Digest())
	if g.origin != nil {
		origin := *g.origin
		if hasEnded(&g.spec, st) {
			origin.End = &checkpoints.End{Complete: int64(st.Step) == g.spec.What.Steps || stopsEarly(&g.spec, st)}
			origin.End.Failed = g.command.FailsEvaluation
		}
		must(g.t, checkpoints.WriteOrigin(ctx, g.store, dir, origin))
	}
	if _, _, err := checkpoints.ReadManifest(ctx, g.store, dir); err != nil {
		_, err = checkpoints.Write(ctx, g.store, "", st, g.job().Spec, checkpoints.Manifest{Volatile: checkpoints.Volatile{Time: time.Now()}})
		must(g.t, err)
	}
	return dir
}
