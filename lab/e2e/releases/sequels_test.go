package releases

import (
	"os"
	"runtime"
	"slices"
	"strings"
)

// A sequel goes on working with the files of an archive, and returns what it observes. The release
// runs it on a copy of the files, and today's binary must observe the same on any processor. A new
// observation needs a new sequel, since the existing archives lack it.
type sequel func(*site) (observed []string)

var sequels = map[string]sequel{
	"portable": (*site).continuePortableRuns,
	"logs":     (*site).continueDailyLogs,
	"restored": (*site).continueRestoredCluster,
	"stored":   (*site).continueStoredFiles,
	"features": (*site).continueFeatures,
	"moved":    (*site).continueMovedStores,
	"served":   (*site).continueServedLog,
	"waived":   (*site).continueWaivedRun,
}

func (s *site) recordSequels(r *record) {
	r.Sequels = map[string][]string{}
	for name, observe := range sequels {
		if (name == "logs" || name == "features") && !*recordsPinnerFormer {
			continue
		}
		copied := *s
		copied.dir = s.TempDir()
		noError(s.T, os.CopyFS(copied.dir, os.DirFS(s.dir)))
		r.Sequels[name] = observe(&copied)
		s.Logf("the sequel %q observes\n%s", name, strings.Join(r.Sequels[name], "\n"))
	}
}

// checkSequel does nothing if the archive is older than the sequel.
func (s *site) checkSequel(r *record, name string) {
	s.Helper()
	expected, recorded := r.Sequels[name]
	if !recorded {
		return
	}
	selectsInstructions := name == "portable" || name == "restored"
	if selectsInstructions && runtime.GOARCH != "amd64" {
		s.Logf("the sequel %q is left out: its runs select the instructions of amd64", name)
		return
	}
	if got := sequels[name](s); !slices.Equal(got, expected) {
		s.Errorf("the sequel %q observes\n%s\nand the release observed\n%s", name, strings.Join(got, "\n"), strings.Join(expected, "\n"))
	}
}

// selectValues returns the values of a JSON document whose paths match a pattern, with their paths.
func (s *site) selectValues(document, pattern string) string {
	s.Helper()
	facts := question{ask: pattern, stable: pattern}.listFacts(s.T, []byte(document))
	values := slices.DeleteFunc(facts, func(fact string) bool { return !strings.Contains(fact, " = ") })
	if len(values) == 0 {
		s.Fatalf("no field matches %s:\n%s", pattern, document)
	}
	return strings.Join(values, "; ")
}
