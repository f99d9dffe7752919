package checkpoints

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// Frozen is what a model has beside the tensors of its state. Training needs none of it from a
// checkpoint, because the job makes it again. Readers of the whole model do.
type Frozen struct {
	Constants []Constant
	Aliases   map[string]string // further names of tensors, such as tied weights: alias to name
	Source    *ConstantSource
	Outline   Outline
}

// Constant is a tensor that has its first value: a frozen parameter, or a buffer.
type Constant struct {
	Name   string            `json:"name"`
	Type   safetensors.DType `json:"dtype"`
	Shape  []int             `json:"shape"`
	SHA256 string            `json:"sha256"` // of the elements
}

// ConstantSource has the elements of constants.
type ConstantSource struct {
	// Read returns these constants, in any order. Several goroutines may call it.
	Read func(ctx context.Context, constants []Constant) ([]RawTensor, error)

	verified sync.Map // URLs of the shared files that this source has read back
}

// A constant of SharedBytes or more is stored once for all checkpoints of a run, in a file of its
// own in the folder SharedFolder beside them. Smaller ones are in each checkpoint, in the file
// ConstantsName.
const (
	SharedBytes   = 256 << 10
	SharedFolder  = "constants"
	ConstantsName = "model-constants.safetensors"
)

// TermsFolder is the folder of a store with the weights that were chosen for its checkpoints'
// terms.
const TermsFolder = "terms"

// Bytes returns the size of the elements.
func (c Constant) Bytes() int64 {
	n := int64(c.Type.Size())
	for _, d := range c.Shape {
		n *= int64(d)
	}
	return n
}

// file returns the name of the constant's file, relative to the directory of a checkpoint.
func (c Constant) file() string {
	if c.Bytes() < SharedBytes {
		return ConstantsName
	}
	h := beginHash(c.Name, c.Type, c.Shape)
	h.Write([]byte(c.SHA256))
	return fmt.Sprintf("../%s/%x.safetensors", SharedFolder, h.Sum(nil)[:16])
}

// groupConstants returns the constants by the names of their files in the store.
func groupConstants(dir string, constants []Constant) map[string][]Constant {
	files := map[string][]Constant{}
	for _, c := range constants {
		name := path.Join(dir, c.file())
		files[name] = append(files[name], c)
	}
	return files
}

// writeFiles stores the constants of the checkpoint in dir, and reads them back. It writes a shared
// file only if the store has no good one.
func (f *Frozen) writeFiles(ctx context.Context, store Store, dir string) error {
	files := groupConstants(dir, f.Constants)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		url, shared := store.URL()+"/"+name, path.Base(name) != ConstantsName
		err := ErrNotExist
		if _, verified := f.Source.verified.Load(url); verified {
			_, err = store.Stat(ctx, name)
		} else if shared {
			_, err = readConstants(ctx, store, name, files[name], false)
		}
		// Without the permission to list objects, S3 answers "access denied" for a missing one.
		if IsDamage(err) || errors.Is(err, ErrDenied) {
			err = f.writeFile(ctx, store, name, files[name])
		}
		if err != nil {
			return fmt.Errorf("write constants: %w", err)
		}
		if shared {
			f.Source.verified.Store(url, true)
		}
	}
	return writeOutline(ctx, store, dir, f.Outline)
}

func (f *Frozen) writeFile(ctx context.Context, store Store, name string, constants []Constant) error {
	tensors, err := f.Source.Read(ctx, constants)
	if err != nil {
		return err
	}
	file, err := safetensors.NewFile(torchMetadata, rawsForFile(tensors)...)
	if err != nil {
		return err
	}
	if err := store.Put(ctx, name, io.NewSectionReader(file, 0, file.Size()), file.Size(), nil, false); err != nil {
		return err
	}
	_, err = readConstants(ctx, store, name, constants, false)
	return err
}

