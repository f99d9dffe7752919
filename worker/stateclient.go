package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// maxSources bounds the members from which a joiner copies at the same time.
const maxSources = 4

// fetchState copies the state from the members that hold it. It copies runs of words from several
// members at the same time. Each run begins with another holder, and so does each joiner, so that
// the load is spread.
func (g *generation) fetchState(ctx context.Context, step ringleader.Step) error {
	holders := slices.DeleteFunc(slices.Clone(g.assign.Holders), func(rank int32) bool {
		// the leader does not know yet that this member has lost its state
		return rank == int32(g.rank)
	})
	if len(holders) == 0 {
		return fmt.Errorf("state at step %d: this worker is the only holder, and has lost it", step)
	}
	if g.replica.IsKept() {
		_, err := g.fetchRun(ctx, holders, int(g.rank), wordRun{step: step})
		return err
	}
	transfer := g.replica.BeginTransfer()
	words, runs := g.replica.StateWords(), min(len(holders), maxSources)
	headers := make([]*rpcpb.StateHeader, runs)
	group, copying := errgroup.WithContext(ctx)
	for i := range runs {
		run := wordRun{step: step, first: i * words / runs, end: (i + 1) * words / runs, to: transfer}
		group.Go(func() (err error) {
			headers[i], err = g.fetchRun(copying, holders, i+int(g.rank), run)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return transfer.Finish(headers[0], step) // if the headers differ, the digest will be wrong
}

// wordRun is the words first..end-1 of a state, or a whole packed state if to is nil.
type wordRun struct {
	step       ringleader.Step
	first, end int
	to         *engine.Transfer
}

// fetchRun tries the holders in turn, from the one with the given index on.
func (g *generation) fetchRun(
	ctx context.Context, holders []int32, begin int, run wordRun,
) (*rpcpb.StateHeader, error) {
	var errs []error
	for i := range holders {
		m := g.assign.Members[holders[(begin+i)%len(holders)]]
		header, err := g.fetchRunFrom(ctx, m.Address, run)
		if err == nil {
			return header, nil
		}
		errs = append(errs, fmt.Errorf("fetch state at step %d from %s: %w", run.step, m.WorkerId, err))
	}
	return nil, errors.Join(errs...)
}

func (g *generation) fetchRunFrom(
	ctx context.Context, address string, run wordRun,
) (header *rpcpb.StateHeader, err error) {
	conn, err := g.agent.peers.conn(address)
	if err != nil {
		return nil, err
	}
	l, err := grpclink.DialTransfer(ctx, conn, rpcpb.PeerService_FetchState_FullMethodName)
	if err != nil {
		return nil, err
	}
	defer func() {
		if errors.Is(err, allreduce.ErrPlanned) {
			err = errors.New("the stream ended early")
		}
		_ = l.Close(err) // all words have arrived, or err says why not
	}()
	tag := allreduce.Tag{
		Job: jobTag(g.assign.JobId), Generation: ringleader.Generation(g.assign.Generation), Step: run.step,
	}
	req := &rpcpb.FetchStateRequest{
		JobId: g.assign.JobId, Step: int64(run.step), First: uint64(run.first), Count: uint64(run.end - run.first),
	}
	if err := sendMessage(ctx, l, tag, req); err != nil {
		return nil, err
	}
	if header, err = g.receiveHeader(ctx, l, &tag); err != nil {
		return nil, err
	}
	if run.to == nil {
		return header, g.receivePacked(ctx, l, tag, header, run.step)
	}
	for at := run.first; at < run.end; at += frameWords {
		tag.Chunk++
		if err := g.receiveWords(ctx, l, tag, run.to, at, min(frameWords, run.end-at)); err != nil {
			return nil, err
		}
	}
	return header, nil
}

func (g *generation) receiveHeader(
	ctx context.Context, l allreduce.Link, tag *allreduce.Tag,
) (*rpcpb.StateHeader, error) {
	f, err := l.Recv(ctx)
	if err != nil {
		return nil, err
	}
	tag.Chunk++
	answer, err := decodeMessage(f, *tag, &rpcpb.FetchStateResponse{})
	if err != nil {
		return nil, err
	}
	h, n := answer.Header, g.replica.Size()
	if h == nil || h.Parameters != uint64(n) && !g.replica.IsKept() {
		return nil, fmt.Errorf("header %v: want %d parameters", h, n)
	}
	return h, nil
}

// receiveWords receives one frame with n words, from word first on.
func (g *generation) receiveWords(
	ctx context.Context, l allreduce.Link, due allreduce.Tag, to *engine.Transfer, first, n int,
) error {
	f, err := l.Recv(ctx)
	if err != nil {
		return err
	}
	if err := f.Check(due, 4*n); err != nil {
		return err
	}
	at := 4 * first
	for _, buffer := range f.Payload {
		to.Place(at, buffer)
		at += len(buffer)
	}
	g.agent.heartbeat.Add(1)
	return nil
}
