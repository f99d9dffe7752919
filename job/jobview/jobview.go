package jobview

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// HideProgram returns the JSON of a spec without the source of its program, and without anything in
// its config and arguments that looks like a key. All other bytes stay as they are.
func HideProgram(spec []byte) []byte {
	spec = editField(spec, "what.program.source", func(source string) string {
		if source == `""` {
			return source
		}
		return `"` + printable.Hidden + `"`
	})
	return editField(spec, "what.program.config", printable.HideKeysInJSON)
}

// editField returns valid JSON in which edit has replaced the value at a path of names with dots.
func editField(object []byte, path string, edit func(value string) string) []byte {
	name, rest, isNested := strings.Cut(path, ".")
	d := json.NewDecoder(bytes.NewReader(object))
	if open, _ := d.Token(); open != json.Delim('{') {
		return object
	}
	for d.More() {
		key, _ := d.Token()
		var value json.RawMessage
		if d.Decode(&value) != nil {
			return nil // it is no JSON, so nothing is safe to show
		}
		if key != name {
			continue
		}
		end := int(d.InputOffset())
		before, after := object[:end-len(value)], object[end:]
		if isNested {
			return slices.Concat(before, editField(value, rest, edit), after)
		}
		return slices.Concat(before, []byte(edit(string(value))), after)
	}
	return object
}
