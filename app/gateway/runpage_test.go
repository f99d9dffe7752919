package gateway

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
)

func TestPageOfARunHidesCredentials(t *testing.T) {
	spec := `{"what":{"program":{"file":"a.py","source":"private","config":{"args":["--hub_token","private","private0123456789abcdef","--lr","1e3"]}}}}`
	var page strings.Builder
	if err := (&Run{Job: api.Job{Spec: []byte(spec)}}).WritePage(&page); err != nil {
		t.Fatal(err)
	}
	if text := page.String(); strings.Contains(text, "private") || !strings.Contains(text, "1e3") {
		t.Errorf("want the arguments without the token:\n%s", text)
	}
}

// TestPageOfARunWithASpike: the spike does not flatten the loss, and a curve that begins later has
// the same steps below it.
func TestPageOfARunWithASpike(t *testing.T) {
	run := Run{Job: api.Job{Submitted: time.Unix(86400, 0)}, Curves: []api.Curve{
		{Name: "loss", Steps: []int64{0, 100, 200, 300, 400}, Values: []float64{1, .1, 1000, .01, .001}},
		{Name: "accuracy", Steps: []int64{200, 400}, Values: []float64{.5, .9}},
	}}
	plots := newJobView(run.Job, run.Curves, time.Now()).Plots
	if !plots[0].IsLogarithmic || plots[1].IsLogarithmic || !slices.Equal(plots[0].Columns, plots[1].Columns) {
		t.Errorf("the plots are %+v", plots)
	}
	var page strings.Builder
	if err := run.WritePage(&page); err != nil {
		t.Fatal(err)
	}
	if text := page.String(); strings.Contains(text, " ago<") || !strings.Contains(text, ">1970-01-02 00:00:00 UTC<") {
		t.Errorf("expected an absolute time:\n%s", text)
	}
}
