package pyenv

import (
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

// TestOnlyHoldersSharePackages compares the folders of one recipe for several jobs.
func TestOnlyHoldersSharePackages(t *testing.T) {
	made := recipe{main: lockFile}
	name := func(public job.Variables, password string) string {
		r := Request{Program: job.Program{Env: public}}
		r.Secrets, _ = job.ReadSecrets("PASSWORD", []string{"PASSWORD=" + password}) // empty: none
		folder, err := nameFolder(made, r.listVariables())
		if err != nil {
			t.Fatal(err)
		}
		return folder
	}
	plain, held := made.hashRecipe(), name("", "right")
	if name("SEED=1", "") != plain || name("SEED=2", "right") != held {
		t.Error("a variable that uv does not get changes the folder")
	}
	if held == plain || held == name("", "wrong") || name("UV_INDEX=other", "") == plain {
		t.Error("jobs with different variables of uv share a folder")
	}
}
