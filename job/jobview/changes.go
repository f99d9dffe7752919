package jobview

import (
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
)

// Describe returns ListChanges for an error, as " (changed: what.seed)", or "" without a change.
func Describe(now, was job.What) string { return Format(ListChanges(now, was)) }

// Format is Describe for a list of changes.
func Format(changes []string) string {
	if len(changes) == 0 {
		return ""
	}
	return " (changed: " + strings.Join(changes, ", ") + ")"
}

// ListChanges names the fields of the job digest and the files in which two jobs differ.
func ListChanges(now, was job.What) []string {
	fields := ListFields("what", now.Decisive(), was.Decisive())
	for i, field := range fields {
		switch {
		case field == "what.program.source":
			fields[i] = "the text of " + printable.Escape(filepath.Base(now.Program.File))
		case field == "what.data_digest" && now.HasProgram():
			fields[i] = "the program's examples or first parameters"
		case field == "what.data_digest":
			fields[i] = "the content of what.data"
		}
	}
	if edited := NameEdited(now.Program, was.Program); edited != "" {
		fields = append(fields, edited)
	}
	return fields
}

// ListFields returns the names in a job file of the fields in which two sections differ.
func ListFields[T job.What | job.How](section string, a, b T) []string {
	return listDifferences(section, reflect.ValueOf(a), reflect.ValueOf(b))
}

// NameEnvironmentChange names a difference between the Python packages of two programs, or returns
// "".
func NameEnvironmentChange(a, b *job.Program) string {
	if a.Environment != b.Environment || a.Extras != b.Extras || a.Groups != b.Groups || a.Packages != b.Packages {
		return "the packages of what.program.environment"
	}
	own, others := project.ReadImports(a.Files), project.ReadImports(b.Files)
	for _, name := range slices.Sorted(maps.Keys(own)) {
		if other, known := others[name]; known && other.Direct && other.Hash != own[name].Hash {
			return "the package " + printable.Escape(name)
		}
	}
	return ""
}

func listDifferences(name string, a, b reflect.Value) (fields []string) {
	if a.Kind() != reflect.Struct {
		if a.Equal(b) {
			return nil
		}
		return []string{name}
	}
	for i := range a.NumField() {
		fields = append(fields, listDifferences(name+"."+a.Type().Field(i).Tag.Get("yaml"), a.Field(i), b.Field(i))...)
	}
	return fields
}

// NameEdited names the first files in which two programs differ, or returns "".
func NameEdited(a, b job.Program) string {
	const named = 5
	changed := project.ListChanged(a.Files, b.Files)
	if len(changed) > named {
		changed = append(changed[:named], fmt.Sprintf("%d more", len(changed)-named))
	}
	return printable.Escape(strings.Join(changed, ", "))
}
