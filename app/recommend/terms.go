package recommend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// StoredTerms are the weights of the score's terms for one checkpoint. They are the file
// terms/STATE.json in the store of its run.
type StoredTerms struct {
	Terms *scoring.Terms `json:"terms"` // nil: the days have too few users
	// Days has the scores from which they were chosen, oldest first. The next model continues them.
	Days []evaluation.TermScores `json:"days"`
	// Version is 0 if the trends counted only a sample of the users, as before version 0.8.
	Version int `json:"version,omitempty"`
}

const termsVersion = 2

func (t *StoredTerms) listTrendHours() []int {
	hours := []int{cmp.Or(t.Terms, &scoring.Terms{}).TrendHours}
	for _, day := range t.Days {
		hours = append(hours, day.TrendHours)
	}
	return hours
}

// maxTerms is the size of the largest file of terms that is read, in bytes.
const maxTerms = 16 << 20

func termsName(c *open.Checkpoint) string {
	return checkpoints.TermsFolder + "/" + c.Manifest.State.String() + ".json"
}

// openTermsStore opens the store with the terms of a checkpoint. A renamed copy keeps them in its
// own folder, and so does a checkpoint whose terms an earlier version stored through a link.
func openTermsStore(ctx context.Context, stores open.Stores, c *open.Checkpoint) (checkpoints.Store, error) {
	store, dir, err := stores.OpenRun(ctx, c.URL)
	if err != nil {
		return nil, err
	}
	if checkpoints.IsDir(dir) {
		_, err := store.Stat(ctx, dir+"/"+termsName(c))
		if errors.Is(err, checkpoints.ErrNotExist) {
			return store, nil
		} else if err != nil {
			store.Close()
			return nil, open.WithStoreCode(err)
		}
	}
	store.Close()
	return stores.OpenStore(ctx, c.URL)
}

// readTerms returns the stored terms of a checkpoint, which are empty if it has none.
func readTerms(ctx context.Context, stores open.Stores, c *open.Checkpoint) (t StoredTerms, err error) {
	store, err := openTermsStore(ctx, stores, c)
	if err != nil {
		return t, err
	}
	defer store.Close()
	text, err := object.ReadOptional(ctx, store, termsName(c), maxTerms)
	if err == nil {
		err = json.Unmarshal(text, &t)
	}
	for _, hours := range t.listTrendHours() {
		if hours != 0 && !slices.Contains(scoring.ShortTrendHours(), hours) {
			err = fmt.Errorf("trend_hours is %d, want 0 or one of %v: %w", hours, scoring.ShortTrendHours(), checkpoints.ErrCorrupt)
		}
	}
	if t.Version > termsVersion {
		err = fmt.Errorf("version %d, want at most %d: %w", t.Version, termsVersion, checkpoints.ErrVersion)
	}
	if err != nil && !errors.Is(err, checkpoints.ErrNotExist) {
		return t, open.WithStoreCode(fmt.Errorf("read %s of %s: %w", termsName(c), store.URL(), err))
	}
	return t, nil
}

// addStoredTerms tells an evaluation which terms a model has, or else on which days to choose them.
func (f *fitted) addStoredTerms(ctx context.Context, stores open.Stores, o *evaluation.Options, warn io.Writer) error {
	stored, err := readTerms(ctx, stores, f.Checkpoint)
	o.Terms, o.TrainedUntilMS = stored.Terms, f.trainedUntilMS
	o.RewindVectors = f.rewindVectors(o.Data, warn)
	if n := len(stored.Days); n > 0 && o.Terms != nil {
		o.TermsUntilMS = stored.Days[n-1].UntilMS
	}
	if o.Terms != nil && stored.Version == 0 && o.Data.Whole() != o.Data {
		o.Terms.Sampled = true
		fmt.Fprintf(warn, "ringleader: note: the stored terms are from before version 0.8, so trends count a sample of %d of %d users; "+
			"`ringleader checkpoint choose-terms` makes them count all\n", o.Data.Users(), o.Data.Whole().Users())
	}
	return err
}

// rewindVectors returns evaluation.Options.RewindVectors for a sample of a data set.
func (f *fitted) rewindVectors(sample *dataset.Dataset, warn io.Writer) func(context.Context, int64) (map[int32][]float32, error) {
	return func(ctx context.Context, asOfMS int64) (map[int32][]float32, error) {
		rows, err := importer.RewindVectors(ctx, sample.Whole(), f.trainedUntilMS, asOfMS)
		if errors.Is(err, checkpoints.ErrNotExist) { // a copy for training needs no growth/
			fmt.Fprintf(warn, "ringleader: note: this copy of the data set lacks files of its folder %s, so the terms are tuned "+
				"with item vectors that were computed from the same days, and the trend may get too little weight; "+
				"use a complete copy: %v\n", dataset.GrowthDir, err)
			return nil, nil
		}
		return rows, open.WithStoreCode(err)
	}
}

