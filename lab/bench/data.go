package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// ImportOptions are the flags of ringleader bench import.
type ImportOptions struct {
	Actions int
	Out     string // folder for the data set
}

// ImportReport has the cost of an import.
type ImportReport struct {
	Actions int   `json:"actions"`
	Users   int   `json:"users"`
	Bytes   int64 `json:"bytes"` // of the data set
	Cost
}

// Cost is the cost of a part of the work.
type Cost struct {
	CPUSeconds float64 `json:"cpu_seconds"`
	Seconds    float64 `json:"seconds"`
	PeakMiB    float64 `json:"peak_mib"` // memory of the process
}

// Print writes the report for people.
func (r *ImportReport) Print(to io.Writer) error {
	_, err := fmt.Fprintf(to, "%d actions of %d users, data set of %.1f MiB: %s\n",
		r.Actions, r.Users, toMiB(r.Bytes), r.Cost)
	return err
}

// String returns the cost for people.
func (c Cost) String() string {
	return fmt.Sprintf("%.2f CPU s in %.2f s, at most %.0f MiB of memory", c.CPUSeconds, c.Seconds, c.PeakMiB)
}

func toMiB(bytes int64) float64 { return float64(bytes) / (1 << 20) }

// MeasureImport imports a generated log.
func MeasureImport(ctx context.Context, o ImportOptions) (_ *ImportReport, err error) {
	if err := checkRange("--actions", o.Actions, 1000, 1<<31); err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	dir, err := scratch.CreateTemp("ringleader-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	log := filepath.Join(dir.Path, "log.parquet")
	if err := synth.WriteLog(log, o.Actions); err != nil {
		return nil, err
	}
	r := &ImportReport{Actions: o.Actions}
	var meta dataset.Meta
	r.Cost, err = measureCost(func() error {
		meta, err = importer.Import(ctx, importer.Options{
			Sources: []string{log}, Out: o.Out, Now: time.Now(),
			User: "user", Time: "time", Item: "item", Action: "action", Positive: []string{"save"}, Holdout: .02,
		})
		return err
	})
	r.Users, r.Bytes = meta.Users, sumFileSizes(&meta)
	return r, err
}

func sumFileSizes(m *dataset.Meta) (sum int64) {
	for _, f := range m.Files {
		sum += f.Size
	}
	return sum
}

// ShareOptions are the flags of ringleader bench share.
type ShareOptions struct {
	Opener  open.Opener
	Data    string // URL of a data set
	Workers int    // that share the data
}

// ShareReport has the cost of a worker's data before its first step.
type ShareReport struct {
	Workers int   `json:"workers"`
	Fetched int64 `json:"fetched_bytes"` // read from the store
	Bytes   int64 `json:"bytes"`         // of the data set
	Cache   int64 `json:"cache_bytes"`   // on disk
	Cost
}

// Print writes the report for people.
func (r *ShareReport) Print(to io.Writer) error {
	_, err := fmt.Fprintf(to, "one of %d workers: %s; %.1f of %.1f MiB read, %.1f MiB of cache\n",
		r.Workers, r.Cost, toMiB(r.Fetched), toMiB(r.Bytes), toMiB(r.Cache))
	return err
}

// shareShards is the number of shards of the job whose data is opened.
const shareShards = 24

// MeasureShare opens the share of one of several workers with equal shares, without a cache of
// earlier processes.
func MeasureShare(ctx context.Context, o ShareOptions) (_ *ShareReport, err error) {
	if err := checkRange("--workers", o.Workers, 1, shareShards); err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	meta, err := o.Opener.ReadDataMeta(ctx, o.Data)
	if err != nil {
		return nil, err
	}
	store, err := o.Opener.Stores.OpenStore(ctx, o.Data)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	dir, err := scratch.CreateTemp("ringleader-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	source := &countingSource{Source: store}
	r := &ShareReport{Workers: o.Workers, Bytes: sumFileSizes(&meta)}
	r.Cost, err = measureCost(func() error { return openShare(ctx, source, dir.Path, o.Workers) })
	r.Fetched = source.bytes.Load()
	if err == nil {
		r.Cache, err = sumSizes(dir.Path)
	}
	return r, err
}

// openShare opens the shards of one worker, and draws a batch of each.
func openShare(ctx context.Context, source dataset.Source, cache string, workers int) (err error) {
	d, err := dataset.Open(ctx, source, cache)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	spec, err := job.Default(recspec.DefaultPreset)
	if err != nil {
		return err
	}
	spec.What.Shards = shareShards
	s, err := dataset.NewSampler(d, spec.What)
	if err != nil {
		return err
	}
	var b dataset.Batch
	for shard := range ringleader.Shard(shareShards / workers) {
		if err := s.OpenShards(ctx, shard); err != nil {
			return err
		}
		s.Batch(&b, 0, shard)
	}
	return nil
}

// measureCost measures a function in this process.
func measureCost(do func() error) (c Cost, err error) {
	debug.FreeOSMemory()
	// This resets the peak of the resident size.
	if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil {
		return c, fmt.Errorf("reset peak memory: %w", err)
	}
	cpu, began := cpuTime(), time.Now()
	err = do()
	c.CPUSeconds, c.Seconds = (cpuTime() - cpu).Seconds(), time.Since(began).Seconds()
	peak, failed := peakMemory()
	c.PeakMiB = peak
	return c, errors.Join(err, failed)
}

// countingSource counts the bytes that are read.
type countingSource struct {
	dataset.Source
	bytes atomic.Int64
}

type countingReader struct {
	io.ReadCloser
	bytes *atomic.Int64
}

// Open implements dataset.Source.
func (s *countingSource) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	r, err := s.Source.Open(ctx, name)
	return countingReader{r, &s.bytes}, err
}

// Read implements io.Reader.
func (r countingReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.bytes.Add(int64(n))
	return n, err
}

func sumSizes(dir string) (sum int64, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		info, failed := e.Info()
		if failed != nil {
			return 0, failed
		}
		sum += info.Size()
	}
	return sum, err
}
