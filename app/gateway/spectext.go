package gateway

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/ringleader-dev/ringleader/job"
)

// specText is a job file as a page shows it.
type specText struct {
	Spec   string // indented JSON; empty: the job has none any more
	File   string // of the program, if there is one
	Source string

	HasProject bool // that can be downloaded
}

// showSpec returns the text of a canonical spec. Of a program it leaves out the fields that only
// other models have, and takes out the source.
func showSpec(canonical []byte) (text specText) {
	if spec, err := job.FromCanonical(canonical); err == nil && spec.What.HasProgram() {
		w := &spec.What
		text.File, text.Source, text.HasProject = w.Program.File, w.Program.Source, w.Program.Archive != ""
		hidden := []string{"what.model", "what.loss", "what.negatives", "what.precision", "what.program.source"}
		if w.Data == "" {
			hidden = append(hidden, "what.data")
		}
		for _, field := range w.Optimizer.AbsentFields() {
			hidden = append(hidden, "what.optimizer."+field)
		}
		canonical = dropFields("", canonical, hidden)
	}
	var indented bytes.Buffer
	if len(canonical) > 0 && json.Indent(&indented, canonical, "", "  ") == nil {
		text.Spec = indented.String()
	}
	return text
}

// dropFields returns valid JSON without the fields that have these paths. The others keep their
// order. prefix is the path of the value, with a dot.
func dropFields(prefix string, value json.RawMessage, hidden []string) json.RawMessage {
	d := json.NewDecoder(bytes.NewReader(value))
	if open, _ := d.Token(); open != json.Delim('{') || prefix == "what.program.config." {
		return value
	}
	var fields [][]byte
	for d.More() {
		token, _ := d.Token()
		key, _ := token.(string)
		var inner json.RawMessage
		if d.Decode(&inner) != nil {
			return value
		}
		if prefix+key == "what.users_per_shard" {
			key = "examples_per_shard"
		}
		if name, _ := json.Marshal(key); !slices.Contains(hidden, prefix+key) {
			fields = append(fields, slices.Concat(name, []byte(":"), dropFields(prefix+key+".", inner, hidden)))
		}
	}
	return slices.Concat([]byte("{"), bytes.Join(fields, []byte(",")), []byte("}"))
}
