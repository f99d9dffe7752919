package sources

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// jobFile is a job whose fields the tests change.
type jobFile struct {
	text   string
	python func(*testing.T) string // nil without a program
	set    string                  // further fields, as for --set, with blanks between them
}

var (
	sequencesJob = jobFile{text: "what: {data: data, steps: 4, shards: 2, model: {preset: tiny, init: normal}}"}
	rankerJob    = jobFile{text: `what: {data: data, task: rank, steps: 4, shards: 2,
  ranker: {user: none, past: 8, tower: transformer, width: 8, layers: 1, hidden: 8}}`}
	lineJob   = jobFile{text: "what: {program: {file: line.py}, epochs: 1, shards: 2, examples_per_shard: 3}", python: pythontest.NumPy}
	streamJob = jobFile{text: "what: {program: {file: stream.py, stream: true}, steps: 4, shards: 2}", python: pythontest.NumPy}
	towersJob = jobFile{python: pythontest.Torch, text: `what: {program: {file: towers.py, fork_rate: source},
  optimizer: {name: program}, steps: 4, shards: 2, examples_per_shard: 4}`}
)

func (f jobFile) with(set string) jobFile {
	f.set = strings.TrimSpace(f.set + " " + set)
	return f
}

// outcome is what a user sees of a job.
type outcome struct {
	weights  string  // a hash; unlike the state's digest, it does not cover the job itself
	score    float64 // of a program's evaluate
	marks    string  // that the program has written
	forkRate float64 // the learning rate in a fork of the job, with a custom optimizer
	failure  string
}

// effect is the change of one field of a job, and what follows from it.
type effect struct {
	job jobFile
	set string // as for --set
	// shows tells whether the outcomes without and with the change differ as they should.
	shows func(before, after outcome) bool
	// isLate changes the field after the job was submitted, so that only the worker sees it.
	isLate bool
}

// field returns the field that changes. A key of a mapping stands for the mapping.
func (e effect) field() string {
	field, _, _ := strings.Cut(e.set, "=")
	for _, mapping := range []string{"what.program.config", "what.program.env"} {
		if strings.HasPrefix(field, mapping+".") {
			return mapping
		}
	}
	return field
}

// changeWeights returns effects that give a job other weights.
func changeWeights(f jobFile, prefix string, changes ...string) (list []effect) {
	for _, set := range changes {
		list = append(list, effect{job: f, set: prefix + set, shows: func(before, after outcome) bool {
			return before.failure+after.failure == "" && after.weights != before.weights
		}})
	}
	return list
}

// fails is the effect of a change that the job's error must show.
func fails(text string) func(_, _ outcome) bool {
	return func(before, after outcome) bool {
		return !strings.Contains(before.failure, text) && strings.Contains(after.failure, text)
	}
}

func scores(want float64) func(_, _ outcome) bool {
	return func(before, after outcome) bool {
		return before.score != want && after.score == want && after.weights == before.weights
	}
}

