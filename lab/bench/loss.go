package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/stats"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// LossOptions are the flags of ringleader bench loss.
type LossOptions struct {
	Common
	Device    string // devices.DeviceOptions.Name
	DType     string // of matrix products: float32, bfloat16
	Users     int    // of all shards together
	Positions int    // of each user
	Targets   int    // positives of each position
	Pool      int    // negatives of each shard
	Dim       int    // width of an embedding
	Shards    int    // 0: one for each thread, but at most Users
}

func (o *LossOptions) checkOptions() error {
	return errors.Join(
		o.checkCommon(),
		checkChoice("--dtype", o.DType, dtypes),
		checkRange("--users", o.Users, 1, 1<<16),
		checkRange("--positions", o.Positions, 1, 1<<12),
		checkRange("--targets", o.Targets, 1, 1<<12),
		checkRange("--pool", o.Pool, 1, 1<<20),
		checkRange("--dim", o.Dim, 1, 1<<12),
		checkRange("--shards", o.Shards, 0, o.Users),
	)
}

// LossReport has the measured cost of the loss. Times are for one computation of all shards.
type LossReport struct {
	Device    string `json:"device"`
	DType     string `json:"dtype"`
	Threads   int    `json:"threads"`
	Shards    int    `json:"shards"`
	Users     int    `json:"users"`
	Positions int    `json:"positions"` // of a user
	Targets   int    `json:"targets"`   // of a position
	Pool      int    `json:"pool"`      // of a shard
	Dim       int    `json:"dim"`
	Class     string `json:"class"` // numerics class
	Processor string `json:"cpu"`
	Program   string `json:"program"`
	Steps     int    `json:"steps"`

	StepMedian float64 `json:"step_s_median"`
	StepMin    float64 `json:"step_s_min"`
	StepMax    float64 `json:"step_s_max"`
	CPU        float64 `json:"cpu_s"` // median
	TokensPerS float64 `json:"tokens_per_s"`
	// GFLOPs counts, per second, the scores with the pool three times (forward once, backward
	// twice), and the scores with targets likewise.
	GFLOPs     float64 `json:"gflops"`
	PeakRSS    float64 `json:"peak_rss_mib"`              // of the host's memory
	PeakDevice float64 `json:"peak_device_mib,omitempty"` // of a GPU's memory
	Digest     string  `json:"digest"`                    // of the losses and all gradients

	Errors    LossErrors `json:"errors"`
	Tolerance float64    `json:"tolerance"` // of each of the errors
}

// Print writes the report as text.
func (r *LossReport) Print(to io.Writer) error {
	w := tabwriter.NewWriter(to, 0, 4, 2, ' ', 0)
	fmt.Fprintf(w, "loss\t%d users of %d positions with %d targets, %s, %d shards of %d negatives, width %d\n",
		r.Users, r.Positions, r.Targets, r.DType, r.Shards, r.Pool, r.Dim)
	fmt.Fprintf(w, "machine\t%s, %s, %d threads, class %s\n", r.Processor, r.Device, r.Threads, r.Class)
	fmt.Fprintf(w, "forward and backward\t%.4f s (%.4f to %.4f, %d times), %.3f CPU s\n",
		r.StepMedian, r.StepMin, r.StepMax, r.Steps, r.CPU)
	fmt.Fprintf(w, "speed\t%.0f tokens/s, %.1f GFLOP/s\n", r.TokensPerS, r.GFLOPs)
	fmt.Fprintf(w, "peak memory\t%.0f MiB\n", r.PeakRSS)
	if r.PeakDevice > 0 {
		fmt.Fprintf(w, "peak memory of %s\t%.0f MiB\n", r.Device, r.PeakDevice)
	}
	fmt.Fprintf(w, "digest\t%s\n", r.Digest)
	fmt.Fprintf(w, "errors\t%v, allowed: %.0e\n", r.Errors, r.Tolerance)
	return w.Flush()
}

