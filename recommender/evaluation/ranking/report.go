package ranking

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/stats"
)

// Report compares rankers with a base.
type Report struct {
	Data        string        `json:"data"`
	Impressions int           `json:"impressions"`
	Base        string        `json:"base"` // name of the ranker that the others are compared with
	Labels      []LabelReport `json:"labels"`
	Lists       []ListFigure  `json:"lists,omitempty"` // see AddLists
	Notes       []string      `json:"notes,omitempty"` // reasons to doubt the figures
}

// LabelReport has the figures of one label.
type LabelReport struct {
	Label    string   `json:"label"`
	Positive int      `json:"positive"` // impressions with the label
	Users    int      `json:"users"`    // with a chunk that HIT@3 can use
	Random   float64  `json:"random"`   // HIT@3 of a random order
	Best     float64  `json:"best"`     // HIT@3 of a perfect order
	Rankers  []Figure `json:"rankers"`
}

// Figure has the figures of one ranker, averaged over its seeds.
type Figure struct {
	Name     string    `json:"name"`
	Seeds    int       `json:"seeds"`
	Hits     float64   `json:"hit_at_3"`
	HitsSD   float64   `json:"hit_at_3_sd"` // standard deviation over seeds
	SeedHits []float64 `json:"hit_at_3_seeds"`
	AUC      float64   `json:"auc"`      // 0 if all impressions have the label, or none
	LogLoss  float64   `json:"log_loss"` // 0 for scores that are no probabilities

	// Against the base; 0 for the base itself.
	Lift         float64    `json:"lift"` // of HIT@3: .01 is 1 %
	LiftInterval [2]float64 `json:"lift_95"`
	AUCGain      float64    `json:"auc_gain"`
	AUCInterval  [2]float64 `json:"auc_gain_95"`
}

const (
	hitResamples = 2000
	aucResamples = 200
)

// Ranker is a ranker with the scores of one or more seeds.
type Ranker struct {
	Name  string
	Seeds []*Scores
	// Plain says that the scores are no logits.
	Plain bool
}

// Compare computes all figures. The first ranker is the base.
func (p *Impressions) Compare(data string, rankers ...Ranker) *Report {
	r := &Report{Data: data, Impressions: len(p.User), Base: rankers[0].Name}
	for l, label := range p.Meta.Labels {
		r.Labels = append(r.Labels, p.compareLabel(l, label, rankers))
	}
	if !slices.ContainsFunc(r.Labels, func(l LabelReport) bool { return l.Users > 0 }) {
		r.Notes = append(r.Notes, fmt.Sprintf("there is no HIT@3, because no request has %d or more impressions, with and without a label. "+
			"If the rows of a page have different times, import with --request-id COLUMN; if items are shown one at a time, group them with a column chunk", leastChunk))
	}
	r.Notes = append(r.Notes, p.FindLeaks()...)
	return r
}

func (p *Impressions) compareLabel(l int, label string, rankers []Ranker) LabelReport {
	out := LabelReport{Label: label}
	for _, bits := range p.Labels {
		out.Positive += int(bits >> l & 1)
	}
	var base []float64 // HIT@3 by user
	var baseAUC []*auc
	for _, ranker := range rankers {
		f := Figure{Name: ranker.Name, Seeds: len(ranker.Seeds)}
		var hits, bySeed []float64
		var areas []*auc
		for _, s := range ranker.Seeds {
			scores := s.of(l, len(p.Meta.Labels))
			h := p.hitsOf(l, s.inChunks().of(l, len(p.Meta.Labels)))
			out.Users, out.Random, out.Best = len(h.user), h.random, h.best
			hits, bySeed = addTo(hits, h.hits, 1/float64(len(ranker.Seeds))), append(bySeed, stats.Mean(h.hits))
			a := p.newAUC(l, scores)
			areas = append(areas, a)
			f.AUC += a.unweighted() / float64(len(ranker.Seeds))
			if !ranker.Plain {
				f.LogLoss += p.logLossOf(l, scores) / float64(len(ranker.Seeds))
			}
		}
		f.Hits, f.HitsSD, f.SeedHits = stats.Mean(hits), deviation(bySeed), bySeed
		if base == nil {
			base, baseAUC = hits, areas
		} else {
			f.Lift, f.LiftInterval = compareHits(hits, base)
			f.AUCGain, f.AUCInterval = p.compareAUC(areas, baseAUC)
		}
		out.Rankers = append(out.Rankers, f)
	}
	return out
}

