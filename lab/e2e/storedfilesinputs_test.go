package e2e

import (
	"archive/zip"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func newSlowStudy(t *testing.T) *study {
	slowtest.Mark(t)
	t.Parallel()
	return newStudy(t)
}

func (s *study) runIn(dir string, flags ...string) string {
	s.Helper()
	return s.run(append([]string{"local", s.job, "--lanes=1", "--dir", dir}, flags...)...)
}

func (s *study) expectTexts(shown string, texts ...string) {
	s.Helper()
	for _, text := range texts {
		if !strings.Contains(shown, text) {
			s.Errorf("expected %q in:\n%s", text, shown)
		}
	}
}

func (s *study) expectRefusal(args []string, texts ...string) {
	s.Helper()
	_, stderr, err := runProgramWith(s.T, s.environment, args...)
	if err == nil {
		s.Errorf("%q has succeeded", args)
	}
	s.expectTexts(stderr, texts...)
}

// readTree returns the content of all files in a folder, including those in its archives.
func readTree(t *testing.T, folder fs.FS) (all string) {
	noError(t, fs.WalkDir(folder, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := fs.ReadFile(folder, name)
		all += string(content)
		if archive, err := zip.NewReader(strings.NewReader(string(content)), int64(len(content))); err == nil {
			all += readTree(t, archive)
		}
		return err
	}))
	return all
}

func TestCredentialsAreNotStored(t *testing.T) {
	s := newSlowStudy(t)
	for _, name := range []string{".env", "credentials.json", "src/lab/secrets.py"} {
		s.write(name, `"hunter2"`)
	}
	s.write(".gitignore", "secrets.py")
	s.write("scripts/train.py", studyProgram+`
import lab.secrets
KEYS = [(ROOT / name).read_text() for name in (".env", "credentials.json")], os.environ["REGION"]`)
	usual := append(s.environment, "REGION=hunter2")
	for _, c := range []struct {
		variable, flag, says string
		isStored             bool
	}{
		{"A=", "--workers=1", `only compared: "../credentials.json", "../src/lab/secrets.py"`, true},
		{"A=", "--set=what.program.project=" + s.root, "only compared", true},
		{"PATH=", "--set=what.program.project=" + s.root, "has no git", false},
		{"A=", "--no-store-files", "", false},
	} {
		dir := t.TempDir()
		s.environment = append(slices.Clip(usual), c.variable)
		s.expectTexts(s.runIn(dir, c.flag), c.says)
		if all := readTree(t, os.DirFS(dir)); strings.Contains(all, "hunter2") || strings.Contains(all, "FACTOR = 2") != c.isStored {
			t.Errorf("%+v: the run's directory has a credential, or the wrong modules", c)
		}
	}
}

func TestJobFileMeansTodaysFiles(t *testing.T) {
	s := newSlowStudy(t)
	dir := t.TempDir()
	s.runIn(dir, "--stop-at=4")
	s.write("configs/penalty.json", "30")
	s.expectRefusal([]string{"local", s.job, "--dir", dir}, "objection file:../configs/penalty.json", "what.program.waive=[file:../configs/penalty.json]")
	s.expectTexts(s.runIn(dir, "--stop-at=6", "--set=what.program.waive=[file:../configs/penalty.json]"), "note          the job's files differ", `(changed: "../configs/penalty.json"). The run`)
	s.write("src/lab/loss.py", "SCALE = 30")
	s.expectTexts(s.runIn(dir, "--stop-at=8", "--set=what.program.waive=[file:../configs/penalty.json, file:../src/lab/loss.py]"),
		`(changed: "../src/lab/loss.py"), and the first gradient has changed too`, `has "file:../configs/penalty.json", but there is no such objection now`)
	s.write("scripts/helper.py", "SHIFT = 30")
	s.expectRefusal([]string{"local", s.job, "--dir", dir}, "other code", "local --resume "+dir+" --dir "+dir+" --allow-programs")
	s.run("local", "--resume", dir, "--dir", dir, "--allow-programs", "--lanes=1")
	if copies := mustGlob(t, dir+"/store/project/*"); len(copies) != 3 {
		t.Errorf("the store has %q; expected one copy for each of three contents", copies)
	}
	for _, step := range []string{"3", "6", "11"} { // a replay must give the recorded loss
		s.run("runs", "explain", dir, "--allow-programs", "--step", step)
	}
}

