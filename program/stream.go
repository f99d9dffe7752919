package program

import (
	"cmp"
	"fmt"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program/internal/parts"
)

// A stream has no indices. A request names the shard's position, and the answer has the next one,
// which the trainer makes part of the state. streams.py has the order of the examples.

// The examples that a reader takes from a part at a time. They decide the digests of a job.
const (
	defaultBlock    = 1024
	unshuffledBlock = 256
	columnsBlock    = 8192
)

// newOrder returns how a job reads its stream.
func newOrder(w *job.What) parts.Order {
	o := parts.Order{
		Seed: seedOf(w), Shards: w.Shards, Batch: w.UsersPerShard, Block: w.Program.ShuffleBlock, Epochs: w.Epochs,
		Columns: w.Program.Columns, Shuffled: w.Program.Shuffle != job.ShuffleNone,
		Compared: w.Mixed != "allow", // read may compute
	}
	switch {
	case o.Block != 0:
	case o.Columns:
		o.Block = columnsBlock
	case o.Shuffled:
		o.Block = defaultBlock
	default:
		o.Block = unshuffledBlock
	}
	return o
}

// NameStreamChange names the first difference of two jobs with streams that changes what a position
// means, or returns "".
func NameStreamChange(was, now *job.What) string {
	if field := nameOrderChange(was, now); field != "" || SameData(was.Program.DataSample, now.Program.DataSample) {
		return field
	}
	return nameChangedPart(was.Program.DataSample, now.Program.DataSample)
}

func nameOrderChange(was, now *job.What) string {
	switch a, b := newOrder(was), newOrder(now); {
	case a.Epochs != b.Epochs:
		return "what.epochs"
	case a.Shards != b.Shards:
		return "what.shards"
	case a.Seed != b.Seed:
		return "what.seed"
	case a.Shuffled != b.Shuffled:
		return "what.program.shuffle"
	case a.Columns != b.Columns:
		return "what.program.columns"
	case a.Block != b.Block:
		return "what.program.shuffle_block"
	case a.Compared != b.Compared:
		return "what.mixed"
	}
	return ""
}

// checkLength refuses data that is too short for the job's steps.
func checkLength(w *job.What, examples int) error {
	if perStep := cmp.Or(w.Program.Processes, w.Shards) * w.UsersPerShard; w.Program.DropLast && examples < perStep {
		return &Error{Text: fmt.Sprintf("what.program.drop_last leaves no step: dataset has %d examples; "+
			"want at least shards x examples_per_shard, which is %d", examples, perStep)}
	}
	return nil
}

// CheckSchedule refuses a step of a stream with epochs that lies beyond the job's schedule.
func (d *Description) CheckSchedule(w *job.What, step ringleader.Step) error {
	decays := d.HasSchedule || !w.HasOwnOptimizer() && w.Optimizer.Schedule != "constant"
	if !w.EndsWithStream() || !decays || int64(step) < w.Steps {
		return nil
	}
	return fmt.Errorf("what.steps is %d, where the schedule of the learning rate ends, and the stream goes on at step %d; "+
		"want --fork with more what.steps, or a constant rate", w.Steps, step)
}

// NeedsParts tells whether workers can open the job only if its store has the file of PackParts.
// Otherwise the first one finds the parts by their digest, and stores them.
func (d *Description) NeedsParts() bool { return d.stream != nil && !d.stream.isPlain }

// PackParts returns the list of a stream's parts for the store of its job, whose "what" is
// complete. It is zero without a stream, and d may be nil.
func (d *Description) PackParts(w *job.What) (job.StoreFile, error) {
	if d == nil || d.stream == nil {
		return job.StoreFile{}, nil
	}
	return d.stream.record.Pack(w.Digest())
}

// seekPositions implements training.Model.Seek.
func (p *Program) seekPositions(positions []checkpoints.Position) { p.positions.Store(&positions) }

// findPosition returns where a shard is in the present step. It is zero without a stream.
func (p *Program) findPosition(s ringleader.Shard) checkpoints.Position {
	if positions := p.positions.Load(); positions != nil {
		return (*positions)[s]
	}
	return checkpoints.Position{}
}

// isLowest tells whether all shards before one have no examples at a step.
func (p *Program) isLowest(step ringleader.Step, s ringleader.Shard) bool {
	if positions := p.positions.Load(); positions != nil {
		return s == 0 || checkpoints.HaveEnded((*positions)[:s])
	}
	return p.sampler.isLowest(step, s)
}

// ledgerOfStream returns what the batch that ends at a position adds to the ledger.
func ledgerOfStream(at checkpoints.Position, step ringleader.Step) uint64 {
	return exact.LedgerHash(counter.Key(uint64(at.Hash), counter.Order, uint64(at.Pass), uint64(at.Place), uint64(at.Offset)), step)
}
