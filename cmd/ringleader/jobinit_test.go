package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
)

// writeFiles makes a new working directory with these files.
func writeFiles(t *testing.T, files map[string]string) {
	t.Chdir(t.TempDir())
	for name, text := range files {
		noError(t, os.MkdirAll(filepath.Dir(name), 0o777))
		noError(t, os.WriteFile(name, []byte(text), 0o666))
	}
}

// initJob returns the job file and the notes that job init prints.
func initJob(t *testing.T, args ...string) (text, notes string) {
	t.Helper()
	var out, warn strings.Builder
	root := newRoot()
	root.SetOut(&out)
	root.SetErr(&warn)
	root.SetArgs(append([]string{"job", "init"}, args...))
	noError(t, root.ExecuteContext(t.Context()))
	return out.String(), warn.String()
}

func parseJob(t *testing.T, text string) job.Spec {
	t.Helper()
	spec, err := job.Parse([]byte(text), ".")
	noError(t, err)
	return spec
}

func TestInitFindsTheEnvironment(t *testing.T) {
	const inline = "# /// script\n# dependencies = []\n# ///\n"
	for _, c := range []struct{ source, files, project, want string }{
		{"", "uv.lock", "", ""},
		{inline, "", "", "inline"},
		{"", "", ".", ""},
		{inline, "", ".", "inline"},
		{inline, "requirements.txt", ".", "requirements.txt"},
		{"", "requirements.txt pyproject.toml", ".", "pyproject.toml"},
		{inline, "pyproject.toml src/train.py.lock", ".", "src/train.py.lock"},
		{inline, "uv.lock src/train.py.lock", "src", "train.py.lock"},
		{"", "requirements.txt pyproject.toml uv.lock", ".", "uv.lock"},
	} {
		files := map[string]string{"src/train.py": c.source}
		for name := range strings.FieldsSeq(c.files) {
			files[name] = ""
		}
		writeFiles(t, files)
		text, notes := initJob(t, "src/train.py", "--project="+c.project)
		if p := parseJob(t, text).What.Program; p.File != "src/train.py" || p.Project != c.project || p.Environment != c.want {
			t.Errorf("%+v: %+v", c, p)
		}
		if strings.Contains(notes, "lists no packages") != (c.project != "" && c.want == "") {
			t.Errorf("%+v: notes %q", c, notes)
		}
	}
}

func TestInitReadsTheProgram(t *testing.T) {
	writeFiles(t, map[string]string{
		"plain.py": "class Net:\n    def evaluate(self): ...\n    def optimizer(self): ...\n",
		"own.py":   "def optimizer(model, config): config['lr'], config[\"lr\"], config.get('eps')\ndef evaluate(model, config): config['k']\n",
	})
	text, notes := initJob(t, "plain.py")
	plain := parseJob(t, text)
	if plain.Name != "plain" || plain.What.HasOwnOptimizer() || plain.How.Evaluate.Every != 0 || notes != "" {
		t.Errorf("%s%s", notes, text)
	}
	// The comments show defaults, except for a few examples.
	uncommented := regexp.MustCompile(`(?m)^( *)# (schedule|warmup|clip|device|workers):`).ReplaceAllString(text, "$1$2:")
	if got := parseJob(t, uncommented); got != plain || uncommented == text {
		t.Errorf("without comments:\n got %+v\nwant %+v", got, plain)
	}
	text, notes = initJob(t, "own.py")
	if own := parseJob(t, text); !own.What.HasOwnOptimizer() || own.How.Evaluate.Every == 0 || !strings.HasSuffix(notes, ": lr, k\n") {
		t.Errorf("%s%s", notes, text)
	}
	if text, _ := initJob(t); text != string(job.Template()) {
		t.Errorf("without a program: %s", text)
	}
}

func TestInitWritesAFastJob(t *testing.T) {
	const own = "def optimizer(model, config): ...\n"
	for _, c := range []struct {
		source, workers  string
		shards, examples int
		sparse           bool
	}{
		{"def model(config): ...\n", "2", 2, 32, false},
		{"def model(config): ...\n" + own, "3", 3, 21, true},
		{"def init(config): ...\n" + own, "1024", 1024, 1, false},
	} {
		writeFiles(t, map[string]string{"train.py": c.source})
		text, notes := initJob(t, "train.py", "--workers", c.workers)
		s := parseJob(t, text)
		if w, k := s.What, s.How.Checkpoint; w.Shards != c.shards || w.UsersPerShard != c.examples || w.Program.Sparse != c.sparse ||
			k.Every != 0 || k.Interval == 0 || (notes != "") != (c.shards*c.examples != 64) {
			t.Errorf("%+v:\n%s%s", c, notes, text)
		}
	}
}

