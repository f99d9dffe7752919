package ranking

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/stats"
)

// Report compares rankers with a base.
type Report struct {
	Data        string        `json:"data"`
	Impressions int           `json:"impressions"`
	Base        string        `json:"base"` // name of the ranker that the others are compared with
	K           int           `json:"k"`    // of HIT@k
	Labels      []LabelReport `json:"labels"`
	// Open has the labels without figures, whose windows are still open for all impressions.
	Open  []string     `json:"open_labels,omitempty"`
	Lists []ListFigure `json:"lists,omitempty"` // see AddLists
	Notes []string     `json:"notes,omitempty"` // reasons to doubt the figures
	// Against compares the model with another ranker, see CompareLosses.
	Against *Comparison `json:"against,omitempty"`
}

// LabelReport has the figures of one label.
type LabelReport struct {
	Label    string   `json:"label"`
	Positive int      `json:"positive"` // impressions with the label
	Users    int      `json:"users"`    // with a chunk that HIT@3 can use
	Random   float64  `json:"random"`   // HIT@3 of a random order
	Best     float64  `json:"best"`     // HIT@3 of a perfect order
	Rankers  []Figure `json:"rankers"`

	Pages         int     `json:"pages"` // chunks with the label and without
	RandomNDCG    float64 `json:"random_ndcg"`
	RandomHitsAtK float64 `json:"random_hit_at_k"`
	Rate          float64 `json:"observed_rate"`
	ConstantLoss  float64 `json:"constant_log_loss"` // of predicting that rate for every impression

	// OverServed compares the model's HIT@3 with that of the logged order, if there is one.
	OverServed *HitsLift `json:"over_served,omitempty"`
}

// HitsLift is a relative change of HIT@3, in which .01 is 1 %.
type HitsLift struct {
	Lift     float64    `json:"lift"`
	Interval [2]float64 `json:"lift_95"`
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

	PageAUC float64 `json:"page_auc"`
	NDCG    float64 `json:"ndcg"`
	HitsAtK float64 `json:"hit_at_k"`
	Rate    float64 `json:"predicted_rate"` // 0 for scores that are no probabilities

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
	r := &Report{Data: data, Impressions: len(p.User), Base: rankers[0].Name, K: p.chooseK()}
	for l, label := range p.Meta.Labels {
		if !p.Knows(l) {
			r.Open = append(r.Open, label)
			continue
		}
		r.Labels = append(r.Labels, p.selectKnown(l).compareLabel(l, label, rankers))
	}
	if !slices.ContainsFunc(r.Labels, func(l LabelReport) bool { return l.Users > 0 }) {
		r.Notes = append(r.Notes, fmt.Sprintf("there is no HIT@3, because no request has %d or more impressions, with and without a label. "+
			"If the rows of a page have different times, import with --request-id COLUMN; if items are shown one at a time, group them with a column chunk", hitsAt+1))
	}
	r.Notes = append(r.Notes, p.FindLeaks()...)
	return r
}

func (p knownRows) compareLabel(l int, label string, rankers []Ranker) LabelReport {
	out := LabelReport{Label: label}
	for _, bits := range p.Labels {
		out.Positive += int(bits >> l & 1)
	}
	random, best := p.measureLimits(l)
	out.Users, out.Pages = len(random.hitsAt3.means), random.chunks
	out.Random, out.Best = random.hitsAt3.average(), best.hitsAt3.average()
	out.RandomNDCG, out.RandomHitsAtK = random.ndcg.average(), random.hitsAtK.average()
	out.Rate = float64(out.Positive) / float64(len(p.Labels))
	out.ConstantLoss = measureEntropy(out.Rate)
	var base []float64 // HIT@3 by user
	var baseAUC []*auc
	hitsOf := map[string][]float64{}
	for _, ranker := range rankers {
		f := Figure{Name: ranker.Name, Seeds: len(ranker.Seeds)}
		var hits, bySeed []float64
		var areas []*auc
		share := 1 / float64(len(ranker.Seeds))
		for _, s := range ranker.Seeds {
			o := p.measureOrder(l, p.pickScores(s.orLogits(s.ChunkLogits), l))
			hits, bySeed = addTo(hits, o.hitsAt3.means, share), append(bySeed, o.hitsAt3.average())
			f.PageAUC += share * o.auc.average()
			f.NDCG += share * o.ndcg.average()
			f.HitsAtK += share * o.hitsAtK.average()
			a := p.newAUC(l, p.pickScores(s, l))
			areas = append(areas, a)
			f.AUC += share * a.unweighted()
			if !ranker.Plain {
				loss, rate := p.measureProbabilities(l, p.pickScores(s.orLogits(s.LoggedLogits), l))
				f.LogLoss += share * loss
				f.Rate += share * rate
			}
		}
		f.Hits, f.HitsSD, f.SeedHits = stats.Mean(hits), deviation(bySeed), bySeed
		if baseAUC == nil {
			base, baseAUC = hits, areas
		} else {
			f.Lift, f.LiftInterval = compareHits(hits, base)
			f.AUCGain, f.AUCInterval = p.compareAUC(areas, baseAUC)
		}
		out.Rankers = append(out.Rankers, f)
		hitsOf[ranker.Name] = hits
	}
	if model, served := hitsOf[ModelName], hitsOf[ServedName]; len(model) > 0 && len(served) > 0 {
		out.OverServed = &HitsLift{}
		out.OverServed.Lift, out.OverServed.Interval = compareHits(model, served)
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
