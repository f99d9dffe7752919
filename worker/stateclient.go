package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// maxSources bounds the members from which a joiner copies at the same time.
const maxSources = 4

// stateFetcher copies the state from other members into a replica.
type stateFetcher struct {
	as      *assignment
	replica *replica
	peers   interface {
		conn(address string) (*grpc.ClientConn, error)
	}
	heartbeat *heartbeat
}

// fetchState copies the state from the members that hold it. It copies runs of words from several
// members at the same time. Each run begins with another holder, and so does each joiner, so that
// the load is spread.
func (s *stateFetcher) fetchState(ctx context.Context, step ringleader.Step) error {
	holders := slices.DeleteFunc(slices.Clone(s.as.Holders), func(rank int32) bool {
		// the leader does not know yet that this member has lost its state
		return rank == int32(s.as.rank)
	})
	if len(holders) == 0 {
		return fmt.Errorf("state at step %d: this worker is the only holder, and has lost it", step)
	}
	if s.replica.IsKept() {
		_, err := s.fetchRun(ctx, holders, int(s.as.rank), wordRun{step: step})
		return err
	}
	transfer := s.replica.BeginTransfer()
	words, runs := s.replica.StateWords(), min(len(holders), maxSources)
	headers := make([]*rpcpb.StateHeader, runs)
	group, copying := errgroup.WithContext(ctx)
	for i := range runs {
		run := wordRun{step: step, first: i * words / runs, end: (i + 1) * words / runs, to: transfer}
		group.Go(func() (err error) {
			headers[i], err = s.fetchRun(copying, holders, i+int(s.as.rank), run)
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
func (s *stateFetcher) fetchRun(
	ctx context.Context, holders []int32, begin int, run wordRun,
) (*rpcpb.StateHeader, error) {
	var errs []error
	for i := range holders {
		m := s.as.Members[holders[(begin+i)%len(holders)]]
		header, err := s.fetchRunFrom(ctx, m.Address, run)
		if err == nil {
			return header, nil
		}
		errs = append(errs, fmt.Errorf("fetch state at step %d from %s: %w", run.step, m.WorkerId, err))
	}
	return nil, errors.Join(errs...)
}

func (s *stateFetcher) fetchRunFrom(
	ctx context.Context, address string, run wordRun,
) (header *rpcpb.StateHeader, err error) {
	conn, err := s.peers.conn(address)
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
		Job: jobTag(s.as.JobId), Generation: ringleader.Generation(s.as.Generation), Step: run.step,
	}
	req := &rpcpb.FetchStateRequest{
		JobId: s.as.JobId, Step: int64(run.step), First: uint64(run.first), Count: uint64(run.end - run.first),
	}
	if err := sendMessage(ctx, l, tag, req); err != nil {
		return nil, err
	}
	if header, err = s.receiveHeader(ctx, l, &tag); err != nil {
		return nil, err
	}
	if run.to == nil {
		return header, s.receivePacked(ctx, l, tag, header, run.step)
	}
	for at := run.first; at < run.end; at += frameWords {
		tag.Chunk++
		if err := s.receiveWords(ctx, l, tag, run.to, at, min(frameWords, run.end-at)); err != nil {
			return nil, err
		}
	}
	return header, nil
}

func (s *stateFetcher) receiveHeader(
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
	h, n := answer.Header, s.replica.Size()
	if h == nil || h.Parameters != uint64(n) && !s.replica.IsKept() {
		return nil, fmt.Errorf("header %v: want %d parameters", h, n)
	}
	return h, nil
}

// receiveWords receives one frame with n words, from word first on.
func (s *stateFetcher) receiveWords(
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
	s.heartbeat.Add(1)
	return nil
}