func TestDamagedCopyIsNamed(t *testing.T) {
	s := newSlowStudy(t)
	dir := t.TempDir()
	s.runIn(dir, "--stop-at=4")
	archive := mustGlob(t, dir+"/store/project/*")[0]
	noError(t, os.Truncate(archive, 100))
	s.expectTexts(s.run("runs", "explain", dir, "--step=3", "--allow-programs"), archive+" is damaged")
	s.expectTexts(s.run("local", "--resume", dir, "--dir", t.TempDir(), "--allow-programs"), archive+" is damaged")
	export := []string{"checkpoint", "export", dir, "--allow-programs", "--dir", t.TempDir() + "/model"}
	s.write("scripts/helper.py", "SHIFT = 30")
	s.expectRefusal(export, archive+" is damaged", "helper.py")

	s.write("scripts/helper.py", studyTree["scripts/helper.py"])
	s.runIn(dir) // stores the same files again
	noError(t, os.RemoveAll(s.root))
	s.run(export...)
}

// After the loading, only included files come from the copy. Tracebacks show the stored lines.
func TestLiveFilesAfterLoading(t *testing.T) {
	s := newSlowStudy(t)
	s.write("scripts/train.py", studyProgram+`
def evaluate(params, config):
    import inspect, report
    assert inspect.getsource(report).strip() == "OFFSET = 2"
    return {"flag": np.loadtxt(ROOT / "first.txt"), "included": np.loadtxt("configs/penalty.json")}`)
	s.holdAt("trains", func() { s.runShell("git ls-files | xargs sed -i s/2/30/") })
	shown := s.runIn(t.TempDir(), "--set=what.program.project="+s.root, "--set=what.program.include=[configs]")
	s.expectTexts(shown, "flag 30", "included 2", "other content in ../first.txt")
}

func TestExportAfterAMove(t *testing.T) {
	s := newSlowStudy(t)
	s.write("rows.bin", "untracked")
	s.write("scripts/train.py", studyProgram+`assert (ROOT / ".git").exists() and (ROOT / "rows.bin").read_bytes()`)
	dir := t.TempDir()
	s.runIn(dir)
	s.runShell("git ls-files | xargs sed -i s/2/30/; mv ../study ../study-moved")
	export := []string{"checkpoint", "export", dir, "--allow-programs", "--dir", dir + "/model"}
	s.expectRefusal(export, "FileNotFoundError", "rows.bin", "--set")
	s.run(append(export, "--set=what.program.file="+s.root+"-moved/scripts/train.py")...)
	s.expectTexts(readFile(t, dir+"/model/model.txt"), "} 2")
}

