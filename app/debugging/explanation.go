package debugging

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strconv"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// Explanation is the result of `runs explain`. docs/guides/trainer/loss-spikes.md describes its
// JSON. All losses and gradients are means, as in the curves.
type Explanation struct {
	Step          ringleader.Step `json:"step"`
	Chosen        string          `json:"chosen"`
	Noise         *Noise          `json:"noise,omitempty"`
	Checkpoint    string          `json:"checkpoint,omitempty"` // at which the replay began
	FromStep      ringleader.Step `json:"from_step"`
	ReplayedSteps int             `json:"replayed_steps"`

	Verified        bool    `json:"verified"` // the run has recorded the same loss or failure
	Loss            *Number `json:"loss"`
	RecordedLoss    *Number `json:"recorded_loss"`
	UsualLoss       *Number `json:"usual_loss"`
	GradientNorm    *Number `json:"gradient_norm"`
	Failure         string  `json:"failure,omitempty"`
	RecordedFailure string  `json:"recorded_failure,omitempty"`

	Shards      []Shard           `json:"shards"`
	Tensors     []Tensor          `json:"tensors"`
	Shard       *ringleader.Shard `json:"shard"` // that has the Examples
	Ranking     string            `json:"ranking"`
	RankingNote string            `json:"ranking_note,omitempty"` // why the ranking is not exact
	Examples    []Example         `json:"examples"`

	Saved       string `json:"saved,omitempty"` // the checkpoint of the state before the step
	ForkCommand string `json:"fork_command,omitempty"`
}

// The values of Explanation.Chosen.
const (
	chosenByFlag       = "flag"
	chosenAsDivergence = "divergence"
	chosenAsSpike      = "spike"
)

// The values of Explanation.Ranking.
const (
	rankingExact       = "exact"       // the examples' losses account for the shard's
	rankingApproximate = "approximate" // the examples are ordered by Example.LossWithout
	rankingNone        = "none"        // the examples are in the order of the batch
)

// Shard is a shard of the explained step.
type Shard struct {
	Shard        ringleader.Shard `json:"shard"`
	Examples     int              `json:"examples"`
	Count        int              `json:"count"`
	Loss         *Number          `json:"loss"`
	GradientNorm *Number          `json:"gradient_norm"`
	Error        string           `json:"error,omitempty"`
}

// Tensor is a parameter, with the norm of its gradient in the whole step.
type Tensor struct {
	Name         string  `json:"name"`
	GradientNorm *Number `json:"gradient_norm"`
}

// Example has an Index or a Key, or in a stream a Part and a Row.
type Example struct {
	Index             *int64  `json:"index,omitempty"`
	Key               string  `json:"key,omitempty"`
	Part              string  `json:"part,omitempty"`
	Row               *int64  `json:"row,omitempty"`
	Count             int     `json:"count"`
	Loss              *Number `json:"loss"`
	LossWithout       *Number `json:"loss_without,omitempty"` // of the rest of its shard
	NonFiniteGradient bool    `json:"non_finite_gradient,omitempty"`
	Error             string  `json:"error,omitempty"`
}

// Number is a float that may be NaN or infinite. A nil *Number is a value that does not exist.
type Number float64

// meanOf divides a sum by its count. A finite sum with the count 0 has no mean.
func meanOf(sum float64, count int) *Number {
	mean := new(Number(sum / float64(max(count, 1))))
	if count == 0 && !mean.isNonFinite() {
		return nil
	}
	return mean
}

func (n *Number) isNonFinite() bool {
	return n != nil && (math.IsNaN(float64(*n)) || math.IsInf(float64(*n), 0))
}

// severity is a key for sorting: a missing value is the lowest, and a non-finite one the highest.
func (n *Number) severity() float64 {
	switch {
	case n == nil:
		return math.Inf(-1)
	case n.isNonFinite():
		return math.Inf(1)
	}
	return float64(*n)
}

func (n *Number) String() string {
	if n == nil {
		return "-"
	}
	return strconv.FormatFloat(float64(*n), 'g', 6, 64)
}

// MarshalJSON writes "NaN", "+Inf" and "-Inf" as strings, since JSON has no such numbers.
func (n *Number) MarshalJSON() ([]byte, error) {
	if n.isNonFinite() {
		return json.Marshal(n.String())
	}
	return json.Marshal(float64(*n))
}

