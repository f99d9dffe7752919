package open_test

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/removal"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runmodel"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/ramdisk"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/pins"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// The world of TestRulesOfRuns has its stores in memory. The start rule, the names, the files in a
// store, retention and the state machine are the real ones. This file does what the commands do
// with them, and gang_test.go what a leader and its workers do.

const storeURL = "/memory/store"

// memoryStore is a store in memory with a URL.
type memoryStore struct {
	*mem.Store
	url string
}

func (s memoryStore) URL() string { return s.url }

// fixtures are what all worlds share.
type fixtures struct {
	dir         string
	jobs        map[runmodel.Kind]job.Spec
	sources     []*mem.Store // by version; the first one is empty
	undisturbed map[string]runmodel.Result
}

func must(t *testing.T, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

func newFixtures(t *testing.T) *fixtures {
	t.Setenv("TMPDIR", ramdisk.TempDir())
	f := &fixtures{dir: t.TempDir(), jobs: map[runmodel.Kind]job.Spec{}, undisturbed: map[string]runmodel.Result{}}
	_, err := synth.Write(filepath.Join(f.dir, "data"), synth.Options{Users: 20, Items: 20, Seed: 1})
	must(t, err)
	const program = "what: {program: {file: train.py, source: pass}, examples_per_shard: 1"
	for kind, text := range map[runmodel.Kind]string{
		runmodel.BuiltIn:  "what: {data: data, model: {preset: tiny}}",
		runmodel.Program:  program + "}\nhow: {checkpoint: {best: {max: score}}}",
		runmodel.Stopping: program + fmt.Sprintf(", validate: {every: %d}, stop: {max: score, patience: 1}}", runmodel.Period),
	} {
		f.jobs[kind], err = job.Parse([]byte(text), f.dir, fmt.Sprint("what.steps=", runmodel.Steps), "what.shards=1", "how.deadlines.store=1s",
			"how.store="+storeURL, "how.checkpoint.keep=1", fmt.Sprint("how.checkpoint.every=", runmodel.Period),
			fmt.Sprint("how.evaluate.every=", runmodel.Period))
		must(t, err)
	}
	ofSources := f.jobs[runmodel.Program]
	ofSources.What.Steps = runmodel.SourceSteps
	text, err := job.Canonical(ofSources)
	must(t, err)
	f.sources = []*mem.Store{mem.New()}
	for version := 1; version <= 3; version++ {
		store := mem.New()
		_, err := checkpoints.Write(t.Context(), store, "", newState(1, runmodel.SourceSteps, float32(version)), text, checkpoints.Manifest{})
		must(t, err)
		f.sources = append(f.sources, store)
	}
	return f
}

// world implements runmodel.World.
type world struct {
	t       *testing.T
	shared  *fixtures
	kind    runmodel.Kind
	dir     string // of the local runs
	store   memoryStore
	cluster *toyCluster

	commands  int // that have begun to train
	isDamaged bool
	backup    bytes.Buffer
	links     []runstore.Link
	submitted map[string]removal.Job // by key, with an id that no other cluster has used
}

func newWorld(t *testing.T, shared *fixtures, kind runmodel.Kind) *world {
	dir, err := os.MkdirTemp(shared.dir, "world")
	must(t, err)
	return &world{t: t, shared: shared, kind: kind, dir: dir, store: memoryStore{mem.New(), storeURL}, cluster: newToyCluster(t), submitted: map[string]removal.Job{}}
}

func (w *world) close()                        { must(w.t, os.RemoveAll(w.dir)) }
func (w *world) CanDeny(runmodel.Command) bool { return true }
func (w *world) LoseCluster()                  { w.cluster = newToyCluster(w.t) }

func (w *world) Remove(name string) {
	if !runmodel.IsKey(name) {
		must(w.t, os.RemoveAll(filepath.Join(w.dir, name)))
		return
	}
	ids := []string{w.cluster.View().JobByKey(name).Id}
	w.cluster.apply(&logpb.Command{Command: &logpb.Command_DeletionBegan{DeletionBegan: &logpb.DeletionBegan{JobIds: ids}}})
	w.cluster.apply(&logpb.Command{Command: &logpb.Command_DeletionEnded{DeletionEnded: &logpb.DeletionEnded{JobIds: ids}}})
}

// Prune kills the command after one change to the store, then after two, and so on until it ends.
func (w *world) Prune(keep int) {
	defer w.store.Inject(nil)
	for allowed := 1; ; allowed++ {
		plan, err := runstore.PlanPruning(w.t.Context(), w.store, keep)
		must(w.t, err)
		plan.SpareLinked(w.links)
		for j := range w.cluster.View().Jobs() {
			if j.Kept {
				plan.SpareRunsOf(state.NewestCheckpoint(j).GetDirectory(), "kept")
			}
		}
		changes := 0
		w.store.Inject(func(op mem.Op) mem.Fault {
			if op.Kind != "put" && op.Kind != "delete" {
				return mem.Fault{}
			}
			changes++
			if changes > allowed {
				return mem.Fault{Err: io.ErrClosedPipe}
			}
			return mem.Fault{}
		})
		if err := plan.Delete(w.t.Context()); changes <= allowed {
			must(w.t, err)
			return
		}
	}
}

// Keep does what `checkpoint keep` does, or for a key what the leader does.
func (w *world) Keep(name string) (undo func()) {
	ctx := w.t.Context()
	if !runmodel.IsKey(name) {
		run, err := w.relayStore().Names().Resolve(ctx, runstore.Request{Name: storeURL + "/" + name})
		must(w.t, err)
		mark, err := run.Keep(ctx)
		must(w.t, err)
		return func() { must(w.t, w.store.Delete(ctx, kept.NameRun(mark.Run))) }
	}
	control := func(action logpb.JobAction) {
		if j := w.cluster.View().JobByKey(name); j != nil {
			w.cluster.apply(&logpb.Command{Command: &logpb.Command_JobControlled{JobControlled: &logpb.JobControlled{JobId: j.Id, Action: action}}})
		}
	}
	control(logpb.JobAction_JOB_ACTION_KEEP)
	result := w.Resolve(name)
	file := kept.NameJob(w.submitted[name].ID)
	must(w.t, kept.Write(ctx, w.store, file, kept.Mark{Checkpoints: []string{result.Final, result.Best}}))
	return func() {
		control(logpb.JobAction_JOB_ACTION_UNKEEP)
		must(w.t, w.store.Delete(ctx, file))
	}
}

func (w *world) BackUp() {
	w.backup.Reset()
	must(w.t, w.cluster.View().WriteSnapshot(&w.backup))
}

func (w *world) Restore() {
	w.LoseCluster()
	if w.backup.Len() > 0 {
		restored, err := state.ReadSnapshot(bytes.NewReader(w.backup.Bytes()))
		must(w.t, err)
		w.cluster.State = restored
	}
}

func (w *world) ListStored() (stored []string) {
	files, err := w.store.List(w.t.Context(), "step-")
	must(w.t, err)
	for _, f := range files {
		if dir, isManifest := strings.CutSuffix(f.Name, "/"+checkpoints.ManifestName); isManifest {
			stored = append(stored, dir)
		}
	}
	return stored
}

func (w *world) Resolve(name string) (result runmodel.Result) {
	if runmodel.IsKey(name) {
		j := w.cluster.View().JobByKey(name)
		return runmodel.Result{Final: state.NewestCheckpoint(j).GetDirectory(), Best: state.BestCheckpoint(j).GetDirectory()}
	}
	url := w.locate(name)
	opener := open.Opener{Stores: w.relayStore()}
	if w.isDamaged { // only then is it worth reading the files
		if c, err := opener.Stores.VerifyCheckpoint(w.t.Context(), url, io.Discard); err == nil {
			result.Final = path.Base(c.URL)
		}
		return result
	}
	run, err := opener.Stores.FindRun(w.t.Context(), url, nil)
	must(w.t, err)
	if i := slices.IndexFunc(run.Checkpoints, func(f checkpoints.Found) bool { return f.Committed }); i >= 0 {
		result.Final = run.Checkpoints[i].Dir
	}
	if ranked, _, err := run.ListBest(w.t.Context()); err == nil {
		result.Best = ranked[0].Dir
	}
	return result
}

// locate returns a directory's path. For any other name, it returns the store's URL.
func (w *world) locate(name string) string {
	if name == runmodel.StoreName || runmodel.IsKey(name) {
		return storeURL
	}
	return filepath.Join(w.dir, name)
}

func (w *world) ReadOutput(name string) (text string, isWarned bool) {
	request := runstore.Request{Name: w.locate(name)}
	if runmodel.IsKey(name) {
		origin, err := checkpoints.DecodeOrigin(w.cluster.View().JobByKey(name).Start.Origin)
		must(w.t, err)
		request.Job = &rpcpb.JobInfo{Run: int32(origin.Run)}
	}
	number := w.relayStore().Names().FindNumber(w.t.Context(), request)
	files, err := outputs.ListOfRun(w.t.Context(), w.store, number)
	must(w.t, err)
	return string(w.store.Bytes("outputs/" + outputName)), len(files) > 0 && files[0].Warning != ""
}

func (w *world) Damage(checkpoint, prefix string) {
	w.isDamaged = true
	files, err := w.store.List(w.t.Context(), checkpoint+"/"+prefix)
	must(w.t, err)
	for _, f := range files {
		w.store.Set(f.Name, w.store.Bytes(f.Name)[:f.Size/2])
	}
}

// TrainUndisturbed computes the result from the toy model alone.
func (w *world) TrainUndisturbed(c runmodel.Command, in runmodel.Inputs) (result runmodel.Result) {
	key := fmt.Sprint(w.kind, c, in)
	if known, isKnown := w.shared.undisturbed[key]; isKnown {
		return known
	}
	opener, spec, _ := w.describe(c, in)
	_, err := opener.PinData(w.t.Context(), &spec)
	must(w.t, err)
	st := newState(spec.What.Digest(), 0, float32(in.Source))
	if c.Start == runmodel.Fork {
		st.Step = runmodel.SourceSteps
	}
	best := float32(-1)
	for isFirst := true; isFirst || !hasEnded(&spec, st); isFirst = false {
		st = advance(st, in)
		result.Final = checkpoints.Dir(st.Step, st.Digest())
		if weightOf(st) > best {
			best = weightOf(st)
			result.Best = result.Final
		}
	}
	w.shared.undisturbed[key] = result
	return result
}

// relayStore returns stores in which the world's store, and others, stand for their URLs.
func (w *world) relayStore(others ...checkpoints.Store) open.Stores {
	return open.Stores{Relayed: append([]checkpoints.Store{w.store}, others...)}
}

// describe returns what the flags and the job file of a command say.
func (w *world) describe(c runmodel.Command, in runmodel.Inputs) (open.Opener, job.Spec, open.StartRequest) {
	source := memoryStore{w.shared.sources[in.Source], "/memory/source-" + c.Source}
	opener := open.Opener{Stores: w.relayStore(source), Programs: true, Cache: filepath.Join(w.shared.dir, "cache")}
	spec := w.shared.jobs[w.kind]
	spec.How.StopAt = int64(c.StopAt)
	spec.How.Checkpoint.KeepBest = c.KeepBest
	if c.Longer {
		spec.What.Steps = runmodel.MoreSteps
	}
	request := open.StartRequest{Store: storeURL, StartNames: job.StartNames{FromScratch: c.FromScratch}}
	switch c.Start {
	case runmodel.Fork:
		request.Resume = source.url
		request.Fork = true
	case runmodel.StartFrom:
		spec.What.Start.From = source.url
		request.StartName = source.url
	case runmodel.OwnStore:
		request.Resume = storeURL
	case runmodel.OwnSource:
		spec.What.Start.From = storeURL
		request.StartName = storeURL
	}
	request.ResumeName = request.Resume
	return open.WithToyModel(opener, in.Examples), spec, request
}

// deny makes the store refuse reads until the next call of Inject.
func (w *world) deny(d runmodel.Denial) {
	rewritten := map[string]bool{}
	w.store.Inject(func(op mem.Op) mem.Fault {
		dir := path.Dir(op.Name)
		switch {
		case op.Kind == "put":
			// The first attempt at a manifest keeps an existing one.
			_, isSecond := rewritten[op.Name]
			rewritten[op.Name] = isSecond || path.Base(op.Name) != checkpoints.ManifestName
		case op.Kind != "open":
		case dir == d.Once:
			d.Once = ""
			return mem.Fault{Err: checkpoints.ErrDenied}
		case dir == d.Archived && !rewritten[op.Name]:
			return mem.Fault{Err: checkpoints.ErrDenied}
		}
		return mem.Fault{}
	})
}

func (w *world) Train(c runmodel.Command, in runmodel.Inputs, d runmodel.Denial) runmodel.Outcome {
	if j := w.cluster.View().JobByKey(c.Name); j != nil {
		return runmodel.Outcome{Final: state.NewestCheckpoint(j).GetDirectory()}
	}
	if d != (runmodel.Denial{}) {
		w.deny(d)
		defer w.store.Inject(nil)
	}
	opener, spec, request := w.describe(c, in)
	g := &gang{t: w.t, command: c, inputs: in, opener: opener, spec: spec, store: listingStore{memoryStore: w.store}, cluster: w.cluster}
	start := w.startLocally
	if runmodel.IsKey(c.Name) {
		start = w.submit
	}
	if err := start(g, request); err != nil {
		return runmodel.Outcome{Refusal: err.Error()}
	}
	w.commands++
	g.outcome.Output = fmt.Sprint(w.commands)
	j := removal.Job{ID: fmt.Sprint("job-", w.commands), Submitted: time.Now(), HasTrained: true}
	if c.Release == "" {
		g.store.list = written.NewWriter(j.ID)
	}
	g.train()
	j.Ended = time.Now()
	w.submitted[c.Name] = j
	advanceClock(time.Minute)
	return g.outcome
}

// startLocally does what `local` does before its workers start.
func (w *world) startLocally(g *gang, request open.StartRequest) error {
	ctx := w.t.Context()
	dir := filepath.Join(w.dir, g.command.Name)
	request.Attempt = open.ReadAttempt(dir)
	_, start, err := (open.Starter{Opener: g.opener}).OpenAtStart(ctx, &g.spec, request, io.Discard)
	if err = cmp.Or(err, g.opener.Stores.CheckStore(ctx, g.spec)); err != nil {
		return err
	}
	g.outcome.Notes = strings.Join(slices.Concat(start.Notes, start.Warnings), "\n")
	must(w.t, os.MkdirAll(dir, 0o700))
	var origin []byte
	if g.command.Release != runmodel.Release08 {
		must(w.t, open.RecordStart(dir, g.spec, start))
		g.recordResult = func(final string) { must(w.t, open.RecordResult(dir, final)) }
		origin, err = start.Origin.Encode()
		must(w.t, err)
	}
	g.cluster = newToyCluster(w.t)
	g.submit(start.URL, start.Step, request.Fork && !start.Continues, &logpb.JobSubmitted{
		Start: &logpb.Start{Origin: origin}, Earlier: describeEarlier(g.opener.Stores.FindEarlier(ctx, g.spec, start.Resume)),
	})
	return os.WriteFile(filepath.Join(dir, open.RunJob), g.job().Spec, 0o600)
}

// submit does what the workers do that open a submitted job and choose its start.
func (w *world) submit(g *gang, request open.StartRequest) error {
	ctx := w.t.Context()
	request.Key = g.command.Name
	pin, err := g.opener.OpenJob(ctx, job.PinRequest{Spec: g.spec, Resume: request.Resume, Fork: request.Fork, Names: &request.StartNames})
	if err != nil {
		return err
	}
	var prepared rpcpb.Prepared
	pins.Report(pin, &prepared)
	pins.Complete(&g.spec.What, &prepared)
	request.Continues = pin.Continues
	isFork := request.Fork && !pin.Continues
	chosen, earlier, err := g.opener.PinStart(ctx,
		job.PinRequest{Spec: g.spec, Resume: pin.ResumeURL, Fork: isFork, Names: &request.StartNames}, pin.ResumeStep)
	if err != nil {
		return err
	}
	g.outcome.Notes = pin.Notes + "\n" + chosen.Notes
	g.submit(pin.ResumeURL, pin.ResumeStep, isFork, &logpb.JobSubmitted{Key: request.Key, Start: &logpb.Start{Pending: true, Continues: pin.Continues}})
	g.cluster.apply(&logpb.Command{Command: &logpb.Command_StartChosen{StartChosen: &logpb.StartChosen{
		JobId: g.id, Origin: []byte(chosen.Origin), Continues: chosen.Continues,
		ResumeUrl: chosen.ResumeURL, ResumeStep: int64(chosen.ResumeStep), Earlier: describeEarlier(earlier),
	}}})
	return nil
}

func describeEarlier(found []checkpoints.Found) (earlier []*logpb.Checkpoint) {
	for _, f := range slices.Backward(found) {
		earlier = append(earlier, &logpb.Checkpoint{Step: int64(f.Step), Directory: f.Dir})
	}
	return earlier
}

// The toy model has one weight, which is also its score. Training scrambles it with the inputs.

func newState(of ringleader.Digest, step ringleader.Step, weight float32) *checkpoints.State {
	tensors := []checkpoints.Tensor{{Name: "w", Shape: []int{1}, Data: []float32{weight}}}
	return &checkpoints.State{Job: of, Step: step, Params: tensors, Moment1: tensors, Moment2: tensors}
}

func weightOf(st *checkpoints.State) float32 { return st.Params[0].Data[0] }

// advance returns the state of the next checkpoint.
func advance(st *checkpoints.State, in runmodel.Inputs) *checkpoints.State {
	weight := (int(weightOf(st))*7919 + in.Labels*31337 + in.Examples*50021 + 40009) % 65521
	return newState(st.Job, st.Step+runmodel.Period, float32(weight))
}

func stopsEarly(spec *job.Spec, st *checkpoints.State) bool {
	return spec.What.Stops() && st.Step == runmodel.Steps-runmodel.Period && int(weightOf(st))%2 == 0 && st.Step < spec.LastStep()
}

func hasEnded(spec *job.Spec, st *checkpoints.State) bool {
	return st.Step >= spec.LastStep() || stopsEarly(spec, st)
}
