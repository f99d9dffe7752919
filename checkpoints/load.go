package checkpoints

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// Load reads the checkpoint in dir. It verifies the manifest, the size and hash of every file, and
// the digest of the state, so that the returned state equals the saved one bit by bit. Damage is
// ErrCorrupt or ErrNotExist; other errors come from the store. WholeModel adds what is Frozen.
func Load(ctx context.Context, store Store, dir string) (*State, *Manifest, error) {
	m, _, err := ReadManifest(ctx, store, dir)
	if err != nil {
		return nil, nil, fmt.Errorf("load checkpoint: %w", err)
	}
	l := newLoader(ctx, store, dir, m, true)
	for _, name := range append(partNames(m.Files), IndexName, JobName) {
		if err := l.readFile(name); err != nil {
			return nil, nil, fmt.Errorf("load checkpoint: %w", err)
		}
	}
	st, err := l.buildState()
	if err != nil {
		return nil, nil, fmt.Errorf("load checkpoint %s: %w", dir, err)
	}
	return st, m, nil
}

// Verify reads the checkpoint in dir like Load, but goes on after a problem and returns all
// problems. A good checkpoint has none. Verify needs no memory for the tensors.
func Verify(ctx context.Context, store Store, dir string) []error {
	m, _, err := ReadManifest(ctx, store, dir)
	if err != nil {
		return []error{err}
	}
	var problems []error
	l := newLoader(ctx, store, dir, m, false)
	for _, name := range append(partNames(m.Files), IndexName, JobName) {
		if err := l.readFile(name); err != nil {
			problems = append(problems, err)
		}
	}
	if len(problems) == 0 {
		if _, err := l.buildState(); err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", dir, err))
		}
	}
	return problems
}

// loader builds a state from the files of a checkpoint. It hashes the tensors while it reads them.
// The model's files come first, so that the place of each moment in the state is known.
type loader struct {
	ctx     context.Context
	store   Store
	dir     string
	m       *Manifest
	st      *State
	moments map[string]hashedTensor // by name with suffix
	scalars map[string]safetensors.Data

	keep   bool              // tensors get their data
	buffer []float32         // for a chunk of a tensor
	places map[string]uint64 // by name: index of a parameter's first word
	size   uint64            // number of the parameters' words
	sum    uint64            // of the hashes of the tensors in st
}

// hashedTensor is a tensor with the sum of its words' hashes.
type hashedTensor struct {
	Tensor
	sum uint64
}

// chunkElements is the size of loader.buffer: a chunk stays in the cache while it is hashed twice.
const chunkElements = 1 << 16

func newLoader(ctx context.Context, store Store, dir string, m *Manifest, keep bool) *loader {
	st := &State{Job: m.Job, Step: m.Step}
	if hasFile(m.Files, TreeName) {
		st.Own = &OwnState{}
	}
	return &loader{
		ctx: ctx, store: store, dir: dir, m: m, st: st,
		moments: map[string]hashedTensor{}, scalars: map[string]safetensors.Data{},
		keep: keep, buffer: make([]float32, chunkElements), places: map[string]uint64{},
	}
}

// readFile reads and verifies one file and keeps its tensors. If the hash of the file is wrong, the
// error says so, even if the content has other problems.
func (l *loader) readFile(file string) (err error) {
	f, _ := l.m.findFile(file) // DecodeManifest has checked the list
	name := joinPath(l.dir, file)
	info, err := l.store.Stat(l.ctx, name)
	if err != nil {
		return err
	}
	if info.Size != f.Size {
		return fmt.Errorf("%s: %w: %d bytes, the manifest gives %d", name, ErrCorrupt, info.Size, f.Size)
	}
	body, err := l.store.Open(l.ctx, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, body.Close()) }()
	hash := sha256.New()
	r := io.TeeReader(body, hash)
	contentErr := l.readTensors(f, r)
	if errors.Is(contentErr, safetensors.ErrFormat) {
		contentErr = fmt.Errorf("%w: %w", ErrCorrupt, contentErr)
	}
	if contentErr != nil && !errors.Is(contentErr, ErrCorrupt) {
		return fmt.Errorf("%s: %w", name, contentErr)
	}
	if _, err := io.Copy(io.Discard, r); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if hex.EncodeToString(hash.Sum(nil)) != f.SHA256 {
		return wrongHash(name, f.SHA256)
	}
	if contentErr != nil {
		return fmt.Errorf("%s: %w", name, contentErr)
	}
	return nil
}

