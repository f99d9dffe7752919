package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
)

// Embedder computes embeddings with the model that a data set keeps for a UserVector.
type Embedder interface {
	Window() int // number of a user's last actions that the model reads
	// EmbedItems returns a row for each item of Dataset.ForRanker.
	EmbedItems(ctx context.Context) ([]float32, error)
	// EmbedHistories returns a row for each history.
	EmbedHistories(ctx context.Context, histories []Sequence) ([]float32, error)
	Close() error
}

// OpenEmbedder opens the file of UserVector.Model for the tables of a ranker. Package model knows
// the format of that file.
type OpenEmbedder func(ctx context.Context, rankers *Dataset, file []byte) (Embedder, error)

// userVectors computes the user vectors of the requests that WriteRanking writes.
type userVectors struct {
	*rankingBuilder
	embedders []Embedder // by Ranking.Users; nil for PinnerSage, and for an absent vector
	// isSame tells for each item of the old data set whether it has kept its vector.
	isSame []bool
}

// openUserVectors lists the representations of users, and writes their items and models. The caller
// closes the result, also after an error.
func (b *rankingBuilder) openUserVectors(ctx context.Context) (*userVectors, error) {
	r, u := b.meta.Ranking, &userVectors{rankingBuilder: b, embedders: []Embedder{nil}}
	r.Users = []UserVector{{Name: PinnerSage, Dim: b.meta.VectorDim}}
	if b.old == nil {
		return u, nil
	}
	for _, v := range b.Old.meta.Ranking.Users {
		if v.Items == nil {
			continue
		}
		embedder, err := u.carryOver(ctx, &v)
		u.embedders = append(u.embedders, embedder)
		if err != nil {
			return u, fmt.Errorf("user vectors %s: %w", v.Name, err)
		}
		r.Users = append(r.Users, v)
	}
	before, now := b.old.data.Vectors(), b.rankers.Vectors()
	x, y := make([]float32, now.Cols), make([]float32, now.Cols)
	for old, item := range b.old.items {
		u.isSame = append(u.isSame, slices.Equal(before.ReadRow(old, x), now.ReadRow(int(item), y)))
	}
	return u, nil
}

// carryOver writes the files of an old representation into the new data set, and updates v. It
// returns nil if the requests cannot have the vector.
func (u *userVectors) carryOver(ctx context.Context, v *UserVector) (embedder Embedder, err error) {
	old := *v
	v.Absent = old.Model == nil || u.OpenEmbedder == nil
	if old.Model != nil {
		file, err := u.Old.ReadEmbedder(ctx, old)
		if err != nil {
			return nil, err
		}
		if err := os.WriteFile(filepath.Join(u.dir, old.Model.Name), file, 0o666); err != nil {
			return nil, err
		}
		if !v.Absent {
			if embedder, err = u.OpenEmbedder(ctx, u.rankers, file); err != nil {
				return nil, err
			}
		}
	}
	items := Vectors{Rows: u.rankers.meta.Items, Cols: v.Dim}
	if v.Absent {
		items, err = u.Old.SpaceVectors(ctx, old)
		items.Rows = min(items.Rows, u.rankers.meta.Fitted)
		items.Data = items.Data[:items.Rows*items.Cols]
	} else {
		items.Data, err = embedder.EmbedItems(ctx)
	}
	if err == nil {
		v.Items, err = writeSpace(u.dir, v.Name, items)
	}
	return embedder, err
}

// writeSpace writes the item vectors that belong to a representation of users.
func writeSpace(dir, name string, items Vectors) (*RequestFile, error) {
	f := &RequestFile{Name: RequestsDir + "/" + name + ".safetensors"}
	if err := writeVectorsFile(filepath.Join(dir, filepath.FromSlash(f.Name)), items); err != nil {
		return nil, err
	}
	return f, f.seal(dir)
}

func (u *userVectors) close() (err error) {
	for _, e := range u.embedders {
		if e != nil {
			err = errors.Join(err, e.Close())
		}
	}
	return err
}

// beginUser returns a function that gives all vectors of a user's request, one behind the other.
// They depend only on the actions before the request's day. Call it with ascending times.
func (u *userVectors) beginUser(q *Sequence) func(ctx context.Context, timeMS int64) ([]float32, error) {
	day := int64(math.MinInt64)
	var all []float32
	return func(ctx context.Context, timeMS int64) ([]float32, error) {
		if timeMS/dayMS == day {
			return all, nil
		}
		day, all = timeMS/dayMS, all[:0]
		for i := range u.meta.Ranking.Users {
			vector, err := u.findVector(ctx, i, q, day*dayMS)
			if err != nil {
				return nil, err
			}
			all = append(all, vector...)
		}
		return all, nil
	}
}

// findVector returns a user's vector of representation i at the start of a day. It takes it from
// the old data set if that computed it from the same actions, so a night pays only for its own day.
func (u *userVectors) findVector(ctx context.Context, i int, q *Sequence, midnight int64) ([]float32, error) {
	v, embedder := &u.meta.Ranking.Users[i], u.embedders[i]
	if v.Absent {
		return nil, nil
	}
	selectInput := func(q *Sequence) Sequence {
		end := q.Past(midnight)
		if embedder == nil {
			return q.Slice(q.Past(midnight-sageHistoryMS), end)
		}
		return q.Slice(max(0, end-embedder.Window()), end)
	}
	input := selectInput(q)
	if len(input.Item) == 0 {
		return make([]float32, v.Dim), nil
	}
	stored, err := u.findStored(ctx, v.Name, q.ID, midnight, func(old *Sequence) bool {
		return u.hasSameActions(selectInput(old), input)
	})
	switch {
	case stored != nil || err != nil:
		return stored, err
	case embedder == nil:
		return q.SageVector(midnight, u.rankers.Vectors(), u.meta.Positive), nil
	}
	return embedder.EmbedHistories(ctx, []Sequence{input})
}

// findStored returns the vector that the old data set has for a user's day, if isUsable accepts the
// actions from which it was computed. Otherwise it returns nil.
func (u *userVectors) findStored(ctx context.Context, name, id string, midnight int64, isUsable func(*Sequence) bool) ([]float32, error) {
	if u.old == nil || !u.old.data.meta.isRankers {
		return nil, nil
	}
	old := u.old.data
	if !slices.Equal(old.meta.Positive, u.meta.Positive[:len(old.meta.Positive)]) {
		return nil, nil
	}
	v, at, _ := old.meta.Ranking.FindUser(name)
	user, found := old.FindUser(id)
	if v.Absent || !found || !isUsable(new(old.userActions(user))) {
		return nil, nil
	}
	refs, err := old.LoadRequests(ctx, user, user+1)
	k, _ := slices.BinarySearchFunc(refs, midnight, func(r RequestRef, ms int64) int { return cmp.Compare(r.TimeMS[r.Index], ms) })
	if err != nil || k == len(refs) || refs[k].TimeMS[refs[k].Index] >= midnight+dayMS {
		return nil, err
	}
	return refs[k].request(old.meta.Ranking).UserVectors[at:][:v.Dim], nil
}

// hasSameActions compares a user's actions in the old and the new data set. Both number their types
// and surfaces alike.
func (u *userVectors) hasSameActions(old, now Sequence) bool {
	isSameItem := func(before, item int32) bool { return u.isSame[before] && u.old.items[before] == item }
	return slices.EqualFunc(old.Item, now.Item, isSameItem) && slices.Equal(old.TimeMS, now.TimeMS) &&
		slices.Equal(old.Action, now.Action) && slices.Equal(old.Surface, now.Surface) && slices.Equal(old.Duration, now.Duration)
}