// readConstants verifies that a file has exactly these constants. With keep it returns them.
func readConstants(
	ctx context.Context, store Store, name string, want []Constant, keep bool,
) (tensors []RawTensor, err error) {
	if CheckName(name) != nil { // the root of the store is the checkpoint's directory
		return nil, fmt.Errorf("%s: %w: tensor %q is in the folder %s beside the run's checkpoints",
			name, ErrNotExist, want[0].Name, SharedFolder)
	}
	info, err := store.Stat(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("tensor %q: %w", want[0].Name, err)
	}
	body, err := store.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer func() {
		if errors.Is(err, safetensors.ErrFormat) {
			err = fmt.Errorf("%s: %w: %w", name, ErrCorrupt, err)
		}
		err = errors.Join(err, body.Close())
	}()
	file, err := safetensors.NewReader(body, info.Size)
	if err != nil {
		return nil, err
	}
	if len(file.Entries()) != len(want) {
		return nil, fmt.Errorf("%s: %w: %d tensors, the index gives %d", name, ErrCorrupt, len(file.Entries()), len(want))
	}
	for _, e := range file.Entries() {
		h, t := sha256.New(), RawTensor{}
		if keep {
			t, err = readRaw(file, e)
			h.Write(t.Data)
		} else {
			err = file.Copy(h)
		}
		if err != nil {
			return nil, err
		}
		sum := hex.EncodeToString(h.Sum(nil))
		if !slices.ContainsFunc(want, func(c Constant) bool {
			return c.Name == e.Name && c.Type == e.Type && slices.Equal(c.Shape, e.Shape) && c.SHA256 == sum
		}) {
			return nil, fmt.Errorf("%s: %w: tensor %q is not the one in the index", name, ErrCorrupt, e.Name)
		}
		tensors = append(tensors, t)
	}
	return tensors, nil
}

// readIndex reads and verifies the index of the checkpoint in dir.
func readIndex(ctx context.Context, store Store, dir string) (x index, err error) {
	m, _, err := ReadManifest(ctx, store, dir)
	if err != nil {
		return x, err
	}
	b, err := readListed(ctx, store, dir, m, IndexName)
	if err == nil && json.Unmarshal(b, &x) != nil {
		err = fmt.Errorf("%s: %w: it is no index", joinPath(dir, IndexName), ErrCorrupt)
	}
	return x, err
}

// VerifyConstants reads the constants and the outline of the checkpoint in dir, which Load and
// Verify leave out, and returns all problems.
func VerifyConstants(ctx context.Context, store Store, dir string) (problems []error) {
	x, err := readIndex(ctx, store, dir)
	if err != nil {
		return []error{err}
	}
	if _, err := readOutline(ctx, store, dir); err != nil {
		problems = append(problems, err)
	}
	files := groupConstants(dir, x.Constants)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if _, err := readConstants(ctx, store, name, files[name], false); err != nil {
			problems = append(problems, err)
		}
	}
	return problems
}

// WholeModel returns all tensors of the model of the checkpoint in dir: those of st, which Load has
// returned for dir, the constants, and a copy of a tensor for each further name. Errors are those
// of Load.
func WholeModel(ctx context.Context, store Store, dir string, st *State) ([]RawTensor, error) {
	x, err := ReadFrozen(ctx, store, dir)
	if err != nil {
		return nil, err
	}
	constants, err := x.Source.Read(ctx, x.Constants)
	if err != nil {
		return nil, err
	}
	model := slices.Concat(st.ModelTensors(), constants)
	for _, alias := range slices.Sorted(maps.Keys(x.Aliases)) {
		i := slices.IndexFunc(model, func(t RawTensor) bool { return t.Name == x.Aliases[alias] })
		if i < 0 {
			return nil, fmt.Errorf("read model: %w: no tensor %q for the alias %q", ErrCorrupt, x.Aliases[alias], alias)
		}
		model = append(model, RawTensor{alias, model[i].Type, model[i].Shape, model[i].Data})
	}
	return model, nil
}

// listShared returns the shared files to which the checkpoint in dir refers. It also reads the
// index of an unfinished checkpoint.
func listShared(ctx context.Context, store Store, dir string) ([]string, error) {
	b, err := ReadObject(ctx, store, joinPath(dir, IndexName), maxSmall)
	if errors.Is(err, ErrNotExist) {
		return nil, nil
	}
	var x index
	if err == nil {
		err = json.Unmarshal(b, &x)
	}
	files := groupConstants(dir, x.Constants)
	delete(files, path.Join(dir, ConstantsName))
	return slices.Sorted(maps.Keys(files)), err
}

// deleteShared removes those of some shared files to which no checkpoint beside dir refers. A
// checkpoint that is being written needs no others: the constants of a run only become fewer.
func deleteShared(ctx context.Context, store Store, dir string, files []string) error {
	if len(files) == 0 {
		return nil
	}
	parent, _ := path.Split(dir)
	beside, err := List(ctx, store, parent)
	if errors.Is(err, ErrDenied) {
		return nil // the permission to list is optional
	}
	for _, f := range beside {
		if err != nil || len(files) == 0 {
			break
		}
		var used []string
		used, err = listShared(ctx, store, f.Dir)
		if errors.Is(err, ErrDenied) {
			return nil // an archived checkpoint may need any of them
		}
		files = slices.DeleteFunc(files, func(name string) bool { return slices.Contains(used, name) })
	}
	for _, name := range files {
		if err == nil {
			err = store.Delete(ctx, name)
		}
	}
	return err
}
