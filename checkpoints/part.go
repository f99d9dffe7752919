package checkpoints

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// MaxPart is the largest size in bytes of the tensors of one file, unless a single tensor is
// larger. It belongs to the format: another value would cut the same state into other files.
const MaxPart = 1 << 30

// Names inside a step directory.
const (
	ManifestName = "manifest.json"
	IndexName    = "index.json"
	JobName      = "job.json"
	TreeName     = "state.json" // only with an OwnState
	// only with Positions
	PositionsName = "positions.json"
	// only with Validations
	ValidationsName = "validations.json"
)

// torchMetadata is the metadata of each file of tensors. PyTorch's loaders need it.
var torchMetadata = map[string]string{"format": "pt"}

// Names of the tensors in the optimizer's files. PyTorch's optimizers use the same suffixes.
const (
	moment1Suffix = ".exp_avg"
	moment2Suffix = ".exp_avg_sq"
	beta1Name     = "beta1_power"
	beta2Name     = "beta2_power"
	ledgerName    = "ledger"
	usersName     = "users"
	tokensName    = "tokens"
	stepName      = "step"
	exponentsName = "gradient_exponents"
)

// Part is one file of a checkpoint before it is written. Its bytes are made from the state while
// they are read, so the state must not change while the part is in use. Several goroutines may read
// a part.
type Part struct {
	Name string
	Size int64

	content io.ReaderAt
	frozen  *Frozen // whose files come before this part, which refers to them; nil: none
}

// Names returns the files in the checkpoint's directory that WriteParts may write for the part.
func (p *Part) Names() []string {
	if p.frozen != nil {
		return []string{p.Name, ConstantsName}
	}
	return []string{p.Name}
}

func textPart(name string, text []byte) *Part {
	return &Part{Name: name, Size: int64(len(text)), content: bytes.NewReader(text)}
}

// Reader returns a reader of the part from its start.
func (p *Part) Reader() io.ReadSeeker { return io.NewSectionReader(p.content, 0, p.Size) }

// Info reads the whole part, and returns its size and hash.
func (p *Part) Info() (FileInfo, error) {
	h := sha256.New()
	_, err := io.Copy(h, p.Reader())
	return FileInfo{Name: p.Name, Size: p.Size, SHA256: hex.EncodeToString(h.Sum(nil))}, err
}

// Plan cuts a state into the files of a checkpoint: model and optimizer parts, the index, and the
// job's spec, canonical JSON. Names, order and bytes depend only on the arguments, so the members
// of a gang that plan the same state can each write some of the parts.
func Plan(st *State, spec []byte) ([]*Part, error) { return planParts(st, spec, MaxPart) }

func planParts(st *State, spec []byte, maxPart int64) ([]*Part, error) {
	if err := st.Check(); err != nil {
		return nil, err
	}
	if !json.Valid(spec) {
		return nil, fmt.Errorf("plan checkpoint of step %d: the job's spec is not JSON", st.Step)
	}
	model := splitTensors(rawsForFile(st.ModelTensors()), maxPart)
	parts, errModel := layOutFiles(modelFile, model)
	optimizer, errOptimizer := layOutFiles(optimizerFile, splitTensors(st.optimizerTensors(), maxPart))
	index, errIndex := encodeIndex(model, st.Frozen)
	if err := cmp.Or(errModel, errOptimizer, errIndex); err != nil {
		return nil, fmt.Errorf("plan checkpoint of step %d: %w", st.Step, err)
	}
	parts = append(parts, optimizer...)
	if st.Own != nil {
		parts = append(parts, textPart(TreeName, []byte(st.Own.Tree)))
	}
	if text := st.Scalars.Positions; text != "" {
		parts = append(parts, textPart(PositionsName, []byte(text)))
	}
	if text := st.Scalars.Validations; text != "" {
		parts = append(parts, textPart(ValidationsName, []byte(text)))
	}
	indexPart := textPart(IndexName, index)
	indexPart.frozen = st.Frozen
	return append(parts, indexPart, textPart(JobName, spec)), nil
}

func modelFile(i, n int) string     { return fmt.Sprintf("model-%05d-of-%05d.safetensors", i+1, n) }
func optimizerFile(i, n int) string { return fmt.Sprintf("optimizer-%05d-of-%05d.safetensors", i+1, n) }

