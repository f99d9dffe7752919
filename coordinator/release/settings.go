package release

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// setting is a field of a job, or one of its choices, that earlier releases cannot read.
type setting struct {
	field string
	value string // empty: any value but the field's zero value
	since Level
}

// settings has a row for each field and choice that Oldest cannot read. A job that uses one waits
// for workers that can read it, and is refused while a coordinator cannot.
var settings = []setting{
	{"what.ranker.follow_rates", "", V015},
}

// oldestCorrections are the values of what.program.corrections that Oldest can read.
const oldestCorrections = job.EvaluatedAnnotations + " " + job.SetupSeed + " " + job.WorldSize + " " + job.Namesakes + " " +
	job.ValidationSteps + " " + job.ScoredWeights

// Need is the oldest release that can read a job. The zero Need allows any release.
type Need struct {
	Level   Level
	Setting string // the reason, as "FIELD: VALUE"
}

// RecordNeed writes a job's need into its demand.
func RecordNeed(d *logpb.Demand, s *job.Spec) {
	for _, row := range settings {
		text, isUsed := row.describeUse(s)
		if !isUsed || row.since <= Level(d.MinLevel) {
			continue
		}
		d.MinLevel = int32(row.since)
		d.MinLevelSetting = text
	}
	if later := s.What.Program.Corrections.Without(oldestCorrections); later != "" && Level(d.MinLevel) < V015 {
		d.MinLevel = int32(V015)
		d.MinLevelSetting = fmt.Sprintf("what.program.corrections: %s", later)
	}
}

// ReadNeed returns the need that RecordNeed has written.
func ReadNeed(d *logpb.Demand) Need {
	return Need{Level(d.MinLevel), d.MinLevelSetting}
}

// describeUse reports whether a job uses the setting, and returns it as "FIELD: VALUE".
func (row setting) describeUse(s *job.Spec) (text string, isUsed bool) {
	field := findField(s, row.field)
	if field.IsZero() {
		return "", false
	}
	value := fmt.Sprint(field)
	return fmt.Sprintf("%s: %.100s", row.field, value), row.value == "" || row.value == value
}

// findField returns the field with a path such as "how.update", or the zero Value.
func findField(s *job.Spec, path string) reflect.Value {
	value := reflect.ValueOf(s).Elem()
	for name := range strings.SplitSeq(path, ".") {
		section := value
		value = reflect.Value{}
		for f := range section.Type().Fields() {
			if nameField(f) == name {
				value = section.FieldByIndex(f.Index)
			}
		}
		if !value.IsValid() {
			break
		}
	}
	return value
}

// nameField returns the name under which peers receive a field.
func nameField(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}
