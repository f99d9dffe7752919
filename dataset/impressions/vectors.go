package impressions

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Embedder computes embeddings with the model that a data set keeps for a dataset.UserVector.
type Embedder interface {
	// EmbedItems returns a row for each item of the ranker's tables.
	EmbedItems(ctx context.Context) ([]float32, error)
	// EmbedHistories returns a row for each history, of which it reads the last actions.
	EmbedHistories(ctx context.Context, histories []dataset.Sequence) ([]float32, error)
	Close() error
}

// OpenEmbedder opens the file of UserVector.Model for the tables of a ranker. Package model knows
// the format of that file.
type OpenEmbedder func(ctx context.Context, rankers *dataset.Dataset, file []byte) (Embedder, error)

// Representation is a model whose user vectors Write adds to a data set.
type Representation struct {
	Name  string
	Model []byte // the file for OpenEmbedder
	// SeenUntilMS is the time of the last action on which the model may have trained; 0: unknown.
	SeenUntilMS int64
}

// historiesAtATime is the number of users whose embeddings are computed together.
const historiesAtATime = 256

// representation computes the vectors of one of Ranking.Users.
type representation struct {
	dataset.UserVector
	embedder Embedder // nil for PinnerSage, and for an absent vector
	isNew    bool     // the old data set has none of these vectors
}

// openRepresentations lists the representations of users, and writes their items and models.
func (w *writer) openRepresentations(ctx context.Context) error {
	m := w.tables.Meta()
	sage := representation{UserVector: dataset.UserVector{Name: dataset.PinnerSage, Dim: m.VectorDim}, isNew: true}
	var oldUsers []dataset.UserVector
	if w.old != nil {
		oldUsers = w.old.ranking.Users
		sage.isNew = !slices.Equal(w.old.meta.Positive, m.Positive[:len(w.old.meta.Positive)])
		w.findChangedUsers()
	}
	w.representations = []representation{sage}
	for _, v := range oldUsers {
		if v.Items == nil || w.Added != nil && w.Added.Name == v.Name {
			continue
		}
		if err := w.carryOver(ctx, v); err != nil {
			return fmt.Errorf("user vectors %s: %w", v.Name, err)
		}
	}
	if a := w.Added; a != nil {
		w.representations = append(w.representations, representation{UserVector: dataset.UserVector{Name: a.Name, SeenUntilMS: a.SeenUntilMS}, isNew: true})
		if err := w.openModel(ctx, &w.representations[len(w.representations)-1], a.Model); err != nil {
			return fmt.Errorf("user vectors %s: %w", a.Name, err)
		}
	}
	for _, r := range w.representations {
		w.ranking.Users = append(w.ranking.Users, r.UserVector)
	}
	return nil
}

// carryOver continues a representation of the old data set.
func (w *writer) carryOver(ctx context.Context, old dataset.UserVector) error {
	w.representations = append(w.representations, representation{UserVector: old, isNew: old.Absent})
	r := &w.representations[len(w.representations)-1]
	if r.Absent = old.Model == nil || w.OpenEmbedder == nil; !r.Absent {
		file, err := dataset.Fetch(ctx, w.Old.Source(), old.Model.Stored())
		if err != nil {
			return err
		}
		return w.openModel(ctx, r, file)
	}
	if old.Model != nil {
		if err := dataset.ShareFile(ctx, w.Old.Source(), w.dir, old.Model.Stored()); err != nil {
			return err
		}
	}
	items, err := w.Old.SpaceVectors(ctx, old)
	if err != nil {
		return err
	}
	items.Rows = min(items.Rows, w.rankers.Meta().Fitted)
	items.Data = items.Data[:items.Rows*items.Cols]
	return w.writeSpace(r, items)
}

