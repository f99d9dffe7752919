package main

import (
	"maps"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
)

func TestFileAndFolderOfOneName(t *testing.T) {
	files := []outputs.File{{Name: "a"}, {Name: "a/b"}, {Name: "a/b/c"}, {Name: "a~/d"}, {Name: "e"}}
	if got, want := renameClashes(files), map[string]string{"a": "a~~", "a/b": "a/b~"}; !maps.Equal(got, want) {
		t.Errorf("%v; want %v", got, want)
	}
}
