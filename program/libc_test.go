package program

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/hostprobe"
)

// otherLibm rounds one function of each precision differently than any glibc.
const otherLibm = `#include <math.h>
float log10f(float x) { return logf(x) / logf(10); }
double cosh(double x) { return sqrt(1 + sinh(x) * sinh(x)); }`

func TestProbeSeesTheCLibrary(t *testing.T) {
	slowtest.Mark(t)
	library := filepath.Join(t.TempDir(), "other.so")
	compile := exec.CommandContext(t.Context(), "gcc", "-shared", "-fPIC", "-xc", "-", "-lm", "-o", library)
	compile.Stdin = strings.NewReader(otherLibm)
	noError(t, compile.Run())
	probeWith := func(environment ...string) string {
		o := optionsFor(pythontest.NumPy(t), regression)
		o.What.Program.Host = job.HostPortable
		o.Environment = append(o.Environment, environment...)
		return open(t, o).HostProbe
	}
	own := probeWith()
	const roomForTorch = 1024
	if !strings.Contains(own, `"glibc 2.`) || len(own) > hostprobe.MaxText-roomForTorch {
		t.Errorf("the probe lacks the C library, or is too long: %s", own)
	}
	const expected = "of numpy.cosh(float64), numpy.log10(float32) differ"
	if got := hostprobe.Compare(own, probeWith("LD_PRELOAD="+library), "there"); !strings.Contains(got, expected) {
		t.Errorf("%q lacks %q", got, expected)
	}
}
