package project

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// describeLoading runs a shell script in a new folder. The program there has imported the named
// Python files, and read the others.
func describeLoading(t *testing.T, script string, used ...string) Loading {
	dir := t.TempDir()
	run(t, dir, "sh", "-ec", script)
	l := Loading{Program: job.Program{File: dir + "/train.py"}, HasSecret: func(string) bool { return false }}
	l.Directory = dir
	for _, name := range used {
		if filepath.Ext(name) == ".py" {
			l.Modules = append(l.Modules, filepath.Join(dir, name))
		} else {
			l.Read = append(l.Read, filepath.Join(dir, name))
		}
	}
	return l
}

func TestWhichFilesAreStored(t *testing.T) {
	const files = "for f in net.py keys.py a.json b.json .env; do echo 1 > $f; done; touch .root; head -c 1048577 /dev/zero > big.bin;"
	const ignore = "echo keys.py > .gitignore;"
	for _, c := range []struct{ name, script, stored, compared string }{
		{"no git", "", "keys.py net.py", "a.json b.json"},
		{"only a .gitignore", ignore, "net.py", "a.json b.json keys.py"},
		{"clone", ignore + "git init -q; git add a.json .env .root big.bin", ".root a.json net.py", "b.json keys.py"},
		{"tracked links", ignore + "git init -q; ln -sf b.json a.json; ln -sf keys.py net.py; git add a.json net.py", "", "a.json b.json keys.py net.py"},
		{"skip flags", "git init -q; git add .; git update-index --skip-worktree keys.py; git update-index --assume-unchanged a.json; echo 2 | tee keys.py a.json", ".root b.json net.py", "a.json keys.py"},
		{"unused skip flags", "git init -q; git add .; git update-index --skip-worktree keys.py a.json", ".root a.json b.json keys.py net.py", ""},
		{"annex", "echo '* filter=annex' > .gitattributes; git init -q; git add a.json net.py; echo 2 | tee a.json net.py", "a.json keys.py net.py", "b.json"},
		{"filters", "printf 'keys.py filter=crypt\\na.json filter=crypt\\nb.json filter=lfs\\n' > .gitattributes; git init -q; git config filter.crypt.clean 'tr 1 x'; git add a.json b.json", "b.json net.py", "a.json keys.py"},
		{"broken clone", "echo broken > .git; echo keys.py filter=crypt > .gitattributes", "net.py", "a.json b.json keys.py"},
	} {
		got, warnings := Capture(describeLoading(t, files+c.script, "net.py", "keys.py", "a.json", "b.json", ".env", "big.bin"))
		stored := strings.Join(got.Files().listNames(), " ")
		compared := strings.Join(got.shortenNames(slices.Sorted(maps.Keys(got.Compared))), " ")
		if stored != strings.TrimSpace(c.stored+" train.py") || compared != c.compared || (len(warnings) > 0) != slices.Contains([]string{"skip flags", "filters"}, c.name) {
			t.Errorf("%s: stored %q, compared %q, warnings %q", c.name, stored, compared, warnings)
		}
	}
}

func TestSkipFlagsOfAnotherCloneCount(t *testing.T) {
	const library = "mkdir lib; cd lib; touch net.py keys.py; git init -q; git add .; git update-index --skip-worktree keys.py; echo 1 > keys.py"
	for _, own := range []string{"", "git init -q;"} {
		l := describeLoading(t, own+library, "lib/net.py", "lib/keys.py")
		got, warnings := Capture(l)
		if stored := strings.Join(got.Files().listNames(), " "); stored != "lib/net.py train.py" || got.Compared[l.Modules[1]] == "" || len(warnings) != 1 {
			t.Errorf("after %q: stored %q, compared %q, warnings %q", own, stored, got.Compared, warnings)
		}
	}
}

