package release

import (
	"cmp"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Each kind of job validates different fields.
const (
	embeddingJob = "what: {data: /data, steps: 1}"
	rankingJob   = "what: {data: /data, steps: 1, task: rank}"
	programJob   = "what: {program: {file: a.py}, steps: 1}"
	streamJob    = "what: {program: {file: a.py, stream: true}, steps: 1}"
)

var kindsOfJobs = []string{embeddingJob, rankingJob, programJob, streamJob}

func parseJob(t *testing.T, text string, assignments ...string) *job.Spec {
	t.Helper()
	s, err := job.Parse([]byte(text), "/", assignments...)
	if err != nil {
		t.Fatal(err)
	}
	return &s
}

// collectFields adds the fields of a section and of its subsections, by path.
func collectFields(fields map[string]reflect.StructField, prefix string, section reflect.Type) {
	for f := range section.Fields() {
		path := prefix + nameField(f)
		if !f.IsExported() || nameField(f) == "-" {
			continue
		}
		fields[path] = f
		if f.Type.Kind() == reflect.Struct {
			collectFields(fields, path+".", f.Type)
		}
	}
}

// listChoices returns the values that validation offers in the place of a wrong one.
func listChoices(t *testing.T, field string) (choices []string) {
	offer := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(field) + `:? is "\?"; allowed: (.*)$`)
	for _, text := range kindsOfJobs {
		s := parseJob(t, text)
		findField(s, field).SetString("?")
		err := s.Validate()
		if err == nil {
			continue
		}
		if m := offer.FindStringSubmatch(err.Error()); m != nil {
			choices = append(choices, strings.Split(m[1], ", ")...)
		}
	}
	choices = slices.DeleteFunc(choices, func(c string) bool { return strings.Contains(c, " ") })
	slices.Sort(choices)
	return slices.Compact(choices)
}

// TestEverySettingHasARelease fails for a new field or choice without a row. A job that used it
// would be sent to workers that cannot read it.
func TestEverySettingHasARelease(t *testing.T) {
	text, err := os.ReadFile("testdata/settings-of-oldest.txt")
	if err != nil {
		t.Fatal(err)
	}
	old := strings.Fields(string(text))
	unseen := map[string]bool{}
	for _, name := range old {
		unseen[name] = true
	}
	for _, row := range settings {
		unseen[strings.TrimSuffix(row.field+"="+row.value, "=")] = true
	}
	require := func(field, value string) {
		name := strings.TrimSuffix(field+"="+value, "=")
		if !unseen[name] {
			t.Errorf("%s is new; %s", name, adviseRow(field, value))
		}
		delete(unseen, name)
	}

	fields := map[string]reflect.StructField{}
	collectFields(fields, "", reflect.TypeFor[job.Spec]())
	for path, f := range fields {
		var choices []string
		if f.Type.Kind() == reflect.String {
			choices = listChoices(t, path)
		}
		for _, choice := range choices {
			require(path, choice)
		}
		if len(choices) == 0 {
			require(path, "")
		}
		isOld := slices.ContainsFunc(old, func(name string) bool { return name == path || strings.HasPrefix(name, path+"=") })
		if !isOld && !strings.Contains(f.Tag.Get("json"), ",omit") {
			t.Errorf("%s needs omitzero in its JSON tag, or earlier releases cannot read any job", path)
		}
	}
	for name := range unseen {
		t.Errorf("%s is listed, but jobs have no such setting", name)
	}
}

func TestDefaultJobsRunOnAnyRelease(t *testing.T) {
	for _, text := range kindsOfJobs {
		var d logpb.Demand
		RecordNeed(&d, parseJob(t, text))
		if need := ReadNeed(&d); need != (Need{}) {
			t.Errorf("%s needs %v", text, need)
		}
	}
}

func TestNeeds(t *testing.T) {
	if !slices.IsSortedFunc(settings, func(a, b setting) int { return cmp.Compare(a.since, b.since) }) {
		t.Error("the settings are not sorted by release")
	}
	defer func(table []setting) { settings = table }(settings)
	settings = []setting{{"what.reduction", "exact24", Own}, {"what.program.host", "", Own + 1}}
	for assignments, expected := range map[string]Need{
		"what.reduction=exact16":                            {},
		"what.program.waive=[precision,file:a]":             {},
		"what.program.corrections=world_size":               {},
		"what.reduction=exact24":                            {Own, "what.reduction: exact24"},
		"what.program.host=portable what.reduction=exact24": {Own + 1, "what.program.host: portable"},
	} {
		var d logpb.Demand
		RecordNeed(&d, parseJob(t, programJob, strings.Fields(assignments)...))
		if need := ReadNeed(&d); need != expected {
			t.Errorf("%s needs %v, expected %v", assignments, need, expected)
		}
	}
}

func TestOwnLevelIsTheVersion(t *testing.T) {
	version, err := os.ReadFile("../../cmd/ringleader/VERSION")
	if err != nil || strings.TrimSpace(string(version)) != Own.String() {
		t.Errorf("the version is %q, but Own is %s (%v)", version, Own, err)
	}
	if Oldest.LogVersion() == 0 || Own.LogVersion() < Oldest.LogVersion() {
		t.Errorf("a release lacks its version of the log: %v", logVersions)
	}
}
