package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

// Seal completes a folder that has the sequences, the items and their vectors. It reads all files,
// counts, writes the items' popularity, and writes dataset.json when all other files are durable. m
// needs the fields that cannot be counted: name, cut_ms, eval_days, holdout, the vocabularies,
// durations and vectors.
func Seal(ctx context.Context, dir string, m Meta) (Meta, error) { return seal(ctx, dir, m, nil) }

// seal is Seal. It reads the sequences only if their survey is nil.
func seal(ctx context.Context, dir string, m Meta, s *survey) (Meta, error) {
	progress.Report(ctx, "checking the files", 0, 0)
	m, err := describeFolder(ctx, dir, m, s)
	if err != nil {
		return m, fmt.Errorf("complete data set: %w", err)
	}
	return m, m.writeFile(dir)
}

// writeFile writes dataset.json, when all other files of the folder are durable.
func (m *Meta) writeFile(dir string) error {
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return fmt.Errorf("write %s: %w", MetaName, err)
	}
	if err := atomicfile.SyncTree(dir); err != nil {
		return fmt.Errorf("complete data set: %w", err)
	}
	if err := atomicfile.WriteFile(filepath.Join(dir, MetaName), append(text, '\n'), 0o666); err != nil {
		return fmt.Errorf("write %s: %w", MetaName, err)
	}
	return nil
}

// readFolderItems reads the items of a folder, and describes their file.
func readFolderItems(ctx context.Context, dir string) (*texts, File, error) {
	f, err := describeFile(dir, ItemsName)
	if err != nil {
		return nil, f, err
	}
	t, err := readTexts(ctx, Dir(dir), f)
	if err != nil {
		return nil, f, err
	}
	return t, t.describe(f), nil
}

// ReadDraftTexts reads the texts of the items of a folder that is not complete yet.
func ReadDraftTexts(ctx context.Context, dir string) ([]string, error) {
	t, _, err := readFolderItems(ctx, dir)
	if err != nil {
		return nil, err
	}
	out := make([]string, t.count())
	for i := range out {
		out[i] = string(t.column(i, 1))
	}
	return out, nil
}

// ReadDraftUsers reads the users of a folder that is not complete yet, in order. m has the fields
// that Seal needs, and the number of items. The sequences are valid during the call of use.
func ReadDraftUsers(ctx context.Context, dir string, m Meta, use func(Sequence)) error {
	files, err := describeSequenceFiles(dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		s, problems := readSequences(ctx, Dir(dir), f, &m)
		if len(problems) > 0 {
			return problems[0]
		}
		for u := range s.hash {
			use(s.user(u))
		}
	}
	return nil
}

// describeFolder fills in all fields of dataset.json that the files determine.
func describeFolder(ctx context.Context, dir string, m Meta, s *survey) (Meta, error) {
	m.Version = Version
	texts, items, err := readFolderItems(ctx, dir)
	if err != nil {
		return m, err
	}
	m.Items = texts.count()
	if err := m.summarizeSequences(ctx, dir, s); err != nil {
		return m, err
	}
	if err := m.describeLeaveOneOut(ctx, dir); err != nil {
		return m, err
	}
	m.Version, m.Files = m.layoutVersion(), append(m.Files, items)
	names := []string{VectorsName, PopularityName}
	if _, err := os.Stat(filepath.Join(dir, RecentName)); err == nil {
		names = append(names, RecentName)
	}
	for _, name := range names {
		f, err := describeFile(dir, name)
		if err != nil {
			return m, err
		}
		err = withMatrix(ctx, Dir(dir), f, dir, func(v Vectors) error {
			if v.Rows != m.Items {
				return fmt.Errorf("%s has %d rows: want %d, one for each item", name, v.Rows, m.Items)
			}
			if name == VectorsName {
				m.VectorDim = v.Cols
				if m.Origin == "" {
					m.Space = newSpace(texts, v)
				}
			}
			m.Files = append(m.Files, v.describe(f))
			return nil
		})
		if err != nil {
			return m, err
		}
	}
	err = m.setDigest()
	return m, err
}

// setDigest completes the document, and checks it.
func (m *Meta) setDigest() (err error) {
	if m.Digest, err = m.ComputeDigest(); err != nil {
		return err
	}
	if err := m.Validate(); err != nil {
		return fmt.Errorf("check %s: %w", MetaName, err)
	}
	return nil
}

// summarizeSequences adds the totals of the sequences to m, and writes the popularity of the items.
// It surveys them if s is nil.
func (m *Meta) summarizeSequences(ctx context.Context, dir string, s *survey) error {
	if s == nil {
		files, err := describeSequenceFiles(dir)
		if err != nil {
			return err
		}
		if s, err = surveySequences(ctx, Dir(dir), m, files); err != nil {
			return err
		}
	}
	if len(s.problems) > 0 {
		return s.problems[0]
	}
	f := &s.found
	m.Users, m.HeldoutUsers, m.TrainableUsers, m.Actions = f.Users, f.HeldoutUsers, f.TrainableUsers, f.Actions
	m.Files, m.FirstMS, m.LastMS = f.Files, f.FirstMS, f.LastMS
	return WriteVectorsFile(filepath.Join(dir, PopularityName), s.popularityMatrix())
}

// describeSequenceFiles describes the files of sequences in the order of their users.
func describeSequenceFiles(dir string) (files []File, err error) {
	paths, err := filepath.Glob(filepath.Join(dir, SequencesDir, "part-*.parquet"))
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", SequencesDir, err)
	}
	slices.Sort(paths)
	for _, path := range paths {
		f, err := describeFile(dir, SequencesDir+"/"+filepath.Base(path))
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

// describeFile returns the size and the checksum of a file.
func describeFile(dir, name string) (File, error) {
	body, err := os.Open(filepath.Join(dir, filepath.FromSlash(name)))
	if err != nil {
		return File{}, err
	}
	h := sha256.New()
	size, err := io.Copy(h, body)
	return File{Name: name, Size: size, SHA256: hex.EncodeToString(h.Sum(nil))}, errors.Join(err, body.Close())
}
