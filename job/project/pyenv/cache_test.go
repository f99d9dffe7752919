package pyenv

import (
	"os"
	"path/filepath"
	"testing"
)

// TestCacheFollowsPython: packages are built again when their Python is gone or is another one,
// also while a job still holds them, and only then.
func TestCacheFollowsPython(t *testing.T) {
	c, _ := startCache(t)
	r := resolve(t, c, ask(t, writeFiles(t, t.TempDir(), "r.txt", "rate"), "r.txt"))
	open := func() *Environment {
		e, err := c.Open(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(e.Close)
		return e
	}
	held := open()
	for _, target := range []string{filepath.Join(t.TempDir(), "gone"), "/bin/sh"} {
		if again := open(); again.shared != held.shared {
			t.Fatalf("a valid environment in %s is built again in %s", held.shared, again.shared)
		}
		if err := os.Remove(held.Python()); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(target, held.Python()); err != nil {
			t.Fatal(err)
		}
		if got := findVersion(t, c, r); got != "1" {
			t.Errorf("after Python has become %s: %s; want version 1", target, got)
		}
		held = open()
	}
}

// TestPipSettingsAreIgnored: "uv run" reads no settings of "uv pip", so a job does not either.
func TestPipSettingsAreIgnored(t *testing.T) {
	c, index := startCache(t)
	index.Publish("rate", "2", "rate.py", "print(2)")
	const project = "[project]\nname = 'a'\nversion = '1'\ndependencies = ['rate']\n"
	for _, files := range [][]string{
		{projectFile, project + "[tool.uv.pip]\ngenerate-hashes = true\nrequire-hashes = true\nresolution = 'lowest'"},
		{projectFile, project, settingsFile, "[pip]\ntarget = 'elsewhere'\nno-emit-package = ['rate']"},
	} {
		if got := findVersion(t, c, ask(t, writeFiles(t, t.TempDir(), files...), projectFile)); got != "2" {
			t.Errorf("%q: %s; want version 2", files, got)
		}
	}
}
