package releases

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runmodel"
	"github.com/ringleader-dev/ringleader/checkpoints/s3/minio"
	"github.com/ringleader-dev/ringleader/checkpoints/s3/miniotest"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

var sequences = flag.Uint64("sequences", 2, "number of sequences that TestRulesOfRuns draws")

// TestRulesOfRuns checks the five rules for runs with real processes. Half of the stores are
// folders, and half are in MinIO.
func TestRulesOfRuns(t *testing.T) {
	slowtest.Mark(t)
	shared := newRuleFixtures(t)
	for i := range *sequences {
		seed := uint64(sample.Seed()) + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := runmodel.Draw(seed)
			storeURL := filepath.Join(t.TempDir(), "store")
			if seed%2 == 1 {
				storeURL = fmt.Sprint("s3://bucket/", seed)
			}
			if v := runmodel.Check(shared.newWorld(t, s.Kind, storeURL), s); v != nil {
				t.Errorf("%v\n%v", v, s)
			}
		})
	}
}

// ruleFixtures are what all sequences share: the job files, the sources, and the S3 server.
type ruleFixtures struct {
	*site
	python      string
	today       string // the site has the binary of the last release
	s3          *miniotest.Server
	denier      *denier
	undisturbed map[string]runmodel.Result
}

func newRuleFixtures(t *testing.T) *ruleFixtures {
	f := &ruleFixtures{python: pythontest.NumPy(t), s3: miniotest.Start(t, os.Getenv(minio.Variable)), undisturbed: map[string]runmodel.Result{}}
	f.s3.MakeBucket("bucket")
	f.denier = startDenier(t, f.s3.Address)
	old, today := shareFolder(t)
	f.site, f.today = old, today.binary
	_, err := synth.Write(filepath.Join(f.dir, "data"), synth.Options{Users: 90, Items: 60, Seed: 5})
	noError(t, err)
	source, err := os.ReadFile("testdata/relabelled.py")
	noError(t, err)
	f.writeFile("train.py", string(source))
	f.writeFile(".inputs", "0 0 0")
	program := fmt.Sprintf("program: {file: train.py, env: {INPUTS: %s/.inputs}}, examples_per_shard: 128", f.dir)
	evaluated := fmt.Sprintf("evaluate: {every: %d}, ", runmodel.Period)
	for kind, job := range map[runmodel.Kind]struct{ what, how, checkpoint string }{
		runmodel.BuiltIn:  {what: "data: data, users_per_shard: 2, model: {preset: tiny, window: 8}", how: evaluated},
		runmodel.Program:  {what: program, how: evaluated, checkpoint: ", best: {max: score}"},
		runmodel.Stopping: {what: program + fmt.Sprintf(", validate: {every: %d}, stop: {max: score, patience: 2}", runmodel.Period)},
	} {
		f.writeFile(string(kind)+".yaml", fmt.Sprintf("what: {%s, steps: %d, shards: 1, optimizer: {lr: 0.05}}\nhow: {%scheckpoint: {every: %d, keep: 1%s}, deadlines: {hang: 5m, assemble: 5m}}",
			job.what, runmodel.Steps, job.how, runmodel.Period, job.checkpoint))
		for version := 1; version <= 3; version++ {
			f.runCommand(fmt.Sprintf("local --lanes 1 --set what.steps=%d --set what.optimizer.lr=0.0%d", runmodel.SourceSteps, version),
				string(kind)+".yaml", "--dir", fmt.Sprint(kind, version))
		}
	}
	return f
}

// realWorld implements runmodel.World.
type realWorld struct {
	*site
	shared   *ruleFixtures
	kind     runmodel.Kind
	storeURL string
	store    checkpoints.Store

	commands    int
	stopCluster func() // nil: none runs
}

func (f *ruleFixtures) newWorld(t *testing.T, kind runmodel.Kind, storeURL string) *realWorld {
	store, err := open.Stores{Getenv: f.s3.Getenv}.OpenStore(t.Context(), storeURL)
	noError(t, err)
	t.Cleanup(store.Close)
	w := &realWorld{site: newSite(t, f.today, t.TempDir(), f.python), shared: f, kind: kind, storeURL: storeURL, store: store}
	for name, value := range f.s3.Environment() {
		if value == f.s3.Endpoint() {
			value = f.denier.URL
		}
		w.environment = append(w.environment, name+"="+value)
	}
	return w
}

