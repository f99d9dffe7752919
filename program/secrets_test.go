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

func TestNamesThatAreNoSecrets(t *testing.T) {
	o := Options{redactor: printable.NewRedactor([]string{`DB={"sort_key": "orders", "token_type": "recall", "key": "margin", "pwd": "plover"}`})}
	o.Checkpoint.Best.Min = "margin_loss"
	for name, want := range map[string]string{
		"orders_auc": "orders_auc", "recall": "recall", "margin_loss": "margin_loss", "margin_2": "****_2", "plover": "****",
	} {
		if got := o.hideInNumbers([]Number{{Name: name}})[0].Name; got != want {
			t.Errorf("%s is shown as %s, want %s", name, got, want)
		}
	}
}

func TestKeysAmongArgumentsAreHidden(t *testing.T) {
	got := printable.HideInJSON(`["--wandb_key","a","logger.key=b","--neptune-token=c","--eos_token","d","--monkey","e"]`)
	if want := `["--wandb_key","****","logger.key=****","--neptune-token=****","--eos_token","d","--monkey","e"]`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
