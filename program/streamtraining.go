package program

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/program/internal/parts"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// modelStream tells the trainer where the stream begins and ends.
func (p *Program) modelStream(m *training.Model) {
	r := p.stream.record
	m.Seek, m.FirstPositions, m.ForkPositions = p.seekPositions, r.Start, p.forkPositions
	if p.options.What.Epochs > 0 {
		m.HasEnded = func(s checkpoints.Scalars) bool {
			list, _ := s.Positions.List() // the step refuses a damaged list
			if list == nil {
				list = r.Start
			}
			return checkpoints.HaveEnded(list)
		}
	}
}

// forkPositions implements training.Model.ForkPositions. Each fork passes it, however it was
// opened.
func (p *Program) forkPositions(f training.Fork) (checkpoints.Positions, error) {
	r, w, present := p.stream.record, &p.options.What, f.State.Scalars.Positions
	switch {
	case r.Follows == f.Digest.String():
		return checkpoints.PackPositions(r.Start), nil
	case f.State.Job == w.Digest() || r.Follows == "" && (w.Epochs == 0 || present == ""):
		return present, nil
	}
	return "", &training.JobError{Err: fmt.Errorf("--fork: the job has not chosen its parts for the checkpoint at step %d; "+
		"submit it again, with one checkpoint for --resume if the source still trains", f.State.Step)}
}

// partSize is a part from which a batch was read.
type partSize struct {
	Part     int
	Size     int64
	Compared bool // its trained examples were found unchanged
}

// partChecks remembers which sizes of parts a worker has accepted.
type partChecks struct {
	mu        sync.Mutex
	repaired  map[int]int64
	hasLooked bool // at the parts that had changed when the program was opened
}

// drawShard returns the indices of a shard's examples. In a stream it reads the batch for that, and
// tells whether it is the shard's last.
func (s *Source) drawShard(ctx context.Context, step ringleader.Step, shard ringleader.Shard) (_ []int, isLast bool, _ error) {
	p := s.program
	if p.stream == nil {
		indices, err := p.sampler.drawIndices(ctx, step, shard)
		return indices, false, err
	}
	s.drawn.Delete(shard)
	at := p.findPosition(shard)
	if at.HasEnded() {
		return nil, false, nil
	}
	if err := p.CheckSchedule(&p.options.What, step); err != nil {
		return nil, false, &training.JobError{Err: err}
	}
	b, err := s.readers.awaitStream(ctx, step, shard, at)
	if err == nil && !training.IsRehearsal(ctx) {
		err = s.checkParts(ctx, b.opened)
	}
	if err != nil {
		return nil, false, s.explainFailure(err, step, shard)
	}
	s.drawn.Store(shard, drawnBatch{b.opened, b.next})
	return listRange(0, b.examples), b.next.HasEnded(), nil
}

// drawnBatch is what stays of the newest batch of a shard.
type drawnBatch struct {
	opened []partSize
	next   checkpoints.Position
}

// skipShard returns the result of a shard without examples. It ends a shard of a stream whose last
// examples a repair has removed.
func (s *Source) skipShard(shard ringleader.Shard) training.Result {
	if b, found := s.drawn.Load(shard); found {
		return training.Result{Position: b.(drawnBatch).next}
	}
	return training.Result{}
}

// nameParts adds the parts of a shard's batch to an error of the program: a file may be its cause.
func (s *Source) nameParts(err error, shard ringleader.Shard) error {
	b, found := s.drawn.Load(shard)
	if !found || !errors.As(err, new(*Error)) {
		return err
	}
	const shown = 4
	var names []string
	for _, o := range b.(drawnBatch).opened {
		if name := parts.Show(s.program.stream.record.Parts[o.Part].Name); !slices.Contains(names, name) {
			if names = append(names, name); len(names) > shown {
				names[shown] = "..."
				break
			}
		}
	}
	return fmt.Errorf("%w (the shard was reading %s)", err, s.program.options.redactor.Hide(strings.Join(names, ", ")))
}

// checkParts compares the sizes of the parts of a batch with the record. Only a part whose trained
// examples are known to be the same may have changed.
func (s *Source) checkParts(ctx context.Context, opened []partSize) error {
	c, stream := &s.checks, s.program.stream
	c.mu.Lock()
	defer c.mu.Unlock()
	var trained []parts.Part
	progress := func(part int) parts.Part {
		if trained == nil {
			trained = stream.record.Progress(newOrder(&s.program.options.What), *s.program.positions.Load())
		}
		return trained[part]
	}
	if !c.hasLooked { // a job with epochs would never open a finished part again
		for _, part := range slices.Sorted(maps.Keys(stream.changed)) {
			if progress(part).Passes > 0 {
				opened = append(slices.Clip(opened), partSize{Part: part, Size: stream.changed[part]})
			}
		}
	}
	for _, o := range opened {
		if size, found := c.repaired[o.Part]; found && size == o.Size || !found && o.Size == stream.record.Parts[o.Part].Size {
			continue
		}
		if err := s.program.acceptRepair(ctx, progress(o.Part), o); err != nil {
			return err
		}
		if c.repaired == nil {
			c.repaired = map[int]int64{}
		}
		c.repaired[o.Part] = o.Size
	}
	c.hasLooked = true
	return nil
}

// acceptRepair stores the new size of a part, or refuses it.
func (p *Program) acceptRepair(ctx context.Context, part parts.Part, now partSize) error {
	may := part.Passes == 0 && (len(part.Begun) == 0 || now.Compared)
	var isKnown bool // another worker has read it so
	if use, digest := p.options.UseStore, p.options.What.Digest(); use != nil {
		err := use(ctx, func(ctx context.Context, store checkpoints.Store) (err error) {
			if isKnown, err = parts.IsRepaired(ctx, store, digest, now.Part, now.Size); err == nil && may && !isKnown {
				err = parts.WriteRepair(ctx, store, digest, now.Part, now.Size)
			}
			return err
		})
		if err != nil {
			return &training.MachineError{Err: fmt.Errorf("record the size of %s: %w", parts.Show(part.Name), err)}
		}
	}
	switch {
	case isKnown:
	case !may:
		return &Error{Text: p.options.redactor.Hide(parts.RefuseChange(part, now.Size).Error())}
	default:
		p.note(fmt.Sprintf("%s has %d bytes, and had %d when the job began; the job goes on with what is there now",
			parts.Show(part.Name), now.Size, part.Size))
	}
	return nil
}

// loadRecord reads the record of a stream from the job's store. After an error the program may
// still find the job's parts by their digest.
func (o *Options) loadRecord(ctx context.Context) error {
	if !o.What.Program.Stream || o.UseStore == nil || o.Advise {
		return nil
	}
	return o.UseStore(ctx, func(ctx context.Context, store checkpoints.Store) (err error) {
		if o.record, err = parts.Read(ctx, store, o.What.Digest()); o.record != nil {
			o.isApart = o.record.Apart
		}
		return err
	})
}

// shareRecord tells the notes about a worker's parts, and stores a record that the store lacks. The
// job can train without that.
func (p *Program) shareRecord(ctx context.Context) {
	if p.stream == nil {
		return
	}
	for _, text := range p.stream.notes {
		p.note(text)
	}
	if o := &p.options; p.stream.isNew && o.UseStore != nil {
		err := o.UseStore(ctx, func(ctx context.Context, store checkpoints.Store) error {
			return p.stream.record.Create(ctx, store, o.What.Digest())
		})
		if err != nil && !errors.Is(err, context.Canceled) && o.Log != nil {
			o.Log.Warn("a resume will need the same list of parts", "error", err)
		}
	}
}
