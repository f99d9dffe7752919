package schedule

import (
	"flag"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/overlays"
)

var runMutants = flag.Bool("mutants", false, "build the scheduler without each rule, and play random clusters until a property fails")

// TestPropertiesNeedTheirRules takes one rule at a time out of the source, and wants TestProperties
// to notice. Without -mutants it only checks that the rules are where it looks for them.
func TestPropertiesNeedTheirRules(t *testing.T) {
	for _, m := range []struct {
		rule, property, file, with, without string
		seed                                int // that has shown it; the search begins there
	}{
		{"a waiting job keeps workers", nobodyStarves, "line.go", "p.first = c", "_ = p", 26},
		{"a waiting job keeps its part of the limit", nobodyStarves, "line.go", "x.limit - x.size - x.held", "x.limit - x.size", 238},
		{"a stalled gang gives up its workers", nobodyStarves, "take.go", "case a.isStalled(c):", "case false:", 1129},
		{"a plan is carried out", noIdleDisturbance, "plan.go", "if !found ||", "if true || !found ||", 37},
		{"a refusal is remembered", noIdleDisturbance, "pool.go", "return doubtful", "return usable", 7},
		{"a refused job is doubted", noIdleDisturbance, "take.go", " || a.isDoubted(c)", "", 17},
		{"programs need workers that run them", noIdleDisturbance, "pool.go", `c.findObstacle(p.ability) != "" || `, "", 53},
		{"no gang changes before its first step", healthySurvive, "allocate.go", ".StoreOnly && c.madeStep", ".StoreOnly", 6},
		{"a queue keeps its guarantee", sharesHold, "take.go", "keeps >= from.share.guarantee && ", "", 102},
		{"a guarantee ends other gangs", sharesHold, "take.go", "} else if owed {", "} else if owed && false {", 277},
		{"only a guarantee ends other gangs", sharesHold, "take.go", "from.Demand.Pausable && outranks(", "outranks(", 56},
		{"a queue has a limit", sharesHold, "survey.go", "cmp.Or(int(quota.Limit), x.limit)", "x.limit", 8},
		{"priorities count at the limit", sharesHold, "take.go", "s.share == c.share &&", "false &&", 935},
		{"no queue takes what it would owe", comesToRest, "take.go", "keeps*c.share.weight >= has*from.share.weight", "true", 37},
		{"a gang rests", comesToRest, "take.go", "!stalled && a.now.Before(a.restsUntil(from))", "false", 8},
		{"a job fails when all workers have refused it", hopelessFail, "regroup.go", "case !own && !r.hasTrained(c):", "case !own && false:", 0},
		{"a first gang proves its paths", pathsAreProved, "reconcile.go", "case !r.provePaths(c, members):", "case false:", 228},
		{"a later gang proves its paths", makesProgress, "regroup.go", "if !r.provePaths(c, members) {", "if false {", 1},
		{"a fault voids earlier proofs", pathsAreProved, "prove.go", "x.began.Before(since)", "since.IsZero()", 1},
		{"a broken path is probed again", makesProgress, "reconcile.go", "r.probeBroken(c)", "", 72},
		{ // the last-resort ring would lead to that side too, so both ways are removed
			"a job takes the side that can train", makesProgress, "cutoff.go", "out := k.chooseSide(c, ends)\n\tif len(out) > 0",
			"for _, e := range ends { e.ready = state.MaxWorkers }; out := k.chooseSide(c, ends); if false", 1,
		},
		{"members that are cut off store their state", makesProgress, "regroup.go", "newest <= max(r.newestStep(c, others),", "newest <= max(newest,", 5899},
		{"after two refusals workers prepare first", makesProgress, "reconcile.go", "refusals >= 2 &&", "false &&", 37},
		{"only a step fixes the class", makesProgress, "move.go", "return len(c.Generations) > 0 &&", "return false &&", 1},
		{"no gang stops for an unproved newcomer", joinsAreCheap, "reconcile.go", "due && proved &&", "due && (proved || true) &&", 10},
		{"a failed join returns to the last gang", joinsAreCheap, "gang.go", "k.rejectNewcomers(c, g)", "", 7},
		{"a failed join counts against the machine", joinsAreCheap, "cutoff.go", "k.shunMachines(c)", "", 7},
		{"jobs are packed", gangsArePacked, "allocate.go", "a.packJobs()", "", 15},
		{"demand: labels must match", noneStaysIdle, "demand.go", "kind.AnyLabels ||", "true ||", 0},
		{"demand: the device must match", noneStaysIdle, "demand.go", "c.Demand.Device == kind.Device &&", "", 0},
		{"demand: the class must match", noneStaysIdle, "demand.go", "c.kind != own &&", "false &&", 0},
		{"demand: programs need workers that run them", noneStaysIdle, "demand.go", "noPrograms: of.NoPrograms", "", 0},
		{"demand: other kinds of workers are subtracted", noneStaysIdle, "demand.go", "kind.includes(v.State.Worker(id))", "true", 0},
		{"demand: busy workers count", oneMoreIsIdle, "demand.go", "kind.includes(v.State.Worker(id))", "false", 0},
		{"demand: limits hold", noneStaysIdle, "demand.go", "k.settling = false", "for _, x := range k.shares { x.limit = state.MaxWorkers }", 0},
		{"demand: jobs pass one that does not fit", oneMoreIsIdle, "demand.go", "if size >= 0 &&", "if false &&", 4303},
		{"demand: a loading gang will grow", oneMoreIsIdle, "allocate.go", "case k.supply != nil:", "case false:", 0},
		{"demand: a refused job counts its minimum", refusedAskLess, "demand.go", "; all {", "; all && false {", 0},
		{"idle: workers are dismissed", idleLeave, "reconcile.go", "r.dismissIdle()", "", 0},
		{"idle: not before the limit", onlyIdleLeave, "idle.go", "r.now.Sub(since) < w.IdleLimit ||", "", 0},
		{"idle: not while preparing", onlyIdleLeave, "idle.go", "|| isBusy ||", "|| isBusy && false ||", 0},
		{"idle: not with unstored steps", onlyIdleLeave, "idle.go", " || r.holdsUnstored(w.Holding)", "", 0},
		{"idle: an awaited worker stays longer", slowWorkersMeet, "idle.go", "if !awaited[o.pool] ||", "if true ||", 0},
		{"idle: but not for ever", idleLeave, "idle.go", " || r.now.Sub(since)/Patience >= w.IdleLimit", "", 0},
	} {
		t.Run(m.rule, func(t *testing.T) {
			source, err := os.ReadFile(m.file)
			if n := strings.Count(string(source), m.with); n != 1 {
				t.Fatalf("%s has %q %d times, want once (%v)", m.file, m.with, n, err)
			}
			if !*runMutants {
				return
			}
			overlay := overlays.Write(t, m.file, strings.Replace(string(source), m.with, m.without, 1))
			test := "^TestProperties$"
			if strings.HasPrefix(m.property, "pool: ") {
				test = "^TestPropertiesOfPools$"
			}
			out, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-gcflags=-N -l", "-ldflags=-s -w", "-overlay", overlay,
				"-run", test, ".", "-first-seed", strconv.Itoa(m.seed), "-clusters", "2000", "-property", m.property).CombinedOutput()
			if found := regexp.MustCompile(`seed \d+ violates: .*`).Find(out); found != nil {
				t.Logf("%.200s", found)
			} else {
				t.Errorf("no cluster violates %q:\n%.2000s", m.property, out)
			}
		})
	}
}
