package curves

import (
	"context"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Index remembers which run has written each file of curves. Only a file's contents tell, so a
// caller that reads all runs of a store would otherwise fetch every file once for each run.
// An Index is not safe for concurrent use.
type Index struct {
	Store checkpoints.Store

	byRun map[int][]checkpoints.Info // 0: the run is unknown
}

// Of returns the store without the files of curves that belong to other runs than run.
func (x *Index) Of(run int) checkpoints.Store { return runView{Store: x.Store, index: x, run: run} }

func (x *Index) readRuns(ctx context.Context) error {
	objects, err := x.Store.List(ctx, Dir+"/")
	if err != nil {
		return err
	}
	runs := make([]int, len(objects))
	var reading errgroup.Group
	reading.SetLimit(readers)
	for i, o := range objects {
		reading.Go(func() error {
			file, _ := checkpoints.ReadObject(ctx, x.Store, o.Name, maxFile) // ReadRun reports it
			if events, _ := decodeFile(file); len(events) > 0 {
				runs[i] = events[0].run
			}
			return ctx.Err()
		})
	}
	if err := reading.Wait(); err != nil {
		return err
	}
	x.byRun = map[int][]checkpoints.Info{}
	for i, o := range objects {
		x.byRun[runs[i]] = append(x.byRun[runs[i]], o)
	}
	return nil
}

type runView struct {
	checkpoints.Store
	index *Index
	run   int
}

func (v runView) List(ctx context.Context, prefix string) ([]checkpoints.Info, error) {
	if prefix != Dir+"/" || v.run == 0 {
		return v.Store.List(ctx, prefix)
	}
	if v.index.byRun == nil {
		if err := v.index.readRuns(ctx); err != nil {
			return nil, err
		}
	}
	files := slices.Concat(v.index.byRun[0], v.index.byRun[v.run])
	slices.SortFunc(files, func(a, b checkpoints.Info) int { return strings.Compare(a.Name, b.Name) })
	return files, nil
}
