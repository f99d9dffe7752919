package serving

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// ManifestName is the name of a generation's manifest, and of the copy of the current one at the
// root.
const ManifestName = "embeddings.json"

// Version is the layout that this package reads and writes.
const Version = 1

// ErrOther means that the store holds vectors of another model.
var ErrOther = errors.New("another model's embeddings")

// Identity holds everything that determines the bytes of a generation.
type Identity struct {
	State     string          `json:"state"` // digest of the state with the parameters
	Job       string          `json:"job"`   // digest of the job's "what"
	Step      ringleader.Step `json:"step"`
	Data      string          `json:"data"` // content digest of the data set
	Numerics  string          `json:"numerics"`
	AsOfMS    int64           `json:"as_of_ms"`
	Dim       int             `json:"dim"`
	PartUsers int             `json:"part_users"`
	Actions   []string        `json:"actions_vocabulary"`
	Surfaces  []string        `json:"surfaces_vocabulary"`
	Terms     *scoring.Terms  `json:"terms,omitempty"` // nil: the towers score alone
	// TrendUsers is scoring.Catalogue.TrendUsers. It tells full trends from sampled ones.
	TrendUsers int `json:"trend_users,omitempty"`
	// Retired is dataset.Meta.RetiredKey.
	Retired string `json:"retired,omitempty"`
	// Hidden is dataset.Dataset.HiddenKey.
	Hidden string `json:"hidden,omitempty"`
}

// Generation returns the name of the directory. Names sort by as-of time. A name does not depend on
// the terms for new items: earlier versions do not know them, and check the name.
func (id *Identity) Generation() string {
	named := *id
	if id.Terms != nil {
		terms := *id.Terms
		terms.NewOnly = nil
		named.Terms = &terms
	}
	text, err := json.Marshal(&named)
	if err != nil {
		panic(err) // cannot happen: Identity has only strings and finite numbers
	}
	sum := sha256.Sum256(text)
	return "as-of-" + time.UnixMilli(id.AsOfMS).UTC().Format(generationTime) + "-" + hex.EncodeToString(sum[:8])
}

const generationTime = "20060102T150405.000Z"

var generationDir = regexp.MustCompile(`^as-of-(\d{8}T\d{6}\.\d{3}Z)-[0-9a-f]{16}$`)

// Manifest lists the files of a generation.
type Manifest struct {
	Version    int    `json:"version"` // 1
	Generation string `json:"generation"`
	Identity
	Users    int                    `json:"users"`
	Items    int                    `json:"items"`
	Files    []checkpoints.FileInfo `json:"files"` // relative to the directory of the generation
	Volatile Volatile               `json:"volatile"`
	// Score describes the learned score; nil: there is none. It follows from the identity, and is
	// no part of it, so that it does not change the name of the generation.
	Score *scoring.Summary `json:"score,omitempty"`
	// Listing is the dataset.Dataset.ListingKey with which Score was fitted.
	Listing      string `json:"listing,omitempty"`
	RetiredItems int    `json:"retired_items,omitempty"` // of Items; retired.parquet lists them
	ErasedUsers  int    `json:"erased_users,omitempty"`  // see dataset.Meta.ErasedUsers
}

// Volatile holds the fields that may differ between two manifests of the same generation. They
// describe the run.
type Volatile struct {
	Time     time.Time `json:"time"`
	Program  string    `json:"program"`
	Previous string    `json:"previous,omitempty"` // generation from which vectors were copied
	Found    int       `json:"found"`              // as in Report
	Kept     int       `json:"kept"`
	Made     int       `json:"made"`
}

func (m *Manifest) encodeJSON() ([]byte, error) {
	m.Version = Version
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", ManifestName, err)
	}
	return append(text, '\n'), nil
}

// decodeManifest decodes a manifest. Malformed input is checkpoints.ErrCorrupt.
func decodeManifest(text []byte) (*Manifest, error) {
	var m Manifest
	if err := json.Unmarshal(text, &m); err != nil {
		return nil, fmt.Errorf("%w: %w", checkpoints.ErrCorrupt, err)
	}
	if m.Version != Version {
		return nil, fmt.Errorf("version %d: this program reads version %d; ringleader %q wrote it", m.Version, Version, m.Volatile.Program)
	}
	if want := m.Identity.Generation(); m.Generation != want {
		return nil, fmt.Errorf("%w: generation %q; its identity gives %s", checkpoints.ErrCorrupt, m.Generation, want)
	}
	for _, f := range m.Files {
		if sum, err := hex.DecodeString(f.SHA256); err != nil || len(sum) != sha256.Size || checkpoints.CheckName(f.Name) != nil {
			return nil, fmt.Errorf("%w: file %q with sha256 %q: want a name and 64 hex digits", checkpoints.ErrCorrupt, f.Name, f.SHA256)
		}
	}
	return &m, nil
}

