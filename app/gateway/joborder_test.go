package gateway

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestSortAndOwnJobs clicks through the list. Each link keeps the other choices.
func TestSortAndOwnJobs(t *testing.T) {
	s := newSite(t, forTokens)
	s.token = s.newToken(identity.Admin, "ann")
	s.submitSweep(3)
	s.token = s.newToken(identity.Admin, "bo")
	s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("Zoe", "/z"), "Idempotency-Key", "tune:seed=9")
	_, page := s.send("GET", "/jobs", "")
	for _, click := range []struct{ link, want string }{
		{"Sort by job", "1 2 3 9"},
		{"My jobs", "9"},
		{"My jobs", "1 2 3 9"},
		{"Sort by job", "9 3 2 1"},
		{"Sort by queue", "2 9 3 1"},
		{"Sort by submitted", "9 3 2 1"},
	} {
		if _, page = s.send("GET", findLink(t, page, click.link), ""); listSeeds(page) != click.want || strings.Contains(page, "ignored") {
			t.Fatalf("after %q: seeds %q, want %q:\n%s", click.link, listSeeds(page), click.want, page)
		}
	}
	if status, page := s.send("GET", "/jobs?sort=colour", ""); status != http.StatusBadRequest || !strings.Contains(page, "state, job, step, score") {
		t.Errorf("an unknown order: status %d:\n%s", status, page)
	}
}

// scoredJob returns a job as a list has it. Its newest checkpoint is not its best one.
func scoredJob(id, metric string, lowest bool, score float64) *rpcpb.JobInfo {
	return &rpcpb.JobInfo{
		Id: id, Metric: &rpcpb.Metric{Name: metric, Lowest: lowest}, Best: &rpcpb.CheckpointInfo{Step: 1, Score: &score},
		Checkpoints: []*rpcpb.CheckpointInfo{{Step: 2, Score: new(score - 1)}},
	}
}

// TestListShowsTheMetric: each metric has a block with its best job on top, and values keep their
// signs.
func TestListShowsTheMetric(t *testing.T) {
	list := &rpcpb.ListJobsResponse{Jobs: []*rpcpb.JobInfo{
		{Id: "new"}, scoredJob("a", "nll", true, -2), scoredJob("b", "<auc>", false, .6), scoredJob("c", "nll", true, -.5), scoredJob("d", "<auc>", false, .9),
	}}
	v := newJobsView(url.Values{"sort": {"-score"}}, &rpcpb.ListJobsRequest{}, list)
	var rows []string
	for _, j := range v.Jobs {
		rows = append(rows, j.ID+" "+j.BestValue)
	}
	if want := []string{"d 0.9000", "b 0.6000", "c 0.5000", "a 2.0000", "new "}; !slices.Equal(rows, want) {
		t.Errorf("rows %q, want %q", rows, want)
	}
	var page strings.Builder
	noError(t, templates().ExecuteTemplate(&page, "list", v))
	if !strings.Contains(page.String(), "&lt;auc&gt;") || strings.Contains(page.String(), "<auc>") {
		t.Errorf("the name of the metric is missing, or no text:\n%s", page.String())
	}
}

// TestMetricIsTheFirstChart: checkpoints complete its curve, also if it is called like the loss.
func TestMetricIsTheFirstChart(t *testing.T) {
	loss := api.Curve{Name: "loss", Steps: []int64{1}, Values: []float64{7}}
	for metric, stored := range map[string][]api.Curve{
		"nll":  {loss, {Name: "accuracy", Steps: []int64{1}, Values: []float64{1}}, {Name: "nll", Steps: []int64{1}, Values: []float64{2}}},
		"loss": {loss},
	} {
		j := scoredJob("a", metric, true, -2)
		v := newJobView(api.DescribeJob(j), addMetric(stored, j), time.Now())
		i := slices.IndexFunc(v.Data.Curves, func(c namedCurve) bool { return c.Name == v.Plots[0].Name })
		if c := v.Data.Curves[i]; !strings.HasSuffix(c.Name, metric) || c.Values[len(c.Values)-1] != 3 || v.Plots[1].Name != "loss" {
			t.Errorf("%s: the first curve is %+v, and the second %s", metric, c, v.Plots[1].Name)
		}
	}
}
