package gateway

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

const maxCompared = 8

// comparison is the page that shows jobs side by side.
type comparison struct {
	frame
	Asked string
	Jobs  []api.Job
	Plots []plot
	Rows  []comparedRow
	Data  plotData
}

type comparedRow struct {
	Name    string
	Values  []string
	Differs bool
}

func (g *Gateway) showComparison(w http.ResponseWriter, r *http.Request, s *session) error {
	ids := strings.Fields(strings.ReplaceAll(strings.Join(r.URL.Query()["job"], " "), ",", " "))
	if len(ids) > maxCompared {
		return refuseValue("job", strings.Join(ids, " "), fmt.Sprintf("at most %d jobs", maxCompared))
	}
	v := &comparison{frame: g.newFrame(s, "Compare", "compare"), Asked: strings.Join(ids, " ")}
	byName := map[string][]api.Curve{}
	for _, id := range ids {
		got, err := s.GetCurve(r.Context(), id)
		if err != nil {
			return err
		}
		j := api.DescribeJob(got.Job)
		v.Jobs = append(v.Jobs, j)
		for _, c := range orderCurves(g.readCurves(r.Context(), got, drawnPoints)) {
			byName[c.Name] = append(byName[c.Name], c)
			v.Data.Curves = append(v.Data.Curves, namedCurve{c, j.Name + " " + j.ID})
		}
	}
	for _, name := range slices.SortedFunc(maps.Keys(byName), compareNames) {
		v.Plots = append(v.Plots, newPlot(name, name == "loss", byName[name], nil))
	}
	commonKind(v.Jobs).titlePlots(v.Plots)
	v.Rows = compareJobs(v.Jobs)
	return writePage(w, http.StatusOK, "compare", v)
}

// commonKind returns the kind that all jobs have, or anyKind.
func commonKind(jobs []api.Job) jobKind {
	common := anyKind
	for i, j := range jobs {
		kind := readKind(j.Spec)
		if i > 0 && kind != common {
			return anyKind
		}
		common = kind
	}
	return common
}

// compareJobs returns the outcome of the jobs, and the fields of their specs in which they differ.
func compareJobs(jobs []api.Job) []comparedRow {
	var rows []comparedRow
	add := func(name string, differs bool, value func(int) string) {
		row := comparedRow{Name: name}
		for i := range jobs {
			row.Values = append(row.Values, value(i))
		}
		row.Differs = differs && len(slices.Compact(slices.Clone(row.Values))) > 1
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
	add("best "+commonKind(jobs).Score, false, func(i int) string { return bestScore(jobs[i].Checkpoints) })
	add("job digest", true, func(i int) string { return jobs[i].JobDigest })
	add("state digest", true, func(i int) string {
		if c := lastOf(jobs[i].Checkpoints); len(c) > 0 {
			return c[0].StateDigest
		}
		return "–"
	})
	fields := make([]map[string]string, len(jobs))
	names := map[string]string{} // of all jobs; the values do not count
	for i, j := range jobs {
		fields[i] = map[string]string{}
		flattenJSON("", j.Spec, fields[i])
		maps.Copy(names, fields[i])
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if slices.ContainsFunc(fields, func(f map[string]string) bool { return f[name] != fields[0][name] }) {
			add(name, strings.HasPrefix(name, "what."),
				func(i int) string { return printable.Abbreviate(fields[i][name]) })
		}
	}
	return rows
}

func bestScore(checkpoints []api.Checkpoint) string {
	best := math.Inf(-1)
	for _, c := range checkpoints {
		if c.Score != nil {
			best = max(best, *c.Score)
		}
	}
	if math.IsInf(best, -1) {
		return "–"
	}
	return fmt.Sprintf("%.4f", best)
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
