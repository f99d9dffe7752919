package e2e

import (
	"math"
	"os"
	"path/filepath"
	"testing"
)

// TestCUDAJobOfInit: the file of job init --device cuda is valid at its full size, and trains on a
// GPU with smaller sizes.
func TestCUDAJobOfInit(t *testing.T) {
	requireCUDA(t)
	file := filepath.Join(filepath.Dir(writeJob(t, 1)), "init.yaml")
	noError(t, os.WriteFile(file, []byte(mustRun(t, "job", "init", "--device", "cuda")), 0o644))
	mustRun(t, "job", "validate", file, "--set", "what.data=data")
	_, r := runLocal(t, file, setFlags([]string{
		"what={data: data, steps: 3, shards: 2, model: {preset: tiny}}", "how.deadlines.hang=20s",
	})...)
	if r.Steps != 3 || !(r.FinalLoss > 0 && r.FinalLoss < math.Inf(1)) || r.StateDigest == "" {
		t.Errorf("%+v, want 3 steps with a loss and a checkpoint", r)
	}
}
