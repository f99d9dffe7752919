// Package bench has the measurements of `ringleader bench`, except that of package recovery. Each
// is a function Measure... that takes the flags of its command as options, and returns a report
// that prints itself and is the command's JSON. Begin with MeasureSteps, which times the engine of
// a worker.
package bench

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/app/open"
)

// Steps that are not measured, because the first ones reserve memory.
const warmUpSteps = 2

// Common are the options that benchmarks of computations share.
type Common struct {
	Threads int // shards that are computed at the same time; 0: one for each CPU
	Steps   int // measured steps
	Program string
	Opener  open.Opener
}

func (o *Common) checkCommon() error {
	if o.Threads < 0 || o.Threads > 1<<10 {
		return fmt.Errorf("--threads %d: allowed: 1 to 1024, or 0 for one for each CPU", o.Threads)
	}
	return checkRange("--steps", o.Steps, 1, 1<<20)
}

func checkRange(flag string, value, lowest, highest int) error {
	if value < lowest || value > highest {
		return fmt.Errorf("%s %d: allowed: %d to %d", flag, value, lowest, highest)
	}
	return nil
}

func checkChoice(flag, value string, allowed []string) error {
	if slices.Contains(allowed, value) {
		return nil
	}
	return fmt.Errorf("%s %q: allowed: %s", flag, value, strings.Join(allowed, ", "))
}

// dtypes are the precisions of matrix products.
var dtypes = []string{"float32", "bfloat16"}
