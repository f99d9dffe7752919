package dataset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/dataset/internal/table"
)

// GrowthDir has the files that Growth lists.
const GrowthDir = "growth"

// lateDir has the items, vectors and sequences of the late actions, in the layout of a data set.
const lateDir = GrowthDir + "/late"

// Growth has what a data set needs to take the actions of later days. It affects no training, so
// it is no part of the digest.
type Growth struct {
	Options json.RawMessage `json:"options,omitempty"` // with which the importer reads a log
	// Late actions are those on items outside the catalogue: items that came after the cut, or that
	// too few users chose. They have vocabularies of their own.
	LateActions  int64    `json:"late_actions"`
	LateTypes    []string `json:"late_actions_vocabulary,omitempty"`
	LateSurfaces []string `json:"late_surfaces_vocabulary,omitempty"`
	Files        []File   `json:"files,omitempty"` // without a hash of the content
}

// Item is a row of a catalogue.
type Item struct {
	ID, Text, Interest string
	Vector             []float32 // the user's own; nil: none
}

// Log has actions in memory. Its sequences number items, types and surfaces by its own lists.
type Log struct {
	Items           []Item
	Types, Surfaces []string
	Users           []Sequence
}

func (g *Growth) validate() error {
	for _, f := range g.Files {
		if !strings.HasPrefix(f.Name, GrowthDir+"/") || path.Clean(f.Name) != f.Name || f.Size < 0 {
			return fmt.Errorf("growth: file %q of size %d: want a file below %s", f.Name, f.Size, GrowthDir)
		}
	}
	return nil
}

// growthFiles returns the files of Growth, which may be nil.
func (m *Meta) growthFiles() []File {
	if m.Growth == nil {
		return nil
	}
	return m.Growth.Files
}

// findGrowthFile describes a file below GrowthDir. It returns the zero value if there is none.
func (m *Meta) findGrowthFile(name string) File {
	for _, f := range m.growthFiles() {
		if f.Name == GrowthDir+"/"+name {
			return f
		}
	}
	return File{}
}

// ReadGrowthFile returns the bytes of a file below GrowthDir, or nil if the data set has no such
// file.
func (d *Dataset) ReadGrowthFile(ctx context.Context, name string) ([]byte, error) {
	if f := d.meta.findGrowthFile(name); f.Name != "" {
		return fetchFile(ctx, d.src, f)
	}
	return nil, nil
}

// ReadLate reads the actions on items outside the catalogue. A data set of an earlier version has
// none.
func (d *Dataset) ReadLate(ctx context.Context) (*Log, error) {
	g := d.meta.Growth
	if g == nil || g.LateActions == 0 {
		return &Log{}, nil
	}
	format := d.meta
	format.Types, format.Surfaces, format.Files = g.LateTypes, g.LateSurfaces, g.Files
	items, err := readTexts(ctx, d.src, format.findFile(lateDir+"/"+ItemsName))
	if err != nil {
		return nil, err
	}
	format.Items = items.count()
	log := &Log{Items: make([]Item, format.Items), Types: g.LateTypes, Surfaces: g.LateSurfaces}
	for i := range log.Items {
		x := &log.Items[i]
		x.ID, x.Text, x.Interest = items.item(i)
	}
	for _, f := range g.Files {
		switch name := strings.TrimPrefix(f.Name, lateDir+"/"); {
		case name == VectorsName:
			err = withMatrix(ctx, d.src, f, d.cacheDir, log.takeVectors)
		case isSequenceFile(name):
			err = eachUserOf(ctx, d.src, f, &format, func(s Sequence) error {
				log.Users = append(log.Users, s)
				return nil
			})
		}
		if err != nil {
			return nil, err
		}
	}
	return log, nil
}

// takeVectors copies the vectors of the items. A row of zeros stands for none.
func (l *Log) takeVectors(v Vectors) error {
	if v.Rows != len(l.Items) {
		return fmt.Errorf("%s has %d vectors for %d items", lateDir, v.Rows, len(l.Items))
	}
	scratch := make([]float32, v.Cols)
	for i := range l.Items {
		if row := v.ReadRow(i, scratch); slices.ContainsFunc(row, func(x float32) bool { return x != 0 }) {
			l.Items[i].Vector = slices.Clone(row)
		}
	}
	return nil
}

// EachUser calls use for all users, in order. Unlike Load, it keeps no decoded files.
func (d *Dataset) EachUser(ctx context.Context, use func(Sequence) error) error {
	for _, f := range d.files {
		if err := eachUserOf(ctx, d.src, f, &d.meta, use); err != nil {
			return err
		}
	}
	return nil
}

