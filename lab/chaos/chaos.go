package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

// Options are the flags of `ringleader chaos`.
type Options struct {
	Faults int
	Seed   uint64
	Round  int    // only this round of the seed, with FaultsPerRound faults; -1: all rounds
	Store  string // directory, s3 or both; empty: both if there is a server
	Minio  string // binary of the S3 server
	Dir    string // new or empty; empty: a temporary directory
	// Python has NumPy, and trains a program with its own optimizer in each third round.
	// Empty: all rounds train the recommender.
	Python string
	// Torch has PyTorch, and trains a program with a table and a joint loss in the rounds 3, 6, 9
	// and so on. It may be empty.
	Torch string
	// RingTransport is that flag of the coordinators; empty: auto.
	RingTransport string
}

// Check completes the options, and returns an error for values that are not allowed. planOnly
// allows S3 without a server.
func (o *Options) Check(planOnly bool) error {
	if o.Faults < 1 || o.Round < -1 {
		return fmt.Errorf("--faults %d, --round %d: allowed: at least 1 fault, rounds from 0", o.Faults, o.Round)
	}
	if err := client.CheckRingTransport(cmp.Or(o.RingTransport, client.RingAuto)); err != nil {
		return err
	}
	switch o.Store {
	case "":
		if o.Store = "both"; o.Minio == "" {
			o.Store = "directory"
		}
	case "directory", "s3", "both":
	default:
		return fmt.Errorf("--store %q: allowed: directory, s3, both", o.Store)
	}
	if o.Store != "directory" && o.Minio == "" && !planOnly {
		return fmt.Errorf("--store %s without --minio: want a MinIO server to start "+
			"(scripts/minio.sh prints the path of one)", o.Store)
	}
	return nil
}

// EachRound calls f with the schedule of each round, until f returns an error.
func (o *Options) EachRound(f func(round int, s Schedule) error) error {
	inS3 := func(round int) bool { return o.Store == "s3" || o.Store == "both" && round%2 == 1 }
	draw := func(round, faults int) Schedule {
		s := drawSchedule(o.Seed, round, faults, inS3(round))
		if o.Python != "" && round%3 == 2 {
			s.trainProgram()
		}
		if o.Torch != "" && round%3 == 0 && round > 0 {
			s.trainTowers(round)
		}
		s.Exact24 = round%9 == 1 || round%9 == 4 // never the round of a program
		s.addDisasters(o.Seed, round)
		if o.RingTransport == client.RingGRPC {
			s.RingTransport = client.RingGRPC
			s.Clear = false   // gRPC always encrypts
			s.OnePass = false // that needs shared memory
		}
		return s
	}
	if o.Round >= 0 {
		return f(o.Round, draw(o.Round, FaultsPerRound))
	}
	for round, left := 0, o.Faults; left > 0; round, left = round+1, left-FaultsPerRound {
		if err := f(round, draw(round, min(left, FaultsPerRound))); err != nil {
			return err
		}
	}
	return nil
}

// chaos is a sequence of rounds. All fields belong to one goroutine.
type chaos struct {
	options             *Options
	opener              open.Opener
	dir                 string
	recommender, recipe *subject  // recipe is nil without Options.Python
	narrow              *subject  // the recommender with exact24; nil if no round trains it
	towers              *subject  // nil without Options.Torch
	server              *s3Server // nil: all checkpoints are in directories
	report              *Report
	log                 io.Writer
}

// Run runs a job undisturbed, then once in each round with faults, and compares the results. The
// error says how many rounds were wrong; their directories stay. The report is never nil. One line
// a round goes to log.
func Run(ctx context.Context, opener open.Opener, o Options, log io.Writer) (report *Report, err error) {
	began := time.Now()
	report = &Report{Seed: o.Seed, ByKind: map[string]int{}, Rounds: []*RoundReport{}}
	defer func() { report.Seconds = roundTenth(time.Since(began)) }()
	c := &chaos{options: &o, opener: opener, report: report, log: log}
	if c.dir, err = makeDir(o.Dir); err != nil {
		return report, err
	}
	if o.Store != "directory" {
		if c.server, err = startServer(ctx, o.Minio); err != nil {
			return report, exitcode.With(exitcode.Unreachable, err)
		}
		defer func() { err = errors.Join(err, c.server.close()) }()
		c.opener.Stores.Getenv = c.server.getenv
	}
	if err := c.prepareSubjects(ctx); err != nil {
		return report, err
	}
	if err := o.EachRound(func(round int, s Schedule) error { return c.runRound(ctx, round, s) }); err != nil {
		return report, err
	}
	if report.Differences > 0 {
		return report, fmt.Errorf("chaos: %d of %d rounds went wrong; they are in %s",
			report.Differences, len(report.Rounds), c.dir)
	}
	return report, os.RemoveAll(c.dir)
}

