package job

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/strictjson"
)

// Canonical returns the whole job as JSON, with every field in its fixed place. Workers receive
// this form, and checkpoints keep it. Equal jobs give equal bytes.
func Canonical(s Spec) ([]byte, error) {
	text, err := json.Marshal(s)
	if err != nil {
		// a field is NaN or infinite, so the job was not validated
		return nil, fmt.Errorf("write canonical job: %w", err)
	}
	return text, nil
}

// FromCanonical reads the form that Canonical writes, also in earlier versions, and validates the
// job. It refuses unknown fields, because this build could not do what they ask for.
func FromCanonical(text []byte) (Spec, error) {
	var s Spec
	if err := decodeCanonical(text, &s); err != nil {
		return Spec{}, fmt.Errorf("read canonical job: %w", err)
	}
	s.replaceFormerValues()
	if err := s.Validate(); err != nil {
		return Spec{}, fmt.Errorf("read canonical job: %w", err)
	}
	return s, nil
}

// decodeCanonical decodes the canonical form. A form of a newer version is an error that says so.
func decodeCanonical(text []byte, s *Spec) error {
	versioned := struct {
		Version int `json:"version"`
		*Spec
	}{Spec: s}
	err := strictjson.Decode(bytes.NewReader(text), &versioned)
	if err == nil && versioned.Version <= FormatVersion {
		return nil
	}
	var format struct{ Version int }
	if json.Unmarshal(text, &format) == nil && format.Version > FormatVersion {
		return fmt.Errorf("format version %d: a newer version of ringleader wrote this job; this program reads versions up to %d", format.Version, FormatVersion)
	}
	if err != nil && strings.Contains(err.Error(), "unknown field") {
		return fmt.Errorf("%w, which a newer version of ringleader may have written", err)
	}
	return err
}

// draws is the version of everything that is drawn at random, and of how users are divided among
// shards and steps. Raise it with every change of these: the same job then gives other bits, so
// workers must not resume checkpoints of the version before, nor train together with workers of
// that version.
const draws = 3

// Digest returns the job digest: the first 8 bytes, big-endian, of the SHA-256 of w's canonical
// JSON and the version of draws. The places of data and start, the name of the preset, the name of
// a program's file and the versions with which it was submitted are not part of the digest. The
// content of the data (DataDigest), the sizes and the text of the program are.
func (w What) Digest() ringleader.Digest {
	w = w.Decisive()
	text, err := json.Marshal(w)
	if err != nil {
		// A field is NaN or infinite, so the job was not validated. It also gets a digest.
		text = fmt.Appendf(nil, "%v", w)
	}
	sum := sha256.Sum256(fmt.Appendf(text, "draws %d", draws))
	return ringleader.Digest(binary.BigEndian.Uint64(sum[:8]))
}

// Decisive returns w without the fields that are no part of its digest.
func (w What) Decisive() What {
	w.Data, w.Model.Preset, w.Start.From = "", "", ""
	w.DataVersion, w.Ranker.Encoding = 0, ""
	p := w.Program
	w.Program = Program{Config: p.Config, Shuffle: p.Shuffle, DropLast: p.DropLast, Source: p.Source, Examples: p.Examples}
	w.Program.Stream, w.Program.Columns, w.Program.ShuffleBlock = p.Stream, p.Columns, p.ShuffleBlock
	w.Program.Sparse, w.Program.Joint, w.Program.Env, w.Program.ForkRate = p.Sparse, p.Joint, p.Env, p.ForkRate
	w.Program.Processes, w.Program.Script, w.Program.FirstEpoch = p.Processes, p.Script, p.FirstEpoch
	if p.Host != HostISA {
		w.Program.Host = p.Host
	}
	if p.Processes > 0 { // a waiver then decides which hooks are called
		w.Program.Waive = p.TrainerWaivers()
	}
	return w
}