var effects = slices.Concat(
	changeWeights(sequencesJob, "what.", "data=other", "seed=1", "shards=3", "users_per_shard=5", "steps=5",
		"precision=bfloat16", "reduction=exact16", "negatives.in_batch=7", "negatives.random=7", "negatives.min_unmasked=1"),
	changeWeights(sequencesJob, "what.model.", "preset=small", "layers=2", "width=16", "heads=4", "ffn=24", "dim=16", "window=8",
		"action_dim=4", "surface_dim=2", "item_hidden=16", "item_ids=true", "dropout=0.3", "temperature=0.5", "init=identity"),
	changeWeights(sequencesJob, "what.model.drop_features.", "item=true", "action=true", "surface=true", "duration=true",
		"absolute_time=true", "relative_time=true", "gap_time=true", "position=true"),
	changeWeights(sequencesJob, "what.loss.", "objective=next", "weights=pairs", "newest_weight=equal", "horizon_days=3",
		"logq=off", "full_windows=true", "pause_hours=24"),
	changeWeights(sequencesJob.with("what.loss.objective=dense_all_action"), "what.loss.", "positions=2"),
	changeWeights(sequencesJob, "what.optimizer.", "name=lion", "lr=0.01", "beta1=0.5", "beta2=0.5", "eps=0.001", "weight_decay=0.5",
		"schedule=linear", "warmup=0.6", "clip=0.001", `groups=[{params: "*", lr: 0.01}]`),
	changeWeights(sequencesJob.with("what.optimizer.name=sgd what.optimizer.momentum=0.5"), "what.optimizer.", "momentum=0.9", "nesterov=true"),
	changeWeights(jobFile{text: "what: {data: data, steps: 1, shards: 1}"}, "what.", "task=rank"),
	changeWeights(rankerJob, "what.ranker.", "past=4", "match=false", "tower=mean", "width=4", "heads=1", "layers=2",
		"mask_hours=2000", "follow_rates=true", "cross=1", "hidden=4", "dropout=0.5"),
	changeWeights(lineJob, "what.", "epochs=2", "program.config.first=1", "program.env.BIAS=1", "program.shuffle=none", "program.drop_last=true"),
	changeWeights(streamJob, "what.program.", "columns=true", "shuffle_block=2"),
	[]effect{
		{job: rankerJob, set: "what.ranker.user=unknown", shows: fails("unknown")},
		{job: lineJob, set: "what.program.file=stream.py", shows: fails("stream.py")},
		{job: streamJob, set: "what.program.stream=false", shows: fails("stream.py")},
		{job: lineJob, set: "how.python=/no/python", isLate: true, shows: fails("how.python")},

		// A worker compares what the submission has found.
		{job: sequencesJob, set: "what.data_digest=" + strings.Repeat("a", 64), isLate: true, shows: fails("the job was submitted with")},
		{job: rankerJob, set: "what.ranker.encoding=other", isLate: true, shows: fails("what.ranker.encoding")},
		{job: lineJob, set: "what.program.examples=23", isLate: true, shows: fails("23")},
		{job: lineJob, set: "what.program.numerics=other", isLate: true, shows: fails("other")},
		{job: lineJob, set: "what.program.data_sample=22:0123456789ab", isLate: true, shows: fails("differ")},

		{job: lineJob, set: "how.checkpoint.best.min=two", isLate: true, shows: scores(-2)},
		{job: lineJob, set: "how.checkpoint.best.max=two", isLate: true, shows: scores(2)},
		{job: validatedJob.with("what.stop.min=one"), set: "what.stop.min=two", isLate: true, shows: scores(-2)},
		{job: validatedJob.with("what.stop.max=one"), set: "what.stop.max=two", isLate: true, shows: scores(2)},
		{
			job: lineJob.with("what.program.env.HANGS=gradient how.deadlines.hang=200ms"), set: "how.deadlines.hang=400ms", isLate: true,
			shows: fails("has not computed for 200ms"), // a process gets half of the worker's time
		},
		{
			job: lineJob.with("what.program.env.HANGS=evaluate how.deadlines.evaluate=100ms"), set: "how.deadlines.evaluate=1s", isLate: true,
			shows: fails("still waits after 1s"),
		},

		{job: towersJob, set: "how.recompute=true", isLate: true, shows: func(before, after outcome) bool {
			return before.marks == "encode encode " && after.marks == before.marks+before.marks && after.weights == before.weights
		}},
		{job: towersJob, set: "what.program.fork_rate=new", isLate: true, shows: func(before, after outcome) bool {
			return before.forkRate == 0.05 && after.forkRate == 0.1
		}},
	},
)

var validatedJob = lineJob.with("what.validate.every=100 what.stop.patience=1")

// filledFields are those that a submission fills in for some jobs only.
var filledFields = []struct {
	field   string
	with    jobFile
	without jobFile
}{
	{"what.data_version", rankerJob, lineJob},
	{"what.program.joint", towersJob, lineJob},
	{"what.program.host", lineJob.with("what.isa=avx2"), lineJob},
	{"what.program.uses_epochs", towersJob, lineJob},
}

// TestEffects follows each field from the text of a job file through the submission to a worker's
// source and engine.
func TestEffects(t *testing.T) {
	slowtest.Mark(t)
	b := newBench(t)
	for _, e := range effects {
		t.Run(e.field(), func(t *testing.T) {
			if before, after := b.outcomeOf(t, e.job), b.outcomeWith(t, e); !e.shows(before, after) {
				t.Errorf("%s does not have its effect:\nwithout %+v\nwith    %+v", e.set, before, after)
			}
		})
	}
	for _, f := range filledFields {
		t.Run(f.field, func(t *testing.T) {
			key := fmt.Sprintf("%q:", f.field[strings.LastIndex(f.field, ".")+1:])
			if with, without := b.submitted(t, f.with), b.submitted(t, f.without); !strings.Contains(with, key) || strings.Contains(without, key) {
				t.Errorf("want %s only in the first job:\n%s\n%s", key, with, without)
			}
		})
	}
}

var discard = slog.New(slog.DiscardHandler)

// bench submits and trains jobs in one folder. It does either only once for a job file.
type bench struct {
	dir      string
	texts    map[string]string // see submitted
	outcomes map[string]outcome
}