func countOf(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Print writes the explanation for a person, with at most top tensors and examples.
func (x *Explanation) Print(out io.Writer, top int) error {
	w := tabwriter.NewWriter(out, 0, 4, 2, ' ', 0)
	x.printOutcome(w)
	if len(x.Shards) > 0 {
		fmt.Fprintln(w, "\nSHARD\tEXAMPLES\tLOSS\tGRADIENT NORM")
	}
	for _, s := range x.Shards {
		if s.Error != "" {
			fmt.Fprintf(w, "%d\t-\t-\t- (%s)\n", s.Shard, printable.Escape(s.Error))
		} else {
			fmt.Fprintf(w, "%d\t%d\t%s\t%s\n", s.Shard, s.Examples, s.Loss, s.GradientNorm)
		}
	}
	if len(x.Tensors) > 0 {
		fmt.Fprintln(w, "\nTENSOR\tGRADIENT NORM")
	}
	for _, t := range x.Tensors[:min(top, len(x.Tensors))] {
		fmt.Fprintf(w, "%s\t%s\n", printable.Escape(t.Name), t.GradientNorm)
	}
	x.printExamples(w, top)
	x.printNextStep(w)
	return w.Flush()
}

func (x *Explanation) printOutcome(w io.Writer) {
	switch x.Chosen {
	case chosenAsDivergence:
		fmt.Fprintf(w, "the job diverged at step %d", x.Step)
	case chosenAsSpike:
		fmt.Fprintf(w, "the largest spike is at step %d", x.Step)
	default:
		fmt.Fprintf(w, "step %d", x.Step)
	}
	if x.UsualLoss != nil {
		fmt.Fprintf(w, "; the median loss before it is %s", x.UsualLoss)
	}
	fmt.Fprintln(w)
	if x.Noise != nil {
		fmt.Fprintf(w, "this may be ordinary noise, or one of many spikes: nearby steps typically differ by %.3g\n", float64(x.Noise.UsualChange))
		if other := x.Noise.Clearer; other != nil {
			fmt.Fprintf(w, "you could also try --step %d, where the loss rises from a median of %s to %s\n", other.Step, other.UsualLoss, other.Loss)
		}
	}
	switch {
	case x.Failure != "" && x.Verified:
		fmt.Fprintf(w, "the replay fails with the recorded error: %s\n", printable.Escape(x.Failure))
	case x.Failure != "":
		fmt.Fprintf(w, "NOT VERIFIED: the replay fails with another error, so it may differ from the run\n  run:    %s\n  replay: %s\n",
			printable.Escape(x.RecordedFailure), printable.Escape(x.Failure))
	case x.Verified:
		fmt.Fprintf(w, "the replayed loss %s equals the recorded one\n", x.Loss)
	default:
		fmt.Fprintf(w, "NOT VERIFIED: the replayed loss is %s, and there is no recorded loss to compare it with\n", x.Loss)
	}
}

func (x *Explanation) printExamples(w io.Writer, top int) {
	if x.Shard == nil {
		return
	}
	columns := "LOSS"
	if x.Ranking == rankingApproximate {
		columns = "LOSS ALONE\tSHARD'S LOSS WITHOUT IT"
	}
	fmt.Fprintf(w, "\nEXAMPLE OF SHARD %d\t%s\n", *x.Shard, columns)
	for _, e := range x.Examples[:min(top, len(x.Examples))] {
		switch {
		case e.Key != "":
			fmt.Fprintf(w, "%s\t%s", printable.Escape(e.Key), e.Loss)
		case e.Index != nil:
			fmt.Fprintf(w, "%d\t%s", *e.Index, e.Loss)
		default:
			fmt.Fprintf(w, "row %d of %s\t%s", *e.Row, printable.Escape(e.Part), e.Loss)
		}
		if x.Ranking == rankingApproximate {
			fmt.Fprintf(w, "\t%s", e.LossWithout)
		} else if e.NonFiniteGradient {
			fmt.Fprint(w, " (NaN or infinity in its gradient)")
		} else if e.Error != "" && x.Ranking != rankingNone {
			fmt.Fprintf(w, " (%s)", printable.Escape(e.Error))
		}
		fmt.Fprintln(w)
	}
	if more := len(x.Examples) - top; more > 0 && x.Ranking == rankingNone {
		fmt.Fprintf(w, "and %d more, which --top %d lists\n", more, len(x.Examples))
	} else if more > 0 {
		fmt.Fprintf(w, "and %d more\n", more)
	}
	switch x.Ranking {
	case rankingApproximate:
		fmt.Fprintln(w, "the ranking is approximate:", printable.Escape(x.RankingNote))
	case rankingNone:
		fmt.Fprintln(w, "the examples are not ranked:", printable.Escape(x.RankingNote))
	}
}
