package cpu

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// The test reads the operands from C, because only some versions of oneDNN show their gaps, and
// only with AMX.
func TestGapsOfOperandsAreZero(t *testing.T) {
	program := filepath.Join(t.TempDir(), "gaps")
	compile := []string{"gcc", "-ffunction-sections", "-Wl,--gc-sections", "testdata/gaps.c", "-o", program}
	for _, args := range [][]string{compile, {program}} {
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", args[0], err, out)
		}
	}
}
