package strictdevice

import (
	"maps"
	"os/exec"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestRules runs testdata/test_device.py, and adds up the lines that its last test has caused.
func TestRules(t *testing.T) {
	d := Open(t)
	d.BeginCounting()
	cmd := exec.CommandContext(t.Context(), d.Python, "-B", "-m", "pytest", "-q", "testdata")
	cmd.Env = append(cmd.Environ(), d.Environment...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("pytest: %v\n%s", err, out)
	}
	w := d.CountWork(t, "counted")
	if !maps.Equal(w.Program, Counts{"launches": 5, "touched": 116}) ||
		!maps.Equal(w.Ringleader, Counts{"launches": 2, "waits": 1, "down": 8, "pageable": 8, "touched": 80}) ||
		!maps.Equal(w.ByFunction["ringleader_lane.any.hook"], Counts{"launches": 1, "touched": 24}) {
		t.Errorf("the counted work is %+v", w)
	}
}
