package checkpoints

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/job/hostprobe"
)

// ManifestVersion is the oldest version of the layout that this package writes and reads.
const ManifestVersion = 2

// Later versions. Earlier programs would take what they add for damage, and skip the checkpoint.
const (
	inputsVersion = 3 // the manifest has Inputs
	ownVersion    = 4 // the state is an OwnState
	streamVersion = 5 // the state has Positions, or the manifest has Gathered
	stopVersion   = 6 // the state has Validations
)

// versionOf returns the lowest version that can have these fields.
func versionOf(inputs json.RawMessage, gathered bool, files []FileInfo) int {
	switch {
	case hasFile(files, ValidationsName):
		return stopVersion
	case gathered || hasFile(files, PositionsName):
		return streamVersion
	case hasFile(files, TreeName):
		return ownVersion
	case len(inputs) > 0:
		return inputsVersion
	}
	return ManifestVersion
}

func hasFile(files []FileInfo, name string) bool {
	return slices.ContainsFunc(files, func(f FileInfo) bool { return f.Name == name })
}

// ErrVersion means that a newer or older program wrote the checkpoint. The checkpoint is not
// damaged, so LoadNewest does not skip it.
var ErrVersion = errors.New("unknown version of the manifest")

// FileInfo describes one file of a checkpoint.
type FileInfo struct {
	Name   string `json:"name"` // without the directory
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"` // 64 hex digits
}

// Manifest lists the files of a checkpoint. It is written last: a directory without a manifest is
// no checkpoint.
type Manifest struct {
	Job       ringleader.Digest // digest of the job's "what"
	Step      ringleader.Step
	State     ringleader.Digest // State.Digest of the files' content
	Numerics  string            // numerics class that computed the gradients
	Libraries map[string]string // versions of the libraries that computed the gradients
	Files     []FileInfo        // in any order; sorted by name when read
	Volatile  Volatile
	// Inputs says what the model read, as JSON of dataset.Inputs. It follows from the job. It is
	// empty for a job without a data set, and in checkpoints of earlier versions.
	Inputs json.RawMessage
	// Gathered says that the job has sparse rows or a joint loss. It follows from the job.
	Gathered bool
}

// Volatile holds the fields that may differ between two manifests of the same checkpoint.
type Volatile struct {
	Host       string                `json:"host"`
	Time       time.Time             `json:"time"`
	Generation ringleader.Generation `json:"generation"`
	Program    string                `json:"program"` // version that wrote it
}

// Dir returns the name of the directory that the manifest belongs into.
func (m *Manifest) Dir() string { return Dir(m.Step, m.State) }

// Same reports whether two manifests describe the same checkpoint: all fields but Volatile and the
// description of the writer's CPU are equal.
func (m *Manifest) Same(o *Manifest) bool {
	return m.Job == o.Job && m.Step == o.Step && m.State == o.State && m.Numerics == o.Numerics &&
		maps.Equal(m.listVersions(), o.listVersions()) && slices.Equal(sortFiles(m.Files), sortFiles(o.Files))
}

// listVersions returns those Libraries that all members of a gang share.
func (m *Manifest) listVersions() map[string]string {
	versions := maps.Clone(m.Libraries)
	delete(versions, hostprobe.ManifestKey)
	return versions
}

// SameState reports whether two manifests describe the same state of the same job. Numerics class,
// libraries and the job's "how" may differ.
func (m *Manifest) SameState(o *Manifest) bool {
	return m.Job == o.Job && m.Step == o.Step && m.State == o.State && slices.Equal(m.stateFiles(), o.stateFiles())
}

// stateFiles returns the files whose content depends only on the state.
func (m *Manifest) stateFiles() []FileInfo {
	return slices.DeleteFunc(sortFiles(m.Files), func(f FileInfo) bool { return f.Name == JobName })
}

func sortFiles(files []FileInfo) []FileInfo {
	return slices.SortedFunc(slices.Values(files), func(a, b FileInfo) int { return cmp.Compare(a.Name, b.Name) })
}

// manifestJSON is the JSON form of a manifest.
type manifestJSON struct {
	Version   int               `json:"version"`
	Job       string            `json:"job"`
	Step      int64             `json:"step"`
	State     string            `json:"state"`
	Numerics  string            `json:"numerics"`
	Libraries map[string]string `json:"libraries,omitempty"`
	Inputs    json.RawMessage   `json:"inputs,omitempty"`
	Gathered  bool              `json:"gathered,omitempty"`
	Files     []FileInfo        `json:"files"`
	Volatile  Volatile          `json:"volatile"`
	// Sum is the SHA-256 of this JSON with an empty sum. It protects the bytes that no other hash
	// covers.
	Sum string `json:"sum"`
}

// encodeJSON returns the text of a file of JSON. what names the file in errors.
func encodeJSON(what string, v any) ([]byte, error) {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", what, err)
	}
	return append(b, '\n'), nil
}

// encodeWithSum is encodeJSON for a pointer to a struct whose last field is sum, which it computes.
func encodeWithSum(what string, v any, sum *string) ([]byte, error) {
	*sum = ""
	b, err := encodeJSON(what, v)
	if err != nil {
		return nil, err
	}
	*sum = hexSum(b)
	return encodeJSON(what, v)
}

// manifestEnd matches the end of a manifest of any version.
var manifestEnd = regexp.MustCompile(`"sum": "([0-9a-f]{64})"\n}\n$`)

// hasValidSum checks the sum without decoding the other fields.
func hasValidSum(b []byte) bool {
	at := manifestEnd.FindSubmatchIndex(b)
	if at == nil {
		return false
	}
	return hexSum(slices.Concat(b[:at[2]], b[at[3]:])) == string(b[at[2]:at[3]])
}

