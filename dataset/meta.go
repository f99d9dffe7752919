package dataset

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/strictjson"
)

// Names of a data set's files.
const (
	MetaName    = "dataset.json"
	ItemsName   = "items.parquet"
	VectorsName = "item_vectors.safetensors"
	// Seal writes this file.
	PopularityName = "item_popularity.safetensors"
	// Only a data set that has grown may have this file.
	RecentName   = "item_recent.safetensors"
	SequencesDir = "sequences"
	RequestsDir  = "requests"
)

// Version is the version of the layout that this package writes, except with Meta.LeaveOneOut or
// Meta.Ranking.
const Version = 2

// maxCount limits the numbers of users and items, whose indices are int32.
const maxCount = math.MaxInt32

// Times are limited, so that sums of times and horizons cannot overflow.
const (
	minTime = -62135596800000 // 0001-01-01
	maxTime = 253402300799999 // 9999-12-31
)

const dayMS = 24 * 60 * 60 * 1000

// EvalEndMS returns the end of the evaluation window. Targets lie after CutMS, and not after this
// time.
func (m *Meta) EvalEndMS() int64 { return m.CutMS + daysToMS(m.EvalDays) }

// daysToMS converts days to milliseconds.
func daysToMS(d float64) int64 { return int64(math.Round(d * dayMS)) }

// ComputeDigest returns the correct value of Digest: the SHA-256 of the document's other fields, as
// 64 hex digits. Name, Source, Import, Space, Growth and Leaks are left out, because no training
// reads them. Of the files, only the content counts: the digest does not depend on their number and
// encoding.
func (m Meta) ComputeDigest() (string, error) {
	m.Digest, m.Name, m.Source, m.Import = "", "", nil, nil
	m.Space, m.Growth, m.Leaks = "", nil, nil
	files := []File{{Name: SequencesDir, Content: addContents(m.sequenceFiles())}}
	for _, f := range m.Files {
		if isItemFile(f.Name) {
			files = append(files, File{Name: f.Name, Content: f.Content})
		}
	}
	slices.SortFunc(files, func(a, b File) int { return strings.Compare(a.Name, b.Name) })
	m.Files = files
	if m.HasLeaveOneOut() {
		m.LeaveOneOut = []File{{Name: LeaveOneOutDir, Content: addContents(m.LeaveOneOut)}}
	}
	text, err := json.Marshal(m)
	if err != nil {
		return "", fmt.Errorf("compute digest: %w", err)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:]), nil
}

// itemFiles have a row for each item.
var itemFiles = []string{ItemsName, VectorsName, PopularityName}

func isItemFile(name string) bool { return name == RecentName || slices.Contains(itemFiles, name) }

// ReadMeta reads and validates dataset.json.
func ReadMeta(ctx context.Context, src Source) (Meta, error) {
	var m Meta
	text, err := readMetaText(ctx, src)
	if err != nil {
		return m, err
	}
	if version, err := versionOf(text); err == nil && version == 1 {
		return m, fmt.Errorf("%s has version 1, which an earlier version of ringleader wrote: "+
			"run ringleader data upgrade %s --out NEW", MetaName, src.URL())
	} else if err == nil && version > archiveVersion {
		return m, fmt.Errorf("%s has version %d, which a newer version of ringleader wrote: "+
			"this program reads versions %d to %d", MetaName, version, Version, archiveVersion)
	}
	if err := strictjson.Decode(bytes.NewReader(text), &m); err != nil {
		return m, fmt.Errorf("parse %s: %w", MetaName, err)
	}
	if err := m.Validate(); err != nil {
		return m, fmt.Errorf("check %s: %w", MetaName, err)
	}
	return m, nil
}

// readMetaText reads dataset.json.
func readMetaText(ctx context.Context, src Source) ([]byte, error) {
	body, err := src.Open(ctx, MetaName)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", MetaName, err)
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", MetaName, err)
	}
	return text, nil
}

// versionOf returns the version of a dataset.json of any version.
func versionOf(text []byte) (int, error) {
	var m struct{ Version int }
	if err := json.Unmarshal(text, &m); err != nil {
		return 0, fmt.Errorf("parse %s: %w", MetaName, err)
	}
	return m.Version, nil
}

