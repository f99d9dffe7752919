package gateway

import (
	"errors"
	"fmt"
	"html/template"
	"io"
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
)

// MaxDrawnRuns is the number of runs that the colours of a picture can tell apart.
const MaxDrawnRuns = maxCompared

// DrawnRun is one of the runs whose curves share pictures.
type DrawnRun struct {
	Label  string
	Curves []api.Curve
}

// overlayCurves returns a picture for each name of a curve, with a line for each run, and the same
// curves for the script of the page.
func overlayCurves(runs []DrawnRun) (plots []plot, data plotData) {
	byName := map[string][]api.Curve{}
	for i, run := range runs {
		for _, c := range orderCurves(run.Curves) {
			if byName[c.Name] == nil { // the place of a curve decides its colour
				byName[c.Name] = slices.Repeat([]api.Curve{{Name: c.Name, Steps: []int64{}, Values: []float64{}}}, len(runs))
			}
			byName[c.Name][i] = c
		}
	}
	steps := spanSteps(slices.Concat(slices.Collect(maps.Values(byName))...))
	for _, name := range slices.SortedFunc(maps.Keys(byName), compareNames) {
		plots = append(plots, newPlot(name, name == "loss", byName[name], steps, nil))
		for i, c := range byName[name] {
			data.Curves = append(data.Curves, namedCurve{c, runs[i].Label})
		}
	}
	return plots, data
}

// WriteRunsPage writes a page that draws up to MaxDrawnRuns runs with the dashboard's charts. The
// page contains its styles and scripts, and loads nothing. Each row of its table has a name, and a
// cell for each run.
func WriteRunsPage(w io.Writer, runs []DrawnRun, rows [][]string) error {
	var unread error
	read := func(names ...string) (text string) {
		for _, name := range names {
			content, err := staticFiles.ReadFile("static/" + name)
			text, unread = text+string(content)+"\n", errors.Join(unread, err)
		}
		return text
	}
	v := struct {
		frame
		Runs    []DrawnRun
		Rows    [][]string
		Plots   []plot
		Data    plotData
		Scripts []template.JS
	}{Runs: runs, Rows: rows, Scripts: []template.JS{template.JS(read("uplot/uplot.js")), template.JS(read("app.js"))}}
	v.Title, v.Inline, v.Style = "Compare", true, template.CSS(read("uplot/uplot.css", "app.css"))
	v.Plots, v.Data = overlayCurves(runs)
	anyKind.titlePlots(v.Plots)
	if err := errors.Join(unread, templates().ExecuteTemplate(w, "runs", v)); err != nil {
		return fmt.Errorf("write page of runs: %w", err)
	}
	return nil
}
