package checkpoints

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// Provenance identifies the checkpoint from which a model file was exported. It is stored in the
// file's header. It leaves out job ids, paths and times, so that equal runs give equal files.
type Provenance struct {
	Job, State string // the job digest and the state digest, in hexadecimal
	Step       ringleader.Step
	// Inputs is Manifest.Inputs for a model whose weights mean nothing without them, or else empty.
	Inputs string
}

// The keys under which the metadata of a safetensors header holds a Provenance.
const (
	jobKey    = "ringleader.job_digest"
	stateKey  = "ringleader.state_digest"
	stepKey   = "ringleader.step"
	InputsKey = "ringleader.inputs"
)

// Provenance returns what an export of the checkpoint records about its origin.
func (m *Manifest) Provenance() Provenance {
	return Provenance{Job: m.Job.String(), State: m.State.String(), Step: m.Step}
}

func (p Provenance) encodeMetadata() map[string]string {
	metadata := map[string]string{jobKey: p.Job, stateKey: p.State, stepKey: fmt.Sprint(int64(p.Step))}
	if p.Inputs != "" {
		metadata[InputsKey] = p.Inputs
	}
	maps.Copy(metadata, torchMetadata)
	return metadata
}

// WriteModel writes tensors as one safetensors file, which PyTorch and other programs read. It
// records their provenance in the header.
func WriteModel(w io.Writer, from Provenance, tensors []RawTensor) error {
	return writeFile(w, from.encodeMetadata(), tensors)
}

// ReadProvenance returns the provenance in the header of a safetensors file that is size bytes
// long. The error wraps ErrNotExist if the header records none.
func ReadProvenance(r io.Reader, size int64) (Provenance, error) {
	file, err := safetensors.NewReader(r, size)
	if err != nil {
		return Provenance{}, fmt.Errorf("read the header of a safetensors file: %w", err)
	}
	metadata := file.Metadata()
	step, err := strconv.ParseInt(metadata[stepKey], 10, 64)
	if err != nil || metadata[jobKey] == "" || metadata[stateKey] == "" {
		return Provenance{}, fmt.Errorf("find the job in its header: %w; only the exports of version 0.13 and later name it", ErrNotExist)
	}
	return Provenance{Job: metadata[jobKey], State: metadata[stateKey], Step: ringleader.Step(step)}, nil
}

func writeFile(w io.Writer, metadata map[string]string, tensors []RawTensor) error {
	f, err := safetensors.NewFile(metadata, rawsForFile(tensors)...)
	if err == nil {
		_, err = f.WriteTo(w)
	}
	if err != nil {
		return fmt.Errorf("write weights: %w", err)
	}
	return nil
}

// ReadWeights reads the parameters of a model from a safetensors file of size bytes. The file holds
// one float32 tensor for each parameter, in any order; the result has the order of model, whose
// data is ignored. The error lists the tensors that are missing, unexpected, or have another type
// or shape.
func ReadWeights(r io.Reader, size int64, model []Tensor) ([]Tensor, error) {
	file, err := safetensors.NewReader(r, size)
	if err != nil {
		return nil, fmt.Errorf("read weights: %w", err)
	}
	if err := matchWeights(file.Entries(), model); err != nil {
		return nil, fmt.Errorf("read weights: %w: %w", ErrCorrupt, err)
	}
	at := map[string][]float32{}
	for _, e := range file.Entries() {
		at[e.Name] = make([]float32, e.Len())
		if err := file.Read(safetensors.Float32s(at[e.Name])); err != nil {
			return nil, fmt.Errorf("read weights: %w", err)
		}
	}
	params := make([]Tensor, 0, len(model))
	for _, p := range model {
		params = append(params, Tensor{Name: p.Name, Shape: slices.Clone(p.Shape), Data: at[p.Name]})
	}
	return params, nil
}

// maxTold is the largest number of differences in an error.
const maxTold = 10

func matchWeights(have []safetensors.Entry, model []Tensor) error {
	var wrong []string
	wanted, places := map[string]bool{}, map[string]int{}
	for i, e := range have {
		places[e.Name] = i
	}
	for _, p := range model {
		wanted[p.Name] = true
		i, found := places[p.Name]
		switch {
		case !found:
			wrong = append(wrong, fmt.Sprintf("%q is missing, the model has it with shape %v", p.Name, p.Shape))
		case have[i].Type != safetensors.F32 || !slices.Equal(have[i].Shape, p.Shape):
			wrong = append(wrong, fmt.Sprintf("%q is %s %v, the model has F32 %v", p.Name, have[i].Type, have[i].Shape, p.Shape))
		}
	}
	for _, e := range have {
		if !wanted[e.Name] {
			wrong = append(wrong, fmt.Sprintf("%q is %s %v, the model has none of that name", e.Name, e.Type, e.Shape))
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	if more := len(wrong) - maxTold; more > 0 {
		wrong = append(wrong[:maxTold], fmt.Sprintf("and %d more", more))
	}
	return errors.New(strings.Join(wrong, "; "))
}

// Start returns the state of a job at step 0 with the given parameters and zero moments.
func Start(job ringleader.Digest, params []Tensor) *State {
	st := &State{Job: job, Params: params, Scalars: Scalars{Beta1Power: 1, Beta2Power: 1}}
	for _, p := range params {
		zero := func() Tensor { return Tensor{Name: p.Name, Shape: p.Shape, Data: make([]float32, len(p.Data))} }
		st.Moment1, st.Moment2 = append(st.Moment1, zero()), append(st.Moment2, zero())
	}
	return st
}