func newBench(t *testing.T) *bench {
	b := &bench{t.TempDir(), map[string]string{}, map[string]outcome{}}
	noError(t, os.CopyFS(b.dir, os.DirFS("testdata")))
	for seed, name := range []string{"data", "other"} {
		_, err := synth.Write(filepath.Join(b.dir, name), synth.Options{Users: 40, Items: 60, Dim: 8, Requests: 3, Seed: uint64(seed)})
		noError(t, err)
	}
	return b
}

func (b *bench) marksFile() string { return filepath.Join(b.dir, "marks") }

func (b *bench) environment() []string { return append(os.Environ(), "MARKS="+b.marksFile()) }

// submit reads a job file, and fills it in as `job submit` does.
func (b *bench) submit(t *testing.T, f jobFile, more ...string) (job.Spec, error) {
	var set []string
	if f.python != nil {
		set = []string{"how.python=" + f.python(t), "how.deadlines.hang=1m"}
	}
	spec, err := job.Parse([]byte(f.text), b.dir, slices.Concat(set, strings.Fields(f.set), more)...)
	noError(t, err)
	_, err = open.Opener{Environment: b.environment(), Log: discard}.PinData(t.Context(), &spec)
	return spec, err
}

// submitted returns the job file that workers get.
func (b *bench) submitted(t *testing.T, f jobFile) string {
	key := f.text + f.set
	if b.texts[key] == "" {
		spec, err := b.submit(t, f)
		noError(t, err)
		text, err := job.Canonical(spec)
		noError(t, err)
		b.texts[key] = string(text)
	}
	return b.texts[key]
}

func (b *bench) outcomeOf(t *testing.T, f jobFile) outcome {
	text := b.submitted(t, f)
	if _, found := b.outcomes[text]; !found {
		b.outcomes[text] = b.trainText(t, text)
	}
	return b.outcomes[text]
}

func (b *bench) outcomeWith(t *testing.T, e effect) outcome {
	if e.isLate {
		return b.trainText(t, b.submitted(t, e.job), e.set)
	}
	spec, err := b.submit(t, e.job, e.set)
	if err != nil {
		return outcome{failure: err.Error()}
	}
	return b.train(t, spec)
}

func (b *bench) trainText(t *testing.T, text string, set ...string) outcome {
	spec, err := job.Parse([]byte(text), b.dir, set...)
	noError(t, err)
	return b.train(t, spec)
}

// train trains a job as a worker does that is alone.
func (b *bench) train(t *testing.T, spec job.Spec) (o outcome) {
	noError(t, os.WriteFile(b.marksFile(), nil, 0o600))
	dev, err := cpu.Open(cpu.Options{Lanes: 1})
	noError(t, err)
	defer dev.Close()
	opener := Opener{Device: dev, CacheDir: filepath.Join(b.dir, "cache"), Log: discard, Programs: true, Environment: b.environment()}
	source, err := opener.Open(t.Context(), spec, training.Host{OpenStore: open.Stores{}.OpenStore, Log: discard})
	if err != nil {
		return outcome{failure: err.Error()}
	}
	defer source.Close()
	e, err := engine.Open(engine.Config{What: spec.What, Source: source, Device: dev})
	noError(t, err)
	defer e.Close()
	var work engine.Work
	for s := range spec.What.Shards {
		work.Shards = append(work.Shards, ringleader.Shard(s))
	}
	noError(t, source.OpenShards(t.Context(), work.Shards...))
	if err := b.observe(t, spec.What, e, work, source.Model().EvaluatesLast, &o); err != nil {
		o.failure = err.Error()
	}
	return o
}

// observe makes all steps of a job, and then evaluates and forks it if it can.
func (b *bench) observe(t *testing.T, what job.What, e *engine.Engine, work engine.Work, evaluates bool, o *outcome) error {
	ctx := t.Context()
	group, err := allreduce.NewGroup(allreduce.DefaultConfig(), nil, nil)
	noError(t, err)
	defer group.Close(nil)
	noError(t, e.InitialiseState())
	for range e.Steps() {
		if _, err := e.Step(ctx, group, work); err != nil {
			return err
		}
	}
	st, err := e.Snapshot(nil)
	noError(t, err)
	weights, err := json.Marshal([]any{st.Params, st.Own})
	noError(t, err)
	marks, err := os.ReadFile(b.marksFile())
	noError(t, err)
	o.weights, o.marks = fmt.Sprintf("%.8x", sha256.Sum256(weights)), string(marks)
	if evaluates {
		evaluate, err := e.BeginEvaluation(ctx)
		noError(t, err)
		evaluation, err := evaluate(ctx)
		o.score = evaluation.Score
		return err
	}
	if what.HasOwnOptimizer() {
		if _, err = e.ForkState(ctx, training.Fork{State: st, Source: &what}); err == nil {
			_, err = e.Step(ctx, group, work)
		}
		o.forkRate, _ = e.LearningRate()
	}
	return err
}
