package program

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
)

// Text that a program chooses passes the redactor before it is stored or shown: printed lines in
// output, answers in hideInAnswer, and the names of numbers and files in hideInNames. Source,
// config, hashes, names of tensors and the contents of files never do, since results depend on
// them.

// hideSecrets makes the redactor of the options, and puts it before Note.
func (o *Options) hideSecrets() {
	redactor, note := printable.NewRedactor(o.Secrets.Entries()), o.Note
	if o.redactor = redactor; note != nil {
		o.Note = func(text string) { note(redactor.Hide(text)) }
	}
	// An earlier version has stored the sample as it was.
	o.What.Program.DataSample = redactor.HideInSample(o.What.Program.DataSample)
}

// textFields are the fields of answers that have text for people, or lists of such texts.
var textFields = []string{"error", "files", "how", "notes", "spoiled", "threads"}

// hideInAnswer returns an answer of Python without secrets and credentials in its texts. The other
// fields keep their bytes, because some become a part of the state as they are.
func hideInAnswer(r *printable.Redactor, answer []byte) []byte {
	hasField := func(name string) bool { return bytes.Contains(answer, []byte(`"`+name+`"`)) }
	if !slices.ContainsFunc(textFields, hasField) && !hasField("sample") {
		return answer
	}
	var hidden []byte
	fields, copied := json.NewDecoder(bytes.NewReader(answer)), 0
	for _, err := fields.Token(); err == nil && fields.More(); {
		var value json.RawMessage
		token, _ := fields.Token() // Decode fails too
		name, _ := token.(string)
		hide := func(text string) string { return printable.HideCredentials(r.Hide(text)) }
		if name == "sample" {
			hide = r.HideInSample
		}
		if err = fields.Decode(&value); err == nil && (name == "sample" || slices.Contains(textFields, name)) {
			end := int(fields.InputOffset())
			hidden, copied = slices.Concat(hidden, answer[copied:end-len(value)], hideInValue(value, hide)), end
		}
	}
	return append(hidden, answer[copied:]...)
}

// hideInValue changes a text or a list of texts in JSON, and returns other values as they are.
func hideInValue(value []byte, hide func(string) string) []byte {
	var text string
	var texts []string
	if json.Unmarshal(value, &texts) == nil {
		for i := range texts {
			texts[i] = hide(texts[i])
		}
		value, _ = json.Marshal(texts)
	} else if json.Unmarshal(value, &text) == nil {
		value, _ = json.Marshal(hide(text))
	}
	return value
}

// hideInNames returns names without secrets and credentials. Names that differed still do.
func hideInNames(r *printable.Redactor, names []string) []string {
	hidden, taken := make([]string, len(names)), map[string]bool{}
	for _, name := range names {
		taken[name] = true
	}
	for i, name := range names {
		plain := printable.HideCredentials(r.Hide(name))
		hidden[i] = plain
		for n := 2; plain != name && taken[hidden[i]]; n++ {
			hidden[i] = fmt.Sprintf("%s~%d", plain, n)
		}
		taken[hidden[i]] = true
	}
	return hidden
}

// hideInKeys is hideInNames for the keys of a map.
func hideInKeys[V any](r *printable.Redactor, values map[string]V) map[string]V {
	names, hidden := slices.Sorted(maps.Keys(values)), make(map[string]V, len(values))
	for i, name := range hideInNames(r, names) {
		hidden[name] = values[names[i]]
	}
	return hidden
}

// hideInNumbers is hideInNames for the results of evaluate.
func hideInNumbers(r *printable.Redactor, numbers []Number) (hidden []Number) {
	var names []string
	for _, n := range numbers {
		names = append(names, n.Name)
	}
	for i, name := range hideInNames(r, names) {
		hidden = append(hidden, Number{name, numbers[i].Value})
	}
	return hidden
}

// listWithheld returns the names of the variables of this process that the program does not get.
func (o *Options) listWithheld() []string {
	names, public, secrets := []string{}, o.What.Program.Env.Map(), o.Secrets.Map()
	for _, entry := range o.Environment {
		name, _, _ := strings.Cut(entry, "=")
		if _, given := public[name]; !given && secrets[name] == "" && sandbox.IsSecret(entry) {
			names = append(names, name)
		}
	}
	return names
}
