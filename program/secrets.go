package program

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
)

// Text that a program chooses passes the redactor before it is stored or shown: printed lines and
// answers in package pyproc, and the names of numbers and files in hideInNames. Source, config,
// hashes, names of tensors and the contents of files never do, since results depend on them.

// hideSecrets makes the redactor of the options, and puts it before Note.
func (o *Options) hideSecrets() {
	redactor, note := printable.NewRedactor(o.Secrets.Entries()), o.Note
	if o.redactor = redactor; note != nil {
		o.Note = func(text string) { note(redactor.Hide(text)) }
	}
	// An earlier version has stored the sample as it was.
	o.What.Program.DataSample = redactor.HideInSample(o.What.Program.DataSample)
}

func (o *Options) hasSecret(text string) bool { return o.redactor.Hide(text) != text }

// hideInNames returns names without secrets and credentials. Names that differed still do. The
// public ones stay: each user sees them in the job file.
func hideInNames(r *printable.Redactor, names []string, public ...string) []string {
	hidden, taken := make([]string, len(names)), map[string]bool{}
	for _, name := range names {
		taken[name] = true
	}
	for i, name := range names {
		plain := printable.HideCredentials(r.HideInName(name))
		if slices.Contains(public, name) {
			plain = name
		}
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
func (o *Options) hideInNumbers(numbers []Number) (hidden []Number) {
	var names []string
	for _, n := range numbers {
		names = append(names, n.Name)
	}
	for i, name := range hideInNames(o.redactor, names, o.Checkpoint.Best.Min, o.Checkpoint.Best.Max) {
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
