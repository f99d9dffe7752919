package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func (s *study) expectNoText(shown, text string) {
	s.Helper()
	if strings.Contains(shown, text) {
		s.Errorf("expected no %q in:\n%s", text, shown)
	}
}

func (s *study) resumeIn(dir string, flags ...string) string {
	s.Helper()
	return s.run(append([]string{"local", "--lanes=1", "--allow-programs", "--dir", dir}, flags...)...)
}

func TestOldRunLeavesNoStaleCacheUnnamed(t *testing.T) {
	s := newSlowStudy(t)
	s.write("scripts/train.py", studyProgram+`
CACHE, SOURCE = ROOT / "cache.txt", ROOT / "first.txt"
if not CACHE.exists() or CACHE.stat().st_mtime < SOURCE.stat().st_mtime:
    CACHE.write_text(SOURCE.read_text())`)
	dir := t.TempDir()
	s.expectNoText(s.runIn(dir, "--stop-at=4"), "files differ")
	export := func() string {
		return s.run("checkpoint", "export", dir, "--allow-programs", "--dir", t.TempDir()+"/model")
	}
	cache := filepath.Join(s.root, "cache.txt")
	noError(t, os.Remove(cache))
	s.expectNoText(export(), "has written") // the copy equals the disk

	s.runShell("echo 30 > first.txt; touch -d 2001-01-01 cache.txt")
	s.expectTexts(export(), "has written ../cache.txt")
	s.runShell("test first.txt -nt cache.txt") // so plain Python builds it again

	noError(t, os.Remove(cache))
	s.expectTexts(export(), "has written ../cache.txt")
	noError(t, os.Remove(cache))
	s.expectTexts(s.resumeIn(dir, "--resume", dir), "has written ../cache.txt")
}

// A child program writes the file, which git tracks, only if the setting has changed.
func TestForkReadsWhatItsLoadingGenerates(t *testing.T) {
	s := newSlowStudy(t)
	s.write("scripts/train.py", studyProgram+`
plain_dataset = dataset
def dataset(config):
    os.system(f"cd {ROOT}; grep -qx {config['shift']} shift.txt || echo {config['shift']} > shift.txt")
    os.system(f"cd {ROOT}; test -e untracked.txt || echo 1 > untracked.txt")
    assert int((ROOT / "shift.txt").read_text()) == config["shift"]
    return plain_dataset(config) * int((ROOT / "untracked.txt").read_text())`)
	s.runShell("echo 2 > shift.txt; git add shift.txt")
	dir := t.TempDir()
	s.expectNoText(s.runIn(dir, "--set=what.program.config.shift=2", "--stop-at=4"), "files differ")
	shown := s.resumeIn(t.TempDir(), "--resume", dir, "--fork", "--set=what.program.config.shift=30", "--workers=2")
	s.expectNoText(shown, "files differ")
}

func TestProgramFetchesAPurgedFolderAgain(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for _, question := range []string{`os.path.isdir(LIBRARY)`, `os.path.exists(LIBRARY + "/words.py")`} {
		s := newStudy(t)
		scratch := filepath.Join(t.TempDir(), "scratch")
		s.write("scripts/train.py", studyProgram+fmt.Sprintf(`
import sys
LIBRARY = %q
if not %s:
    os.system(f"mkdir -p {LIBRARY}; cd {LIBRARY}; echo 1 | tee words.py words.txt")
sys.path.append(LIBRARY)
import words
open(LIBRARY + "/words.txt").close()`, scratch+"/library", question))
		dir := t.TempDir()
		s.runIn(dir, "--stop-at=4")
		noError(t, os.RemoveAll(scratch))
		s.resumeIn(dir, "--resume", dir)
	}
}

