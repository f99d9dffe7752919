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

// AddUserVectors writes a copy of a data set to an empty folder, in which each request has one more
// user vector. from has no effect. vectors has a row for each request, and items the
// vectors of the items in the same space.
func AddUserVectors(ctx context.Context, d *Dataset, from, to, name string, vectors, items Vectors) (Meta, error) {
	m, r := d.meta, d.meta.Ranking
	if r == nil {
		return m, errors.New("the data set has no ranking requests")
	}
	if _, _, ok := r.FindUser(name); ok || name == "" ||
		strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return m, fmt.Errorf("name %q: want a new name of lower-case letters, digits and hyphens; the data set has %s",
			name, r.UserNames())
	}
	if vectors.Rows != r.Requests || items.Rows != m.Items || items.Cols != vectors.Cols {
		return m, fmt.Errorf("%d user vectors of %d, %d item vectors of %d: "+
			"want one for each of %d requests and %d items, of the same length",
			vectors.Rows, vectors.Cols, items.Rows, items.Cols, r.Requests, m.Items)
	}
	if err := copyFiles(ctx, d.src, to, &m); err != nil {
		return m, err
	}
	next := *r
	added := &RequestFile{Name: RequestsDir + "/" + name + ".safetensors"}
	next.Users = append(slices.Clone(r.Users), UserVector{Name: name, Dim: vectors.Cols, Items: added})
	ranking, err := d.rewriteRequests(ctx, to, next, vectors)
	if err != nil {
		return m, err
	}
	if err := writeVectorsFile(filepath.Join(to, filepath.FromSlash(added.Name)), items); err != nil {
		return m, err
	}
	if err := added.seal(to); err != nil {
		return m, err
	}
	m.Ranking = ranking
	return Seal(ctx, to, m)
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
	if cutMS <= m.CutMS || cutMS >= r.CutMS {
		return m, fmt.Errorf("cut at %s: want a time between the data set's cut, %s, and the ranking's cut, %s",
			formatTime(cutMS), formatTime(m.CutMS), formatTime(r.CutMS))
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
	refs, err := d.LoadRequests(ctx, 0, d.meta.Users)
	if err != nil {
		return nil, err
	}
	w, err := NewRequestWriter(dir, r, d.meta.HeldoutUsers)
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
		if v.Items != nil {
			files = append(files, v.Items.file())
		}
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