func addTo(sum, x []float64, weight float64) []float64 {
	if sum == nil {
		sum = make([]float64, len(x))
	}
	for i, v := range x {
		sum[i] += weight * v
	}
	return sum
}

// deviation returns the standard deviation of a sample, or 0 for fewer than two values.
func deviation(x []float64) float64 {
	if len(x) < 2 {
		return 0
	}
	m, sum := stats.Mean(x), 0.0
	for _, v := range x {
		sum += (v - m) * (v - m)
	}
	return math.Sqrt(sum / float64(len(x)-1))
}

// compareHits returns mean(x)/mean(base) - 1 and its interval. Both have the same users.
func compareHits(x, base []float64) (lift float64, interval [2]float64) {
	if len(x) == 0 || stats.Mean(base) == 0 {
		return 0, interval
	}
	interval = stats.BootstrapInterval(0, hitResamples, func(draw stats.Draw) float64 {
		var a, b float64
		for i := range x {
			u := draw(i, len(x))
			a, b = a+x[u], b+base[u]
		}
		if b == 0 {
			return 0
		}
		return a/b - 1
	})
	return stats.Mean(x)/stats.Mean(base) - 1, interval
}

// compareAUC returns the difference of the mean AUC of two rankers' seeds, and its interval.
func (p *Impressions) compareAUC(x, base []*auc) (gain float64, interval [2]float64) {
	users := slices.Compact(slices.Clone(p.User))
	difference := func(weight []float64) (d float64) {
		for _, a := range x {
			d += a.weighted(weight) / float64(len(x))
		}
		for _, a := range base {
			d -= a.weighted(weight) / float64(len(base))
		}
		return d
	}
	if gain = difference(nil); math.IsNaN(gain) {
		return 0, interval // all impressions have the label, or none
	}
	return gain, stats.BootstrapInterval(0, aucResamples, func(draw stats.Draw) float64 {
		weight := make([]float64, users[len(users)-1]+1) // users are in order
		for i := range users {
			weight[users[draw(i, len(users))]]++
		}
		return difference(weight)
	})
}

// figuresExplained follows the tables.
const figuresExplained = `HIT@3     impressions with the label among the first 3 of a request, averaged over users
AUC       probability that an impression with the label is above one without it, over all requests
log loss  of the probabilities; lower is better
95 %      intervals over users; the spread over the seeds of the training (sd) is not in them
`

// Print writes the report as tables for a terminal.
func (r *Report) Print(w io.Writer) error { return WriteText(w, r) }

// WriteText writes reports as tables for a terminal, and explains the figures.
func WriteText(w io.Writer, reports ...*Report) error {
	var b strings.Builder
	for _, r := range reports {
		r.writeLabels(&b)
		r.writeLists(&b)
		for _, note := range r.Notes {
			fmt.Fprintf(&b, "\nwarning: %s\n", printable.Escape(note))
		}
		b.WriteString("\n")
	}
	b.WriteString(figuresExplained)
	if _, err := io.WriteString(w, b.String()); err != nil {
		return fmt.Errorf("write evaluation: %w", err)
	}
	return nil
}

func (r *Report) writeLabels(b *strings.Builder) {
	fmt.Fprintf(b, "%s: %d impressions\n", r.Data, r.Impressions)
	for _, l := range r.Labels {
		fmt.Fprintf(b, "\n%s: %d impressions with it; HIT@3 of %d users, random %.3f, best possible %.3f\n", l.Label, l.Positive, l.Users, l.Random, l.Best)
		t := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
		fmt.Fprintf(t, "\tHIT@3\tover seeds\tlift over %s, 95 %%\tAUC\tgain, 95 %%\tlog loss\n", r.Base)
		for _, f := range l.Rankers {
			lift, gain, loss, spread := "", "", "", ""
			if f.Name != r.Base {
				lift = formatChange(f.Lift, f.LiftInterval)
				gain = fmt.Sprintf("%+.3f (%+.3f to %+.3f)", f.AUCGain, f.AUCInterval[0], f.AUCInterval[1])
			}
			if f.LogLoss > 0 {
				loss = fmt.Sprintf("%.4f", f.LogLoss)
			}
			if f.Seeds > 1 {
				spread = fmt.Sprintf("sd %.4f of %d", f.HitsSD, f.Seeds)
			}
			fmt.Fprintf(t, "%s\t%.3f\t%s\t%s\t%.3f\t%s\t%s\n", f.Name, f.Hits, spread, lift, f.AUC, gain, loss)
		}
		_ = t.Flush() // a strings.Builder returns no errors
	}
}
