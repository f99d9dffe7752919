package program

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
)

func TestJobsCannotSetTheVariablesOfLanes(t *testing.T) {
	for _, entry := range environment(nil) {
		if name, _, _ := strings.Cut(entry, "="); job.CheckVariableName(name) == nil {
			t.Errorf("a job can set %s", name)
		}
	}
}

func TestHiddenNamesDiffer(t *testing.T) {
	r := printable.NewRedactor([]string{"A=first", "B=second"})
	got := hideInNames(r, []string{"first", "second", "****", "loss"})
	if want := []string{"****~2", "****~3", "****", "loss"}; !slices.Equal(got, want) {
		t.Errorf("%q; want %q", got, want)
	}
}

func TestSamplesAreComparedByHashes(t *testing.T) {
	if !SameData("2:aa a%3Fsig=x=0 b=0", "2:aa a=0 b=0") || SameData("2:aa a=0", "2:ab a=0") {
		t.Error("the names decide whether two samples agree")
	}
}
