package open_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runmodel"
	"github.com/ringleader-dev/ringleader/internal/testkit/overlays"
)

var runsMutants = flag.Bool("mutants", false, "compile a fault for each rule, which TestRulesOfRuns must find")

// TestBrokenRules breaks each of the five rules on purpose. Without -mutants it only checks that
// the faults still fit the source.
func TestBrokenRules(t *testing.T) {
	for _, m := range []struct {
		rule                int
		file, right, broken string
	}{
		{runmodel.ResultStays, "../../checkpoints/runstore/retire.go", "recorded.IsShared() || ", ""},
		{runmodel.ResultStays, "startchoice.go", "slices.Concat(origin.Kept, best)", "slices.Concat(origin.Kept, best[:0])"},
		{runmodel.ResultStays, "../../checkpoints/runstore/keep.go", "p.spareRun(r, m.Explain())", "continue"},
		{runmodel.ResultStays, "../../checkpoints/runstore/prune.go", "!r.HasSucceeded() || failed[dir]", "failed[dir]"},
		{runmodel.ResultStays, "../../checkpoints/runstore/prune.go", "if p.isIntact[dir] {", "if true {"},
		{runmodel.ResultStays, "../../checkpoints/runstore/links.go", "_, err = n.Keep(ctx)", ""},
		{runmodel.ResultStays, "../../checkpoints/runstore/removal/removal.go", "slices.ContainsFunc(c.Deleted, mayFollow)", "mayFollow == nil"},
		{runmodel.NameMeansOneRun, "../../checkpoints/runstore/resolve.go", "isDirectory := n.chooseTrained(ctx, q, trained)", "isDirectory := false"},
		{runmodel.RepeatContinues, "startstore.go", "c.IsDenied() && isNeeded", "false && isNeeded"},
		{runmodel.SuccessIsCurrent, "startrule.go", `return now.URL != "" && !isSameSource(was, now)`, "return false"},
		// A fork takes the checkpoint of another source's run.
		{runmodel.DigestIsUndisturbed, "startrule.go", "(o.Resume == s.ResumeName || isSameSource(o.Source, s.resumed))", "true"},
	} {
		source, err := os.ReadFile(m.file)
		must(t, err)
		if strings.Count(string(source), m.right) != 1 {
			t.Fatalf("%s must have %q once", m.file, m.right)
		}
		if !*runsMutants {
			continue
		}
		overlay := overlays.Write(t, m.file, strings.Replace(string(source), m.right, m.broken, 1))
		out, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-ldflags=-s -w", "-overlay", overlay,
			"-run", "^TestRulesOfRuns$", ".", "-sequences", "40000", "-until-rule", fmt.Sprint(m.rule)).CombinedOutput()
		if found := regexp.MustCompile(fmt.Sprintf(`seed \d+: rule %d is broken: [^:]*`, m.rule)).Find(out); found != nil {
			t.Logf("%s", found)
		} else {
			t.Errorf("no sequence breaks rule %d without %q:\n%.2000s", m.rule, m.right, out)
		}
	}
}