// maxManifest is the largest manifest that is read into memory, in bytes: room for ten million
// parts.
const maxManifest = 1 << 30

// ReadManifest reads the manifest of a generation, or the current manifest if generation is empty.
func ReadManifest(ctx context.Context, store checkpoints.Store, generation string) (*Manifest, error) {
	name := ManifestName
	if generation != "" {
		name = generation + "/" + ManifestName
	}
	text, err := checkpoints.ReadObject(ctx, store, name, maxManifest)
	if err != nil {
		return nil, err
	}
	m, err := decodeManifest(text)
	if err == nil && generation != "" && m.Generation != generation {
		err = fmt.Errorf("%w: it belongs to generation %s", checkpoints.ErrCorrupt, m.Generation)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s/%s: %w", store.URL(), name, err)
	}
	return m, nil
}

// AsOf returns the newest generation that uses no action after the time ms (unix milliseconds),
// among those of the same model as the current one. The training of a ranker must ask for the time
// of its example, so that it does not see the future. If there is no such generation, the error is
// checkpoints.ErrNotExist.
func AsOf(ctx context.Context, store checkpoints.Store, ms int64) (*Manifest, error) {
	return findAsOf(ctx, store, ms, func(*Manifest) bool { return true })
}

// findAsOf is AsOf among the generations that accept allows.
func findAsOf(ctx context.Context, store checkpoints.Store, ms int64, accept func(*Manifest) bool) (*Manifest, error) {
	current, err := ReadManifest(ctx, store, "")
	if err != nil {
		return nil, err
	}
	objects, err := store.List(ctx, "")
	if err != nil {
		return nil, err
	}
	var names []string
	for _, o := range objects {
		dir, isManifest := strings.CutSuffix(o.Name, "/"+ManifestName)
		match := generationDir.FindStringSubmatch(dir)
		if !isManifest || match == nil {
			continue
		}
		if t, err := time.Parse(generationTime, match[1]); err == nil && t.UnixMilli() <= ms {
			names = append(names, dir)
		}
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(b, a) })
	for _, name := range names {
		m, err := ReadManifest(ctx, store, name)
		if err != nil {
			return nil, err
		}
		if m.AsOfMS == current.AsOfMS && slices.Contains(names, current.Generation) && accept(current) {
			// Retiring and erasing make several generations of one time.
			return ReadManifest(ctx, store, current.Generation)
		}
		if current.checkSameModel(&m.Identity) == nil && accept(m) {
			return m, nil
		}
	}
	return nil, fmt.Errorf("find a generation as of %s in %s: %w", formatTime(ms), store.URL(), checkpoints.ErrNotExist)
}

// checkSameModel returns an error that wraps ErrOther if vectors of the two generations are not
// comparable.
func (m *Manifest) checkSameModel(id *Identity) error {
	switch {
	case m.State != id.State || m.Job != id.Job:
		return fmt.Errorf("%w: state %s of job %s, this is state %s of job %s", ErrOther, m.State, m.Job, id.State, id.Job)
	case m.Dim != id.Dim:
		return fmt.Errorf("%w: dimension %d, this is %d", ErrOther, m.Dim, id.Dim)
	case !numerics.DifferOnlyOnCPU(m.Numerics, id.Numerics):
		return fmt.Errorf("%w: numerics class %s, this is %s", ErrOther, m.Numerics, id.Numerics)
	case !agree(m.Actions, id.Actions):
		return fmt.Errorf("%w: action types %q, this data set has %q", ErrOther, m.Actions, id.Actions)
	case !agree(m.Surfaces, id.Surfaces):
		return fmt.Errorf("%w: surfaces %q, this data set has %q", ErrOther, m.Surfaces, id.Surfaces)
	}
	return nil
}

// agree tells whether one vocabulary continues the other, so that no number has two meanings.
func agree(a, b []string) bool {
	n := min(len(a), len(b))
	return slices.Equal(a[:n], b[:n]) && (n > 0 || len(a) == len(b))
}
