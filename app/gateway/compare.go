package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job/jobview"
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// maxCompared is the number of jobs that stand side by side, and of the colours of curves.
const maxCompared = 8

// comparison is the page that shows jobs side by side.
type comparison struct {
	frame
	Asked string
	Jobs  []api.Job
	Plots []plot
	Rows  []comparedRow
	Table *jobTable // in the place of Rows
	Data  plotData
}

type comparedRow struct {
	Name    string
	Values  []string
	Differs bool
}

// showComparison shows a few jobs side by side. More jobs, and those that filters select, get a
// table with a row for each job, and the first rows get curves.
func (g *Gateway) showComparison(w http.ResponseWriter, r *http.Request, s *session) error {
	q := r.URL.Query()
	// This comes first, so that any change that the page misses makes it load itself again.
	states, _, err := describeCompared(r.Context(), s, q)
	if err != nil {
		return err
	}
	ids, more, err := chooseCompared(r.Context(), s, q)
	if err != nil {
		return err
	}
	v := &comparison{frame: g.newFrame(s, "Compare", "compare")}
	if followed := keepFilters(q); len(followed) > 0 || len(ids) > 0 {
		followed["job"], followed["shown"] = q["job"], []string{states}
		v.Live = "/compare/live?" + followed.Encode()
	}
	if v.Jobs, err = getJobs(r.Context(), s, ids); err != nil {
		return err
	}
	if filtered := len(keepFilters(q)) > 0; filtered || len(ids) > maxCompared {
		v.Table = newJobTable(v.Jobs, q)
		v.Table.More, v.Jobs = more, v.Table.listFirstJobs()
	} else {
		v.Asked, v.Rows = strings.Join(ids, " "), compareJobs(v.Jobs)
	}
	var runs []DrawnRun
	for _, j := range v.Jobs {
		got, err := s.GetCurve(r.Context(), j.ID)
		if err != nil {
			return err
		}
		label := cmp.Or(sweep.ChosenKey(j.Key), j.Name) + " " + j.ID
		runs = append(runs, DrawnRun{label, g.readCurves(r.Context(), got, drawnPoints, addMetric)})
	}
	v.Plots, v.Data = overlayCurves(runs)
	kind, _ := commonKind(v.Jobs)
	kind.titlePlots(v.Plots)
	kind.orderPlots(v.Plots)
	return writePage(w, http.StatusOK, "compare", v)
}

// chooseCompared returns the jobs that a query names, or that its filters select. more reports that
// older jobs are left out.
func chooseCompared(ctx context.Context, s *session, q url.Values) (ids []string, more bool, err error) {
	ids, list, err := listCompared(ctx, s, q)
	for _, j := range slices.Backward(list.GetJobs()) {
		ids = append(ids, j.Id)
	}
	return ids, list.GetNext() != "", err
}

// listCompared returns either the ids that a query names, or the list that its filters select.
func listCompared(ctx context.Context, s *session, q url.Values) ([]string, *rpcpb.ListJobsResponse, error) {
	ids := strings.Fields(strings.ReplaceAll(strings.Join(q["job"], " "), ",", " "))
	filters := keepFilters(q)
	if len(ids) > sweep.MaxJobs || len(ids) > 0 && len(filters) > 0 {
		return nil, nil, refuseValue("job", strings.Join(ids, " "), fmt.Sprintf("at most %d jobs, and no filter beside them", sweep.MaxJobs))
	}
	if len(filters) == 0 {
		return ids, nil, nil
	}
	req, err := readListRequest(filters)
	if err != nil {
		return nil, nil, err
	}
	req.Limit = sweep.MaxJobs
	list, err := s.ListPage(ctx, req)
	return nil, list, err
}

// describeCompared returns a hash of the compared jobs' states, and whether any of them trains.
func describeCompared(ctx context.Context, s *session, q url.Values) (states string, isTraining bool, err error) {
	ids, list, err := listCompared(ctx, s, q)
	if err != nil {
		return "", false, err
	}
	named, err := getJobs(ctx, s, ids)
	hash := fnv.New64a()
	for _, j := range slices.Concat(named, api.DescribeJobs(list.GetJobs())) {
		fmt.Fprintln(hash, j.ID, j.ShownState())
		isTraining = isTraining || j.Workers > 0
	}
	return fmt.Sprintf("%x", hash.Sum64()), isTraining, err
}

// getJobs returns jobs with their specs and checkpoints, and without their histories.
func getJobs(ctx context.Context, s *session, ids []string) ([]api.Job, error) {
	jobs := make([]api.Job, len(ids))
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(8)
	for i, id := range ids {
		calls.Go(func() error {
			j, err := s.Get(ctx, id)
			if err == nil {
				j.Events = nil
				jobs[i] = api.DescribeJob(j)
			}
			return err
		})
	}
	return jobs, calls.Wait()
}

// compareJobs returns the outcome of the jobs, and the fields of their specs in which they differ.
func compareJobs(jobs []api.Job) []comparedRow {
	var rows []comparedRow
	add := func(name string, differs bool, value func(int) string) {
		row := comparedRow{Name: name}
		for i := range jobs {
			row.Values = append(row.Values, value(i))
		}
		row.Differs = differs && jobview.Differ(row.Values)
		rows = append(rows, row)
	}
	add("state", false, func(i int) string { return jobs[i].State })
	add("steps", false, func(i int) string { return formatCount(jobs[i].Step) })
	add("loss", false, func(i int) string {
		if p := jobs[i].Progress; p != nil {
			return formatNumber(p.Loss)
		}
		return "–"
	})
	kind, alike := commonKind(jobs)
	add("best "+kind.Score, false, func(i int) string { return formatBest(jobs[i], alike) })
	add("job digest", true, func(i int) string { return jobs[i].JobDigest })
	add("state digest", true, func(i int) string {
		if c := lastOf(jobs[i].Checkpoints); len(c) > 0 {
			return c[0].StateDigest
		}
		return "–"
	})
	for _, f := range findDifferences(jobs) {
		add(f.Name, strings.HasPrefix(f.Name, "what."), func(i int) string { return printable.Abbreviate(f.Values[i]) })
	}
	return rows
}

// findDifferences returns the fields of their specs that tell jobs apart.
func findDifferences(jobs []api.Job) []jobview.Field {
	byName := map[string][]string{}
	for i, j := range jobs {
		fields := map[string]string{}
		flattenJSON("", j.Spec, fields)
		for name, value := range fields {
			if byName[name] == nil {
				byName[name] = make([]string, len(jobs))
			}
			byName[name][i] = value
		}
	}
	delete(byName, "") // of a job that ended long ago, and has no spec
	return jobview.Select(byName)
}

// flattenJSON adds the values of an object under their paths: what.optimizer.lr.
func flattenJSON(path string, text json.RawMessage, to map[string]string) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(text, &fields) != nil {
		to[path] = strings.Trim(string(text), `"`)
		return
	}
	if fields == nil { // null
		to[path] = ""
	}
	for name, value := range fields {
		flattenJSON(strings.TrimPrefix(path+"."+name, "."), value, to)
	}
}
