package pyenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/job"
)

func runShell(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "UV_PYTHON="+pythontest.NumPy(t))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// TestEditsSharePackages: jobs with one lock download and keep its packages once, and each has its
// own code and version of the project.
func TestEditsSharePackages(t *testing.T) {
	c, index := startCache(t)
	index.Publish("heavy", "1", "heavy.py", "")
	for i, version := range []string{"1", "2"} {
		dir := t.TempDir()
		runShell(t, dir, `uv init --no-package --name study; uv init --lib packages/rate; uv add --no-sync rate heavy
			uv version --no-sync `+version+`; uv version --no-sync --package rate `+version+`
			echo 'import heavy, importlib.metadata as m; assert m.version("rate") == "`+version+`"; print(`+version+`)' >packages/rate/src/rate/__init__.py
			printf '[tool.ruff]\nline-length = 10`+version+`\n' >>pyproject.toml`)
		r, before := ask(t, dir, lockFile), index.Downloads()
		r.CheckLock = true
		if got, n := findVersion(t, c, r), index.Downloads()-before; got != version || n != 1-i || len(listFolders(t, c.Dir)) != 1 {
			t.Errorf("job %d: version %s, %d downloads, and the folders %q", i, got, n, listFolders(t, c.Dir))
		}
	}
}

// TestLocks: a job gets the packages of its lock, and a note if that does not match its project.
func TestLocks(t *testing.T) {
	c, index := startCache(t)
	index.Publish("rate", "2", "rate.py", "print(2)")
	const (
		locked   = `uv init --no-package --name study; uv add --frozen 'rate<2'; uv lock; `
		outdated = "the lock file is out of date, and the job gets its packages as they are"
		stale    = locked + `uv add --frozen 'rate>=2'`
		script   = `uv init --script train.py; uv add --script train.py 'rate<2'; uv lock --script train.py; sed -i 's/rate<2/rate>=2/' train.py`
	)
	local := `mkdir s wheels; W=wheels/rate-1-py3-none-any.whl
		$UV_PYTHON -c "import urllib.request as u; u.urlretrieve('` + index.URL + `/$W', '$W')"; cd s
		printf '# %s\n' '/// script' 'dependencies = ["rate"]' '[tool.uv]' 'sources.rate.index = "w"' \
			'index = [{name = "w", url = "../wheels", format = "flat", explicit = true}]' /// >train.py
		uv lock --script train.py`
	for name, test := range map[string]struct {
		script, environment string
		want                string // the beginning of the version and the notes, or of the error
	}{
		"stale":                  {stale, lockFile, "1; " + outdated + "; run uv lock"},
		"stale, as a preference": {stale, projectFile, "2; the lock file does not match: the job gets rate==2"},
		"stale, of a script":     {script, "train.py.lock", "1; " + outdated + "; run uv lock --script train.py"},
		"the author's settings":  {locked + `uv lock --resolution lowest`, lockFile, "1"},
		"a local index":          {local, "s/train.py.lock", "1"},
		"a local index, stale":   {local + `; sed -i 's/\["rate"]/[]/' train.py`, "s/train.py.lock", "1; " + outdated},
		"a path outside": {locked + `uv init --lib ../lib; uv add --no-sync ../lib`, lockFile,
			`1; the environment names "../lib", which is not within the project's folder`},
		"a project that cannot be built": {`uv init --lib --name study; uv add --no-sync 'rate<2'; rm -r src`, lockFile,
			"1; the project itself is not installed: uv:"},
	} {
		dir := writeFiles(t, t.TempDir(), "study/a.py", "") + "/study"
		runShell(t, dir, test.script)
		runShell(t, dir, "mv ../study ../copy") // a worker has the project in another place
		dir = filepath.Join(dir, "../copy")
		r := ask(t, dir, test.environment)
		r.Program.File = filepath.Join(dir, filepath.Dir(test.environment), "train.py")
		r.CheckLock = true
		if got := findVersion(t, c, r); !strings.HasPrefix(got, test.want) || len(test.want) == 1 && got != test.want {
			t.Errorf("%s: %s; want %s", name, got, test.want)
		}
	}
}

