package program

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/internal/hostmemory"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/training/offload"
)

// averager implements offload.Averager. A process takes no request during a backward pass, so the
// averager announces summed buckets on a board in shared memory, which the process reads in its
// gradient hooks. pyproc.UploadRequest describes the board.
type averager struct {
	*trust
	source   *Source
	executor executor

	memory     hostmemory.Shared // of board
	board      []int64           // nil before the first pass
	step       ringleader.Step
	bucketSize int
	wordBytes  int
	hasSum     bool // the sum of this pass has stayed on the GPU

	mu     sync.Mutex
	inodes map[*os.File]int64 // of the files that have sums of this pass
}

// BeginPass implements offload.Averager.
func (a *averager) BeginPass(step ringleader.Step, buckets, bucketSize, wordBytes int) offload.Place {
	a.hasSum = false
	if a.board == nil {
		var err error
		if a.memory, err = hostmemory.NewShared(8 * (1 + buckets)); err != nil {
			return offload.OnHost
		}
		a.board = viewNumbers[int64](a.memory.Bytes)
	}
	clear(a.board[1:])
	atomic.AddInt64(&a.board[0], 1) // whoever sees the new number sees the cleared buckets
	a.step, a.bucketSize, a.wordBytes, a.inodes = step, bucketSize, wordBytes, map[*os.File]int64{}
	// On the plain way the GPU has no memory for words. A host that updates needs the mean itself.
	if s := a.source; s.hasLeftUsualWay() || s.hasFailedAt(step) || s.updates.isOver.Load() {
		return offload.OnHost
	}
	return a.ChoosePlace(step)
}

// MarkSummed implements offload.Averager.
func (a *averager) MarkSummed(bucket int, file *os.File) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, isKnown := a.inodes[file]; !isKnown {
		var stat unix.Stat_t
		_ = unix.Fstat(int(file.Fd()), &stat) // if it fails, the process misses a bucket
		a.inodes[file] = int64(stat.Ino)
	}
	atomic.StoreInt64(&a.board[1+bucket], a.inodes[file])
}

// Upload implements offload.Averager.
func (a *averager) Upload() error {
	if _, err := a.ask(pyproc.UploadRequest{Bucket: a.bucketSize, Bytes: a.wordBytes}); err != offload.ErrOnHost {
		return err
	}
	return nil
}

// TakeMean implements offload.Averager.
func (a *averager) TakeMean(s offload.Scaling) (offload.Mean, error) {
	request := pyproc.MeanRequest{Bucket: a.bucketSize, Bytes: a.wordBytes, Fraction: s.Fraction, Count: s.Count, WithHash: s.WithHash}
	if a.hasSum {
		s.Exponents = nil
	}
	request.Parts = []string{asPart(s.Exponents), asPart(s.Blocks), asPart(s.Carries)}
	answer, err := a.ask(request)
	if err != nil {
		return offload.Mean{}, err
	}
	if buckets := len(a.board) - 1; len(answer.Parts) != 2 || len(answer.Parts[0]) != 8*buckets {
		return offload.Mean{}, fmt.Errorf("read the program's answer: it lacks the totals of %d buckets", buckets)
	}
	a.results.Add(1)
	squares := decodeNumbers[float64](answer.Parts[1])
	return offload.Mean{Totals: decodeNumbers[int64](answer.Parts[0]), SquaredNorm: exact.SumPairs(squares), Hash: answer.Hash}, nil
}

// FetchSum implements offload.Averager.
func (a *averager) FetchSum() error {
	if !a.hasSum {
		return nil
	}
	_, err := a.send(pyproc.FetchSumRequest{}, nil)
	return err
}

func (a *averager) send(request pyproc.Request, files []*os.File) (answer pyproc.Offloaded, err error) {
	o := pyproc.CallOptions{Timeout: a.program.stepTimeout(), Files: files}
	if err := a.executor.compute(context.Background(), request, &answer, o); err != nil {
		return answer, a.source.explainFailure(fmt.Errorf("step %d: %w", a.step+1, err), a.step, updateShard)
	}
	return answer, nil
}

// ask sends a request that the GPU may decline, with the files that have the sum.
func (a *averager) ask(request pyproc.Request) (answer pyproc.Offloaded, err error) {
	if a.isOver.Load() {
		return answer, offload.ErrOnHost
	}
	var files []*os.File
	if !a.hasSum {
		a.mu.Lock()
		files = slices.AppendSeq([]*os.File{a.memory.File}, maps.Keys(a.inodes))
		a.mu.Unlock()
	}
	if answer, err = a.send(request, files); err != nil {
		return answer, err
	}
	if answer.Declined != "" {
		a.followRefusal("the mean gradient", answer.Declined)
		return answer, offload.ErrOnHost
	}
	return answer, nil
}

// close releases the board. a may be nil.
func (a *averager) close() {
	if a != nil && a.board != nil {
		clear(a.board[1:])   // an optimizer process outlives the lane
		_ = a.memory.Close() // fails only for memory that is not mapped
	}
}