func TestInitUpdatesOnTheGPU(t *testing.T) {
	const model = "def model(config): ...\n"
	for _, c := range []struct{ source, device, want string }{
		{model, "cuda", job.UpdateOnDevice},
		{model, "cpu", ""},
		{model + "def optimizer(model, config): ...\n", "cuda", ""},
		{model + "def trainer(config): ...\n", "cuda", ""},
		{"def init(config): ...\n", "cuda", ""},
	} {
		writeFiles(t, map[string]string{"train.py": c.source})
		if text, _ := initJob(t, "train.py", "--device", c.device); parseJob(t, text).How.Update != c.want {
			t.Errorf("%+v:\n%s", c, text)
		}
	}
}

func TestInitKeepsNames(t *testing.T) {
	for _, name := range []string{"null", "true", "1e3", "a: b #c", `q"\`, "{x}", "übung", "~"} {
		writeFiles(t, map[string]string{name + "/" + name + ".py": ""})
		text, _ := initJob(t, name+"/"+name+".py", "--project", name)
		if s := parseJob(t, text); s.Name != name || s.What.Program.Project != name || s.What.Program.File != name+"/"+name+".py" {
			t.Errorf("%s: %s", name, text)
		}
	}
}

func TestInitRefuses(t *testing.T) {
	writeFiles(t, map[string]string{"train.py": "", "net/a.py": ""})
	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"job.yaml", "want a Python file", exitcode.Input},
		{"none.py", "no such file", exitcode.Input},
		{"train.py --project net", "--project net: want a folder that contains train.py", exitcode.Input},
		{"train.py --project train.py", "want a folder that contains", exitcode.Input},
		{"--project .", "want the PROGRAM too", exitcode.Usage},
		{"train.py --workers 0", "--workers 0: want 1 to 1024", exitcode.Usage},
		{"--workers 2", "--workers: want a PROGRAM", exitcode.Usage},
		{"--task sort --data shop", `--task "sort": allowed: rank`, exitcode.Usage},
		{"--task rank", "--task rank: want --data too", exitcode.Usage},
		{"train.py net/a.py", "at most 1 arg", exitcode.Usage},
	} {
		out, err := command(t, strings.Fields("job init "+c.args)...)
		if err == nil || !strings.Contains(err.Error(), c.want) || exitCode(t.Context(), err) != c.code || out != "" {
			t.Errorf("%s: %q, %v; want %s", c.args, out, err, c.want)
		}
	}
}

// TestInitForGPUs: the recommender has the published sizes and the fast types, and needs no note.
// A program gets only the device.
func TestInitForGPUs(t *testing.T) {
	writeFiles(t, map[string]string{"train.py": ""})
	text, _ := initJob(t, "--device", "cuda")
	spec, notes, err := job.ParseWithNotes([]byte(text), ".")
	noError(t, err)
	published, err := job.Default("pinnerformer")
	noError(t, err)
	if w := spec.What; w.Model != published.What.Model || w.UsersPerShard != published.What.UsersPerShard ||
		w.Precision != "bfloat16" || w.Reduction != "exact32" || spec.How.Device != "cuda" || len(notes) > 0 {
		t.Errorf("%+v with the notes %q", spec, notes)
	}
	onCPU, _ := initJob(t, "train.py")
	onGPU, _ := initJob(t, "train.py", "--device", "cuda")
	cpu := parseJob(t, onCPU)
	gpu := parseJob(t, onGPU)
	portable := cpu.What
	portable.Program.Host = job.HostPortable
	if cpu.What.Program.Host != "" || gpu.What != portable || cpu.How.Device != "cpu" || gpu.How.Device != "cuda" {
		t.Errorf("for CPUs:\n%s\nfor GPUs:\n%s", onCPU, onGPU)
	}
	if _, err := command(t, "job", "init", "--device", "cuda:0"); err == nil || !strings.Contains(err.Error(), "allowed: cpu, cuda") {
		t.Errorf("--device cuda:0: %v", err)
	}
}