// Dir returns the name of a checkpoint's directory.
func Dir(step ringleader.Step, digest ringleader.Digest) string {
	return fmt.Sprintf("step-%08d-%s", step, digest.String()[:8])
}

// optimizerTensors lists the optimizer's tensors: the scalars first, so that they are in the first
// part, then both moments of each parameter, or the tensors of a program's optimizer.
func (s *State) optimizerTensors() []safetensors.Tensor {
	x := s.Scalars
	list := []safetensors.Tensor{
		{Name: stepName, Data: safetensors.Int64s{int64(s.Step)}},
		{Name: beta1Name, Data: safetensors.Float64s{x.Beta1Power}},
		{Name: beta2Name, Data: safetensors.Float64s{x.Beta2Power}},
		{Name: ledgerName, Data: safetensors.Uint64s{x.Ledger}},
		{Name: usersName, Data: safetensors.Uint64s{x.Users}},
		{Name: tokensName, Data: safetensors.Uint64s{x.Tokens}},
	}
	if s.Own != nil {
		list = append(list, rawsForFile(s.Own.Optimizer)...)
	}
	for i := range s.Moment1 {
		p := s.Params[i]
		list = append(list, []safetensors.Tensor{
			{Name: p.Name + moment1Suffix, Shape: p.Shape, Data: safetensors.Float32s(s.Moment1[i].Data)},
			{Name: p.Name + moment2Suffix, Shape: p.Shape, Data: safetensors.Float32s(s.Moment2[i].Data)},
		}...)
	}
	if len(s.Exponents) > 0 {
		list = append(list, safetensors.Tensor{
			Name: exponentsName, Shape: []int{len(s.Exponents)}, Data: safetensors.Int8s(s.Exponents),
		})
	}
	return list
}

func tensorBytes(t safetensors.Tensor) int64 {
	return int64(t.Data.Len()) * int64(t.Data.Type().Size())
}

// splitTensors distributes the tensors over parts in order. A tensor that does not fit begins the
// next part. There is at least one part.
func splitTensors(tensors []safetensors.Tensor, maxPart int64) [][]safetensors.Tensor {
	parts := [][]safetensors.Tensor{nil}
	size := int64(0)
	for _, t := range tensors {
		last := len(parts) - 1
		if n := tensorBytes(t); len(parts[last]) > 0 && size+n > maxPart {
			parts, size = append(parts, nil), 0
			last++
		}
		parts[last] = append(parts[last], t)
		size += tensorBytes(t)
	}
	return parts
}

// layOutFiles makes a file of each part.
func layOutFiles(name func(i, n int) string, cuts [][]safetensors.Tensor) ([]*Part, error) {
	parts := make([]*Part, 0, len(cuts))
	for i, tensors := range cuts {
		f, err := safetensors.NewFile(torchMetadata, tensors...)
		if err != nil {
			return nil, fmt.Errorf("lay out %s: %w", name(i, len(cuts)), err)
		}
		parts = append(parts, &Part{Name: name(i, len(cuts)), Size: f.Size(), content: f})
	}
	return parts, nil
}

// index is the file that Hugging Face's loaders expect beside a model in several files.
type index struct {
	Metadata struct {
		TotalSize int64 `json:"total_size"`
	} `json:"metadata"`
	WeightMap map[string]string `json:"weight_map"`
	// of Frozen. The manifest has the hash of the index, and the index those of the constants.
	Constants []Constant        `json:"constants,omitempty"`
	Aliases   map[string]string `json:"aliases,omitempty"`
}

func encodeIndex(model [][]safetensors.Tensor, frozen *Frozen) ([]byte, error) {
	x := index{WeightMap: map[string]string{}}
	for i, tensors := range model {
		for _, t := range tensors {
			x.Metadata.TotalSize += tensorBytes(t)
			x.WeightMap[t.Name] = modelFile(i, len(model))
		}
	}
	if frozen != nil {
		x.Constants, x.Aliases = frozen.Constants, frozen.Aliases
	}
	for _, c := range x.Constants {
		x.Metadata.TotalSize += c.Bytes()
		x.WeightMap[c.Name] = c.file()
	}
	return encodeJSON("index", x)
}
