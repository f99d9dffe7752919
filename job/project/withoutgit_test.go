package project

import (
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"
)

// TestSameFilesWithoutGit draws trees, rules and clones. Git is the judge.
func TestSameFilesWithoutGit(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	drawFolder := func() string { return path.Join(pick("", "a", "b"), pick("", "a", "b")) }
	drawRules := func() (rules string) {
		for range 1 + random.IntN(3) {
			rules += pick("", "", "!") + pick("", "", "/", "**/", "a/") + pick("k*.py", "net.py", "[kn]e?.py", "*", "a", "b/", "b/**") + pick("\n", "\r\n")
		}
		return rules
	}
	withGit := os.Getenv("PATH")
	var left int
	for range 40 {
		t.Setenv("PATH", withGit)
		var files []string
		for range 12 {
			files = append(files, path.Join(drawFolder(), pick("keys.py", "key.py", "net.py")))
		}
		all := 1 + len(slices.Compact(slices.Sorted(slices.Values(files))))
		for range 3 {
			files = append(files, path.Join(drawFolder(), ".gitignore")+"="+drawRules())
		}
		program := writeFolder(t, files...)
		clone, excluded := pick("", ".", "a", ".."), drawRules()
		if clone != "" {
			run(t, program.Project, "git", "init", "-q", clone)
			noError(t, os.WriteFile(filepath.Join(program.Project, clone, ".git/info/exclude"), []byte(excluded), 0o644))
		}
		want, err := Collect(program)
		noError(t, err)
		t.Setenv("PATH", "")
		got, err := Collect(program)
		noError(t, err)
		if !slices.Equal(got.listNames(), want.listNames()) {
			t.Fatalf("%q, and the clone %q excludes %q: %q travel, and %q with git", files, clone, excluded, got.listNames(), want.listNames())
		}
		left += all - len(want.listNames())
		noError(t, os.RemoveAll(filepath.Join(program.Project, "../.git")))
	}
	if left < 40 {
		t.Errorf("the rules have left out only %d files", left)
	}
}
