package program

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

func TestSmallShardsAreNotedOnce(t *testing.T) {
	for _, c := range []struct {
		shards  int
		longest []time.Duration // in turn
		notes   int
	}{
		{8, []time.Duration{smallShard - 1}, 1},
		{8, []time.Duration{0, 0, 0, time.Second}, 1},
		{8, []time.Duration{smallShard}, 0},
		{8, []time.Duration{0, time.Second}, 0},
		{1, []time.Duration{0}, 0},
	} {
		var log strings.Builder
		s := &Source{program: &Program{options: Options{Log: slog.New(slog.NewTextHandler(&log, nil))}}}
		for i := range 10 * smallShardLead {
			s.logSmallShards(c.shards, c.longest[i%len(c.longest)])
		}
		if got := strings.Count(log.String(), "job init --workers N"); got != c.notes {
			t.Errorf("%d shards of %v: %d notes, want %d", c.shards, c.longest, got, c.notes)
		}
	}
}

// TestMissingBytecodeIsNamed: only if the next start has to compile the modules again.
func TestMissingBytecodeIsNamed(t *testing.T) {
	folder := t.TempDir()
	for i := range manyModules {
		noError(t, os.WriteFile(filepath.Join(folder, fmt.Sprintf("m%d.py", i)), nil, 0o600))
	}
	for _, c := range []struct {
		stores string
		named  bool
	}{{"False", true}, {"True", false}, {"False", false}} {
		source := rareRows + fmt.Sprintf(`
import sys
sys.path.append(%q)
before, sys.dont_write_bytecode = sys.dont_write_bytecode, not %s
for i in range(%d):
    __import__(f"m{i}")
sys.dont_write_bytecode = before
`, folder, c.stores, manyModules)
		s := newStudio(t, pythontest.NumPy(t))
		p, err := s.open(t, s.stepOptions(source, true))
		noError(t, err)
		var log strings.Builder
		p.options.Log = slog.New(slog.NewTextHandler(&log, nil))
		if p.logMissingBytecode(); strings.Contains(log.String(), "compileall -q "+folder) != c.named {
			t.Errorf("Python stores bytecode: %s; the log has %q; want the folder in it: %v", c.stores, &log, c.named)
		}
	}
}
