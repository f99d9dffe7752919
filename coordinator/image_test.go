package coordinator

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// image is a copy of a directory: the content of each file, by its path in the directory.
type image map[string][]byte

// readImage skips files that vanish meanwhile, since the log deletes segments in the background.
func readImage(t *testing.T, dir string) image {
	t.Helper()
	files := image{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			var content []byte
			if content, err = os.ReadFile(filepath.Join(dir, path)); err == nil {
				files[path] = content
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	return files
}

func (m image) writeTo(t *testing.T, dir string) {
	t.Helper()
	for name, content := range m {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// wantUnchanged fails the test unless a directory equals the image.
func (m image) wantUnchanged(t *testing.T, dir, after string) {
	t.Helper()
	if now := readImage(t, dir); !maps.EqualFunc(m, now, bytes.Equal) {
		t.Errorf("%s has changed the directory: it had %v, and has %v", after, m.listNames(), now.listNames())
	}
}

func (m image) listNames() []string { return slices.Sorted(maps.Keys(m)) }

// with returns a copy in which one file has another content. nil removes the file.
func (m image) with(name string, content []byte) image {
	changed := maps.Clone(m)
	changed[name] = content
	if content == nil {
		delete(changed, name)
	}
	return changed
}

// damagedImage is an image with one fault.
type damagedImage struct {
	image
	fault string
}

const blockSize = 4096

// listDamages returns the image with each of these faults in each file: it is removed, emptied or
// cut short, a used block is zeroed, or a bit of a used block is flipped.
func (m image) listDamages(random *rand.Rand) (all []damagedImage) {
	for _, name := range m.listNames() {
		content := m[name]
		add := func(fault string, changed []byte) {
			all = append(all, damagedImage{m.with(name, changed), name + " " + fault})
		}
		add("removed", nil)
		used := len(bytes.TrimRight(content, "\x00"))
		if used == 0 {
			continue
		}
		add("emptied", []byte{})
		add("cut in the middle", content[:used/2])
		add("cut at its end", content[:used-1])
		for start := 0; start < used; start += blockSize {
			end := min(start+blockSize, len(content))
			usedInBlock := len(bytes.TrimRight(content[start:end], "\x00"))
			if usedInBlock == 0 {
				continue
			}
			zeroed := bytes.Clone(content)
			clear(zeroed[start:end])
			add(fmt.Sprintf("zeroed at %d", start), zeroed)
			bit := 8*start + random.IntN(8*usedInBlock)
			add(fmt.Sprintf("flipped at bit %d", bit), flipBit(content, bit))
		}
	}
	return all
}

func flipBit(content []byte, bit int) []byte {
	flipped := bytes.Clone(content)
	flipped[bit/8] ^= 1 << (bit % 8)
	return flipped
}