// openModel gives a representation its embedder, and writes its files.
func (w *writer) openModel(ctx context.Context, r *representation, file []byte) (err error) {
	stored, err := w.writeFile(dataset.RequestsDir+"/"+r.Name+".model", func(path string) error { return os.WriteFile(path, file, 0o666) })
	if err != nil {
		return err
	}
	r.Model = &dataset.RequestFile{Name: stored.Name, Size: stored.Size, SHA256: stored.SHA256}
	if r.embedder, err = w.OpenEmbedder(ctx, w.rankers, file); err != nil {
		return err
	}
	items := dataset.Vectors{Rows: len(w.itemIDs)}
	if items.Data, err = r.embedder.EmbedItems(ctx); err != nil {
		return err
	}
	items.Cols = len(items.Data) / items.Rows
	r.Dim = items.Cols
	return w.writeSpace(r, items)
}

// writeSpace writes the item vectors that belong to a representation of users.
func (w *writer) writeSpace(r *representation, items dataset.Vectors) error {
	f, err := w.writeFile(dataset.RequestsDir+"/"+r.Name+".safetensors", func(path string) error { return dataset.WriteVectorsFile(path, items) })
	r.Items = &dataset.RequestFile{Name: f.Name, Size: f.Size, SHA256: f.SHA256}
	return err
}

// changedUser is a user whose stored vectors no longer follow from the actions, because one has
// come late or an item has got its vector.
type changedUser struct {
	id                  string
	hash                uint64
	fromMS, lastShownMS int64 // the days that begin after fromMS are outdated
}

// findChangedUsers compares the actions of the users who have earlier impressions. Actions that
// have only expired outdate nothing, or each night would compute all vectors again.
func (w *writer) findChangedUsers() {
	m := &w.merged
	if m.oldLastShown == nil {
		return
	}
	before, now := w.old.data.Vectors(), w.rankers.Vectors()
	x, y := make([]float32, now.Cols), make([]float32, now.Cols)
	sameItem := slices.Clone(w.tables.OldItems())
	for old, item := range sameItem {
		if !slices.Equal(before.ReadRow(old, x), now.ReadRow(int(item), y)) {
			sameItem[old] = Unknown
		}
	}
	for user, old := range m.oldNumber {
		if old < 0 {
			continue
		}
		was := w.old.data.Actions(int(old))
		if w.KeepMS != 0 {
			was = was.Slice(was.Past(w.KeepMS), len(was.Item))
		}
		fromMS := findFirstChange(was, w.rankers.Actions(user), sameItem)
		if lastMS := m.oldLastShown[old]; fromMS < startOfDay(lastMS) {
			w.changed = append(w.changed, changedUser{w.rankers.User(user).ID, w.rankers.UserHash(user), fromMS, lastMS})
		}
	}
	slices.SortFunc(w.changed, func(a, b changedUser) int { return cmp.Compare(a.hash, b.hash) })
}

// findFirstChange returns the time of the first action in which two sequences differ. items has the
// new number of each old item. Both sequences number their types and surfaces alike.
func findFirstChange(old, now dataset.Sequence, items []int32) int64 {
	i, fromMS := 0, int64(endOfTimes)
	for i < min(len(old.Item), len(now.Item)) &&
		items[old.Item[i]] == now.Item[i] && old.TimeMS[i] == now.TimeMS[i] && old.Action[i] == now.Action[i] &&
		(old.Surface == nil || old.Surface[i] == now.Surface[i]) && (old.Duration == nil || old.Duration[i] == now.Duration[i]) {
		i++
	}
	for _, times := range [][]int64{old.TimeMS, now.TimeMS} {
		if i < len(times) {
			fromMS = min(fromMS, times[i])
		}
	}
	return fromMS
}

// listOutdated returns the users with a hash from first to last whose vectors of a day are
// outdated, if they have any.
func (w *writer) listOutdated(startMS int64, first, last uint64) map[string]bool {
	outdated := map[string]bool{}
	i, _ := slices.BinarySearchFunc(w.changed, first, func(u changedUser, hash uint64) int { return cmp.Compare(u.hash, hash) })
	for ; i < len(w.changed) && w.changed[i].hash <= last; i++ {
		if u := &w.changed[i]; u.fromMS < startMS && u.lastShownMS >= startMS {
			outdated[u.id] = true
		}
	}
	return outdated
}

