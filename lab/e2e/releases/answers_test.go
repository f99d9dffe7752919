package releases

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A question is a command line, or a method and a path of the HTTP API. Its answer may grow, but
// must keep each field with its type.
type question struct {
	ask string
	// stable matches the paths of the fields that must keep their values too.
	stable string
}

const stableInJob = `^(\.jobs)?(\[\d+\])?\.(id|key|name|owner|state|kept|job_digest|spec\..*|checkpoints.*|events\[\d+\]\.(time|number))$`

var questions = []question{
	{"checkpoint list adamw --json", `step|digest`},
	{"runs compare adamw sgd normalized --points 4 --json -", ""},
	{"checkpoint list night2 --json", `\.(step|state_digest|runs\[\d+\]|value|best)$`},
	{"runs compare night1 night2 night3 --json -", `\.(state_digest|steps|scores\..*|(steps|values)\[\d+\])$`},
	{"job show tuesday --json", stableInJob + `|^\.(run|best\..*)$`},
	{"coordinator list --json", ""},
	{"queue list --json", `\.(name|weight|guarantee|limit)$`},
	{"job list --json", stableInJob},
	{"job show finished --json", stableInJob},
	{"job show failed --json", stableInJob},
	{"job show waiting --json", stableInJob},
	{"job show project --json", stableInJob},
	{"job list --sweep tune --json", stableInJob},
	{"job watch finished --json", stableInJob},
	{"job outputs project --json", `\.(name|size)$`},
	{"secret list --json", `\.name$`},
	{"usage --json", ""},
	{"GET /v1/jobs", stableInJob},
	{"GET /v1/jobs/failed", stableInJob},
	{"GET /v1/jobs/finished/series?name=loss", `\.(steps|values)\[`},
	{"GET /v1/jobs/unknown", `^\.status$`},
	{"GET /v1/coordinators", ""},
	{"GET /v1/queues", `\.(name|weight|guarantee|limit)$`},
	{"GET /v1/openapi.json", ""},
}

// askAll returns the answers to questions, which are JSON.
func (s *site) askAll(questions []question) map[string]json.RawMessage {
	s.Helper()
	answers := map[string]json.RawMessage{}
	for _, q := range questions {
		var answer string
		if path, ok := strings.CutPrefix(q.ask, "GET "); ok {
			_, answer = s.callAPI("GET", path, "", "")
		} else {
			answer = s.runCommand(q.ask)
		}
		answers[q.ask] = json.RawMessage(answer)
	}
	return answers
}

// listFacts returns what a caller may rely on in an answer: the path and type of each field, and
// the values of stable fields.
func (q question) listFacts(t *testing.T, answer []byte) (facts []string) {
	t.Helper()
	var document any
	if err := json.Unmarshal(answer, &document); err != nil {
		t.Fatalf("%s: %v\n%s", q.ask, err, answer)
	}
	stable, index := regexp.MustCompile(q.stable), regexp.MustCompile(`\[\d+\]`)
	var visit func(path string, value any)
	visit = func(path string, value any) {
		switch value := value.(type) {
		case nil:
			return
		case map[string]any:
			for name, field := range value {
				visit(path+"."+name, field)
			}
		case []any:
			for i, element := range value {
				visit(fmt.Sprintf("%s[%d]", path, i), element)
			}
		default:
			if q.stable != "" && stable.MatchString(path) {
				facts = append(facts, fmt.Sprintf("%s = %v", path, value))
			}
		}
		facts = append(facts, fmt.Sprintf("%s is a %T", index.ReplaceAllString(path, "[]"), value))
	}
	visit("", document)
	slices.Sort(facts)
	return slices.Compact(facts)
}

// findLost returns the facts of a former answer that the present one lacks.
func (q question) findLost(t *testing.T, former, present []byte) []string {
	t.Helper()
	facts := q.listFacts(t, present)
	return slices.DeleteFunc(q.listFacts(t, former), func(fact string) bool {
		_, found := slices.BinarySearch(facts, fact)
		return found
	})
}

func TestLostFactsAreFound(t *testing.T) {
	q := question{stable: `\.id$`}
	former := []byte(`{"jobs": [{"id": "a", "step": 1}]}`)
	for present, want := range map[string]string{
		`{"jobs": [{"id": "a", "step": 2, "new": true}]}`: "",
		`{"jobs": [{"id": "b", "step": 1}]}`:              ".jobs[0].id = a",
		`{"jobs": [{"id": "a", "step": "1"}]}`:            ".jobs[].step is a float64",
		`{"jobs": [{"id": "a"}]}`:                         ".jobs[].step is a float64",
	} {
		if lost := strings.Join(q.findLost(t, former, []byte(present)), "; "); lost != want {
			t.Errorf("%s has lost %q, want %q", present, lost, want)
		}
	}
}

// listMetrics returns the names and types of the coordinator's metrics.
func (s *site) listMetrics() []string {
	s.Helper()
	_, text := s.callAPI("GET", "/metrics", "", "")
	return regexp.MustCompile(`(?m)^# TYPE ringleader_.*`).FindAllString(text, -1)
}
