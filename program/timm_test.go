package program

import (
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

var withTimm = flag.Bool("timm", false, "try each optimizer of timm")

// TestOptimizersOfTimm: each optimizer has the same bits through a join, or is refused with the
// line and the cause. Those of the libraries apex and bitsandbytes need a GPU.
func TestOptimizersOfTimm(t *testing.T) {
	if !*withTimm {
		t.Skip("needs timm; make test-examples runs it")
	}
	python := pythontest.Torch(t)
	names, err := exec.Command(python, "-c",
		"import timm.optim; print(*timm.optim.list_optimizers(exclude_filters=['fused*', 'bnb*']))").Output()
	noError(t, err)
	t.Setenv("TORCH_COMPILE_DISABLE", "1") // Kron would compile for minutes
	s := newStudio(t, python)
	for name := range strings.FieldsSeq(string(names)) {
		t.Run(name, func(t *testing.T) {
			o := s.recipeOptions(readProgram(t, "base") + fmt.Sprintf(`
import timm.optim
def optimizer(model, config):
    return [timm.optim.create_optimizer_v2(model, %q, lr=0.01)]
`, name))
			o.What.Steps = 8
			p, err := s.open(t, o)
			var alone *trainer
			if err == nil {
				alone = newTrainer(t, p, 1)
				_, err = alone.trainTo(t, 3)
			}
			var joiner *trainer
			if err == nil {
				joiner = alone.join(t, 1)
				_, err = alone.trainTo(t, 8)
			}
			if err != nil {
				if t.Log("refused:", err); !strings.Contains(err.Error(), "train.py line ") {
					t.Error("want a line of the program")
				}
				return
			}
			if got, want := joiner.finish(t).Digest(), alone.finish(t).Digest(); got != want {
				t.Errorf("digest %s after a join, %s without", got, want)
			}
			// Kron draws random numbers, which the ordinary loop does not seed by the step.
			if got := alone.evaluate(t); got["distance"] > 1e-3 && !strings.HasPrefix(name, "kron") {
				t.Errorf("%v; want the result of an ordinary loop", got)
			}
		})
	}
}
