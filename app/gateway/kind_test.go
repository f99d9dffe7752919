package gateway

import (
	"net/url"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
)

// TestTableShowsTheMetric: the table has the metric's name and values, and the best job on top.
func TestTableShowsTheMetric(t *testing.T) {
	scored := func(id, metric string, lowest bool, score, loss float64) api.Job {
		return api.Job{ID: id, Metric: &api.Metric{Name: metric, Lowest: lowest},
			Checkpoints: []api.Checkpoint{{Score: &score}}, Progress: &api.Progress{Loss: loss}}
	}
	for want, jobs := range map[string][]api.Job{
		"Best nll ascending: b 0.5000, a 2.0000, queued –": {{ID: "queued"}, scored("a", "nll", true, -2, 1), scored("b", "nll", true, -.5, 2)},
		"Best auc descending: b 0.9000, a 0.6000":          {scored("a", "auc", false, .6, 1), scored("b", "auc", false, .9, 2)},
		"Best nll ascending: b -3.0000, a 2.0000":          {scored("a", "nll", true, -2, 1), scored("b", "nll", false, -3, 2)},
		"Best score : a nll 2.0000, b auc 0.9000":          {scored("b", "auc", false, .9, 2), scored("a", "nll", true, -2, 1)},
	} {
		table := newJobTable(jobs, url.Values{})
		var rows []string
		for _, r := range table.Rows {
			rows = append(rows, r.ID+" "+r.Cells[2].Text)
		}
		if c := table.Columns[4]; c.Title+" "+c.Order+": "+strings.Join(rows, ", ") != want {
			t.Errorf("%s %s: %q; want %s", c.Title, c.Order, rows, want)
		}
	}
}
