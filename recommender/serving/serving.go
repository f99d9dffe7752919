// Package serving computes what a recommender needs from a trained model: the embeddings of users
// and items, as files. Run writes them, and ReadManifest and AsOf find them. Package
// recommender/serving/server answers requests, and WriteLists stores its answers for all users.
//
// # Layout
//
//	embeddings.json                        copy of the current manifest: readers begin here
//	as-of-<time>-<digest>/                 a generation: one model, all actions up to a time
//	    users-part-00000.parquet, ...      user, as_of_ms, input_hash, vector
//	    users-part-00000.parquet.sha256    in the format of sha256sum
//	    users.safetensors                  tensor "vectors", users x dim, F16, in the same order
//	    items.parquet                      item, vector; in the order of the data set's catalogue
//	    items.safetensors                  tensor "vectors", items x dim, F16
//	    retired.parquet                    item, row; only if the data set has retired items
//	    score.safetensors                  the learned score, if Options.FitScore is set
//	    terms.safetensors                  the terms of the score, if Options.Terms is set
//	    embeddings.json                    Manifest, written last
//
// Vectors have unit length. They are stored in half precision, rounded to nearest; in Parquet as
// lists of FLOAT16. A user's vector is the model's embedding at the user's newest action up to the
// as-of time of the generation, and as_of_ms is the time of that action. Users without an action by
// then have no row. input_hash is the xxhash64 of the model's input for the user: the content
// vectors of the items, and the times, types, surfaces and durations of the actions in the window.
//
// The terms of the score are those of package scoring. The manifest has their weights, and
// terms.safetensors has what they know about items as of the generation: "trends" is log(1 + p) of
// each item, and row h of "next_weights" has the weights from item next_items[h] to all next_items.
// An item that is not in next_items has the weight "next_repeat" to itself. "related_weights" has
// the weights between related_items, for lists of new items.
//
// # Generations
//
// A generation becomes visible when it is complete: its manifest is written after all other files,
// and embeddings.json is replaced after that. If a run is interrupted, readers keep the previous
// generation. embeddings.json never returns to an earlier as-of time of the same model, unless the
// user with the last action was erased. A generation of an earlier time is stored beside the
// current one, for readers that must not see the future (AsOf). Nothing is deleted automatically;
// users may delete directories that embeddings.json does not name.
//
// # Incremental runs
//
// A run copies every vector whose input_hash did not change from an earlier generation. In a daily
// run, these are all vectors except those of users with new actions. Each user is computed alone,
// so a vector depends only on the model and the input. So earlier generations, the number of
// threads and interruptions change the duration of a run, but no byte of the files in its manifest.
//
// Vectors of different models are not comparable, so a store keeps the vectors of one model. A run
// with another state, numerics class, dimension or vocabulary is refused, unless Options.Full is
// set: then all vectors are computed, and the store belongs to the new model. If only the CPU's
// class differs, as after an upgrade, the model is the same, but no vector is copied.
package serving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// PartUsers is the default number of users in one file. At 256 dimensions such a file has 16 MiB.
const PartUsers = 1 << 15

// Options of a run.
type Options struct {
	Data   *dataset.Dataset
	Job    job.What             // the sizes of the model
	Params []checkpoints.Tensor // parameters of the state, in the model's order
	State  ringleader.Digest
	Step   ringleader.Step
	Device device.Device
	// OpenTowers opens what computes the embeddings of a job with a program, for one goroutine. It
	// is nil for the other jobs.
	OpenTowers func(ctx context.Context) (model.Towers, error)

	Out  checkpoints.Store
	From checkpoints.Store // store with earlier generations; nil means Out
	Full bool              // compute every vector, even if earlier ones could be copied
	// unix milliseconds; the vectors use actions up to this time, inclusive
	AsOfMS  int64
	Scratch string // directory for temporary files

	Terms     *scoring.Terms     // weights of the score's terms; nil: the towers score alone
	Catalogue *scoring.Catalogue // as of AsOfMS; set if Terms is set
	// FitScore returns the learned score as of AsOfMS. Only the run that completes the generation
	// calls it. nil: the generation has none.
	FitScore func(ctx context.Context) (*scoring.Learned, error)

	Threads   int // 0 means one for each lane of the device
	PartUsers int // 0 means PartUsers; the files depend on it

	// The run is number Share of Shares that divide the files of users, from 0. Shares 0: it is
	// alone.
	Share, Shares int

	Program  string            // version, for the manifest
	Now      func() time.Time  // for the manifest
	Progress func(p Progress)  // called after every user, by one goroutine at a time; may be nil
	Note     func(text string) // receives messages for the user; may be nil
}

// Progress counts the users of a run. Found are those of Done that an earlier run had finished.
type Progress struct{ Done, Found, Total int }

// Report describes a finished run.
type Report struct {
	Manifest
	Current bool `json:"current"` // embeddings.json names this generation
	// users in files that an earlier run of the same generation had finished
	Found int `json:"found"`
	Kept  int `json:"kept"` // users whose vector was copied from an earlier generation
	Made  int `json:"made"` // users whose vector was computed
	// Missing lists the shares without which the generation is incomplete. It has no Files then.
	Missing []int `json:"missing_parts,omitempty"`
}

