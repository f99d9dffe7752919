package demo

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
)

func TestSummary(t *testing.T) {
	baseline := func(recall, low, high float64) (r evaluation.Result) {
		r.RecallAt10 = recall
		r.ModelMinus = &evaluation.Lead{Difference: evaluation.Difference{RecallAt10: .12 - recall, Interval: [2]float64{low, high}}}
		return r
	}
	e := &evaluation.Report{EvalDays: 28, Baselines: map[string]evaluation.Result{
		"popular": baseline(.04, .07, .09), "ease_decayed_90d": baseline(.119, -.001, .003), "tifu_knn": baseline(.11, .005, .015),
		"counts_alone": baseline(.13, -.015, -.005), "towers_alone": baseline(.14, -.03, -.01),
	}}
	e.RecallAt10, e.Users = .12, 505
	seconds := .25
	run := &local.Report{Steps: 160, StateDigest: "faf9281784fc9876"}
	for _, fault := range []string{"kill:worker:1@53", "join:worker@66", "kill:leader@106"} {
		run.Faults = append(run.Faults, &local.FaultCost{Fault: fault, RecoverySeconds: &seconds})
	}
	t.Chdir(t.TempDir())
	dir, err := claimDir("demo-run")
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o := Options{Dir: dir, Program: "bin/ringleader", Out: &out}
	if err := o.printSummary(&Report{Faulted: run, Undisturbed: run, Evaluation: e, Equal: true}); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); strings.Count(text, "\n") > 25 || regexp.MustCompile(`.{101}`).MatchString(text) {
		t.Errorf("the summary does not fit 25 lines of 100 columns:\n%s", text)
	}
	for _, want := range []string{
		"(?m)^  3 workers, with faults    faf9281784fc9876\n  1 worker, without faults  faf9281784fc9876   equal, bit for bit$",
		`kill:leader@106 +0\.25 s`, `the counts alone +0\.130 +ahead of the model`, `popular items +0\.040 +behind the model`,
		`the best baseline, ease_decayed_90d +0\.119 +level with the model`, "ringleader serve demo-run/faulted --data demo-run/data",
	} {
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("the summary does not match %s:\n%s", want, &out)
		}
	}
	if err := o.writeReport([]byte("rows: 5\n"), e); err != nil {
		t.Fatal(err)
	}
	if report, err := os.ReadFile(filepath.Join("demo-run", reportFile)); err != nil || !regexp.MustCompile(`(?s)rows: 5.*tifu_knn`).Match(report) {
		t.Errorf("the report is %q, %v; want the import and all baselines", report, err)
	}
}
