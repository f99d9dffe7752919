package job_test

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

const referencePage = "docs/reference/job-file.md"

// referenceRow matches the first two cells of a row of the reference: the field and its default.
var referenceRow = regexp.MustCompile("(?m)^\\| `((?:name|what|how)[a-z0-9_.]*)` \\| ([^|]*) \\|")

// TestReference: the reference has a row for each field and for nothing else, and a default that
// it gives as a plain value is the default.
func TestReference(t *testing.T) {
	page, err := os.ReadFile("../" + referencePage)
	if err != nil {
		t.Fatal(err)
	}
	defaults := map[string]string{}
	for _, row := range referenceRow.FindAllStringSubmatch(string(page), -1) {
		defaults[row[1]] = row[2]
	}
	_, filledIn, _ := strings.Cut(string(page), "## Fields that Ringleader fills in")
	for _, name := range regexp.MustCompile("`(.+?)`").FindAllStringSubmatch(filledIn, -1) {
		defaults[name[1]] = "filled in"
	}
	var visit func(prefix string, section reflect.Type)
	visit = func(prefix string, section reflect.Type) {
		for f := range section.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
			if name == "" || name == "-" {
				continue
			}
			field := prefix + name
			value, documented := defaults[field]
			delete(defaults, field)
			switch {
			case documented:
				checkDefault(t, field, value)
			case f.Type.Kind() == reflect.Struct:
				visit(field+".", f.Type)
			default:
				t.Errorf("%s lacks the field %s. Add this row beside the rows of %s*:\n| `%[2]s` | DEFAULT | MEANING |",
					referencePage, field, prefix)
			}
		}
	}
	visit("", reflect.TypeFor[job.Spec]())
	for field := range defaults {
		t.Errorf("%s has a row for %s, which is no field of job.Spec: correct or remove the row", referencePage, field)
	}
}

// checkDefault checks a cell that is one value in backquotes: to set it must change nothing.
func checkDefault(t *testing.T, field, cell string) {
	t.Helper()
	value := strings.Trim(cell, "`")
	if cell != "`"+value+"`" || strings.Contains(value, "`") {
		return
	}
	doc := minimal
	switch {
	case strings.HasPrefix(field, "what.ranker."):
		doc = "what: {data: d, steps: 10, task: rank}"
	case strings.HasPrefix(field, "what.program."):
		doc = "what: {program: {file: a.py}, steps: 10}"
	}
	if got, err := job.Parse([]byte(doc), "/jobs", field+"="+value); err != nil || got != parse(t, doc) {
		t.Errorf("%s gives %s as the default of %s, but to set it changes the job (error: %v): "+
			"correct the cell, or describe the default in words", referencePage, cell, field, err)
	}
}