func (w *writer) needsVectors(r *representation, startMS int64) bool {
	return !r.Absent && startMS+dayMS > w.StartMS
}

// refreshVectors returns the files of vectors for a part whose impressions have not changed.
func (w *writer) refreshVectors(ctx context.Context, startMS int64, old *oldDay, number int) (map[string]dataset.StoredFile, error) {
	was := &old.Parts[number]
	p := dataset.DayPart{FirstHash: was.FirstHash, LastHash: was.LastHash}
	isCurrent := true
	if outdated := w.listOutdated(startMS, p.FirstHash, p.LastHash); len(outdated) > 0 {
		users, err := old.listUsers(ctx, was)
		if err != nil {
			return nil, err
		}
		isCurrent = !slices.ContainsFunc(users, func(id string) bool { return outdated[id] })
	}
	for i := range w.representations {
		r := &w.representations[i]
		if !w.needsVectors(r, startMS) {
			continue
		}
		if f, isStored := was.Vectors[r.Name]; isStored && isCurrent && !r.isNew {
			addVectors(&p, r.Name, f)
			if err := w.shareFiles(ctx, f); err != nil {
				return nil, err
			}
			continue
		}
		users, err := old.listUsers(ctx, was)
		if err == nil {
			err = w.writeVectors(ctx, r, startMS, number, &p, users, old)
		}
		if err != nil {
			return nil, err
		}
	}
	return p.Vectors, nil
}

func addVectors(p *dataset.DayPart, name string, f dataset.StoredFile) {
	if p.Vectors == nil {
		p.Vectors = map[string]dataset.StoredFile{}
	}
	p.Vectors[name] = f
}

// writeVectors writes the vectors that the users of a part have at the start of a day. It takes
// over those of the old day that are still right, so a night pays only for its own day.
func (w *writer) writeVectors(
	ctx context.Context, r *representation, startMS int64, number int, p *dataset.DayPart, users []string, old *oldDay,
) error {
	matrix := dataset.Vectors{Rows: len(users), Cols: r.Dim, Data: make([]float32, len(users)*r.Dim)}
	outdated := w.listOutdated(startMS, p.FirstHash, p.LastHash)
	var rows []int
	var histories []dataset.Sequence
	for row, id := range users {
		if !r.isNew && !outdated[id] {
			stored, err := old.findVector(ctx, &r.UserVector, id)
			if err != nil {
				return err
			}
			if copy(matrix.Row(row), stored) > 0 {
				continue
			}
		}
		user, found := w.rankers.FindUser(id)
		if !found {
			return fmt.Errorf("the impressions of %s have the user %q, whom the ranker's tables lack", formatDate(startMS), id)
		}
		if q := w.rankers.Actions(user); q.Past(startMS) > 0 {
			rows, histories = append(rows, row), append(histories, q.Slice(0, q.Past(startMS)))
		}
	}
	for first := 0; first < len(rows); first += historiesAtATime {
		end := min(first+historiesAtATime, len(rows))
		vectors, err := w.embedHistories(ctx, r, startMS, histories[first:end])
		if err != nil {
			return err
		}
		for k, row := range rows[first:end] {
			copy(matrix.Row(row), vectors[k*r.Dim:])
		}
	}
	name := nameDayFile(startMS, fmt.Sprintf("%s-%05d.safetensors", r.Name, number))
	f, err := w.writeFile(name, func(path string) error { return dataset.WriteVectorsFile(path, matrix) })
	addVectors(p, r.Name, f)
	return err
}

func (w *writer) embedHistories(ctx context.Context, r *representation, startMS int64, histories []dataset.Sequence) (vectors []float32, _ error) {
	if r.embedder != nil {
		return r.embedder.EmbedHistories(ctx, histories)
	}
	for i := range histories {
		vectors = append(vectors, histories[i].SageVector(startMS, w.rankers.Vectors(), w.tables.Meta().Positive)...)
	}
	return vectors, ctx.Err()
}
