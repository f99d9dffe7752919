package replay

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// Sizes of the plot, in its units.
const (
	panelWidth, panelHeight = 250, 150
	panelLeft, panelTop     = 44, 52 // margins of a panel
	cellWidth, cellHeight   = panelLeft + panelWidth + 16, panelTop + panelHeight + 36
)

// colours are from the palette of Okabe and Ito, which colour-blind readers can tell apart.
var colours = []string{"#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00"}

// panel is one column of the plot.
type panel struct {
	title, score string
	figure       func(*Figures) Mean
}

var panels = []panel{
	{"whole score", wholeScore, func(f *Figures) Mean { return f.All }},
	{"towers alone", towersAlone, func(f *Figures) Mean { return f.All }},
	{"whole score, young items", wholeScore, func(f *Figures) Mean { return f.Young }},
}

// SVG draws a row of panels for each log. A point has the users of the 7 days up to its own.
func (r *Report) SVG() []byte {
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="11">`+"\n"+
		`<rect width="100%%" height="100%%" fill="white"/>`+"\n", len(panels)*cellWidth, len(r.Logs)*cellHeight)
	for y, l := range r.Logs {
		if len(l.Days) == 0 {
			continue
		}
		var names []string
		for _, f := range l.Pooled {
			if !slices.Contains(names, f.Name) {
				names = append(names, f.Name)
			}
		}
		fmt.Fprintf(&b, `<text x="%d" y="%d" font-size="13"><tspan font-weight="bold">%s</tspan>`,
			panelLeft, y*cellHeight+20, html.EscapeString(l.Name))
		for i, name := range names {
			fmt.Fprintf(&b, `<tspan dx="18" fill="%s">━ %s</tspan>`, colours[i%len(colours)], name)
		}
		b.WriteString("</text>\n")
		for x, p := range panels {
			fmt.Fprintf(&b, `<g transform="translate(%d %d)">`+"\n", x*cellWidth+panelLeft, y*cellHeight+panelTop)
			p.draw(&b, l, names)
			b.WriteString("</g>\n")
		}
	}
	b.WriteString("</svg>\n")
	return []byte(b.String())
}

// trail returns, for each day, the recall of a ranking over the users of the last 7 days. It
// returns nil if the ranking does not have the panel's score.
func (p *panel) trail(l *Log, name string) (recalls []float64) {
	isShown := func(f Figures) bool { return f.Name == name && (f.Score == p.score || f.Score == "") }
	if !slices.ContainsFunc(l.Pooled, isShown) {
		return nil
	}
	for _, today := range l.Days {
		var sum, users float64
		for _, d := range l.Days {
			for _, f := range d.Figures {
				if age := today.Number - d.Number; age >= 0 && age < week && isShown(f) {
					m := p.figure(&f)
					sum, users = sum+m.RecallAt10*float64(m.Users), users+float64(m.Users)
				}
			}
		}
		recalls = append(recalls, sum/max(users, 1))
	}
	return recalls
}

func (p *panel) draw(b *strings.Builder, l *Log, names []string) {
	lines, top := make([][]float64, len(names)), .001
	for i, name := range names {
		lines[i] = p.trail(l, name)
		top = slices.Max(append([]float64{top}, lines[i]...))
	}
	step := math.Pow(10, math.Floor(math.Log10(top))) / 2
	for top/step > 6 {
		step *= 2
	}
	top = math.Ceil(top/step) * step
	last := l.Days[len(l.Days)-1].Number
	atX := func(day int) float64 { return float64(panelWidth*(day-1)) / float64(max(last-1, 1)) }
	atY := func(recall float64) float64 { return panelHeight * (1 - recall/top) }
	fmt.Fprintf(b, `<text y="-10">Recall@10, %s</text>`+"\n", p.title)
	for v := 0.0; v < top+step/2; v += step {
		fmt.Fprintf(b, `<path d="M0 %.1fh%d" stroke="#ddd"/><text x="-6" y="%.1f" text-anchor="end">%.3g</text>`+"\n",
			atY(v), panelWidth, atY(v)+4, v)
	}
	for day := 1; day <= last; day += week {
		fmt.Fprintf(b, `<text x="%.1f" y="%d" text-anchor="middle">day %d</text>`+"\n", atX(day), panelHeight+16, day)
	}
	for i, line := range lines {
		if line == nil {
			continue
		}
		fmt.Fprintf(b, `<polyline fill="none" stroke-width="1.6" stroke="%s" points="`, colours[i%len(colours)])
		for k, recall := range line {
			fmt.Fprintf(b, "%.1f,%.1f ", atX(l.Days[k].Number), atY(recall))
		}
		b.WriteString("\"/>\n")
	}
}