func (w *realWorld) CanDeny(c runmodel.Command) bool {
	return !open.IsLocal(w.storeURL) && !runmodel.IsKey(c.Name)
}

func (w *realWorld) Remove(name string) {
	if runmodel.IsKey(name) {
		w.runCommand("job delete", name)
		return
	}
	noError(w.T, os.RemoveAll(filepath.Join(w.dir, name)))
}

func (w *realWorld) Prune(keep int) {
	line := fmt.Sprint("checkpoint prune --yes --without-cluster --keep-runs ", keep)
	if w.stopCluster == nil {
		line += " --token-file missing" // so that it asks nobody
	}
	w.runCommand(line, w.storeURL)
}

func (w *realWorld) LoseCluster() {
	if w.stopCluster != nil {
		w.stopCluster()
	}
	w.stopCluster = nil
	noError(w.T, os.RemoveAll(filepath.Join(w.dir, "coordinator")))
}

func (w *realWorld) ListStored() (stored []string) {
	found, err := checkpoints.List(w.Context(), w.store, "")
	noError(w.T, err)
	for _, f := range found {
		if f.Committed {
			stored = append(stored, f.Dir)
		}
	}
	return stored
}

// spell returns a name of the model as an argument for a command.
func (w *realWorld) spell(name string) string {
	switch {
	case name == runmodel.StoreName:
		return w.storeURL
	case runmodel.IsKey(name):
		return name
	}
	return "./" + name
}

func (w *realWorld) Resolve(name string) runmodel.Result {
	final := w.findRead("checkpoint digest --json", w.spell(name))
	if exported := w.export(w.spell(name)); exported != "" && exported != final {
		w.Errorf("%s stands for %s, but its export reads %s", name, final, exported)
	}
	return runmodel.Result{Final: final, Best: w.export(w.spell(name) + "/step-best")}
}

func (w *realWorld) ReadOutput(name string) (text string, isWarned bool) {
	if w.kind == runmodel.BuiltIn {
		return "", false
	}
	dir := filepath.Join(w.TempDir(), "outputs")
	said, err := w.newCommand(w.Context(), "job outputs", w.spell(name), "--dir", dir).CombinedOutput()
	if err != nil && bytes.Contains(said, []byte("has no outputs")) {
		return "", false
	} else if err != nil {
		w.Fatalf("job outputs %s: %v\n%s", name, err, said)
	}
	content, err := os.ReadFile(filepath.Join(dir, "command.txt"))
	noError(w.T, err)
	return string(content), bytes.Contains(said, []byte("a different run"))
}

func (w *realWorld) Damage(checkpoint, prefix string) {
	files, err := w.store.List(w.Context(), checkpoint+"/"+prefix)
	noError(w.T, err)
	for _, f := range files {
		content, err := checkpoints.ReadObject(w.Context(), w.store, f.Name, f.Size)
		noError(w.T, err)
		noError(w.T, checkpoints.WriteObject(w.Context(), w.store, f.Name, content[:f.Size/2], false))
	}
}

// export returns the checkpoint that an export of a name reads, or "" if it fails.
func (w *realWorld) export(name string) string {
	return w.findRead("checkpoint export --json", name, "--out", filepath.Join(w.TempDir(), "model.safetensors"))
}

// findRead returns the checkpoint that a command reports in its JSON, or "" if it fails.
func (w *realWorld) findRead(line string, args ...string) string {
	out, err := w.tryCommand(line, args...)
	if err != nil {
		w.Log(err)
		return ""
	}
	var exported struct{ Checkpoint string }
	noError(w.T, json.Unmarshal([]byte(out), &exported))
	return path.Base(exported.Checkpoint)
}

// TrainUndisturbed asks the last release.
func (w *realWorld) TrainUndisturbed(c runmodel.Command, in runmodel.Inputs) runmodel.Result {
	key := fmt.Sprint(w.kind, c, in)
	if _, isKnown := w.shared.undisturbed[key]; !isKnown {
		alone := w.shared.newWorld(w.T, w.kind, filepath.Join(w.TempDir(), "store"))
		alone.binary = w.shared.binary
		alone.runCommand("local --lanes 1 --dir "+c.Name, alone.prepare(c, in)...)
		w.shared.undisturbed[key] = alone.Resolve(c.Name)
	}
	return w.shared.undisturbed[key]
}
