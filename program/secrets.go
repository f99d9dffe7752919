package program

import (
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
)

// hideSecrets makes the redactor of the options, and puts it before Note. Printed lines and errors
// pass it where they come from the program.
func (o *Options) hideSecrets() {
	redactor, note := printable.NewRedactor(o.Secrets.Entries()), o.Note
	if o.redactor = redactor; note != nil {
		o.Note = func(text string) { note(redactor.Hide(text)) }
	}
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
