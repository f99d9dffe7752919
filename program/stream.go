package program

import (
	"fmt"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/job"
)

// A stream has no indices. A request names the shard's position, and the answer has the next one,
// which the trainer makes part of the state. streams.py has the order of the examples.

// The examples that a reader takes from a part at a time. They decide the digests of a job.
const (
	defaultBlock    = 1024
	unshuffledBlock = 256
	columnsBlock    = 8192
)

// streamOptions tell Python how to read a stream.
type streamOptions struct {
	Seed     uint64 `json:"seed"`
	Shards   int    `json:"shards"`
	Batch    int    `json:"batch"`
	Block    int    `json:"block"`
	Columns  bool   `json:"columns"`
	Shuffled bool   `json:"shuffled"`
	Compared bool   `json:"compared"` // a second reading must give the same examples
}

func newStreamOptions(w *job.What) streamOptions {
	o := streamOptions{
		Seed: seedOf(w), Shards: w.Shards, Batch: w.UsersPerShard, Block: w.Program.ShuffleBlock,
		Columns:  w.Program.Columns,
		Shuffled: w.Program.Shuffle != job.ShuffleNone,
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
	switch a, b := newStreamOptions(was), newStreamOptions(now); {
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
	case !SameData(was.Program.DataSample, now.Program.DataSample):
		return nameChangedPart(was.Program.DataSample, now.Program.DataSample)
	}
	return ""
}

// checkLength refuses data that is too short for the job's steps.
func checkLength(w *job.What, examples int) error {
	switch perStep := w.Shards * w.UsersPerShard; {
	case w.Program.Stream && examples < w.Shards: // shards would train the same part side by side
		return &Error{Text: fmt.Sprintf("what.shards is %d, and dataset returned %d parts; want at least a part for "+
			"each shard: fewer shards, or smaller parts, such as row groups", w.Shards, examples)}
	case w.Program.DropLast && examples < perStep:
		return &Error{Text: fmt.Sprintf("what.program.drop_last leaves no step: dataset has %d examples; "+
			"want at least shards x examples_per_shard, which is %d", examples, perStep)}
	}
	return nil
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

// ledgerOfStream returns what the batch that ends at a position adds to the ledger.
func ledgerOfStream(at checkpoints.Position, step ringleader.Step) uint64 {
	return dataset.LedgerHash(counter.Key(uint64(at.Hash), counter.Order, uint64(at.Pass), uint64(at.Place), uint64(at.Offset)), step)
}
