package checkpoints_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
)

// TestFilesOfPeopleStay: neither retention nor the collection of unfinished checkpoints removes
// what a person has put into a checkpoint's directory.
func TestFilesOfPeopleStay(t *testing.T) {
	const dir = "step-00000001-00112233"
	foreign := []string{dir + "/copy/index.json", dir + "/model.onnx"}
	for name, remove := range map[string]func(checkpoints.Store) error{
		"Delete": func(s checkpoints.Store) error { return checkpoints.Delete(t.Context(), s, dir) },
		"Collect": func(s checkpoints.Store) error {
			_, err := checkpoints.Collect(t.Context(), s, "", 2, time.Now().Add(time.Hour))
			return err
		},
	} {
		store := mem.New()
		for _, file := range append([]string{dir + "/index.json", dir + "/model-00001-of-00002.safetensors"}, foreign...) {
			store.Set(file, []byte("x"))
		}
		err := remove(store)
		files, _ := store.List(t.Context(), "")
		if !slices.EqualFunc(files, foreign, func(f checkpoints.Info, name string) bool { return f.Name == name }) || err != nil {
			t.Errorf("%s leaves %v, error %v; want %q", name, files, err, foreign)
		}
	}
}
