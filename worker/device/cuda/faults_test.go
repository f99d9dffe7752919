//go:build cuda

package cuda

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

var faults = slices.Concat(sizeFaults, softmaxFaults, orderFaults, maskFaults)

// TestPlantedFaults checks that the conformance suite finds each fault: by a wrong value or, except
// for sizeFaults and softmaxFaults, by a report of the emulation. The kernels run as PTX.
func TestPlantedFaults(t *testing.T) {
	planted := os.Getenv("RINGLEADER_PLANTED")
	if planted == "" {
		t.Skip("RINGLEADER_PLANTED is not set: run make test-cuda")
	}
	slowtest.Mark(t)
	images := buildFaults(t, filepath.Dir(planted))
	run := func(t *testing.T, fault int, tests string) (string, error) {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.timeout", "10m", "-test.run", tests)
		cmd.Env = append(os.Environ(), imagesVariable+"="+images, fmt.Sprintf("%s=%d", faultVariable, fault))
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	scenarios := []string{"Narrow.*"}
	for i, f := range faults {
		scenarios = append(scenarios, f.scenario)
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			out, err := run(t, i, "^TestOwnProducts$/^"+f.scenario+"$")
			found := strings.Contains(out, ": element ") || i >= len(sizeFaults)+len(softmaxFaults) && wrongAccess.MatchString(out)
			if err == nil || !strings.Contains(out, "--- FAIL: TestOwnProducts/"+f.scenario) || !found {
				t.Errorf("%s with %s in place of %s: want a failure of %s, got:\n%s", f.file, f.wrong, f.right, f.scenario, out)
			}
		})
	}
	for name, operator := range startFaults {
		t.Run("at the start "+name, func(t *testing.T) {
			t.Parallel()
			out, _ := run(t, slices.IndexFunc(faults, func(f fault) bool { return f.name == name }), "^TestSelfCheck$/library")
			if !strings.Contains(out, operator+" in bfloat16 differs") {
				t.Errorf("want a verdict that names %s, got:\n%s", operator, out)
			}
		})
	}
	t.Run("no fault", func(t *testing.T) {
		t.Parallel()
		if out, err := run(t, -1, "^Test(OwnProducts|SelfCheck)$/^(library|"+strings.Join(scenarios, "|")+")$"); err != nil {
			t.Errorf("%v:\n%s", err, out)
		}
	})
}

var wrongAccess = regexp.MustCompile(`emulation: kernel |overwrote guard word`)

// TestEachBarrierHasAFault fails if a kernel gets a barrier or a wait that no fault removes.
func TestEachBarrierHasAFault(t *testing.T) {
	if os.Getenv("RINGLEADER_PLANTED") == "" {
		t.Skip("RINGLEADER_PLANTED is not set: run make test-cuda")
	}
	for _, file := range orderedFiles {
		text := readFile(t, filepath.Join("kernels", file))
		for _, at := range regexp.MustCompile(`__sync(threads|warp)|await_copies|commit_copies`).FindAllStringIndex(text, -1) {
			if !slices.ContainsFunc(orderFaults, func(f fault) bool { return f.file == file && f.wrong == nothing && f.locate(t, text).lo == at[0] }) {
				t.Errorf("%s:%d: no fault removes this", file, 1+strings.Count(text[:at[0]], "\n"))
			}
		}
	}
}

// locate returns the place of the fault's expression in the text of its file.
func (f fault) locate(t *testing.T, text string) span {
	t.Helper()
	pattern := regexp.QuoteMeta(f.right)
	if !strings.Contains(pattern, "«") {
		pattern = "«" + pattern + "»"
	}
	found := regexp.MustCompile(strings.NewReplacer(" ", `\s+`, "«", "(", "»", ")").Replace(pattern)).FindAllStringSubmatchIndex(text, -1)
	if len(found) != 1 {
		t.Fatalf("%s has %q %d times, want once: adapt the list of faults to the kernel", f.file, f.right, len(found))
	}
	return span{found[0][2], found[0][3]}
}

func readFile(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
