package dataset

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Representation has the vectors that AddRepresentation adds.
type Representation struct {
	Name  string
	Users Vectors // a row for each request
	Items Vectors // a row for each item of Dataset.ForRanker
	// Model is the file for OpenEmbedder, and may be nil. A data set of version 2 does not keep it.
	Model []byte
	// SeenUntilMS is the time of the last action on which the model may have trained; 0: unknown.
	SeenUntilMS int64
}

// AddRepresentation writes a copy of a data set to an empty folder, in which each request has one
// more user vector. The copy also keeps the model, so that later days get its vectors.
func AddRepresentation(ctx context.Context, d *Dataset, to string, added *Representation) (Meta, error) {
	m, r := d.meta, d.meta.Ranking
	if r == nil {
		return m, errors.New("the data set has no ranking requests")
	}
	if err := r.CheckNewName(added.Name); err != nil {
		return m, err
	}
	vectors, items := added.Users, added.Items
	if all := m.ForRanker().Items; vectors.Rows != r.Requests || items.Rows != all || items.Cols != vectors.Cols {
		return m, fmt.Errorf("%d user vectors of %d, %d item vectors of %d: "+
			"want one for each of %d requests and %d items, of the same length",
			vectors.Rows, vectors.Cols, items.Rows, items.Cols, r.Requests, all)
	}
	next := *r
	next.Users = slices.DeleteFunc(slices.Clone(r.Users), func(v UserVector) bool { return v.Name == added.Name })
	m.Ranking = &next
	if err := copyFiles(ctx, d.src, to, &m); err != nil {
		return m, err
	}
	v, err := added.writeFiles(to, &m)
	if err != nil {
		return m, err
	}
	next.Users = append(next.Users, v)
	if m.Ranking, err = d.rewriteRequests(ctx, to, next, vectors); err != nil {
		return m, err
	}
	return Seal(ctx, to, m)
}

// CheckNewName refuses a name that a further representation of users cannot have. An absent one may
// be replaced.
func (r *Ranking) CheckNewName(name string) error {
	v, _, isTaken := r.FindUser(name)
	if isTaken && !v.Absent || name == "" || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return fmt.Errorf("name %q: want a new name of lower-case letters, digits and hyphens; the data set has %s",
			name, r.UserNames())
	}
	return nil
}

// writeFiles writes the items and the model into the folder of a data set, and describes them.
func (r *Representation) writeFiles(dir string, m *Meta) (v UserVector, err error) {
	v = UserVector{Name: r.Name, Dim: r.Items.Cols}
	if err := os.MkdirAll(filepath.Join(dir, RequestsDir), 0o777); err != nil {
		return v, err
	}
	if v.Items, err = writeSpace(dir, r.Name, r.Items); err != nil {
		return v, err
	}
	if m.Ranking.Tables == nil { // earlier versions read this data set, and refuse new fields
		if warning := m.DescribeLeak(r.Name, r.SeenUntilMS); warning != "" {
			m.Import = append(slices.Clip(m.Import), leakPrefix+warning)
		}
		return v, nil
	}
	v.SeenUntilMS = r.SeenUntilMS
	if r.Model == nil {
		return v, nil
	}
	v.Model = &RequestFile{Name: RequestsDir + "/" + r.Name + ".model"}
	if err := os.WriteFile(filepath.Join(dir, filepath.FromSlash(v.Model.Name)), r.Model, 0o666); err != nil {
		return v, err
	}
	return v, v.Model.seal(dir)
}

// leakPrefix begins the line of Meta.Import in which a data set of version 2 keeps DescribeLeak.
const leakPrefix = "warning: "

// DescribeLeak returns a warning if a model that has trained up to a time knows the labels of the
// data set's requests. Otherwise it returns "".
func (m *Meta) DescribeLeak(name string, seenUntilMS int64) string {
	if seenUntilMS == 0 || seenUntilMS <= m.WindowStartMS() {
		return ""
	}
	return fmt.Sprintf("user vectors %q: the model was trained on actions after the cut, so its figures are too high. "+
		"It has seen actions up to %s, which are the labels of the requests from %s on; use a model of the import",
		name, formatTime(seenUntilMS), formatTime(m.WindowStartMS()))
}

// FindLeak returns DescribeLeak for the user vectors with a name.
func (m *Meta) FindLeak(name string) string {
	for _, line := range m.Import {
		if strings.HasPrefix(line, fmt.Sprintf("%suser vectors %q: the model", leakPrefix, name)) {
			return strings.TrimPrefix(line, leakPrefix)
		}
	}
	v, _, _ := m.Ranking.FindUser(name)
	return m.DescribeLeak(name, v.SeenUntilMS)
}

// CutRequests writes a copy of a data set to an empty folder, in which rankers train up to cutMS,
// and are judged on the requests from then on to the earlier cut. The copy has no later requests,
// so that settings can be chosen without them. from has no effect.
func CutRequests(ctx context.Context, d *Dataset, from, to string, cutMS int64) (Meta, error) {
	m := d.meta
	if m.Ranking == nil {
		return m, errors.New("the data set has no ranking requests")
	}
	r := *m.Ranking
	if cutMS <= m.WindowStartMS() || cutMS >= r.CutMS {
		return m, fmt.Errorf("cut at %s: want a time between the data set's cut, %s, and the ranking's cut, %s",
			formatTime(cutMS), formatTime(m.WindowStartMS()), formatTime(r.CutMS))
	}
	r.CutMS, r.UntilMS = cutMS, r.CutMS
	err := copyFiles(ctx, d.src, to, &m)
	if err == nil {
		m.Ranking, err = d.rewriteRequests(ctx, to, r, Vectors{})
	}
	if err != nil {
		return m, err
	}
	return Seal(ctx, to, m)
}

// rewriteRequests writes the requests before the end of the evaluation. If there are vectors, each
// request gets one more.
func (d *Dataset) rewriteRequests(ctx context.Context, dir string, r Ranking, vectors Vectors) (*Ranking, error) {
	d = d.ForRanker()
	refs, err := d.LoadRequests(ctx, 0, d.meta.Users)
	if err != nil {
		return nil, err
	}
	w, err := newRequestWriter(dir, RequestsDir, r, d.Heldout)
	if err != nil {
		return nil, err
	}
	for i, ref := range refs {
		request := ref.request(d.meta.Ranking)
		if request.TimeMS >= r.UntilMS {
			continue
		}
		if vectors.Rows > 0 {
			request.UserVectors = slices.Concat(request.UserVectors, vectors.Row(i))
		}
		if err := w.Add(&request); err != nil {
			return nil, err
		}
	}
	return w.Close()
}

// copyFiles copies the files that do not change. Item vectors of other representations are files of
// requests, too.
func copyFiles(ctx context.Context, src Source, to string, m *Meta) error {
	files := slices.Concat(m.Files, m.growthFiles())
	for _, v := range m.Ranking.Users {
		files = append(files, v.listFiles()...)
	}
	if t := m.Ranking.Tables; t != nil {
		files = append(files, t.listFiles()...)
	}
	if entries, err := os.ReadDir(to); err == nil && len(entries) > 0 {
		return fmt.Errorf("out %s: the folder is not empty", to)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, f := range files {
		path := filepath.Join(to, filepath.FromSlash(f.Name))
		if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
			return err
		}
		out, err := os.Create(path)
		if err != nil {
			return err
		}
		if err := errors.Join(copyFile(ctx, out, src, f), out.Close()); err != nil {
			return fmt.Errorf("copy %s: %w", f.Name, err)
		}
	}
	return nil
}
