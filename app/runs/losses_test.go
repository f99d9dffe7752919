package runs

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
)

// writeLosses appends the steps from..to of one run to a loss file. The loss of a step is
// 1000/step.
func writeLosses(t *testing.T, dir string, from, to ringleader.Step) {
	t.Helper()
	l, err := OpenLossLog(dir)
	noError(t, err)
	for s := from; s <= to; s++ {
		l.AddRow(LossRow{Step: s, Loss: 1000 / float64(s), Users: 8})
	}
	noError(t, l.Close())
}

// TestColumns: a run that an earlier version began keeps its columns.
func TestColumns(t *testing.T) {
	for before, want := range map[string]string{
		"":                  lossHeader + "1,0.5,8,0.001,2,100\n2,0.25,8,,,\n",
		oldHeader + "1,1,8": oldHeader + "1,1,8\n1,0.5,8\n2,0.25,8\n",
	} {
		dir := t.TempDir()
		noError(t, os.WriteFile(filepath.Join(dir, lossFile), []byte(before), 0o644))
		l, err := OpenLossLog(dir)
		noError(t, err)
		l.AddRow(LossRow{Step: 1, Loss: .5, Users: 8, LearningRate: .001, GradientNorm: 2, UsersPerS: 100})
		l.AddRow(LossRow{Step: 2, Loss: .25, Users: 8})
		noError(t, l.Close())
		got, err := os.ReadFile(l.Name())
		noError(t, err)
		if string(got) != want {
			t.Errorf("%q, want %q", got, want)
		}
		if losses, err := ReadLosses(dir, 9); err != nil || len(losses) != 2 || losses[0].Loss != .5 {
			t.Errorf("%v, %v", losses, err)
		}
	}
}

// TestLosses: a run that was killed while it wrote a line, and resumed at an earlier step, has each
// step once, with all digits of the loss.
func TestLosses(t *testing.T) {
	dir := t.TempDir()
	checkpoint := filepath.Join(dir, open.RunStore, "step-00000007-0123abcd")
	noError(t, os.MkdirAll(checkpoint, 0o755))
	if losses, err := ReadLosses(dir, 7); err != nil || losses != nil {
		t.Errorf("without a file: %v, %v", losses, err)
	}
	writeLosses(t, dir, 1, 5)
	path := filepath.Join(dir, lossFile)
	text, err := os.ReadFile(path)
	noError(t, err)
	noError(t, os.WriteFile(path, append(text, "6,16"...), 0o644))
	writeLosses(t, dir, 4, 9)

	var want []curves.StepLoss
	for s := range ringleader.Step(7) {
		want = append(want, curves.StepLoss{Step: s + 1, Loss: 1000 / float64(s+1)})
	}
	for _, url := range []string{dir, "file://" + dir, filepath.Join(dir, open.RunStore), checkpoint} {
		if got, err := ReadLosses(url, 7); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v; want %v", url, got, err, want)
		}
	}
	if losses, err := ReadLosses("s3://bucket/run", 7); err != nil || losses != nil {
		t.Errorf("of a bucket: %v, %v", losses, err)
	}
}
