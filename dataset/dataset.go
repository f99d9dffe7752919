// Package dataset reads the actions of users from a folder, and packs them into the batches that
// are trained. An import (dataset/importer) or a pipeline of the user's own writes the folder.
//
// Begin with Open and NewSampler to read, and with NewWriter to write.
//
// # Layout
//
//	dataset.json                  Meta
//	sequences/part-*.parquet      one row per user: user, and the lists item, time_ms, action,
//	                              surface, duration
//	items.parquet                 row i = item i: id, text, interest
//	item_vectors.safetensors      tensor "vectors", items x dimension, float32 or float16
//	item_popularity.safetensors   tensor "vectors", items x 1; see Dataset.Popularity
//	item_recent.safetensors       optional, tensor "vectors", items x 3; see Vectors.Recent
//	growth/                       optional, what later days need; see Growth, Listing and Erased
//	leave_one_out/sequences/      optional, the users with their targets; see OpenWithTargets
//	requests/days/DATE/           optional, the impressions of a day; see Archive
//	requests/NAME.safetensors     optional, item vectors that belong to the user vectors NAME
//	requests/NAME.model           optional, the model that computes these vectors
//	requests/tables/              optional, the users and items of a ranker; see RankerTables
//
// Users are in the order of the MD5 of their ids, across all files (see Meta.HashUser). The first
// ones are held out from training. The others are divided into shards of neighbours, so that a
// worker reads only the files that have the users of its shards. Each day's impressions have the
// same order; package impressions reads and writes them. Seal completes a folder that has the other
// files.
//
// The cut and the hold-out are stored in the data set, and a job cannot change them. They determine
// which users train, and which actions only the evaluation sees.
package dataset

import (
	"context"
	"io"

	"github.com/ringleader-dev/ringleader"
)

// Source has the files of a data set. Every checkpoints.Store is a Source.
type Source interface {
	URL() string
	Open(ctx context.Context, name string) (io.ReadCloser, error)
}

// Meta is dataset.json.
type Meta struct {
	Version int    `json:"version"` // 2, 3 with LeaveOneOut, or 5 with Ranking
	Name    string `json:"name"`
	Digest  string `json:"digest"` // content digest: see ComputeDigest
	// digest of the data set of version 1 from which Upgrade made this one, or empty
	Former string `json:"former,omitempty"`
	Users  int    `json:"users"`
	// the first users in the order of the data set, which never train
	HeldoutUsers int `json:"heldout_users"`
	// users who are not held out, and have a positive after another action and before the cut
	TrainableUsers int   `json:"trainable_users"`
	Items          int   `json:"items"`
	Actions        int64 `json:"actions"`
	FirstMS        int64 `json:"first_ms"` // time range, unix milliseconds
	LastMS         int64 `json:"last_ms"`
	// training sees no later action; the evaluation's targets are later
	CutMS     int64    `json:"cut_ms"`
	EvalDays  float64  `json:"eval_days"` // length of the evaluation window after the cut
	Holdout   float64  `json:"holdout"`   // fraction of users that never train
	Types     []string `json:"actions_vocabulary"`
	Positive  []bool   `json:"positive"`            // by action type
	Surfaces  []string `json:"surfaces_vocabulary"` // empty: no surface column
	Durations bool     `json:"durations"`           // false: no duration column
	VectorDim int      `json:"vector_dim"`
	// origin of the vectors: "stand-in: text+cooccurrence+degree", or the name of the user's file
	Vectors string   `json:"vectors"`
	Ranking *Ranking `json:"ranking,omitempty"` // nil: the data set has no ranking requests
	Files   []File   `json:"files"`
	Source  []string `json:"source"` // names of the imported files
	// LeaveOneOut lists files of sequences that continue those of Files with each user's targets.
	// It is empty in a data set that is split by time.
	LeaveOneOut []File `json:"leave_one_out,omitempty"`
	// what the import has found and chosen, for people
	Import []string `json:"import,omitempty"`

	// Origin is the digest of the import from which this data set has grown, see importer.Add. The
	// vectors of the first Fitted items are those of that import. An import has neither field.
	Origin string `json:"origin,omitempty"`
	Fitted int    `json:"fitted_items,omitempty"`

	// The remaining fields are no part of the digest, and earlier versions did not write them.
	Space  Space   `json:"space,omitempty"` // of the item vectors; Seal computes it for an import
	Growth *Growth `json:"growth,omitempty"`
	Leaks  []Leak  `json:"leaks,omitempty"` // only with Ranking

	isRankers bool // this view comes from ForRanker, and has its users and items
}

// File is one file of the data set.
type File struct {
	Name    string `json:"name"`
	Size    int64  `json:"size"`
	SHA256  string `json:"sha256"`
	Content string `json:"content"`           // hash of the decoded values, 32 hex digits
	Users   int    `json:"users,omitempty"`   // of a file of sequences
	Actions int64  `json:"actions,omitempty"` // of a file of sequences
}

// Sequence has one user's actions in order of (time, all other columns). The slices are mapped
// memory: do not write to them.
type Sequence struct {
	ID       string
	Item     []int32
	TimeMS   []int64
	Action   []int32
	Surface  []int32   // nil without a surface column
	Duration []float32 // seconds; nil without a duration column
}

// Batch is a shard's data for one step: the windows of its users, packed without padding. Buffers
// are reused from call to call.
type Batch struct {
	Step  ringleader.Step // the update that this batch is for: 0 is the first
	Shard ringleader.Shard

	User   []int32 // S, indices of users
	Offset []int32 // S+1: tokens of user s are Offset[s] .. Offset[s+1]-1
	// Tokens, oldest first within a user:
	Item     []int32
	TimeMS   []int64
	Action   []int32
	Surface  []int32   // nil without a surface column
	Duration []float32 // nil without a duration column

	// Positives that the tokens may predict, in order of time: after the first token, at most the
	// horizon after the last token, and not after the cut.
	PosOffset []int32 // S+1
	PosItem   []int32
	PosTimeMS []int64
	// The items of all positives of a user up to the cut, each once, ascending. They are no
	// negatives for this user.
	OwnOffset []int32 // S+1
	OwnItem   []int32

	// the drawn negatives, with repetitions: first those from OwnItem, then those from the whole
	// catalogue. Empty if the batch has no users.
	Negative []int32

	visits []visit // of the users
}
