package paper

import (
	"fmt"
	"io"
	"strings"
)

// Report is a reproduction on one data set.
type Report struct {
	Data     string     `json:"data"`
	Digest   string     `json:"data_digest"`
	Window   string     `json:"window"` // the evaluated days
	Items    int        `json:"items"`
	Users    int        `json:"users"` // number of users with targets
	NewUsers int        `json:"new_only_users"`
	Budget   string     `json:"budget"` // steps and time of every run
	Seeds    []uint64   `json:"seeds"`
	Baseline []Baseline `json:"baselines"`
	Command  string     `json:"command"` // command that makes a table, with %s for its name
	Tables   []Outcome  `json:"tables"`
}

// Baseline is the recall of a simple baseline.
type Baseline struct {
	Name     string     `json:"name"`
	All      float64    `json:"recall_at_10"`
	AllRange [2]float64 `json:"interval"`
	New      float64    `json:"new_only_recall_at_10"`
	NewRange [2]float64 `json:"new_only_interval"`
}

// Markdown writes the report as a section of a document.
func (r *Report) Markdown(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "## %s\n\n%d users with targets (%d with new targets) %s, %d items. Every run: %s; seeds %s.\n",
		r.Data, r.Users, r.NewUsers, r.Window, r.Items, r.Budget, joinSeeds(r.Seeds))
	if len(r.Baseline) > 0 {
		b.WriteString("\n| baseline | all targets | 95 % | new only | 95 % |\n|---|---|---|---|---|\n")
		for _, x := range r.Baseline {
			fmt.Fprintf(&b, "| %s | %.4f | %s | %.4f | %s |\n", x.Name, x.All, formatInterval(x.AllRange), x.New, formatInterval(x.NewRange))
		}
	}
	for i := range r.Tables {
		r.writeTable(&b, &r.Tables[i])
	}
	if _, err := io.WriteString(w, b.String()); err != nil {
		return fmt.Errorf("write reproduction: %w", err)
	}
	return nil
}

func (r *Report) writeTable(b *strings.Builder, o *Outcome) {
	fmt.Fprintf(b, "\n### %s: %s\n\n%s\n", r.Data, o.Title, o.Note)
	for _, s := range o.Skipped {
		fmt.Fprintf(b, "\nSkipped: %s, because %s.\n", s.Arm, s.Why)
	}
	fmt.Fprintf(b, "\n```\n"+r.Command+"\n```\n\n", o.Name)
	o.writeArms(b)
	for _, coverage := range []bool{false, true} {
		o.writeClaims(b, coverage)
	}
}

func (o *Outcome) writeArms(b *strings.Builder) {
	b.WriteString("| arm | changes | paper | coverage in the paper | all targets | 95 % | seeds | coverage | new only | 95 % | seeds | coverage |\n")
	b.WriteString("|---|---|---|---|---|---|---|---|---|---|---|---|\n")
	for _, a := range o.Arms {
		recall, coverage := "", ""
		if a.Paper != nil {
			recall = fmt.Sprintf("%.3f", a.Paper.Recall)
			if a.Paper.Coverage > 0 {
				coverage = fmt.Sprintf("%.4g", a.Paper.Coverage)
			}
		}
		f := o.Figures[a.Name]
		fmt.Fprintf(b, "| %s | %s | %s | %s | %s | %s |\n", a.Name, a.formatChanges(), recall, coverage, f.All.formatCells(), f.New.formatCells())
	}
}

// formatChanges lists the fields that the arm sets, without the prefix "what.".
func (a *Arm) formatChanges() string {
	var all []string
	for _, s := range a.Set {
		all = append(all, "`"+strings.TrimPrefix(s, "what.")+"`")
	}
	return strings.Join(all, " ")
}

func (f Figure) formatCells() string {
	return fmt.Sprintf("%.4f | %s | %s | %.4f", f.Mean, formatInterval(f.Interval), joinNumbers(f.Seeds, formatPlain), f.Coverage)
}

func (o *Outcome) writeClaims(b *strings.Builder, coverage bool) {
	var rows []Judged
	for _, j := range o.Judged {
		if j.Coverage == coverage {
			rows = append(rows, j)
		}
	}
	if len(rows) == 0 {
		return
	}
	what, interval := "Recall@10", "95 %"
	if coverage {
		what, interval = "coverage", "seeds"
	}
	b.WriteString("\n" + countVerdicts(rows))
	fmt.Fprintf(b, "| %s | paper | all targets | %s | | new only | %s | |\n|---|---|---|---|---|---|---|---|\n", what, interval, interval)
	for _, j := range rows {
		paper := ""
		switch {
		case j.Ours:
			paper = "(ours)"
		case j.Paper != 0:
			paper = fmt.Sprintf("%+.3f", j.Paper)
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s |\n", j.Text, paper, j.All.formatCells(coverage), j.New.formatCells(coverage))
	}
}

func (d Difference) formatCells(coverage bool) string {
	interval := formatSigned(d.Interval[0]) + " to " + formatSigned(d.Interval[1])
	if coverage {
		interval = joinNumbers(d.Seeds, formatSigned)
	}
	return formatSigned(d.Mean) + " | " + interval + " | " + d.Verdict.formatVerdict()
}

// formatVerdict prints a verdict, in bold if it is a result.
func (v Verdict) formatVerdict() string {
	if v == CantTell {
		return string(v)
	}
	return "**" + string(v) + "**"
}

// countVerdicts counts the verdicts on the paper's claims. It returns "" if there are no such
// claims.
func countVerdicts(rows []Judged) string {
	claims := 0
	for _, j := range rows {
		if !j.Ours {
			claims++
		}
	}
	if claims == 0 {
		return ""
	}
	count := func(of func(Judged) Difference) string {
		n := map[Verdict]int{}
		for _, j := range rows {
			if !j.Ours {
				n[of(j).Verdict]++
			}
		}
		return fmt.Sprintf("%d held, %d did not hold, %d cannot be told", n[Held], n[Failed], n[CantTell])
	}
	return fmt.Sprintf("Of the paper's %d claims: on all targets, %s; on new targets, %s.\n\n", claims,
		count(func(j Judged) Difference { return j.All }), count(func(j Judged) Difference { return j.New }))
}

func formatInterval(x [2]float64) string { return fmt.Sprintf("%.4f-%.4f", x[0], x[1]) }

func formatPlain(x float64) string { return fmt.Sprintf("%.4f", x) }

// formatSigned prints a sign, but no negative zero.
func formatSigned(x float64) string {
	s := fmt.Sprintf("%+.4f", x)
	if s == "-0.0000" {
		return "+0.0000"
	}
	return s
}

func joinNumbers(x []float64, text func(float64) string) string {
	var s []string
	for _, v := range x {
		s = append(s, text(v))
	}
	return strings.Join(s, " ")
}

func joinSeeds(x []uint64) string {
	var s []string
	for _, v := range x {
		s = append(s, fmt.Sprint(v))
	}
	return strings.Join(s, ", ")
}