// CheckErrors returns an error if a result was further from float64 than allowed.
func (r *LossReport) CheckErrors() error {
	if e := r.Errors.largestError(); !(e <= r.Tolerance) { // also true for NaN
		return fmt.Errorf("the loss on %s is wrong: errors against float64 are %v, "+
			"allowed: %.0e of the largest element", r.Device, r.Errors, r.Tolerance)
	}
	return nil
}

// lossTolerance is devicetest's tolerance for bfloat16, and a larger one for float32, because sums
// are longer here.
func lossTolerance(dtype string) float64 {
	if dtype == "bfloat16" {
		return .1
	}
	return 5e-5
}

// MeasureLoss times the exact dense all-action loss on random embeddings, and compares its results
// with float64.
func MeasureLoss(ctx context.Context, o LossOptions) (_ *LossReport, err error) {
	if err := o.checkOptions(); err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	dev, err := devices.OpenDevice(devices.DeviceOptions{Name: o.Device, Lanes: o.Threads})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	if o.Shards == 0 {
		o.Shards = min(dev.Lanes(), o.Users)
	}
	r := &LossReport{Device: dev.Name(), DType: o.DType, Threads: dev.Lanes(), Shards: o.Shards, Users: o.Users,
		Positions: o.Positions, Targets: o.Targets, Pool: o.Pool, Dim: o.Dim, Class: dev.Class(),
		Processor: processorName(), Program: o.Program, Steps: o.Steps, Tolerance: lossTolerance(o.DType)}
	small, err := o.checkSmallProblem(dev)
	if err != nil {
		return nil, err
	}
	var shards []*lossShard
	defer func() {
		for _, s := range shards {
			err = errors.Join(err, s.close())
		}
	}()
	for i := range o.Shards {
		users := o.Users*(i+1)/o.Shards - o.Users*i/o.Shards
		s, err := openLossShard(dev, newLossProblem(uint64(i), users, o.Positions, o.Targets, o.Pool, o.Dim), o.DType)
		if err != nil {
			return nil, err
		}
		shards = append(shards, s)
	}
	if err := r.timeLoss(ctx, shards); err != nil {
		return nil, err
	}
	if r.PeakRSS, err = peakMemory(); err != nil {
		return nil, err
	}
	r.PeakDevice = peakDeviceMemory(dev)
	r.Errors, err = shards[0].sampleErrors()
	r.Errors = r.Errors.maxErrors(small)
	return r, err
}

// timeLoss measures r.Steps computations, after some to warm up. The first and the last must give
// the same bits.
func (r *LossReport) timeLoss(ctx context.Context, shards []*lossShard) error {
	var times samples
	for i := range warmUpSteps + r.Steps {
		err := times.measureRun(func() error {
			var g errgroup.Group
			g.SetLimit(r.Threads)
			for _, s := range shards {
				g.Go(s.computeLoss)
			}
			return errors.Join(g.Wait(), ctx.Err())
		})
		if err == nil && (i == 0 || i == warmUpSteps+r.Steps-1) {
			err = r.compareDigest(shards)
		}
		if err != nil {
			return err
		}
	}
	wall, cpu := times.wall[warmUpSteps:], times.cpu[warmUpSteps:]
	tokens := float64(r.Users * r.Positions)
	r.StepMin, r.StepMedian, r.StepMax = slices.Min(wall), stats.Median(wall), slices.Max(wall)
	r.CPU, r.TokensPerS = stats.Median(cpu), tokens/r.StepMedian
	r.GFLOPs = 3 * 2 * tokens * float64(r.Pool+r.Targets) * float64(r.Dim) / r.StepMedian / 1e9
	return nil
}

// compareDigest sets r.Digest, or compares it with the digest of an earlier computation.
func (r *LossReport) compareDigest(shards []*lossShard) error {
	digest, err := lossDigest(shards)
	if err == nil && r.Digest != "" && digest != r.Digest {
		err = fmt.Errorf("the loss on %s is not repeatable: digest %s, then %s", r.Device, r.Digest, digest)
	}
	r.Digest = digest
	return err
}
