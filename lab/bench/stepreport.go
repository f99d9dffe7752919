package bench

import (
	"fmt"
	"io"
	"text/tabwriter"
)

// StepReport has the measured cost of training steps. Times are medians over steps unless the
// field's name says otherwise.
type StepReport struct {
	Workload   string `json:"workload"` // peer, a preset on synthetic data, or a data set
	DType      string `json:"dtype"`
	Threads    int    `json:"threads"`
	Shards     int    `json:"shards"`
	Users      int    `json:"users"`     // of a step
	Tokens     int    `json:"tokens"`    // of a step, mean
	Negatives  int    `json:"negatives"` // of a shard
	Parameters int    `json:"parameters"`
	Class      string `json:"class"` // numerics class
	Processor  string `json:"cpu"`
	Program    string `json:"program"`
	Steps      int    `json:"steps"` // that were measured

	// Impressions is set for a ranker, whose Users count requests, and Tokens past actions.
	Impressions int `json:"impressions,omitempty"`

	StepMedian float64 `json:"step_s_median"`
	StepMin    float64 `json:"step_s_min"`
	StepMax    float64 `json:"step_s_max"`
	StepMean   float64 `json:"step_s_mean"`
	CPU        float64 `json:"cpu_s"` // user and system time of a step
	CPUMean    float64 `json:"cpu_s_mean"`
	UsersPerS  float64 `json:"users_per_s"`
	TokensPerS float64 `json:"tokens_per_s"`
	GFLOPs     float64 `json:"gflops"` // per second; workload.countFlops has the formula
	PeakRSS    float64 `json:"peak_rss_mib"`
	PeakDevice float64 `json:"peak_device_mib,omitempty"` // of a GPU's memory
	Digest     string  `json:"digest"`                    // of the state after the measured steps

	MatMul       float64 `json:"matmul_s"` // the step's matrix products alone
	MatMulCPU    float64 `json:"matmul_cpu_s"`
	MatMulGFLOPs float64 `json:"matmul_gflops"`

	// Input is the drawing of users, windows and negatives. OutsideCPU includes it.
	Input     *OperatorCost  `json:"input,omitempty"`
	Breakdown []OperatorCost `json:"breakdown"`
	// costs of operators are not CPU time (GPU)
	WallClock  bool    `json:"wall_clock,omitempty"`
	OutsideCPU float64 `json:"outside_cpu_s"` // of a step, outside of operators
	Outside    float64 `json:"outside_share"`
}

// OperatorCost is the cost of one operator in a step, summed over all lanes.
type OperatorCost struct {
	Operator string  `json:"operator"`
	Calls    float64 `json:"calls"`
	CPU      float64 `json:"cpu_s"`
	Share    float64 `json:"share"` // of the step's CPU seconds
}

// Print writes the report as text.
func (r *StepReport) Print(to io.Writer) error {
	w := tabwriter.NewWriter(to, 0, 4, 2, ' ', 0)
	if r.Impressions > 0 {
		fmt.Fprintf(w, "workload\t%s: %d requests, %d impressions, %d past actions, %d parameters, %d shards\n",
			r.Workload, r.Users, r.Impressions, r.Tokens, r.Parameters, r.Shards)
	} else {
		fmt.Fprintf(w, "workload\t%s: %d users, %d tokens, %d parameters, %s, %d shards of %d negatives\n", r.Workload, r.Users, r.Tokens, r.Parameters, r.DType, r.Shards, r.Negatives)
	}
	fmt.Fprintf(w, "machine\t%s, %d threads, class %s\n", r.Processor, r.Threads, r.Class)
	fmt.Fprintf(w, "step\t%.4f s (%.4f to %.4f, %d steps), %.3f CPU s\n", r.StepMedian, r.StepMin, r.StepMax, r.Steps, r.CPU)
	fmt.Fprintf(w, "speed\t%.0f users/s, %.0f tokens/s, %.1f GFLOP/s\n", r.UsersPerS, r.TokensPerS, r.GFLOPs)
	fmt.Fprintf(w, "matrix products alone\t%.4f s, %.3f CPU s, %.1f GFLOP/s\n", r.MatMul, r.MatMulCPU, r.MatMulGFLOPs)
	fmt.Fprintf(w, "peak memory\t%.0f MiB\n", r.PeakRSS)
	if r.PeakDevice > 0 {
		fmt.Fprintf(w, "peak memory of the GPU\t%.0f MiB\n", r.PeakDevice)
	}
	fmt.Fprintf(w, "state digest\t%s\n", r.Digest)
	if err := w.Flush(); err != nil {
		return err
	}
	return r.printBreakdown(to)
}

func (r *StepReport) printBreakdown(to io.Writer) error {
	w := tabwriter.NewWriter(to, 0, 4, 2, ' ', tabwriter.AlignRight)
	unit := "CPU ms"
	if r.WallClock {
		unit = "ms"
	}
	fmt.Fprintf(w, "\noperator\tcalls\t%s\tshare\t\n", unit)
	for _, c := range r.Breakdown {
		fmt.Fprintf(w, "%s\t%.0f\t%.2f\t%.1f %%\t\n", c.Operator, c.Calls, 1e3*c.CPU, 100*c.Share)
	}
	fmt.Fprintf(w, "outside of operators\t\t%.2f\t%.1f %%\t\n", 1e3*r.OutsideCPU, 100*r.Outside)
	if c := r.Input; c != nil {
		fmt.Fprintf(w, "of which input\t%.0f\t%.2f\t%.1f %%\t\n", c.Calls, 1e3*c.CPU, 100*c.Share)
	}
	return w.Flush()
}