func hexSum(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// Encode returns the only valid encoding of the manifest. A manifest that does not list all files
// of a checkpoint is ErrCorrupt.
func (m *Manifest) Encode() ([]byte, error) {
	files := sortFiles(m.Files)
	if err := checkFiles(files); err != nil {
		return nil, fmt.Errorf("encode manifest: %w: %w", ErrCorrupt, err)
	}
	v := m.Volatile
	v.Time = v.Time.UTC().Round(0)
	v.Host, v.Program = strings.ToValidUTF8(v.Host, "?"), strings.ToValidUTF8(v.Program, "?")
	j := manifestJSON{
		versionOf(m.Inputs, m.Gathered, files), m.Job.String(), int64(m.Step), m.State.String(), m.Numerics, m.Libraries,
		m.Inputs, m.Gathered, files, v, "",
	}
	b, err := encodeWithSum("manifest", &j, &j.Sum)
	if err != nil {
		return nil, err
	}
	back, err := DecodeManifest(b)
	if err != nil {
		return nil, fmt.Errorf("encode manifest: %w", err)
	}
	// JSON silently replaces the bytes of text that is not UTF-8.
	if back.Numerics != m.Numerics || !maps.Equal(back.Libraries, m.Libraries) {
		return nil, fmt.Errorf("encode manifest: %q or %q is not UTF-8", m.Numerics, m.Libraries)
	}
	return b, nil
}

// DecodeManifest decodes a manifest. It accepts exactly the bytes that Encode returns. Errors wrap
// ErrCorrupt, or ErrVersion for an undamaged manifest of another version.
func DecodeManifest(b []byte) (*Manifest, error) {
	if !hasValidSum(b) {
		return nil, fmt.Errorf("decode manifest: %w: its bytes do not match its own checksum", ErrCorrupt)
	}
	var v struct {
		Version  int
		Volatile struct{ Program string }
	}
	if err := json.Unmarshal(b, &v); err != nil {
		return nil, fmt.Errorf("decode manifest: %w: %w", ErrCorrupt, err)
	}
	if v.Version < ManifestVersion || v.Version > stopVersion {
		return nil, fmt.Errorf("decode manifest: %w: %d, this program reads %d to %d; ringleader %q wrote it",
			ErrVersion, v.Version, ManifestVersion, stopVersion, v.Volatile.Program)
	}
	var j manifestJSON
	if err := json.Unmarshal(b, &j); err != nil {
		return nil, fmt.Errorf("decode manifest: %w: %w", ErrCorrupt, err)
	}
	j.Version = versionOf(j.Inputs, j.Gathered, j.Files)
	// Two encodings of one manifest would have two hashes.
	if again, err := encodeWithSum("manifest", &j, &j.Sum); err != nil || !bytes.Equal(again, b) {
		return nil, fmt.Errorf("decode manifest: %w: its bytes differ from the canonical encoding of its content",
			ErrCorrupt)
	}
	m := &Manifest{
		Step: ringleader.Step(j.Step), Numerics: j.Numerics, Libraries: j.Libraries,
		Files: j.Files, Volatile: j.Volatile, Inputs: j.Inputs, Gathered: j.Gathered,
	}
	var errJob, errState error
	m.Job, errJob = ringleader.ParseDigest(j.Job)
	m.State, errState = ringleader.ParseDigest(j.State)
	if err := errors.Join(errJob, errState, checkFiles(m.Files)); err != nil {
		return nil, fmt.Errorf("decode manifest: %w: %w", ErrCorrupt, err)
	}
	return m, nil
}

// checkFiles checks that the list has every file of Plan once, with possible sizes and hashes.
func checkFiles(files []FileInfo) error {
	names := map[string]bool{}
	for i, f := range files {
		if CheckName(f.Name) != nil || path.Base(f.Name) != f.Name || f.Name == ManifestName || names[f.Name] {
			return fmt.Errorf("files[%d].name %q: want the name of another file of the directory", i, f.Name)
		}
		names[f.Name] = true
		if sum, err := hex.DecodeString(f.SHA256); err != nil || len(sum) != sha256.Size || f.Size < 0 {
			return fmt.Errorf("files[%d] %s: size %d, sha256 %q: want a size of at least 0 and 64 hex digits",
				i, f.Name, f.Size, f.SHA256)
		}
	}
	parts := partNames(files)
	for _, name := range parts {
		if !names[name] {
			return fmt.Errorf("files: %s is missing", name)
		}
	}
	if !names[IndexName] || !names[JobName] || len(files) != len(parts)+2 {
		return fmt.Errorf("files: %d files; want %s, %s and %d parts", len(files), IndexName, JobName, len(parts))
	}
	return nil
}

// partNames returns the names of the parts that belong to a list of files, in the order of the
// tensors.
func partNames(files []FileInfo) (names []string) {
	for _, name := range []func(i, n int) string{modelFile, optimizerFile} {
		n := countParts(files, name)
		for i := range n {
			names = append(names, name(i, n))
		}
	}
	for _, name := range []string{TreeName, PositionsName, ValidationsName} {
		if hasFile(files, name) {
			names = append(names, name)
		}
	}
	return names
}

// findFile returns the description of a file, and whether the manifest lists the file.
func (m *Manifest) findFile(name string) (FileInfo, bool) {
	i := slices.IndexFunc(m.Files, func(f FileInfo) bool { return f.Name == name })
	if i < 0 {
		return FileInfo{}, false
	}
	return m.Files[i], true
}

// countParts returns the N of "-of-N" in the file names that name makes, at least 1.
func countParts(files []FileInfo, name func(i, n int) string) int {
	for n := 1; n <= len(files); n++ {
		if slices.ContainsFunc(files, func(f FileInfo) bool { return f.Name == name(0, n) }) {
			return n
		}
	}
	return 1
}