// Validate checks the document alone, including its digest.
func (m *Meta) Validate() error {
	switch {
	case m.Version != m.layoutVersion():
		return fmt.Errorf("version %d: want %d", m.Version, m.layoutVersion())
	case m.Users < 1 || m.Users > maxCount:
		return fmt.Errorf("users %d: want 1 to %d", m.Users, maxCount)
	case m.Items < 1 || m.Items > maxCount:
		return fmt.Errorf("items %d: want 1 to %d", m.Items, maxCount)
	case m.Actions < int64(m.Users):
		return fmt.Errorf("actions %d: want at least one for each of the %d users", m.Actions, m.Users)
	case m.HeldoutUsers < 0 || m.TrainableUsers < 0 || m.HeldoutUsers+m.TrainableUsers > m.Users:
		return fmt.Errorf("heldout_users %d, trainable_users %d: want at most %d together",
			m.HeldoutUsers, m.TrainableUsers, m.Users)
	case m.FirstMS > m.LastMS:
		return fmt.Errorf("first_ms %d: later than last_ms %d", m.FirstMS, m.LastMS)
	case m.FirstMS < minTime || m.LastMS > maxTime:
		return fmt.Errorf("first_ms %d, last_ms %d: want unix milliseconds of the years 1 to 9999", m.FirstMS, m.LastMS)
	case m.CutMS < m.FirstMS || m.CutMS > m.LastMS:
		return fmt.Errorf("cut_ms %d: want a time from first_ms %d to last_ms %d, "+
			"so that there are actions for training and for evaluation", m.CutMS, m.FirstMS, m.LastMS)
	case !(m.EvalDays > 0 && m.EvalDays <= 3660):
		return fmt.Errorf("eval_days %g: want more than 0, at most 3660", m.EvalDays)
	case !(m.Holdout >= 0 && m.Holdout < 1):
		return fmt.Errorf("holdout %g: want at least 0, below 1", m.Holdout)
	case len(m.Types) == 0:
		return fmt.Errorf("actions_vocabulary is empty: want at least one action type")
	case len(m.Positive) != len(m.Types):
		return fmt.Errorf("positive has %d entries: want %d, one for each of actions_vocabulary",
			len(m.Positive), len(m.Types))
	case !slices.Contains(m.Positive, true):
		return fmt.Errorf("positive has no true entry: want at least one positive action type, " +
			"because the model learns to predict positives")
	case m.VectorDim < 1 || m.VectorDim > 1<<16:
		return fmt.Errorf("vector_dim %d: want 1 to %d", m.VectorDim, 1<<16)
	case m.Fitted < 0 || m.Fitted > m.Items || (m.Fitted == 0) != (m.Origin == ""):
		return fmt.Errorf("fitted_items %d: want 1 to %d with an origin, and none without", m.Fitted, m.Items)
	case m.hasRecent() && m.VectorDim < DegreeColumns:
		return fmt.Errorf("vector_dim %d: want at least %d with %s", m.VectorDim, DegreeColumns, RecentName)
	}
	if m.Growth != nil {
		if err := m.Growth.validate(); err != nil {
			return err
		}
	}
	if err := m.validateFiles(); err != nil {
		return err
	}
	if err := m.validateLeaveOneOut(); err != nil {
		return fmt.Errorf("leave_one_out: %w", err)
	}
	if m.Ranking != nil {
		if err := m.Ranking.validate(m); err != nil {
			return fmt.Errorf("ranking: %w", err)
		}
	}
	digest, err := m.ComputeDigest()
	if err == nil && digest != m.Digest {
		err = fmt.Errorf("digest %q: want %s; the document has changed since it was written", m.Digest, digest)
	}
	return err
}

func (m *Meta) validateFiles() error {
	have := map[string]bool{}
	users, actions := 0, int64(0)
	for _, f := range m.Files {
		if !isItemFile(f.Name) && !isSequenceFile(f.Name) {
			return fmt.Errorf("files: %q: want %s/part-*.parquet, %s",
				f.Name, SequencesDir, strings.Join(itemFiles, " or "))
		}
		if have[f.Name] {
			return fmt.Errorf("files: %q is listed twice", f.Name)
		}
		if err := f.validate(); err != nil {
			return fmt.Errorf("files: %w", err)
		}
		users += f.Users
		actions += f.Actions
		have[f.Name] = true
	}
	for _, name := range itemFiles {
		if !have[name] {
			return fmt.Errorf("files: %s is missing", name)
		}
	}
	if len(m.sequenceFiles()) == 0 {
		return fmt.Errorf("files: %s/part-*.parquet is missing", SequencesDir)
	}
	if users != m.Users || actions != m.Actions {
		return fmt.Errorf("files: together %d users and %d actions: want users %d and actions %d",
			users, actions, m.Users, m.Actions)
	}
	return nil
}

func (f File) validate() error {
	if !isHex(f.SHA256, sha256.Size) {
		return fmt.Errorf("%s: sha256 %q: want 64 hex digits", f.Name, f.SHA256)
	}
	if !isHex(f.Content, contentBytes) {
		return fmt.Errorf("%s: content %q: want %d hex digits", f.Name, f.Content, 2*contentBytes)
	}
	if f.Users < 0 || f.Users > maxCount || f.Actions < 0 || f.Size < 0 {
		return fmt.Errorf("%s: size %d, users %d, actions %d: want no negative numbers",
			f.Name, f.Size, f.Users, f.Actions)
	}
	return nil
}

// isHex tells whether a text is a number of bytes in lower-case hex digits.
func isHex(text string, size int) bool {
	raw, err := hex.DecodeString(text)
	return err == nil && len(raw) == size && strings.ToLower(text) == text
}

func isSequenceFile(name string) bool {
	base, ok := strings.CutPrefix(name, SequencesDir+"/part-")
	return ok && strings.HasSuffix(base, ".parquet") && !strings.Contains(base, "/")
}

// sequenceFiles lists the files of sequences in the order of their names, which is the order of
// their users.
func (m *Meta) sequenceFiles() []File {
	var parts []File
	for _, f := range m.Files {
		if isSequenceFile(f.Name) {
			parts = append(parts, f)
		}
	}
	slices.SortFunc(parts, func(a, b File) int { return strings.Compare(a.Name, b.Name) })
	return parts
}

// hasRecent tells whether candidates have other columns of popularity than histories.
func (m *Meta) hasRecent() bool { return m.findFile(RecentName).SHA256 != "" }

// findFile returns the description of a file. If the file is not listed, which Validate refuses,
// reading the file fails.
func (m *Meta) findFile(name string) File {
	if i := slices.IndexFunc(m.Files, func(f File) bool { return f.Name == name }); i >= 0 {
		return m.Files[i]
	}
	return File{Name: name}
}

// FindNewVersion returns the data set's version if the release before this one cannot read it, and
// otherwise 0.
func (m *Meta) FindNewVersion() int {
	if m.Version < archiveVersion {
		return 0
	}
	return m.Version
}