// TestMirror: the mirror of a worker replaces PyPI, and neither the index of a job nor its lock.
func TestMirror(t *testing.T) {
	team := pythontest.StartIndex(t)
	team.Publish("rate", "1", "rate.py", "print('team')")
	locked, url := t.TempDir(), team.URL+"/simple"
	team.Lock(t, locked, "rate")
	c, _ := startCache(t)
	const project = "[project]\nname = 'a'\nversion = '1'\ndependencies = ['rate']\n"
	index := "index]]\nurl = '" + url + "'\ndefault = true\n"
	for _, test := range []struct {
		environment string
		files       []string
	}{
		{"r.txt", []string{"r.txt", "rate\n-r more.txt", "more.txt", "--index-url " + url}},
		{"r.txt", []string{"r.txt", "rate", settingsFile, "index-url = '" + url + "'"}},
		{projectFile, []string{projectFile, project + "[[tool.uv." + index}},
		{job.Inline, []string{"train.py", "# /// script\n# dependencies = ['rate']\n# ///\n", settingsFile, "[[" + index}},
		{lockFile, nil},
	} {
		r := ask(t, locked, test.environment)
		if test.files != nil {
			r = ask(t, writeFiles(t, t.TempDir(), test.files...), test.environment)
		}
		r.CheckLock = true
		if got := findVersion(t, c, r); got != "team" {
			t.Errorf("%s with %q: %s; want the team's package", test.environment, test.files, got)
		}
	}
}

// TestIndexAway: a build waits for an index that fails, and not for a package that it lacks.
func TestIndexAway(t *testing.T) {
	c, index := startCache(t)
	c.Patience = 16 * time.Second
	index.Fail(1)
	if got := findVersion(t, c, ask(t, writeFiles(t, t.TempDir(), "r.txt", "rate"), "r.txt")); got != "1" {
		t.Errorf("after an outage: %s", got)
	}
	if _, err := c.Open(t.Context(), ask(t, writeFiles(t, t.TempDir(), "r.txt", "absent"), "r.txt")); err == nil || isAway(err) {
		t.Errorf("a package that the index lacks: %v", err)
	}
}

func TestRequirements(t *testing.T) {
	files := makeFS("r.txt", "-r r.txt\r\n-cpins.txt\n--requirement=d/more.in\n-r https://example.com/r.txt\n# -r no.txt\n./w/a-1-py3-none-any.whl\n"+
		"b[x] @ file:w/b.tar.gz ; os_name == 'posix'\n-e .[train]\nlib/c # own\nd @ git+https://example.com/d\n/shared/e.whl\nsix>=1 \\\n --hash=sha256:00\n",
		"pins.txt", "", "d/more.in", "-r ../pins.txt\n-f links", "d/links/a.whl", "", "w/a-1-py3-none-any.whl", "", "w/b.tar.gz", "", "lib/c/setup.py", "",
		".python-version", "3.12", "out.txt", "-r ../r.txt", "far.txt", "six\n-e ../lib\n")
	l, err := ReadLayout(files, job.Program{Environment: "r.txt"})
	if err != nil {
		t.Fatal(err)
	}
	got := slices.Concat(l.Files, l.Archives)
	for _, p := range l.Packages {
		got = append(got, p.Dir)
	}
	if want := "r.txt pins.txt d/more.in .python-version d/links w/a-1-py3-none-any.whl w/b.tar.gz . lib/c"; strings.Join(got, " ") != want {
		t.Errorf("%q; want %s", got, want)
	}
	for environment, part := range map[string]string{
		"out.txt": "../r.txt; want files within", "uv.lock": "uv.lock: file does not exist", "far.txt": "../lib; want files within",
	} {
		if _, err := ReadLayout(files, job.Program{Environment: environment}); err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%s: %v, want %q", environment, err, part)
		}
	}
}
