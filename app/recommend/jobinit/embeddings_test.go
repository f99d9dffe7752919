package jobinit

import (
	"net/url"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func parseJob(t *testing.T, text string) job.Spec {
	t.Helper()
	spec, err := job.Parse([]byte(text), ".")
	noError(t, err)
	return spec
}

func TestInitFitsTheJobToData(t *testing.T) {
	for _, c := range []struct {
		text  []byte
		data  string
		users int
		steps int64
	}{
		{job.Template(), "shop", 2000, 300},
		{job.Template(), "s3://bucket/a/name/that/is/longer/than/the/column", 96001, 1001},
		{cudaJobText, "a: #b $1  steps: 5 #", 2048000, 2000},
	} {
		text, err := fitJobToData(c.text, c.data, c.users)
		noError(t, err)
		want := parseJob(t, string(c.text))
		got := parseJob(t, string(text))
		want.What.Data, want.What.Steps = got.What.Data, c.steps
		if data, _ := url.PathUnescape(got.What.Data); got != want || !strings.HasSuffix(data, c.data) {
			t.Errorf("%q gives %q in\n%s", c.data, got.What.Data, text)
		}
	}
}
