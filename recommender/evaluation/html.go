package evaluation

import (
	_ "embed" // the template of the page
	"fmt"
	"html/template"
	"io"
)

//go:embed report.html
var pageHTML string

// page holds the data of the template.
type page struct {
	*Report
	RecallPlots, StalenessPlots []plot
	Rows, StalenessRows         []tableRow
	LossCurve                   *curve // nil if the losses are not known
}

// tableRow has the figures of the model, of a baseline, or of the model with a staleness.
type tableRow struct {
	Name             string
	All              Figures
	New              NewFigures
	AllLead, NewLead *Difference // nil in the first row, with which the others are compared
	AtK              []Estimate
	Strong           bool // the row is of the model
}

// HTML writes the report as one page without scripts and external resources. The same report gives
// the same bytes.
func (r *Report) HTML(w io.Writer) error {
	t, err := template.New("report").Funcs(template.FuncMap{
		"digits": formatFigure, "interval": formatInterval, "signed": formatSignedInterval,
		"verdict": describeDifference, "entropy": formatEntropy,
	}).Parse(pageHTML)
	if err != nil {
		return fmt.Errorf("write evaluation: %w", err)
	}
	p := page{Report: r, Rows: r.tableRows(), StalenessRows: r.stalenessRows(), LossCurve: newCurve(r.Losses)}
	p.RecallPlots, p.StalenessPlots = twoPlots(p.Rows), twoPlots(p.StalenessRows)
	if err := t.Execute(w, &p); err != nil {
		return fmt.Errorf("write evaluation: %w", err)
	}
	return nil
}

// twoPlots plots all targets and new targets side by side, each with its own scale.
func twoPlots(rows []tableRow) []plot {
	if len(rows) == 0 {
		return nil
	}
	return []plot{
		newPlot("Recall@10, all targets", rows, func(r tableRow) Recall { return r.All.Recall }),
		newPlot("Recall@10, new only", rows, func(r tableRow) Recall { return r.New.Recall }),
	}
}

func (r *Report) tableRows() []tableRow {
	rows := []tableRow{{Name: "model", All: r.Figures, New: r.NewOnly, AtK: r.AtK.listEstimates(), Strong: true}}
	for _, name := range baselineOrder(r.Baselines) {
		b := r.Baselines[name]
		row := tableRow{Name: name, All: b.Figures, New: b.NewOnly, AtK: b.AtK.listEstimates()}
		if b.ModelMinus != nil {
			row.AllLead, row.NewLead = &b.ModelMinus.Difference, &b.ModelMinus.NewOnly
		}
		rows = append(rows, row)
	}
	return rows
}

// stalenessRows returns the rows of the staleness table, or none if only Once was evaluated.
func (r *Report) stalenessRows() []tableRow {
	if len(r.Staleness) == 0 {
		return nil
	}
	rows := []tableRow{{Name: string(Once), All: r.Figures, New: r.NewOnly, Strong: true}}
	for _, s := range allStaleness {
		if x, ok := r.Staleness[s]; ok {
			row := tableRow{Name: string(s), Strong: true}
			row.All.Recall, row.AllLead = x.Recall, &x.MinusOnce.Difference
			row.New.Recall, row.NewLead = x.NewOnly, &x.MinusOnce.NewOnly
			rows = append(rows, row)
		}
	}
	return rows
}

func formatFigure(x float64) string { return fmt.Sprintf("%.4f", x) }

func formatInterval(x [2]float64) string { return fmt.Sprintf("%.4f-%.4f", x[0], x[1]) }

func formatEntropy(e *float64) string {
	if e == nil {
		return ""
	}
	return fmt.Sprintf("%.2f", *e)
}

// describeDifference returns "ahead" or "behind" if the interval excludes 0, and "unclear"
// otherwise.
func describeDifference(d *Difference) string {
	switch {
	case !d.Clear():
		return "unclear"
	case d.Interval[0] > 0:
		return "ahead"
	default:
		return "behind"
	}
}
