// Package reproduce trains and evaluates the arms of the paper's tables. Each arm is a job: the
// base job with some fields changed. Every job is trained with several seeds. Package reproduction
// then compares the arms. Begin with Run; RunRanking and RunVisits make the two tables of rankers.
package reproduce

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/lab/reproduce/paper"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// Options are the flags of ringleader reproduce.
type Options struct {
	Table         string // names of tables, separated by commas
	JobFile       string // base job; empty: the example job of the data set, or a small job
	Set           []string
	Data          string // URL of the data set
	Dir           string // directory of the runs
	Seeds         int    // trainings of each arm
	Steps         int64  // of each run; 0: the base job's
	Workers       int    // of each run
	Parallel      int    // runs at the same time
	CoverageUsers int    // users that coverage is computed over, at most
	Arms          []string
	// ValidationDays is for the table ranking: rankers are judged on these days before the
	// evaluation, and train on those before; 0: on the evaluation's.
	ValidationDays float64
	// Scores are NAME=FILE: scores of other programs, for the table ranking. A file has a float32
	// for each impression and label.
	Scores []string

	Opener open.Opener
}

// DefaultCoverageUsers is the limit that ringleader evaluate uses.
const DefaultCoverageUsers = 4096

// prepareOptions checks the options, and makes Dir absolute.
func (o *Options) prepareOptions() (err error) {
	if err := o.checkOptions(); err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	o.Dir, err = filepath.Abs(o.Dir)
	return err
}

func (o *Options) checkOptions() error {
	for _, x := range []struct {
		flag         string
		value, limit int
	}{
		{"--seeds", o.Seeds, 1000}, {"--workers", o.Workers, 1 << 12},
		{"--parallel", o.Parallel, 1 << 10}, {"--coverage-users", o.CoverageUsers, 1 << 30},
	} {
		if x.value < 1 || x.value > x.limit {
			return fmt.Errorf("%s %d: allowed: 1..%d", x.flag, x.value, x.limit)
		}
	}
	if o.Data == "" && o.Table != VisitsTable {
		return fmt.Errorf("--data is missing: the table %s needs a data set", o.Table)
	}
	if o.Data != "" && o.Table == VisitsTable {
		return fmt.Errorf("--data %s: want none, because the table %s makes its data", o.Data, o.Table)
	}
	if o.ValidationDays < 0 || o.ValidationDays > 0 && o.Table != RankingTable {
		return fmt.Errorf("--validation-days %g: allowed: more than 0, for the table %s",
			o.ValidationDays, RankingTable)
	}
	if o.Steps < 0 {
		return fmt.Errorf("--steps %d: allowed: at least 1, or 0 for the base job's", o.Steps)
	}
	return nil
}

// Run trains and evaluates all arms of the tables, and returns the comparison. Progress is written
// to log. Finished runs in o.Dir are used again, and interrupted ones continue.
func Run(ctx context.Context, o Options, log io.Writer) (_ *paper.Report, err error) {
	g, err := o.planGrid(ctx)
	if err != nil {
		return nil, err
	}
	unlock, err := lockDir(g.o.Dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	data, closeData, err := o.Opener.OpenAllData(ctx, g.o.Data)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	dev, err := cpu.Open(cpu.Options{Lanes: o.Workers})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	e := &executor{grid: g, data: data, dev: dev, log: log}
	if err := e.finishRuns(ctx); err != nil {
		return nil, err
	}
	baselines, err := e.evaluateBaselines(ctx)
	if err != nil {
		return nil, err
	}
	return g.makeReport(baselines)
}

// lockDir locks a directory until unlock or the end of the process. Two processes would train in
// the same directories.
func lockDir(dir string) (unlock func() error, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
	}
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		err = fmt.Errorf("--dir %s: another process uses the directory: %w", dir, err)
		return nil, errors.Join(exitcode.With(exitcode.Input, err), f.Close())
	}
	return f.Close, nil
}
