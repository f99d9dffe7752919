package sources

import (
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

// shownElsewhere names, for each field that is not in effects, the folder and the test that show
// its effect. These fields need a cluster, a store or a package index. If the test sets the field
// in another way than by its name, the code that does so follows.
var shownElsewhere = map[string]string{
	"name":             "coordinator TestEachJobGetsItsStore s.Name,",
	"what.start.from":  "e2e TestStartFrom",
	"what.start.state": "e2e TestStartFrom",
	"what.mixed":       "e2e TestCUDAMixed",
	"what.isa":         "e2e TestISAOfAJob",

	"what.validate.every": "e2e TestEarlyStop",
	"what.stop.patience":  "e2e TestEarlyStop",

	"what.program.source":      "e2e TestProgramOverHTTP",
	"what.program.waive":       "e2e TestTorchPrograms",
	"what.program.nproc":       "e2e TestRunScript --nproc",
	"what.program.script":      "e2e TestRunScript lightning_script.py",
	"what.program.directory":   "e2e TestScriptKeepsItsDigest --started-in",
	"what.program.sparse":      "e2e TestTowers",
	"what.program.project":     "e2e TestResearcherWithAToken",
	"what.program.include":     "e2e TestResearcherWithAToken",
	"what.program.archive":     "e2e TestResearcherWithAToken",
	"what.program.files":       "program TestModulesOnASharedDisk Program.Files =",
	"what.program.environment": "e2e TestJobGetsWhatUVRunGives environment: uv.lock",
	"what.program.extras":      "e2e TestJobGetsWhatUVRunGives extras: [",
	"what.program.groups":      "e2e TestJobGetsWhatUVRunGives groups: [",
	"what.program.packages":    "internal/pyenv TestVersionsStay Packages",

	"how.store":                 "coordinator TestEachJobGetsItsStore s.How.Store =",
	"how.checkpoint.every":      "e2e/fates TestCheckpointsByTime",
	"how.checkpoint.interval":   "e2e/fates TestCheckpointsByTime",
	"how.checkpoint.keep":       "e2e TestBestAndFailedEvaluations",
	"how.checkpoint.keep_every": "e2e/fates TestCheckpointsByTime",
	"how.checkpoint.keep_best":  "e2e TestBestAndFailedEvaluations",
	"how.evaluate.every":        "e2e TestEvaluationWhileTraining",
	"how.evaluate.required":     "e2e TestBestAndFailedEvaluations",
	"how.verify.every":          "e2e/fates TestWrongGradients",
	"how.workers.min":           "e2e/fates TestFates",
	"how.workers.max":           "e2e/fates TestFates",
	"how.device":                "e2e TestNumPyProgram",
	"how.secrets":               "e2e TestLocalTakesSecretsFromItsEnvironment secrets: [",
	"how.queue":                 "e2e TestQueues",
	"how.where":                 "e2e TestLabels",
	"how.priority":              "coordinator TestPreemption",
	"how.preempt":               "coordinator TestPreemption",
	"how.time_limit":            "coordinator TestChangeJob",
	"how.max_restarts":          "coordinator TestKillerOfWorkersFails How.MaxRestarts =",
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

// TestEveryFieldHasAnEffect fails for a field of a job that no test sets. Such a field may be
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
		words := strings.SplitN(test, " ", 3)
		switch code := readTest(t, words[0], words[1]); {
		case code == "":
			t.Errorf("%s: %s has no %s", field, words[0], words[1])
		case len(words) == 2 && !setsField(code, field), len(words) == 3 && !strings.Contains(code, words[2]):
			t.Errorf("%s: %s does not set it", field, test)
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

// readTest returns the code of a test, and of the functions and values in its folder that it
// uses, without comments. It is empty if the folder has no such test.
func readTest(t *testing.T, folder, name string) string {
	files, err := filepath.Glob(filepath.Join("..", folder, "*_test.go"))
	noError(t, err)
	positions, declared := token.NewFileSet(), map[string][]ast.Node{}
	for _, file := range files {
		tree, err := parser.ParseFile(positions, file, nil, parser.SkipObjectResolution)
		noError(t, err)
		ast.Inspect(tree, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				declared[n.Name.Name] = append(declared[n.Name.Name], n)
				return false
			case *ast.ValueSpec:
				declared[n.Names[0].Name] = append(declared[n.Names[0].Name], n)
				return false
			}
			return true
		})
	}
	var code strings.Builder
	for used := []string{name}; len(used) > 0; used = used[1:] {
		for _, declaration := range declared[used[0]] {
			noError(t, printer.Fprint(&code, positions, declaration))
			for n := range ast.Preorder(declaration) {
				if identifier, ok := n.(*ast.Ident); ok {
					used = append(used, identifier.Name)
				}
			}
		}
		delete(declared, used[0])
	}
	return code.String()
}

// setsField reports whether code has a field as --set or a job file spells it.
func setsField(code, field string) bool {
	keys := strings.Split(field, ".")
	inFile := `\b` + strings.Join(keys[max(len(keys)-2, 0):], `"?:[^\x60]*\b`) + `"?: `
	return regexp.MustCompile(regexp.QuoteMeta(field) + `[=.]|` + inFile).MatchString(code)
}
