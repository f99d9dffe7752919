package sources

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

// shownElsewhere names, for each field that is not in effects, the folder and the test that show
// its effect. These fields need a cluster, a store or a package index.
var shownElsewhere = map[string]string{
	"name":             "coordinator TestEachJobGetsItsStore",
	"what.start.from":  "e2e TestStartFrom",
	"what.start.state": "e2e TestStartFrom",
	"what.mixed":       "e2e TestCUDAMixed",
	"what.isa":         "e2e TestISAOfAJob",

	"what.validate.every": "e2e TestEarlyStop",
	"what.stop.patience":  "e2e TestEarlyStop",

	"what.program.source":      "e2e TestProgramOverHTTP",
	"what.program.waive":       "e2e TestTorchPrograms",
	"what.program.nproc":       "e2e TestRunScript",
	"what.program.script":      "e2e TestRunScript",
	"what.program.directory":   "e2e TestScriptKeepsItsDigest",
	"what.program.sparse":      "e2e TestTowers",
	"what.program.project":     "e2e TestResearcherWithAToken",
	"what.program.include":     "e2e TestResearcherWithAToken",
	"what.program.archive":     "e2e TestResearcherWithAToken",
	"what.program.files":       "program TestModulesOnASharedDisk",
	"what.program.environment": "e2e TestJobGetsWhatUVRunGives",
	"what.program.extras":      "e2e TestJobGetsWhatUVRunGives",
	"what.program.groups":      "e2e TestJobGetsWhatUVRunGives",
	"what.program.packages":    "internal/pyenv TestVersionsStay",

	"how.store":                 "coordinator TestEachJobGetsItsStore",
	"how.checkpoint.every":      "e2e/fates TestCheckpointsByTime",
	"how.checkpoint.interval":   "e2e/fates TestCheckpointsByTime",
	"how.checkpoint.keep":       "e2e TestBestAndFailedEvaluations",
	"how.checkpoint.keep_every": "e2e TestStreamThroughFaults",
	"how.checkpoint.keep_best":  "e2e TestBestAndFailedEvaluations",
	"how.evaluate.every":        "e2e TestEvaluationWhileTraining",
	"how.evaluate.required":     "e2e TestBestAndFailedEvaluations",
	"how.verify.every":          "e2e/fates TestWrongGradients",
	"how.workers.min":           "e2e/fates TestFates",
	"how.workers.max":           "e2e/fates TestFates",
	"how.device":                "e2e TestNumPyProgram",
	"how.secrets":               "e2e TestLocalTakesSecretsFromItsEnvironment",
	"how.queue":                 "e2e TestQueues",
	"how.where":                 "e2e TestLabels",
	"how.priority":              "coordinator TestPreemption",
	"how.preempt":               "coordinator TestPreemption",
	"how.time_limit":            "coordinator TestChangeJob",
	"how.max_restarts":          "coordinator TestKillerOfWorkersFails",
	"how.stop_at":               "e2e TestStoreResumesWithoutItsSource",
	"how.deadlines.store":       "e2e TestS3AwayForGood",
	"how.deadlines.holder":      "coordinator TestHolderDeadline",
	"how.deadlines.assemble":    "e2e/fates TestFates",
}

// listFields returns the names that the fields of a section have in a job file.
func listFields(prefix string, section reflect.Type) (names []string) {
	for f := range section.Fields() {
		if name := prefix + f.Tag.Get("yaml"); f.Type.Kind() == reflect.Struct {
			names = append(names, listFields(name+".", f.Type)...)
		} else {
			names = append(names, name)
		}
	}
	return names
}

// TestEveryFieldHasAnEffect fails for a field of a job that no test names. Such a field may be
// parsed, validated and documented, and yet never reach the code that should follow it.
func TestEveryFieldHasAnEffect(t *testing.T) {
	named := map[string]bool{}
	for _, e := range effects {
		named[e.field()] = true
	}
	for _, f := range filledFields {
		named[f.field] = true
	}
	for field, test := range shownElsewhere {
		named[field] = true
		if folder, name, _ := strings.Cut(test, " "); !hasTest(t, folder, name) {
			t.Errorf("%s: %s has no %s", field, folder, name)
		}
	}
	for _, field := range listFields("", reflect.TypeFor[job.Spec]()) {
		if !named[field] {
			t.Errorf("no test shows the effect of %s: add it to effects, or name its test in shownElsewhere", field)
		}
		delete(named, field)
	}
	if len(named) > 0 {
		t.Errorf("a job has no fields %q", slices.Sorted(maps.Keys(named)))
	}
}

func hasTest(t *testing.T, folder, name string) bool {
	files, err := filepath.Glob(filepath.Join("..", folder, "*_test.go"))
	noError(t, err)
	return slices.ContainsFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		noError(t, err)
		return strings.Contains(string(text), "\nfunc "+name+"(")
	})
}
