package recommend

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

func TestRankerHasNoPyTorchModule(t *testing.T) {
	var ranker open.Checkpoint
	ranker.Job.What.Task = recspec.TaskRank
	dir := filepath.Join(t.TempDir(), "export")
	err := ExportPinnerFormer(t.Context(), open.Opener{}, &ranker, "data", "end", dir, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "the job has what.task rank") {
		t.Fatalf("error %v, want one that names the task", err)
	}
	if code := exitcode.Of(t.Context(), err); code != exitcode.Usage {
		t.Errorf("exit code %d, want %d", code, exitcode.Usage)
	}
}