// Run writes a generation. Errors of the stores are returned as they are; ErrOther means that the
// stores hold vectors of another model.
func Run(ctx context.Context, o Options) (*Report, error) {
	x, err := openExport(ctx, &o)
	if err == nil {
		err = errors.Join(x.writeGeneration(ctx), x.towers.Close())
	}
	if err != nil {
		return nil, fmt.Errorf("embed: %w", err)
	}
	return &x.report, nil
}

// export is one run.
type export struct {
	*Options
	towers *model.TowerSet
	meta   dataset.Meta
	id     Identity
	users  int      // users with an action up to AsOfMS
	total  int      // users that the progress counts
	inputs []uint64 // by item: what the model reads of it

	mu     sync.Mutex // guards the report's numbers of users while goroutines compute a part
	report Report
}

// openExport checks the options and opens the towers, which the caller closes.
func openExport(ctx context.Context, o *Options) (_ *export, err error) {
	o.PartUsers, o.From = cmp.Or(o.PartUsers, PartUsers), cmp.Or(o.From, o.Out)
	o.Threads = cmp.Or(o.Threads, min(o.Device.Lanes(), runtime.GOMAXPROCS(0)))
	if o.Progress == nil {
		o.Progress = func(Progress) {}
	}
	if o.Note == nil {
		o.Note = func(string) {}
	}
	if o.PartUsers < 1 || o.Threads < 1 {
		return nil, fmt.Errorf("%d users a part, %d threads: want at least 1 of each", o.PartUsers, o.Threads)
	}
	if o.Share < 0 || o.Shares < 0 || o.Share >= max(o.Shares, 1) {
		return nil, fmt.Errorf("share %d of %d: want 0 <= share < shares", o.Share, o.Shares)
	}
	x := &export{Options: o, meta: o.Data.Meta()}
	for u := range x.meta.Users {
		if x.hasRow(u) {
			x.users++
		}
	}
	if x.users == 0 {
		return nil, fmt.Errorf("as of %s: no user has an action by then; want a time from %s on",
			formatTime(o.AsOfMS), formatTime(x.meta.FirstMS))
	}
	if err := device.CheckPrecision(o.Device, o.Job.Precision); err != nil {
		return nil, err
	}
	x.towers, err = model.OpenTowers(ctx, model.TowerOptions{
		Data: o.Data, Program: o.OpenTowers, Job: o.Job, Params: o.Params, Device: o.Device, AsOfMS: o.AsOfMS,
	})
	if err != nil {
		return nil, err
	}
	x.inputs, x.total = x.hashItems(), x.users
	x.id = Identity{
		State: o.State.String(), Job: o.Job.Digest().String(), Step: o.Step, Data: x.meta.Digest,
		Numerics: o.Device.Class(), AsOfMS: o.AsOfMS, Dim: x.towers.Dim, PartUsers: o.PartUsers,
		Actions: x.meta.Types, Surfaces: x.meta.Surfaces, Terms: o.Terms, TrendUsers: cmp.Or(o.Catalogue, &scoring.Catalogue{}).TrendUsers,
		Retired: x.meta.RetiredKey(), Hidden: o.Data.HiddenKey(),
	}
	return x, nil
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

// writeGeneration completes the generation and publishes it.
func (x *export) writeGeneration(ctx context.Context) error {
	previous, err := x.openPrevious(ctx)
	if err != nil {
		return err
	}
	if err := x.checkSize(ctx); err != nil {
		return err
	}
	m, err := x.findFinishedGeneration(ctx)
	if err == nil && m == nil && x.Shares > 0 {
		if err = x.makeShare(ctx, previous); len(x.report.Missing) > 0 {
			return err
		}
	}
	if err == nil && m == nil {
		m, err = x.makeGeneration(ctx, previous)
	}
	if err != nil {
		return err
	}
	x.report.Manifest = *m
	if x.report.Current, err = x.publishGeneration(ctx, m); err == nil && x.Shares > 0 {
		x.releaseClaim(ctx)
	}
	return err
}

// makeGeneration writes all files of a generation, but not embeddings.json at the root.
func (x *export) makeGeneration(ctx context.Context, previous *previousVectors) (*Manifest, error) {
	users, err := x.makeUsers(ctx, previous)
	if err != nil {
		return nil, err
	}
	items, err := x.makeItems(ctx)
	if err != nil {
		return nil, err
	}
	retired, err := x.makeRetired(ctx)
	if err != nil {
		return nil, err
	}
	terms, err := x.makeTerms(ctx)
	if err != nil {
		return nil, err
	}
	summary, score, err := x.makeScore(ctx)
	if err != nil {
		return nil, err
	}
	return x.writeManifest(ctx, &Manifest{
		Identity: x.id, Generation: x.id.Generation(), Users: x.users, Items: x.meta.Items,
		Files: slices.Concat(users, items, retired, terms, score), Score: summary,
		Listing: x.Data.ListingKey(), RetiredItems: len(x.Data.RetiredItems()), ErasedUsers: x.meta.ErasedUsers(),
		Volatile: Volatile{
			Time: x.Now().UTC(), Program: x.Program, Previous: previous.Generation,
			Found: x.report.Found, Kept: x.report.Kept, Made: x.report.Made,
		},
	})
}
