//go:build cuda

package cuda

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// stepCounts is the report of `ringleader bench counts`.
type stepCounts struct {
	Peak               float64 `json:"peak_bytes"`
	Step               launchCounts
	Operators, Kernels map[string]launchCounts
}

type launchCounts struct {
	Launches   int
	Read       float64 `json:"bytes_read"`
	Written    float64 `json:"bytes_written"`
	Operations float64
	Needed     float64 `json:"operations_needed"`
}

// countStep runs the command on the emulated device, and also returns its output.
func countStep(t *testing.T, environment []string, flags ...string) (counts stepCounts, output string) {
	t.Helper()
	binary := os.Getenv("RINGLEADER_CUDA")
	if binary == "" || !isEmulated(t) {
		t.Skip("RINGLEADER_CUDA is not set: run make test-cuda")
	}
	file := filepath.Join(t.TempDir(), "counts.json")
	cmd := exec.CommandContext(t.Context(), binary, append([]string{"bench", "counts", "--json", file}, flags...)...)
	cmd.Env = append(os.Environ(), environment...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &counts)
	}
	if err != nil {
		t.Fatal(err)
	}
	return counts, string(out)
}

// TestPublishedStep holds the counts of worker/device/COUNTS.md. The GPU has 10 GB,
// so the vectors
// of the larger catalogue must give way.
func TestPublishedStep(t *testing.T) {
	slowtest.Mark(t)
	for items, gigabytes := range map[string]float64{"20000": 54, "300000": 57} {
		c, _ := countStep(t, []string{"RINGLEADER_EMULATION=kernels=skipped,memory=9536"}, "--items", items)
		forward, backward, loss := c.Operators["Narrow.Attention"], c.Operators["Narrow.AttentionBackward"], c.Operators["DenseAllAction"]
		for name, figure := range map[string]struct{ got, most float64 }{
			"GB moved":               {(c.Step.Read + c.Step.Written) / 1e9, gigabytes},
			"launches":               {float64(c.Step.Launches), 700},
			"peak GB":                {c.Peak / 1e9, 10},
			"attention, done/needed": {(forward.Operations + backward.Operations) / (forward.Needed + backward.Needed), 1.75},
			"the loss, done/needed":  {loss.Operations / loss.Needed, 1.25},
		} {
			if !(figure.got > 0 && figure.got <= figure.most) {
				t.Errorf("%s items: %s: %.2f, want at most %g", items, name, figure.got, figure.most)
			}
		}
	}
}

// TestCounts compares the counts of a small step with what the PTX of its kernels does.
func TestCounts(t *testing.T) {
	slowtest.Mark(t)
	c, out := countStep(t, []string{"RINGLEADER_EMULATION=kernels=counted"}, "--preset", "small", "--users", "1", "--items", "500")
	type observation struct{ read, written, mma, conflicts float64 }
	launches := map[string][]observation{}
	for line := range strings.Lines(out) {
		var name string
		var o observation
		if _, err := fmt.Sscanf(line, "emulation: %s read %f, wrote %f, mma %f, bank conflicts %f", &name, &o.read, &o.written, &o.mma, &o.conflicts); err == nil {
			launches[name] = append(launches[name], o)
		}
	}
	delete(c.Kernels, "cuBLASLt")
	delete(c.Kernels, "fill")
	var allListed, allTouched float64
	for name, listed := range c.Kernels {
		var sum observation // of the last step, which is the counted one
		for _, o := range launches[name][len(launches[name])-listed.Launches:] {
			sum = observation{sum.read + o.read, sum.written + o.written, sum.mma + o.mma, sum.conflicts + o.conflicts}
		}
		// Rows and small tensors end within sectors.
		exceeds := func(touched, bytes float64) bool { return touched > 1.2*bytes+256*float64(listed.Launches) }
		if exceeds(sum.read, listed.Read) || exceeds(sum.written, listed.Written) || sum.mma*2*16*8*16 != listed.Operations || sum.conflicts > 0 {
			t.Errorf("%s is counted as %+v, but does %+v", name, listed, sum)
		}
		allListed, allTouched = allListed+listed.Read+listed.Written, allTouched+sum.read+sum.written
	}
	t.Logf("%d kernels touch %.3f of their counted bytes", len(c.Kernels), allTouched/allListed)
	if ratio := allTouched / allListed; !(ratio > 0.98 && ratio < 1.01) {
		t.Error("want 0.98 to 1.01")
	}
}