// EachUserID is like EachUser, but does not decode the actions.
func (d *Dataset) EachUserID(ctx context.Context, use func(id string) error) error {
	for _, f := range d.files {
		t, err := fetchTable(ctx, d.src, f)
		if err != nil {
			return err
		}
		put := func(_ int, v *parquet.Value) error { return use(string(v.ByteArray())) }
		if _, err := t.ReadColumn(ctx, table.Column{Name: "user", Kinds: table.Text, Put: put}); err != nil {
			return err
		}
	}
	return nil
}

func eachUserOf(ctx context.Context, src Source, f File, m *Meta, use func(Sequence) error) error {
	s, problems := readSequences(ctx, src, f, m)
	if len(problems) > 0 {
		return problems[0]
	}
	for u := range s.hash {
		if err := use(s.user(u)); err != nil {
			return err
		}
	}
	return nil
}

// Items returns the catalogue, without vectors.
func (d *Dataset) Items(ctx context.Context) ([]Item, error) {
	if err := d.LoadTexts(ctx); err != nil {
		return nil, err
	}
	items := make([]Item, d.meta.Items)
	for i := range items {
		x := &items[i]
		x.ID, x.Text, x.Interest = d.Item(i)
	}
	return items, nil
}

// growth returns the description of the files for later days, which it creates if needed.
func (w *Writer) growth() *Growth {
	if w.meta.Growth == nil {
		w.meta.Growth = &Growth{}
	}
	return w.meta.Growth
}

// SetOptions sets the options with which later logs are read.
func (w *Writer) SetOptions(options json.RawMessage) { w.growth().Options = options }

// GrowthFile writes a file below GrowthDir.
func (w *Writer) GrowthFile(name string, content io.WriterTo) error {
	if err := os.MkdirAll(filepath.Join(w.dir, GrowthDir), 0o777); err != nil {
		return fmt.Errorf("write data set: %w", err)
	}
	f, err := os.Create(filepath.Join(w.dir, GrowthDir, name))
	if err != nil {
		return fmt.Errorf("write data set: %w", err)
	}
	_, err = content.WriteTo(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return w.listGrowthFile(GrowthDir + "/" + name)
}

func (w *Writer) listGrowthFile(name string) error {
	f, err := describeFile(w.dir, name)
	w.growth().Files = append(w.growth().Files, f)
	return err
}

// Late writes the actions on items outside the catalogue. Call it at most once. Each user of the
// log has one sequence, in the order of time.
func (w *Writer) Late(log *Log) error {
	if len(log.Users) == 0 {
		return nil
	}
	g, format := w.growth(), w.meta
	g.LateTypes, g.LateSurfaces, format.Surfaces = log.Types, log.Surfaces, log.Surfaces
	late, err := NewWriter(filepath.Join(w.dir, filepath.FromSlash(lateDir)), format)
	if err != nil {
		return err
	}
	if err := errors.Join(late.writeLog(log), late.Abort()); err != nil {
		return err
	}
	names := []string{ItemsName}
	if late.vectorsOK {
		names = append(names, VectorsName)
	}
	for part := range late.parts {
		names = append(names, partName(part))
	}
	for _, name := range names {
		if err := w.listGrowthFile(lateDir + "/" + name); err != nil {
			return err
		}
	}
	for _, s := range log.Users {
		g.LateActions += int64(len(s.Item))
	}
	return nil
}

// WriteLate is Writer.Late for a folder that another program has written. It returns m with the
// description of the files.
func WriteLate(dir string, m Meta, log *Log) (Meta, error) {
	if err := os.RemoveAll(filepath.Join(dir, filepath.FromSlash(lateDir))); err != nil {
		return m, err
	}
	m.Growth = nil
	w := &Writer{dir: dir, meta: m}
	err := w.Late(log)
	return w.meta, err
}

func (w *Writer) writeLog(log *Log) error {
	v := Vectors{Rows: len(log.Items)}
	for _, x := range log.Items {
		if err := w.Item(x.ID, x.Text, x.Interest); err != nil {
			return err
		}
		v.Cols = max(v.Cols, len(x.Vector))
	}
	for _, s := range w.meta.SortUsers(log.Users) {
		if err := w.User(s); err != nil {
			return err
		}
	}
	if v.Cols == 0 {
		return nil
	}
	v.Data = make([]float32, v.Rows*v.Cols)
	for i, x := range log.Items {
		copy(v.Row(i), x.Vector)
	}
	return w.Vectors(v, "")
}

// checkGrowth compares the files for later days with their checksums.
func checkGrowth(ctx context.Context, src Source, m *Meta) error {
	for _, f := range m.growthFiles() {
		if err := copyFile(ctx, io.Discard, src, f); err != nil {
			return fmt.Errorf("fetch %s: %w", f.Name, err)
		}
	}
	return nil
}
