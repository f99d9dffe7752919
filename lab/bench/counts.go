package bench

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// CountReport has the work that one training step gives to a GPU. See device.Launch.
type CountReport struct {
	Workload  string `json:"workload"`
	DType     string `json:"dtype"`
	Class     string `json:"class"`
	Tokens    int    `json:"tokens"`
	PeakBytes int    `json:"peak_bytes"` // of the GPU's memory

	Step      Count            `json:"step"`
	Operators map[string]Count `json:"operators"`
	Kernels   map[string]Count `json:"kernels"`
}

// Count is a sum of launches.
type Count struct {
	Launches   int `json:"launches"`
	Read       int `json:"bytes_read"`
	Written    int `json:"bytes_written"`
	Operations int `json:"operations"`
	Needed     int `json:"operations_needed"`
}

// Bytes returns the bytes that the launches read and write.
func (c Count) Bytes() int { return c.Read + c.Written }

func (c Count) plus(l device.Launch) Count {
	return Count{c.Launches + 1, c.Read + l.Read, c.Written + l.Written, c.Operations + l.Operations, c.Needed + l.Needed}
}

// CountStep counts the launches of the step that MeasureSteps would time first.
func CountStep(ctx context.Context, o StepOptions) (*CountReport, error) {
	o.Steps = 1
	return withWorkload(ctx, o, func(w *workload) (*CountReport, error) { return w.countStep(ctx) })
}

func (w *workload) countStep(ctx context.Context) (*CountReport, error) {
	gpu, ok := device.As[device.LaunchReporter](w.dev)
	if !ok {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--device %s launches no kernels: want a GPU, such as cuda:0", w.dev.Name()))
	}
	if err := w.warmUp(ctx); err != nil {
		return nil, err
	}
	r := &CountReport{
		Workload: w.name, DType: w.what.Precision, Class: w.dev.Class(), Tokens: w.sizeOf(warmUpSteps).tokens,
		Operators: map[string]Count{}, Kernels: map[string]Count{},
	}
	var mu sync.Mutex
	gpu.ReportLaunches(func(l device.Launch) {
		mu.Lock()
		defer mu.Unlock()
		r.Step, r.Operators[l.Operator], r.Kernels[l.Kernel] = r.Step.plus(l), r.Operators[l.Operator].plus(l), r.Kernels[l.Kernel].plus(l)
	})
	defer gpu.ReportLaunches(nil)
	if err := w.trainStep(ctx); err != nil {
		return nil, err
	}
	r.PeakBytes = int(peakDeviceMemory(w.dev.Device) * (1 << 20))
	return r, nil
}

// Print writes the report as text.
func (r *CountReport) Print(to io.Writer) error {
	fmt.Fprintf(to, "%s: %d tokens, %s, class %s\npeak memory of the GPU: %.2f GB\n\n", r.Workload, r.Tokens, r.DType, r.Class, float64(r.PeakBytes)/1e9)
	w := tabwriter.NewWriter(to, 0, 4, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "launches\tGB read\tGB written\tGFLOP\tneeded\t  operator")
	row := func(name string, c Count) {
		fmt.Fprintf(w, "%d\t%.2f\t%.2f\t%.0f\t%.0f\t  %s\n",
			c.Launches, float64(c.Read)/1e9, float64(c.Written)/1e9, float64(c.Operations)/1e9, float64(c.Needed)/1e9, name)
	}
	row("the whole step", r.Step)
	for _, name := range slices.SortedFunc(maps.Keys(r.Operators), func(a, b string) int {
		return cmp.Or(cmp.Compare(r.Operators[b].Bytes(), r.Operators[a].Bytes()), cmp.Compare(a, b))
	}) {
		row(name, r.Operators[name])
	}
	return w.Flush()
}
