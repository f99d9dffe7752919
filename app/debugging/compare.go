package debugging

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// A tensor differs if its distance is more than a share of its movement, and a multiple of what
// another order of the sums makes. Some trainings amplify any rounding.
const (
	minShare    = 1e-3
	minMultiple = 10
	shownRows   = 20
)

// distances are norms of the differences between two versions of a tensor.
type distances struct {
	name  string
	apart float64 // the job from the plain loop
	order float64 // the plain loop from itself, with the examples in another order
	moved float64 // the plain loop from the first state
}

func (d distances) differs() bool { return d.apart > minShare*d.moved && d.apart > minMultiple*d.order }

// Compare trains the job, and then twice with all examples of a step as one batch. It writes how
// far the tensors are apart.
func (s *Session) Compare(ctx context.Context) error {
	if s.Job.What.Program.Stream {
		return exitcode.With(exitcode.Input, errors.New("--compare: what.program.stream is true; want a data set with an index, whose shards can be joined"))
	}
	var first []checkpoints.RawTensor
	var last [3][]checkpoints.RawTensor
	for i := range last {
		spec, debug := s.Job, s.Debug
		if i > 0 { // exact64 keeps the bits of one gradient
			spec.What.Reduction, debug.OneBatch, debug.Reversed, debug.Breakpoints = "exact64", true, i == 2, false
			s.noted.Store(forkNote, true)
		}
		err := s.withTrainer(ctx, spec, debug, func(t *trainer) (err error) {
			if t.StateStep() >= t.LastStep(0) {
				return exitcode.With(exitcode.Input, fmt.Errorf("--compare: the job ends at step %d, where it begins; want an earlier checkpoint, or more steps", t.StateStep()))
			}
			if i == 0 {
				first, err = t.readWeights()
			}
			if err = cmp.Or(err, s.train(ctx, t, io.Discard)); err == nil {
				last[i], err = t.readWeights()
			}
			return err
		})
		if err != nil && i > 0 {
			return fmt.Errorf("train with one batch a step: %w", err)
		} else if err != nil {
			return err
		}
	}
	return printDistances(s.Out, plainLoop, listDistances(last[1], last[0], last[2], first))
}

// CompareWithTrainer is Compare for a program with a trainer, whose own loop is the reference.
func (s *Session) CompareWithTrainer(ctx context.Context) error {
	var first, last []checkpoints.RawTensor
	err := s.withTrainer(ctx, s.Job, s.Debug, func(t *trainer) (err error) {
		if first, err = t.readWeights(); err == nil {
			err = s.train(ctx, t, io.Discard)
		}
		if err == nil {
			last, err = t.readWeights()
		}
		return err
	})
	if err != nil {
		return err
	}
	o, debug := program.OptionsOf(s.Job), s.Debug
	o.Environment, o.Device, o.Debug, o.OpenStore = s.Opener.Environment, s.Job.How.Device, &debug, s.Opener.Stores.OpenStore
	if o.Secrets, err = job.ReadSecrets(s.Job.How.Secrets, o.Environment); err != nil {
		return err
	}
	own, err := program.TrainReference(ctx, o, s.Steps)
	if err != nil {
		return fmt.Errorf("train with the program's own trainer: %w", err)
	}
	return printDistances(s.Out, ownTrainer, listDistances(own[0], last, own[1], first))
}

// listDistances measures the tensors of a reference that have moved or that differ.
func listDistances(reference, ofJob, disturbed, first []checkpoints.RawTensor) (rows []distances) {
	for _, t := range reference {
		rows = append(rows, distances{t.Name, measure(t, ofJob), measure(t, disturbed), measure(t, first)})
	}
	return slices.DeleteFunc(rows, func(d distances) bool { return d.apart == 0 && d.moved == 0 })
}

// reference has the words for what a job is compared with.
type reference struct{ name, columns, disturbance, advice string }

var (
	plainLoop = reference{"a plain loop's", "FROM ONE BATCH\tANOTHER ORDER", "another order of the examples",
		"Look for a mean, a penalty or a statistic of the batch in the loss"}
	ownTrainer = reference{"the trainer's own", "FROM TRAINER\tOTHER LAST BITS", "other last bits of the first weights",
		"Look at the job's notes and waivers, and for batch normalization over several shards"}
)

// measure returns the distance between two tensors of one name. It returns 0 if one is missing.
func measure(t checkpoints.RawTensor, others []checkpoints.RawTensor) float64 {
	i := slices.IndexFunc(others, func(o checkpoints.RawTensor) bool { return o.Name == t.Name })
	if i < 0 {
		return 0
	}
	sum := 0.0
	for at := 0; at < len(t.Data); at += 4 {
		a, b := binary.LittleEndian.Uint32(t.Data[at:]), binary.LittleEndian.Uint32(others[i].Data[at:])
		if a != b { // a mask may have infinities
			d := float64(math.Float32frombits(a)) - float64(math.Float32frombits(b))
			sum += float64(d * d)
		}
	}
	return math.Sqrt(sum)
}

func printDistances(w io.Writer, r reference, rows []distances) error {
	slices.SortStableFunc(rows, func(a, b distances) int {
		if a.differs() != b.differs() {
			return map[bool]int{true: -1, false: 1}[a.differs()]
		}
		return cmp.Compare(b.apart/b.moved, a.apart/a.moved)
	})
	t, differing, noisy := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0), 0, 0
	fmt.Fprintf(t, "TENSOR\t%s\tMOVED\t\n", r.columns)
	for i, d := range rows {
		mark := ""
		if d.differs() {
			mark, differing = "differs", differing+1
		} else if d.apart > minShare*d.moved {
			noisy++
		}
		if i < shownRows {
			fmt.Fprintf(t, "%s\t%.3g\t%.3g\t%.3g\t%s\n", d.name, d.apart, d.order, d.moved, mark)
		}
	}
	switch {
	case differing > 0:
		fmt.Fprintf(t, "%d of %d tensors differ from %s. %s, and try --set what.reduction=exact64\n", differing, len(rows), r.name, r.advice)
	case noisy > 0:
		fmt.Fprintf(t, "no tensor differs much more than with %s, but that moves %d of %d: "+
			"random numbers such as dropout's, or amplified rounding, may hide a difference\n", r.disturbance, noisy, len(rows))
	default:
		fmt.Fprintf(t, "all %d tensors agree with %s\n", len(rows), r.name)
	}
	return t.Flush()
}