func TestStoredFilesOnACluster(t *testing.T) {
	slowtest.Mark(t)
	s := newStudy(t)
	s.write("paths.txt", "1")
	s.runShell("git add .")
	s.write("untracked.txt", "1")
	s.write("scripts/train.py", studyProgram+`
PLACE = np.loadtxt("paths.txt")
(ROOT / "untracked.txt").read_text()
os.getenv("rate".upper())
def evaluate(params, config):
    return {"place": PLACE, "penalty": PENALTY, "top": int(os.environ.get("TOP_K", 1))}`)
	machine := t.TempDir() // the worker's working directory has its own list of paths
	noError(t, os.WriteFile(machine+"/paths.txt", []byte("7"), 0o644))
	d, willing := startForPrograms(t)
	ada := d.newMember("ada", "", "--role=submitter")
	ask := func(args ...string) string { return s.run(append(args, ada.flags...)...) }

	t.Chdir(s.root)
	s.environment = append(s.environment, "RATE=1", "TOP_K=5")
	first := ask("job", "submit", s.job, "--key=study")
	s.write("configs/penalty.json", "30")
	s.write("untracked.txt", "30")
	s.expectRefusal(append([]string{"job", "submit", s.job, "--key=study"}, ada.flags...),
		strings.Fields(first)[0], "keeps the files", "file:../configs/penalty.json", "file:../untracked.txt")
	s.expectTexts(ask("job", "submit", s.job, "--key=study", "--set=what.program.waive=[file:../configs/penalty.json, file:../untracked.txt]"), strings.Fields(first)[0])
	s.write("scripts/helper.py", "SHIFT = 30")
	s.expectRefusal(append([]string{"job", "submit", s.job, "--key=study"}, ada.flags...), "helper.py", "with the stored code")

	t.Chdir(machine)
	willing.startWorker("w", "cpu")
	s.expectRefusal(append([]string{"job", "watch", "study"}, ada.flags...), "objection file:../untracked.txt", "objection variable:RATE", "what.program.env")
	const waive = "--set=what.program.waive=[file:../untracked.txt, variable:RATE"
	t.Chdir(s.root)
	s.write("scripts/helper.py", studyTree["scripts/helper.py"])
	s.write("configs/penalty.json", "2")
	s.expectRefusal(append([]string{"job", "submit", s.job, "--key=late", "--wait", waive + "]"}, ada.flags...), "variable:TOP_K")
	ask("job", "delete", "study", "late")
	ask("job", "submit", s.job, "--key=own", "--wait", waive+", variable:TOP_K, file:../paths.txt]")
	s.expectTexts(ask("job", "show", "own"), "place 7", "penalty 2", "paths.txt", "variable:RATE", "variable:TOP_K", "(dirty)")
	ask("job", "download", "own", "--dir", machine+"/files")
	s.expectTexts(readFile(t, machine+"/files/scripts/helper.py"), "SHIFT = 2")

	store := d.showJob("own").Store()
	relayed, err := ada.OpenStore(t.Context(), "own")
	noError(t, err)
	_, err = relayed.Stat(t.Context(), "project/"+filepath.Base(mustGlob(t, store+"/project/*")[0]))
	noError(t, err)
	fork := strings.Fields(ask("job", "submit", "--resume=own", "--allow-programs", "--fork", "--set=what.steps=13", "--wait"))[0]
	s.expectTexts(ask("job", "show", fork), "penalty 2")
	ask("job", "delete", "own", fork)
	if left, _ := filepath.Glob(filepath.Dir(store) + "/projects/*/*"); len(left) > 0 {
		t.Errorf("the deleted jobs have left %q", left)
	}
}

// A package with an extension stays on the disk, where workers compare it.
func TestCompiledPackageIsNotStored(t *testing.T) {
	s := newSlowStudy(t)
	s.write("src/lab/kernels.so", "")
	d, willing := startForPrograms(t)
	s.expectTexts(s.run(append([]string{"job", "submit", s.job, "--key=study"}, d.flags...)...), `only compared: "../src/lab/kernels.so"`)
	s.write("src/lab/metrics.py", "FACTOR = 30")
	willing.startWorker("w", "cpu", s.environment...)
	noError(t, local.Poll(t.Context(), limit, "the worker has refused the package", func(context.Context) (bool, error) {
		return strings.Contains(s.run(append([]string{"job", "show", "study"}, d.flags...)...), "the package lab has other code"), nil
	}))
}

func TestClusterWithoutStoresTakesNoFiles(t *testing.T) {
	s := newSlowStudy(t)
	submit := []string{"job", "submit", s.job, "--set=how.store=" + t.TempDir()}
	s.expectTexts(s.run(append(submit, startCoordinator(t).flags...)...), "not all stored", "--stores")
}

// TestRegeneratedModule: a module that was up to date is stored, and a fork then generates it anew.
func TestRegeneratedModule(t *testing.T) {
	s := newSlowStudy(t)
	s.write("scripts/train.py", `import pathlib
import numpy as np

def dataset(config):
    file, text = pathlib.Path(__file__).with_name("helper.py"), f"SHIFT = {config['shift']}"
    if file.read_text() != text:
        file.write_text(text)
    import helper
    assert helper.SHIFT == config["shift"]
    return np.arange(24, dtype=np.float32) + helper.SHIFT

def init(config):
    return {"w": np.float32([1])}

def gradient(params, batch):
    error = params["w"] - batch
    return (error**2).sum() / 2, {"w": error.sum(keepdims=True)}
`)
	dir := t.TempDir()
	s.runIn(dir, "--set=what.program.config.shift=2", "--stop-at=4")
	s.run("local", "--resume", dir, "--fork", "--set=what.program.config.shift=30", "--dir", t.TempDir(), "--allow-programs", "--lanes=1")
}