func TestJobThatAWorkerOpensKeepsItsModules(t *testing.T) {
	s := newSlowStudy(t)
	s.write("scripts/.env", "hunter2")
	s.write("scripts/keys.py", "KEY = 'hunter2'")
	s.write(".gitignore", "keys.py")
	calm := t.TempDir()
	s.runIn(calm)
	d, willing := startForPrograms(t)
	ask := func(args ...string) string { return s.run(append(args, d.flags...)...) }
	s.expectTexts(ask("job", "submit", s.job, "--key=study", "--open-on-worker"), "stored 3 files")
	s.expectNoText(ask("job", "submit", s.job, "--key=bare", "--open-on-worker", "--no-store-files"), "stored")
	ask("job", "cancel", "bare")
	s.runShell("echo SHIFT = 30 > scripts/helper.py; rm scripts/report.py")
	willing.startWorker("w", "cpu", s.environment...)
	ask("job", "watch", "study", "--timeout=2m")
	store := d.showJob("study").Store()
	if got, expected := digestOf(t, store), digestOf(t, calm); got != expected {
		t.Errorf("digest %s, and %s without the edits", got, expected)
	}
	s.expectNoText(readTree(t, os.DirFS(filepath.Dir(store))), "hunter2")
}

func TestJobNamesTheFolderOfItsRelativePaths(t *testing.T) {
	slowtest.Mark(t)
	s := newStudy(t)
	s.write("scripts/train.py", studyProgram+`
class Rows:
    def __len__(self):
        return 24
    def __getitem__(self, i):
        return np.float32(pathlib.Path("data/row.txt").read_text())
def dataset(config):
    return Rows()`)
	desk := t.TempDir()
	clone := t.TempDir()
	elsewhere := t.TempDir()
	for _, folder := range []string{desk, clone} {
		s.runShell(fmt.Sprintf("mkdir %s/data; echo 0.5 > %[1]s/data/row.txt", folder))
	}
	d, willing := startForPrograms(t)
	ask := func(args ...string) string { return s.run(append(args, d.flags...)...) }
	t.Chdir(elsewhere)
	willing.startWorker("w", "cpu", s.environment...)

	t.Chdir(desk)
	s.expectRefusal(append([]string{"job", "submit", s.job, "--wait"}, d.flags...), "data/row.txt", "what.program.directory")
	ask("job", "submit", s.job, "--key=bare", "--no-store-files", "--wait", "--set=what.program.directory="+desk)
	half := t.TempDir()
	s.runIn(half, "--stop-at=4")

	t.Chdir(elsewhere)
	s.run("checkpoint", "export", half, "--allow-programs", "--dir=model", "--set=what.program.directory="+desk)
	readFile(t, elsewhere+"/model/model.txt")
	rest := t.TempDir()
	s.resumeIn(rest, "--resume", half, "--set=what.program.directory="+desk)
	s.runIn(half, "--stop-at=6", "--set=what.program.directory="+desk)

	noError(t, os.RemoveAll(desk+"/data"))
	t.Chdir(clone)
	ask("job", "submit", "--resume", half, "--allow-programs", "--key=handed", "--wait", "--set=what.program.directory=.")
	for _, run := range []string{rest, d.showJob("handed").Store()} {
		if got, expected := digestOf(t, run), digestOf(t, d.showJob("bare").Store()); got != expected {
			t.Errorf("%s has the digest %s, expected %s", run, got, expected)
		}
	}
}

func TestWaitingJobGetsADirectory(t *testing.T) {
	slowtest.Mark(t)
	s := newStudy(t)
	s.write("scripts/train.py", studyProgram+`open("rows.bin").close()`)
	desk := t.TempDir()
	noError(t, os.WriteFile(desk+"/rows.bin", nil, 0o644))
	d, willing := startForPrograms(t)
	ask := func(args ...string) string { return s.run(append(args, d.flags...)...) }
	t.Chdir(desk)
	willing.startWorker("opener", "cpu", s.environment...)
	ask("job", "submit", s.job, "--key=study", "--open-on-worker", "--set=how.workers.min=2")
	t.Chdir(t.TempDir())
	willing.startWorker("other", "cpu", s.environment...)
	noError(t, local.Poll(t.Context(), limit, "the other worker is left out", func(context.Context) (bool, error) {
		return strings.Contains(ask("job", "show", "study"), "what.program.directory"), nil
	}))
	s.expectRefusal(append([]string{"job", "set", "study", "what.program.directory=data"}, d.flags...), "want an absolute path")
	ask("job", "set", "study", "what.program.directory="+desk)
	ask("job", "watch", "study", "--timeout=2m")
}