// readTensors reads the tensors of a file. Errors about the content wrap ErrCorrupt or
// safetensors.ErrFormat.
func (l *loader) readTensors(f FileInfo, r io.Reader) error {
	if f.Name == TreeName {
		return l.readTree(r)
	}
	if f.Name == PositionsName {
		return readScalar(r, &l.st.Scalars.Positions)
	}
	if f.Name == ValidationsName {
		return readScalar(r, &l.st.Scalars.Validations)
	}
	model := strings.HasPrefix(f.Name, "model-")
	if !model && !strings.HasPrefix(f.Name, "optimizer-") {
		return nil
	}
	tensors, err := safetensors.NewReader(r, f.Size)
	if err != nil {
		return err
	}
	for _, e := range tensors.Entries() {
		switch {
		case l.st.Own != nil && (model || strings.HasPrefix(e.Name, OptimizerPrefix)):
			err = l.readOwnTensor(tensors, e)
		case e.Type == safetensors.I8 && e.Name == exponentsName && !model:
			l.st.Exponents = make([]int8, e.Len())
			err = tensors.Read(safetensors.Int8s(l.st.Exponents))
		case e.Type != safetensors.F32:
			err = l.readScalar(tensors, e, model)
		case model:
			var t hashedTensor
			t, err = l.readFloats(tensors, e, l.size)
			l.st.Params, l.places[e.Name] = append(l.st.Params, t.Tensor), l.size
			l.size, l.sum = l.size+uint64(e.Len()), l.sum+t.sum
		default:
			l.moments[e.Name], err = l.readFloats(tensors, e, l.placeOfMoment(e.Name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readFloats reads a tensor whose first word has the index at in the state.
func (l *loader) readFloats(tensors *safetensors.Reader, e safetensors.Entry, at uint64) (hashedTensor, error) {
	t := hashedTensor{Tensor: Tensor{Name: e.Name, Shape: e.Shape}}
	if l.keep {
		t.Data = make([]float32, 0, e.Len())
	}
	err := tensors.ReadChunks(l.buffer, func(chunk safetensors.Float32s) {
		t.sum += exact.HashFloats(chunk, at)
		if at += uint64(len(chunk)); l.keep {
			t.Data = append(t.Data, chunk...)
		}
	})
	return t, err
}

// placeOfMoment returns the index of a moment's first word in the state. buildState refuses a
// moment that belongs to no parameter.
func (l *loader) placeOfMoment(name string) uint64 {
	if param, ok := strings.CutSuffix(name, moment2Suffix); ok {
		return 2*l.size + l.places[param]
	}
	return l.size + l.places[strings.TrimSuffix(name, moment1Suffix)]
}

// readScalar reads one scalar of the optimizer.
func (l *loader) readScalar(tensors *safetensors.Reader, e safetensors.Entry, model bool) error {
	var x safetensors.Data
	switch {
	case model || len(e.Shape) != 0:
		return fmt.Errorf("%w: tensor %q is %s %v, want F32", ErrCorrupt, e.Name, e.Type, e.Shape)
	case e.Type == safetensors.F64:
		x = make(safetensors.Float64s, 1)
	case e.Type == safetensors.U64:
		x = make(safetensors.Uint64s, 1)
	case e.Type == safetensors.I64:
		x = make(safetensors.Int64s, 1)
	default:
		return fmt.Errorf("%w: scalar %q is %s, want F64, U64 or I64", ErrCorrupt, e.Name, e.Type)
	}
	l.scalars[e.Name] = x
	return tensors.Read(x)
}

// buildState returns the state if it is complete and has the digest of the manifest.
func (l *loader) buildState() (*State, error) {
	st := l.st
	for _, p := range st.Params {
		st.Moment1 = append(st.Moment1, l.takeMoment(p.Name, moment1Suffix))
		st.Moment2 = append(st.Moment2, l.takeMoment(p.Name, moment2Suffix))
	}
	if err := st.check(l.keep); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if len(l.moments) > 0 {
		return nil, fmt.Errorf("%w: %d moments belong to no parameter", ErrCorrupt, len(l.moments))
	}
	var step int64
	if err := cmp.Or(
		setScalar(l, stepName, func(x safetensors.Int64s) { step = x[0] }),
		setScalar(l, beta1Name, func(x safetensors.Float64s) { st.Scalars.Beta1Power = x[0] }),
		setScalar(l, beta2Name, func(x safetensors.Float64s) { st.Scalars.Beta2Power = x[0] }),
		setScalar(l, ledgerName, func(x safetensors.Uint64s) { st.Scalars.Ledger = x[0] }),
		setScalar(l, usersName, func(x safetensors.Uint64s) { st.Scalars.Users = x[0] }),
		setScalar(l, tokensName, func(x safetensors.Uint64s) { st.Scalars.Tokens = x[0] }),
	); err != nil {
		return nil, err
	}
	if ringleader.Step(step) != st.Step {
		return nil, fmt.Errorf("%w: the optimizer is at step %d, the manifest at %d", ErrCorrupt, step, st.Step)
	}
	if d := st.finishDigest(l.sum, 3*l.size); d != l.m.State {
		return nil, fmt.Errorf("%w: the files hold state %s, the manifest says %s", ErrCorrupt, d, l.m.State)
	}
	if st.Own != nil {
		st.Params = st.Own.floats()
	}
	return st, nil
}

// takeMoment removes a moment from the map and gives it the name of its parameter. A missing moment
// is a zero Tensor, which State.Check refuses.
func (l *loader) takeMoment(param, suffix string) Tensor {
	t := l.moments[param+suffix]
	delete(l.moments, param+suffix)
	if t.Name != "" {
		t.Name = param
	}
	l.sum += t.sum
	return t.Tensor
}

func setScalar[T safetensors.Data](l *loader, name string, set func(T)) error {
	x, ok := l.scalars[name].(T)
	if !ok {
		return fmt.Errorf("%w: the scalar %q of the optimizer is missing or has another type", ErrCorrupt, name)
	}
	set(x)
	return nil
}