func TestDataLeavesRoomForConfiguration(t *testing.T) {
	slowtest.Mark(t)
	l := describeLoading(t, "mkdir data; touch z.json z.py", "z.json", "z.py")
	for i := range MaxFiles + 5 {
		l.Read = append(l.Read, fmt.Sprintf("%s/data/%d.json", l.Directory, i))
		noError(t, os.Link(l.Read[0], l.Read[i+1]))
	}
	run(t, l.Directory, "sh", "-c", "git init -q; git add .")
	c, warnings := Capture(l)
	if c.Roles[l.Read[0]] != roleRead || c.Roles[l.Modules[0]] != roleModule || len(warnings) != 1 {
		t.Errorf("expected the module, the configuration and one warning; got %q", warnings)
	}
	packed, record := packCopy(t, c)
	_, err := ReadCopy(bytes.NewReader(packed), record)
	noError(t, err)
}

func packCopy(t *testing.T, c *Copy) ([]byte, job.StoredFiles) {
	packed, err := c.Archive().Pack()
	noError(t, err)
	return packed, job.StoredFiles{Archive: ArchiveName(c.Archive().Digest())}
}

func TestCopyIsWholeOrRefused(t *testing.T) {
	l := describeLoading(t, "echo edited > net.py", "net.py")
	l.Replaced = map[string][]byte{l.Modules[0]: []byte("as it was imported")}
	c, _ := Capture(l)
	packed, record := packCopy(t, c)
	random := rand.New(rand.NewPCG(1, 2))
	for flips := range 500 {
		damaged := slices.Clone(packed)
		for range flips % 3 {
			damaged[random.IntN(len(damaged))] ^= 1 << random.IntN(8)
		}
		got, err := ReadCopy(bytes.NewReader(damaged), record)
		if flips%3 == 0 {
			noError(t, err)
		}
		if err == nil && string(got.files[l.Modules[0]].content) != "as it was imported" {
			t.Fatalf("the copy has %v", got.files)
		}
	}
}

func TestOldFileIsAnEditOnlyInThePlaceOfAnother(t *testing.T) {
	const files = "git init -q; echo 1 | tee a.json b.json; git add .;"
	before, _ := Capture(describeLoading(t, files, "a.json"))
	before.Record.StoredMs = math.MaxInt64
	more, _ := Capture(describeLoading(t, files, "a.json", "b.json"))
	if edited := before.ListEdited(more); len(edited) > 0 {
		t.Errorf("a further file: got %q", edited)
	}
	other, _ := Capture(describeLoading(t, files, "b.json"))
	if edited := before.ListEdited(other); !slices.Contains(edited, "b.json") {
		t.Errorf("another file: got %q", edited)
	}
}

