//go:build !lean

package importer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/job"
)

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Fatalf("%v, want %q", err, want)
	}
}

func TestInputsOnS3(t *testing.T) {
	t.Parallel()
	const vectors = "id;vector\ntea;[1]\ncup;[2]\n007;[3]\n"
	o, lines, store := options(t, put(t, "log.csv", log)), strings.SplitAfter(log, "\n"), mem.New()
	o.Vectors = put(t, "v.csv", vectors)
	digest := imported(t, o).Meta().Digest
	for name, text := range map[string]string{
		"v.csv": vectors, "log": "", "log/": "", "log/_notes": "x", "log.csv": log, "log-bad.csv": log + "a,b\n",
		"log/day=1/a.csv": strings.Join(lines[:3], ""), "log/day=2/a.csv": lines[0] + strings.Join(lines[3:], ""),
		"odd/a.csv": log, "odd//b.csv": log, "table/_delta_log/0.json": "{}", "table/day=1/a.csv": log,
	} {
		store.Set(name, []byte(text))
	}
	o.Vectors, o.OpenStore = "s3://b/v.csv", func(context.Context, string) (checkpoints.Store, error) { return store, nil }
	for key, want := range map[string]string{
		"log": "", "log.csv": "", "log/**/*.csv": "", "lo": "s3://b/lo: no such file", "log-bad.csv": "s3://b/log-bad.csv line 11",
		"odd/": `"odd//b.csv"`, "table/day=1": "table of Delta", "../log": "object name",
	} {
		o.Sources, o.Out = []string{"s3://b/" + key}, t.TempDir()
		m, err := importer.Import(t.Context(), o)
		if wantError(t, err, want); err == nil && m.Digest != digest {
			t.Errorf("%s: digest %s, want %s", key, m.Digest, digest)
		}
	}
}

// dyingStore makes a number of changes, and then none.
type dyingStore struct {
	*mem.Store
	changes int
}

func (s *dyingStore) Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool) error {
	if s.changes--; s.changes < 0 {
		return checkpoints.ErrUnavailable
	}
	return s.Store.Put(ctx, name, body, size, sum, ifAbsent)
}

func (*dyingStore) Delete(context.Context, string) error { return checkpoints.ErrUnavailable }

func TestUploadIsRepeated(t *testing.T) {
	upload := func(store checkpoints.Store, text string) error {
		_, err := importer.WriteToStore(t.Context(), store, nil, func(dir string) (dataset.Meta, error) {
			return dataset.Meta{}, errors.Join(os.Mkdir(dir, 0o700),
				os.WriteFile(dir+"/z", []byte(text), 0o600), os.WriteFile(dir+"/"+dataset.MetaName, []byte(text), 0o600))
		})
		return err
	}
	for changes := 1; changes <= 3; changes++ {
		store := mem.New()
		_ = upload(&dyingStore{store, changes}, "monday")
		wantError(t, upload(store, "tuesday"), "upload of another data set")
		store.Set("notes", nil)
		wantError(t, upload(store, "monday"), `such as "notes"`)
		wantError(t, store.Delete(t.Context(), "notes"), "")
		wantError(t, upload(store, "monday"), "")
		wantError(t, upload(store, "tuesday"), "has 2 objects")
		if got := string(store.Bytes("z")); got != "monday" {
			t.Errorf("after %d changes: %q", changes, got)
		}
	}
}

// meteredDir counts the fetched bytes of item vectors.
type meteredDir struct {
	dataset.Dir
	bytes int
}

func (d *meteredDir) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	return d.OpenAt(ctx, name, 0)
}

func (d *meteredDir) OpenAt(_ context.Context, name string, offset int64) (io.ReadCloser, error) {
	file, err := os.ReadFile(filepath.Join(string(d.Dir), name))
	if name == dataset.VectorsName {
		d.bytes += len(file[offset:])
	}
	return io.NopCloser(bytes.NewReader(file[offset:])), err
}

// A cache fetches only changed rows, also across a day that it has missed, and across precisions.
func TestVectorsAreFetchedOnce(t *testing.T) {
	t.Parallel()
	const header = "user,time,item\n"
	s, cache := importShop(t, importer.Options{
		Sources: []string{put(t, "log.csv", header+"a,2024-01-01,x\na,2024-01-02,y\na,2024-01-02,z\n")}, Out: t.TempDir(),
		Cut: "end", Vectors: put(t, "v.csv", "id;vector\nx;[1, 0]\ny;[0, 1]\nz;[1, 1]\n"),
	}), t.TempDir()
	fetch := func() int {
		src := &meteredDir{Dir: dataset.Dir(s.dir)}
		_, err := dataset.ReadInputs(t.Context(), src, t.TempDir(), job.What{})
		wantError(t, err, "")
		d, err := dataset.Open(t.Context(), src, cache)
		wantError(t, err, "")
		defer d.Close()
		if !reflect.DeepEqual(d.Vectors(), s.Vectors()) || !slices.Equal(d.Popularity(), s.Popularity()) {
			t.Errorf("vectors %v, want %v", d.Vectors(), s.Vectors())
		}
		return src.bytes
	}
	fetch()
	for _, c := range []struct {
		row          string
		round, noted bool
		bytes        int // -1: the cache misses the day
	}{{"b,2024-01-02,x", false, false, 0}, {"a,2024-01-03,new", false, true, 8}, {"a,2024-01-03,newer", true, false, -1}, {"a,2024-01-03,newest", false, false, 12}} {
		s = s.mustAdd(t, header+c.row+"\n", importer.AddOptions{RoundVectors: c.round})
		if lines := fmt.Sprint(s.Meta().Import); strings.Contains(lines, "precision:") != c.noted || (s.Vectors().Half == nil) != c.noted {
			t.Errorf("%+v: %s", c, lines)
		}
		if c.bytes < 0 {
			continue
		}
		if got := fetch(); got != c.bytes {
			t.Errorf("%+v: %d bytes fetched", c, got)
		}
	}
}
