package job

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// noteNewKeys names the keys of a program's config that the job file does not have. Only the
// program knows its keys, so a misspelled one is no error, but it changes nothing.
func noteNewKeys(file *yaml.Node, config Values) []string {
	var inFile any
	if n := childOf(childOf(childOf(file, "what"), "program"), "config"); n != nil {
		inFile, _ = valueOfNode(n) // the file has been decoded without an error
	}
	assigned, _ := decodeValues([]byte(config))
	return slices.Compact(compareKeys("what.program.config", inFile, assigned))
}

// compareKeys returns a note for each key of assigned, at any depth, that inFile lacks.
func compareKeys(path string, inFile, assigned any) (notes []string) {
	switch assigned := assigned.(type) {
	case map[string]any:
		known, _ := inFile.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(assigned)) {
			if value, found := known[key]; found {
				notes = append(notes, compareKeys(path+"."+key, value, assigned[key])...)
				continue
			}
			hint := ""
			if near := nearestKey(key, slices.Sorted(maps.Keys(known))); near != "" {
				hint = fmt.Sprintf("; did you mean %q?", near)
			}
			notes = append(notes, fmt.Sprintf(
				"the job file has no key %q under %s, so it changes nothing unless the program reads it%s", check.ClipText(key), path, hint))
		}
	case []any:
		if reflect.DeepEqual(inFile, assigned) { // the search below is quadratic
			return nil
		}
		// An assignment replaces a list. An item should have the keys of some item in the file.
		items, _ := inFile.([]any)
		for _, item := range assigned {
			var fewest []string
			for i, model := range items {
				if more := compareKeys(path+"[]", model, item); i == 0 || len(more) < len(fewest) {
					fewest = more
				}
				if len(fewest) == 0 {
					break
				}
			}
			notes = append(notes, fewest...)
		}
	}
	return notes
}
