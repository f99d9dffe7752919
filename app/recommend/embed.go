package recommend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/recommender/serving"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// EmbedOptions are the flags of ringleader embed.
type EmbedOptions struct {
	Checkpoint string
	Data       string
	Out        string
	From       string // earlier embeddings; empty: Out
	AsOf       string // end, cut, or a time
	Full       bool   // use no earlier embeddings
	TowersOnly bool   // no terms for repeats, related items and trends
	Device     devices.DeviceOptions
	Threads    int
	PartUsers  int    // of a file
	Part       string // I/N; empty: all users
	Program    string
}

func (o *EmbedOptions) checkOptions() error {
	if o.Threads < 0 || o.PartUsers < 1 {
		return fmt.Errorf("--threads %d, --part-users %d: want at least 0 and 1", o.Threads, o.PartUsers)
	}
	if o.Full && o.From != "" {
		return fmt.Errorf("--from %s with --full: --full uses no earlier embeddings; want only one of the flags", o.From)
	}
	return nil
}

// parsePart reads --part. Both numbers are 0 without the flag.
func parsePart(text string) (i, n int, err error) {
	if text == "" {
		return 0, 0, nil
	}
	before, after, _ := strings.Cut(text, "/")
	if i, err = strconv.Atoi(before); err == nil {
		n, err = strconv.Atoi(after)
	}
	if err != nil || i < 0 || i >= n {
		return 0, 0, fmt.Errorf("--part %q: want I/N with I from 0 to N-1, such as 0/8", text)
	}
	return i, n, nil
}

// Embed writes the embeddings of users and items. Notes go to warn, and progress to show.
func Embed(ctx context.Context, opener open.Opener, o EmbedOptions, warn io.Writer, show *progress.Display) (_ *serving.Report, err error) {
	share, shares, err := parsePart(o.Part)
	if err := cmp.Or(err, o.checkOptions()); err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	c, err := loadEmbeddingModel(ctx, opener, o.Checkpoint, warn)
	if err != nil {
		return nil, err
	}
	opened, err := openPresent(ctx, opener, o.Data, o.AsOf, !c.Job.What.HasProgram())
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, opened.close()) }()
	data, asOf := opened.Dataset, opened.asOfMS
	f, err := fitToData(ctx, opener, c, data, warn)
	if err != nil {
		return nil, err
	}
	spools, err := scratch.CreateTemp("ringleader-embed-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, spools.Remove()) }()
	dev, err := devices.OpenDevice(o.Device)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	if !c.Job.What.HasProgram() {
		printAdvice(warn, dev)
	}
	towers, closeProgram, err := openTowers(ctx, opener, c, data, warn)
	if err != nil {
		return nil, err
	}
	defer closeProgram()
	options := serving.Options{
		Data: data, OpenTowers: towers, Job: c.Job.What, Params: f.params, State: c.State.Digest(), Step: c.State.Step, Device: dev,
		Full: o.Full, AsOfMS: asOf, Scratch: spools.Path, Threads: o.Threads, PartUsers: o.PartUsers, Share: share, Shares: shares,
		Program: o.Program, Now: time.Now, Note: show.Note, Progress: showEmbedded(show),
	}
	if !o.TowersOnly {
		opened.noteLaterFit(warn)
		if err := addScores(ctx, opener, f, opened.sample, &options, warn); err != nil {
			return nil, err
		}
	}
	if options.Out, err = opener.Stores.OpenStore(ctx, o.Out); err != nil {
		return nil, err
	}
	defer options.Out.Close()
	opened.passModesTo(options.Out)
	if o.From != "" {
		if options.From, err = opener.Stores.OpenStore(ctx, o.From); err != nil {
			return nil, err
		}
		defer options.From.Close()
	}
	report, err := serving.Run(ctx, options)
	if errors.Is(err, serving.ErrOther) || errors.Is(err, serving.ErrShrinks) || errors.Is(err, checkpoints.ErrCorrupt) {
		err = fmt.Errorf("%w (--full)", err)
	}
	if err != nil {
		return nil, open.WithStoreCode(err)
	}
	if report.Score != nil {
		printNotes(warn, report.Score.Notes...)
	}
	return report, nil
}

// loadEmbeddingModel loads the result that --checkpoint names. It refuses a ranking model.
func loadEmbeddingModel(ctx context.Context, opener open.Opener, checkpointURL string, warn io.Writer) (*open.Checkpoint, error) {
	c, err := opener.Stores.LoadResultWithJob(ctx, checkpointURL, warn)
	if err == nil {
		err = opener.CheckModel(c)
	}
	if err == nil && c.Job.What.Task == recspec.TaskRank {
		err = exitcode.With(exitcode.Input, errors.New("it has a ranking model; want a model of embeddings"))
	}
	if err != nil {
		return nil, fmt.Errorf("--checkpoint %s: %w", checkpointURL, err)
	}
	return c, nil
}

// addScores adds the learned score, and the terms with what they know about items.
func addScores(ctx context.Context, opener open.Opener, f *fitted, sample *dataset.Dataset, o *serving.Options, warn io.Writer) error {
	stored, err := readTerms(ctx, opener.Stores, f.Checkpoint)
	if err != nil {
		return err
	}
	towers := evaluation.Options{Data: sample, Device: o.Device, OpenTowers: o.OpenTowers, Threads: o.Threads, Progress: showStages(ctx)}
	if m := sample.Meta(); !m.HasLeaveOneOut() {
		o.FitScore = func(ctx context.Context) (*scoring.Learned, error) {
			return newScoreSource(opener, sample, o.AsOfMS).fitScore(ctx, f, towers)
		}
		if stored.Terms != nil {
			printNotes(warn, storedTermsWin)
		}
	}
	o.Terms, err = f.chooseTerms(ctx, opener.Stores, towers, warn)
	if err != nil {
		return err
	}
	if o.Terms == nil {
		o.Note("too few held-out users to choose the terms of the score: terms.safetensors is not written" + wantUsersForTerms)
		return nil
	}
	catalogue, err := scoring.NewCatalogue(sample, o.AsOfMS)
	o.Catalogue = catalogue.For(o.Terms)
	return err
}

// showEmbedded returns a function that shows the number of embedded users and their speed.
func showEmbedded(show *progress.Display) func(serving.Progress) {
	began := time.Now()
	return func(p serving.Progress) {
		show.Update(progress.State{Step: ringleader.Step(p.Done), Steps: ringleader.Step(p.Total), Unit: "users",
			UsersPerSecond: float64(p.Done-p.Found) / time.Since(began).Seconds()})
	}
}

// asOfEnd is the value of --as-of for the last action.
const asOfEnd = "end"

// parseAsOf returns the time of --as-of in unix milliseconds.
func parseAsOf(text string, m dataset.Meta) (int64, error) {
	switch text {
	case asOfEnd:
		return m.LastMS, nil
	case "cut":
		return m.CutMS, nil
	}
	ms, err := importer.ParseTime(text)
	if err != nil {
		return 0, fmt.Errorf("%w, end or cut", err)
	}
	return ms, nil
}
