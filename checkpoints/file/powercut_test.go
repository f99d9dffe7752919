package file

import (
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/powercut"
)

// TestPowerCut cuts the power right after a checkpoint was written, and after it was deleted.
func TestPowerCut(t *testing.T) {
	disk := powercut.NewDisk(t)
	s := open(t, filepath.Join(disk.Dir, "jobs", "store"))
	params := []checkpoints.Tensor{{Name: "a", Shape: []int{3}, Data: []float32{1, 2, 3}}}
	dir, err := checkpoints.Write(t.Context(), s, "run", checkpoints.Start(1, params), []byte("{}"), checkpoints.Manifest{})
	if err != nil {
		t.Fatal(err)
	}
	after := open(t, filepath.Join(disk.Cut(t), "jobs", "store"))
	if problems := checkpoints.Verify(t.Context(), after, dir); len(problems) > 0 {
		t.Errorf("after the power cut: %v", problems)
	}
	if err := checkpoints.Delete(t.Context(), s, dir); err != nil {
		t.Fatal(err)
	}
	after = open(t, filepath.Join(disk.Cut(t), "jobs", "store"))
	if left, err := after.List(t.Context(), ""); err != nil || len(left) > 0 {
		t.Errorf("after the deletion and a power cut: %v, %v", left, err)
	}
}