// awaitFileTime returns once a new file is dated after a time. Such dates lag behind the clock.
func awaitFileTime(t *testing.T, after time.Time) {
	probe := filepath.Join(t.TempDir(), "probe")
	for {
		if err := os.WriteFile(probe, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(probe); err == nil && readCtime(info).After(after) {
			return
		}
	}
}

func TestOldFileIsAnEditUnderANewName(t *testing.T) {
	for _, c := range []struct {
		script, name string
		isEdit       bool
	}{
		{"touch presets/cache", "presets/b.json", false},
		{"ln -s presets/b.json override.json", "override.json", true},
		{"ln -s presets active", "active/b.json", true},
		{"git mv presets active", "active/b.json", true},
	} {
		l := describeLoading(t, "git init -q; mkdir presets; echo 1 | tee a.json presets/b.json; git add .", "a.json")
		l.Began = time.Now().Add(time.Millisecond)
		before, _ := Capture(l)
		awaitFileTime(t, l.Began)
		run(t, l.Directory, "sh", "-ec", c.script)
		l.Read = append(l.Read, filepath.Join(l.Directory, c.name))
		later, _ := Capture(l)
		if edited := before.ListEdited(later); slices.Contains(edited, c.name) != c.isEdit {
			t.Errorf("after %s: got %q", c.script, edited)
		}
	}
}

func TestEditsInAMovedProject(t *testing.T) {
	const files = "git init -q; echo 1 | tee a.json b.json c.json net.py; git add .;"
	before, _ := Capture(describeLoading(t, files, "a.json", "b.json", "net.py"))
	after, _ := Capture(describeLoading(t, files+"echo 2 > b.json", "a.json", "b.json", "c.json", "net.py"))
	if edited := before.ListEdited(after); !slices.Equal(edited, []string{"b.json", "c.json"}) {
		t.Errorf("got %q", edited)
	}
}

// Version 0.14 has compared the files of a compile cache, which a later loading does not report.
func TestCompileCacheIsNoEdit(t *testing.T) {
	l := describeLoading(t, "mkdir cache; echo 1 | tee cache/utils.so cache/kernel.json a.json", "cache/kernel.json", "a.json")
	l.Compiled = []string{l.Directory + "/cache/utils.so"}
	before, _ := Capture(l)
	l.Compiled, l.Read, l.Artifacts = nil, nil, []string{l.Directory + "/cache/kernel.json"}
	after, _ := Capture(l)
	if edited := before.ListEdited(after); len(before.Compared) != 3 || !slices.Equal(edited, []string{"a.json"}) {
		t.Errorf("of %q, the edits are %q", before.Compared, edited)
	}
}

// A file may move unnoticed only as a part of a cache that the program has made.
func TestRebuiltCacheIsNoEdit(t *testing.T) {
	const rename = "mv old new"
	for _, c := range []struct {
		name, change, read string
		made               string // which of the two loadings come with a new cache, and how
		isEdited           bool
	}{
		{"both scripts build it", rename, "new/info", "first second", false},
		{"the first script found it", rename, "new/info", "second", false},
		{"the second script finds it", rename, "new/info", "first", false},
		{"the second loading builds it", rename, "", "built", false},
		{"the user renames the folder", rename, "new/info", "", true},
		{"other content", rename + "; echo 2 > new/info", "new/info", "first second", true},
		{"other content in the same place", "echo 2 > old/info", "old/info", "first second", true},
		{"other name", rename + "; mv new/info new/about", "new/about", "first second", true},
		{"the old folder stays in use", "mkdir new; mv old/info new; echo 3 > old/more", "new/info old/more", "first second", true},
		{"the new folder was in use", "mv old/info used", "used/info", "first second", true},
	} {
		l := describeLoading(t, "mkdir old used; echo 1 > old/info; echo 4 > used/other", "old/info", "used/other")
		capture := func(loading string) *Copy {
			if l.ScriptBegan = time.Now().Add(time.Hour); strings.Contains(c.made, loading) {
				l.ScriptBegan = time.Unix(1, 0)
			}
			captured, _ := Capture(l)
			return captured
		}
		before := capture("first")
		run(t, l.Directory, "sh", "-ec", c.change)
		l.Read = l.Read[1:]
		for name := range strings.FieldsSeq(c.read) {
			l.Read = append(l.Read, filepath.Join(l.Directory, name))
		}
		if c.made == "built" {
			l.Built = []string{l.Directory + "/new/info"}
		}
		var want []string
		if c.isEdited {
			want = []string{"old/info"}
		}
		if edited := before.ListEdited(capture("second")); !slices.Equal(edited, want) {
			t.Errorf("%s: the edits are %q; want %q", c.name, edited, want)
		}
	}
}

func TestIgnoredEditsAreNamed(t *testing.T) {
	const files = "git init -q; mkdir days; echo 1 | tee days/1.csv a.json gone.json net.py; git add .; echo 1 > live.json"
	l := describeLoading(t, files, "days/1.csv", "a.json", "gone.json", "live.json", "net.py")
	l.Listed = []string{l.Directory + "/days"}
	c, _ := Capture(l)
	if warnings := c.WarnOfIgnoredEdits(); warnings != nil {
		t.Errorf("without an edit: got %q", warnings)
	}
	run(t, l.Directory, "sh", "-ec", "rm gone.json; echo 2 | tee days/2.csv days/notes.txt a.json live.json net.py")
	expected := "(changed: " + quoteSome([]string{"a.json", "days/2.csv", "net.py"}) + ")"
	if got := strings.Join(c.WarnOfIgnoredEdits(), "\n"); !strings.HasPrefix(got, filesDiffer) || !strings.Contains(got, expected) {
		t.Errorf("got %q, expected a warning with %s", got, expected)
	}
}

const commitAll = "git add .; git -c user.name=a -c user.email=a@example.com commit -qm first;"

func TestRefusedCloneStoresItsModules(t *testing.T) {
	const files = `git init -q; echo 1 | tee net.py large.py ignored.py excluded.py listed.py crypt.py inner.py a.json .env
		echo ignored.py > .gitignore; echo excluded.py > .git/info/exclude
		echo listed.py > .git/list; git config core.excludesFile "$PWD/.git/list"; git config core.fsmonitor "touch $PWD/ran"
		printf 'crypt.py filter=git-crypt\nlarge.py filter=lfs\n' > .gitattributes; echo inner.py filter=x > .git/info/attributes`
	used := strings.Fields("net.py large.py ignored.py excluded.py listed.py crypt.py inner.py a.json .env")
	l := describeLoading(t, files+"; touch train.py", used...)
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	t.Setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
	if _, err := runGit(l.Directory, "rev-parse"); err == nil {
		t.Skip("this version of git accepts the clones of other users")
	}
	for _, project := range []string{"", l.Directory} {
		if l.Program.Project = project; project != "" {
			var err error
			l.Selected, err = Collect(l.Program)
			noError(t, err)
			if selected := l.Selected.listNames(); slices.Contains(selected, "excluded.py") {
				t.Errorf("the project has %q", selected)
			}
		}
		c, warnings := Capture(l)
		if stored := strings.Join(c.Files().listNames(), " "); stored != "large.py net.py train.py" {
			t.Errorf("project %q: stored %q", project, stored)
		}
		if len(warnings) != 1 || !strings.Contains(warnings[0], "skip flags") {
			t.Errorf("project %q: warnings %q", project, warnings)
		}
	}
	if c, warnings := CaptureTracked(l.Program, time.Time{}); c.HasFurtherFiles() || len(warnings) != 1 {
		t.Errorf("without a loading: stored %q, warnings %q", c.Files().listNames(), warnings)
	}
	if _, err := os.Stat(l.Directory + "/ran"); err == nil {
		t.Error("git has run a command of the clone's configuration")
	}
}

func TestUnopenedJobStoresTrackedPythonFiles(t *testing.T) {
	l := describeLoading(t, `git init -q; mkdir -p lab/models lab/pack/data; echo 1 | tee lab/pack/__init__.py lab/pack/data/b.json outside.py lab/.env lab/.keys.py lab/a.json lab/models/net.py
		ln -s untracked.py lab/link.py; git add .; echo 1 > lab/untracked.py`)
	l.Program.File = l.Directory + "/lab/train.py"
	c, warnings := CaptureTracked(l.Program, time.Time{})
	if stored := strings.Join(c.Files().listNames(), " "); stored != "models/net.py pack/__init__.py pack/data/b.json train.py" || warnings != nil {
		t.Errorf("stored %q, warnings %q", stored, warnings)
	}
	l.Read = []string{l.Directory + "/lab/a.json"}
	if loaded, _ := Capture(l); len(c.ListEdited(loaded)) > 0 {
		t.Errorf("a later loading has the edits %q", c.ListEdited(loaded))
	}
}

func TestOnlyTheJobsFilesMakeItDirty(t *testing.T) {
	const files = `git init -q; mkdir lib; (cd lib; git init -q; echo 1 | tee used.py other.py; ` + commitAll + `)
		git submodule -q add ./lib lib; echo 1 | tee train.py '[n]et.py' net.py corpus.bin
		echo '*.bin filter=large' > .gitattributes;` + commitAll + `
		git config filter.large.clean "touch $PWD/read; cat"; touch -d 2001-01-01 corpus.bin;`
	for edit, isDirty := range map[string]bool{
		"echo 2 | tee net.py lib/other.py":        false,
		"echo 2 > '[n]et.py'":                     true,
		"echo 2 > lib/used.py":                    true,
		"cd lib; echo 2 > used.py;" + commitAll:   true,
		"git rm -q --cached ':(literal)[n]et.py'": true,
	} {
		l := describeLoading(t, files+edit+"\nrm -f read", "[n]et.py", "lib/used.py")
		c, _ := Capture(l)
		if c.Record.Commit == "" || c.Record.Dirty != isDirty {
			t.Errorf("%s: got %+v", edit, c.Record)
		}
		if _, err := os.Stat(l.Directory + "/read"); err == nil {
			t.Errorf("%s: git has read a file that the job does not use", edit)
		}
	}
}

func TestTrackedFileIsAnOutputOnlyOfAChild(t *testing.T) {
	l := describeLoading(t, "git init -q; echo 1 | tee same.json made.json edited.json; git add .; echo 2 | tee made.json edited.json cache.json",
		"same.json", "made.json", "edited.json", "cache.json")
	l.Changed = map[string]bool{l.Read[0]: true, l.Read[1]: true, l.Read[2]: false, l.Read[3]: false}
	c, _ := Capture(l)
	stored, built := strings.Join(c.Files().listNames(), " "), strings.Join(c.shortenNames(slices.Sorted(maps.Keys(c.Built))), " ")
	if stored != "edited.json same.json train.py" || built != "cache.json made.json" || len(c.Compared) > 0 {
		t.Errorf("stored %q, built %q, compared %q", stored, built, c.Compared)
	}
}

func TestOutputsLeaveTheCopyOfANewJob(t *testing.T) {
	l := describeLoading(t, "git init -q; echo 1 | tee a.json made.json; git add .; echo 1 > cache.json", "a.json", "made.json", "cache.json")
	base, _ := Capture(l)
	l.Base = base
	l.Written = l.Read[1:]
	l.Read = nil
	for keepsBase, expected := range map[bool]int{true: 4, false: 2} {
		l.KeepsBase = keepsBase
		c, _ := Capture(l)
		packed, record := packCopy(t, c)
		c, err := ReadCopy(bytes.NewReader(packed), record)
		noError(t, err)
		if recorded := c.listRecorded(); len(recorded) != expected {
			t.Errorf("keeping the base: %t; recorded %q", keepsBase, recorded)
		}
	}
}

func TestCacheThatAResumeRebuiltIsNoEdit(t *testing.T) {
	cached := describeLoading(t, "git init -q; echo 1 | tee source.json cache.json", "cache.json")
	resume, source := cached, cached.Directory+"/source.json"
	resume.Base, _ = Capture(cached)
	resume.KeepsBase, resume.Read, resume.Written = true, []string{source}, cached.Read
	resumed, _ := Capture(resume)
	repeated, _ := Capture(cached)
	if edited := resumed.ListEdited(repeated); len(edited) > 0 {
		t.Errorf("without an edit: got %q", edited)
	}
	noError(t, os.WriteFile(source, []byte("2"), 0o644))
	if edited := resumed.ListEdited(repeated); !slices.Equal(edited, []string{"source.json"}) {
		t.Errorf("after an edit of the source: got %q", edited)
	}
}

func TestUntrackedFilesAreNamed(t *testing.T) {
	c, _ := Capture(describeLoading(t, "touch net.py keys.py; git init -q; git add net.py", "net.py", "keys.py"))
	if line := c.Summarize(); !strings.Contains(line, "keys.py") || strings.Contains(line, "net.py") {
		t.Error(line)
	}
}

func TestCopyIsAsPrivateAsItsFiles(t *testing.T) {
	for script, want := range map[string]os.FileMode{
		"":                      0o666,
		"chmod 600 lib/keys.py": 0o600,
		"chmod 640 lib/keys.py": 0o660,
		"chmod 700 lib":         0o600,
		"chmod 700 .":           0o666, // it contains the run too
	} {
		l := describeLoading(t, "umask 022; mkdir lib run; touch lib/keys.py;"+script, "lib/keys.py")
		c, _ := Capture(l)
		if got := c.ChooseMode(l.Directory + "/run"); got != want {
			t.Errorf("after %q the mode is %o, expected %o", script, got, want)
		}
	}
}