// chooseTerms returns the terms with which a model is served, or nil if there are too few users to
// choose them. o has the sample of users, the device, the threads and the towers of a program.
func (f *fitted) chooseTerms(ctx context.Context, stores open.Stores, o evaluation.Options, warn io.Writer) (*scoring.Terms, error) {
	o.Job, o.Params = f.Job.What, f.params
	if err := f.addStoredTerms(ctx, stores, &o, warn); err != nil {
		return nil, err
	}
	terms, err := evaluation.ChooseTerms(ctx, o)
	if terms != nil && o.Terms == nil && f.trainedUntilMS >= o.Data.Meta().LastMS {
		effect := "which gives trends too little weight"
		if terms.TrendHours != 0 {
			effect = "so the trend of the last hours outweighs the towers unless they clearly add to it"
		}
		fmt.Fprintf(warn, "ringleader: note: the terms of the score are chosen on days that the model was trained on, %s; "+
			"this does not affect the learned score. If you rank with the terms, run `ringleader checkpoint choose-terms`\n", effect)
	}
	return terms, err
}

// wantUsersForTerms ends a note that the terms could not be chosen.
const wantUsersForTerms = "; want users with actions both in and before the last --eval-days up to the cut: " +
	"import with a smaller --eval-days, or a larger --holdout"

// TermsOptions are the flags of ringleader checkpoint choose-terms.
type TermsOptions struct {
	Checkpoint string
	Data       string
	// Previous is the model that scores the days after its training. Empty: the one from which
	// Checkpoint started, or else Checkpoint itself.
	Previous string
	Device   devices.DeviceOptions // the zero value is the CPU
}

// StoreTerms chooses the terms of a model's score on days that no model had seen when it scored
// them, and stores them with the model. These are the days that the previous model has stored, and
// those of the data set after its training. Notes go to warn.
func StoreTerms(ctx context.Context, opener open.Opener, o TermsOptions, warn io.Writer) (*StoredTerms, error) {
	c, err := loadEmbeddingModel(ctx, opener, o.Checkpoint, warn)
	if err != nil {
		return nil, err
	}
	previous := c
	if from := cmp.Or(o.Previous, c.Job.What.Start.From); from != "" {
		if previous, err = loadEmbeddingModel(ctx, opener, from, warn); err != nil {
			return nil, fmt.Errorf("previous model: %w", err)
		}
	}
	t, err := readTerms(ctx, opener.Stores, previous)
	if err != nil {
		return nil, err
	}
	t.Days, err = scoreNewDays(ctx, opener, previous, o, &t, warn)
	switch {
	case errors.Is(err, errNoNewDay) && o.Previous == "" && previous != c: // a day without actions
		fmt.Fprintln(warn, "ringleader: note:", err)
	case errors.Is(err, errNoNewDay):
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("%w: want an earlier model as --previous", err))
	case err != nil:
		return nil, err
	}
	t.Terms = evaluation.BestTerms(t.Days)
	text, err := json.Marshal(t)
	if err != nil {
		return nil, err
	}
	store, err := openTermsStore(ctx, opener.Stores, c)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	return &t, open.WithStoreCode(checkpoints.WriteObject(ctx, store, termsName(c), text, false))
}

var errNoNewDay = errors.New("no later action")

// scoreNewDays adds the days of a data set that follow both a model's training and the scored days.
func scoreNewDays(
	ctx context.Context, opener open.Opener, c *open.Checkpoint, flags TermsOptions, stored *StoredTerms, warn io.Writer,
) (_ []evaluation.TermScores, err error) {
	data, err := openPresent(ctx, opener, flags.Data, asOfEnd, !c.Job.What.HasProgram())
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, data.close()) }()
	f, err := fitToData(ctx, opener, c, data.Dataset, warn)
	if err != nil {
		return nil, err
	}
	m := data.Meta()
	data.asOfMS = scoring.FindPresent(data.Dataset, data.asOfMS)
	fromMS := max(f.trainedUntilMS, data.asOfMS-(m.EvalEndMS()-m.CutMS))
	days := stored.Days
	if stored.Version == 0 && len(days) > 0 && days[len(days)-1].UntilMS <= data.asOfMS {
		// They know only the trend of 7 days, so those that this model can score are scored again.
		days = slices.DeleteFunc(days, func(day evaluation.TermScores) bool { return day.FromMS >= fromMS })
	}
	switch isSampled := stored.Version == 0 && data.sample.Whole() != data.sample; {
	case !isSampled:
		stored.Version = termsVersion
	case fromMS < data.asOfMS: // scores of sampled trends do not add up with new ones
		stored.Version, days = termsVersion, nil
	}
	if n := len(days); n > 0 {
		fromMS = max(fromMS, days[n-1].UntilMS)
	}
	if fromMS >= data.asOfMS && len(days) == 0 {
		return nil, fmt.Errorf("%s was trained up to %s, and data set %s has %w",
			c.URL, time.UnixMilli(f.trainedUntilMS).UTC().Format(time.RFC3339), m.Name, errNoNewDay)
	} else if fromMS >= data.asOfMS {
		return days, nil
	}
	dev, err := openDevice(flags.Device, warn)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	towers, closeProgram, err := openTowers(ctx, opener, c, data.Dataset, warn)
	if err != nil {
		return nil, err
	}
	defer closeProgram()
	o := evaluation.Options{
		Data: data.sample, Job: c.Job.What, Params: f.params, Device: dev, OpenTowers: towers,
		RewindVectors: f.rewindVectors(data.sample, warn), Progress: showStages(ctx),
	}
	unseen, err := evaluation.OpenDays(o, o.Data, fromMS, data.asOfMS)
	if err != nil {
		return nil, err
	}
	scores, err := unseen.ScoreTerms(ctx, o)
	return evaluation.KeepRecent(append(days, scores)), err
}
