package local

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
)

func TestClaimDir(t *testing.T) {
	top := t.TempDir()
	run, other := filepath.Join(top, "run"), filepath.Join(top, "run-2")
	for _, d := range []string{run, other} {
		noError(t, os.MkdirAll(filepath.Join(d, "store", "step-00000001-00000000"), 0o755))
	}
	for _, c := range []struct {
		name, dir, resume string
		forked, ok        bool
	}{
		{"new", filepath.Join(top, "new"), "", false, true},
		{"new, forked", filepath.Join(top, "new-2"), run, true, true},
		{"not empty", run, "", false, false},
		{"its own run", run, run, false, true},
		{"its own run as a URL", run, "file://" + run, false, true},
		{"its own checkpoint", run, filepath.Join(run, "store", "step-00000001-00000000"), false, true},
		{"another run", run, other, false, false},
		{"a bucket", run, "s3://bucket/run", false, false},
		{"its own run, forked", run, run, true, false},
	} {
		p := &Plan{Options: Options{Dir: c.dir, Resume: c.resume}, Resumed: open.Resume{Forked: c.forked}}
		if err := p.claimDir(); (err == nil) != c.ok {
			t.Errorf("%s: %v; want ok %v", c.name, err, c.ok)
		}
	}
}