func roundTenth(d time.Duration) float64 { return math.Round(d.Seconds()*10) / 10 }

// makeDir makes the directory of all rounds.
func makeDir(dir string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("", "ringleader-chaos-")
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
	}
	entries, err := os.ReadDir(dir)
	if err == nil && len(entries) > 0 {
		err = fmt.Errorf("%s is not empty; allowed: an empty or new directory", dir)
	}
	if err != nil {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
	}
	return dir, nil
}

// runFaults runs the job with the faults of a schedule, and returns the names of the checkpoints
// that the faults damaged.
func (c *chaos) runFaults(
	ctx context.Context, dir string, round int, s Schedule,
) (*local.Report, map[string]bool, error) {
	faults, err := parseFaults(s.Faults)
	if err != nil {
		return local.NewReport(), nil, err
	}
	o := local.Options{
		Job: c.subjectOf(s).job, Dir: dir, Coordinators: Coordinators, Workers: s.Workers, Joiners: countJoiners(faults),
		RaftHeartbeat: raftHeartbeat, RingClear: s.Clear, RingTransport: s.RingTransport,
	}
	o.Job.How.Verify.Every = s.VerifyEvery
	if s.S3 {
		o.Job.How.Store = fmt.Sprintf("s3://%s/round-%d", bucket, round)
		for name, value := range c.server.environment() {
			o.Environment = append(o.Environment, name+"="+value)
		}
	}
	plan, err := local.NewPlan(ctx, c.opener, o, nil)
	if err != nil {
		return local.NewReport(), nil, err
	}
	injector := newInjector(plan, faults)
	injector.lenient, injector.machineSize, injector.onePass = true, s.MachineSize, s.OnePass
	if s.S3 {
		injector.server = c.server
	}
	report, err := plan.Run(ctx, injector)
	return report, injector.damaged, err
}

// The machine may be busy with other work.
const (
	roundLimit = 10 * time.Minute // a run that has not ended by then hangs
	// raftHeartbeat is long enough that only faults make a leader lose its office, and not the
	// scheduler of the operating system.
	raftHeartbeat = 500 * time.Millisecond
)

// runRound runs one cluster, and reports the differences from the promised end. It returns only
// errors that end all rounds.
func (c *chaos) runRound(ctx context.Context, round int, s Schedule) error {
	r := &RoundReport{Round: round, Schedule: s}
	c.report.Rounds = append(c.report.Rounds, r)
	dir := filepath.Join(c.dir, fmt.Sprintf("round-%d", round))
	before, err := countHandles()
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, roundLimit)
	defer cancel()
	began := time.Now()
	report, damaged, err := c.runFaults(limited, dir, round, s)
	r.Seconds = roundTenth(time.Since(began))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if s.S3 {
		err = errors.Join(err, c.server.endFaults(ctx))
	}
	r.Generations, r.StateDigest = len(report.Generations), report.StateDigest
	c.countFaults(r, report)
	err = errors.Join(err, c.report.Sent.addLogs(filepath.Join(dir, "logs")))
	if err == nil {
		r.Wrong = c.compareRun(ctx, dir, report, damaged, c.subjectOf(s).want)
	} else {
		r.Wrong = append(r.Wrong, err.Error())
	}
	r.Wrong = append(r.Wrong, report.Deaths...)
	for _, name := range report.Killed {
		r.Wrong = append(r.Wrong, fmt.Sprintf("%s did not end within %v", name, local.StopLimit))
	}
	r.Wrong = append(r.Wrong, findLeaks(ctx, dir, report.Addresses, before)...)
	fmt.Fprintln(c.log, r)
	if len(r.Wrong) == 0 {
		return os.RemoveAll(dir)
	}
	c.report.Differences++
	c.explainRepetition(r)
	return nil
}

// explainRepetition prints what was wrong about a round, and the commands that repeat the round.
func (c *chaos) explainRepetition(r *RoundReport) {
	flags := ""
	if r.Towers {
		flags = " --torch " + c.options.Torch
	} else if r.Program {
		flags = " --python " + c.options.Python
	}
	if r.RingTransport != "" {
		flags += " --ring-transport " + r.RingTransport
	}
	fmt.Fprintf(c.log, "  %s\n  again: ringleader chaos --seed %d --round %d --store %s%s\n",
		strings.Join(r.Wrong, "\n  "), c.options.Seed, r.Round, c.options.Store, flags)
	if !r.S3 && !r.Clear && !r.Program && r.MachineSize == 0 {
		fmt.Fprintf(c.log, "  or:    ringleader local --job %s --dir again %s\n", c.recommender.file, r.Flags())
	}
}
