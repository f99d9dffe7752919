// Package ranking measures how well a ranker sorts the items that were shown to users. Load
// reads the impressions, Impressions.Score scores them, and Impressions.Compare makes the report.
//
// # Protocol
//
// The impressions are those of the requests from the ranking's cut on, which no ranker trains. Each
// request is ranked with the user's actions before it. A label with a window may be held out from
// an earlier time on, see Selection.
//
// The figures of order sort the impressions of a chunk by the score of a label. A chunk is a
// request, or what the import named as one. Only chunks count that have impressions with the label
// and others. Each figure is the mean over a user's chunks, then over users, and equal scores count
// by their expected place. Page AUC is the probability that an impression with the label is above
// one without it. NDCG covers the whole chunk. HIT@k counts the impressions with the label among
// the first k, in chunks of more than k.
//
// All impressions of a chunk are scored as of its first request, as if they had been one page. At
// their own times, a click would raise the scores of the later impressions but not its own, and a
// ranker that reads the last actions would look worse than chance.
//
// AUC and log loss are taken over all impressions, each scored at its own time.
//
// A ranker that reads positions gets the median one for all items, as on a server. Otherwise it
// would be credited with the order of the logged page. Only the log loss and the predicted rate use
// the logged positions, because the labels came about at those.
//
// # Intervals
//
// Intervals are 95 % bootstrap intervals over users. Two rankers are compared with the same draws
// of users for both. An interval does not show how much a figure would change with another seed of
// the training.
package ranking

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
)

// Impressions are the evaluated impressions of a data set, in the order of (user, time).
type Impressions struct {
	Meta   dataset.Ranking
	User   []int32
	Chunk  []int64
	Labels []int32 // bit l is label l; see also impressions.UnknownBit
	// Delay is the time after which a ranker knows an action. Score uses it.
	Delay time.Duration
	K     int // of HIT@k; 0 means 3

	log      *impressions.Log
	groups   []impressions.Group
	requests []impressions.Request // of all groups
	// the first request of each one's chunk; nil if each is its own
	firsts []int
	counts *impressions.ItemCounts // nil until they are needed
	fromMS int64                   // from which the counts are hourly
}

// Selection narrows the requests that Load returns. The zero value selects all.
type Selection struct {
	// LabelFromMS has for each label the time from which it is judged, if the data set holds it out
	// by then. With it, requests before the cut count for these labels.
	LabelFromMS []int64
	MostUsers   int // see impressions.Log.SampleUsers
}

// findStarts returns the time from which each label is judged.
func (s *Selection) findStarts(r *dataset.Ranking) []int64 {
	startsMS := slices.Repeat([]int64{r.CutMS}, len(r.Labels))
	if s.LabelFromMS != nil {
		copy(startsMS, r.LabelCutsMS)
	}
	for l, fromMS := range s.LabelFromMS {
		startsMS[l] = max(startsMS[l], fromMS)
	}
	return startsMS
}

// ErrNoRequests is the cause if Load finds nothing to evaluate.
var ErrNoRequests = errors.New("no request is late enough for the evaluation")

// ErrOpenWindows is a further cause if there are requests, but no known label.
var ErrOpenWindows = errors.New("apart from those whose windows are still open")

// Load returns the impressions of the requests from the ranking's cut on. They are valid until the
// log is closed.
func Load(ctx context.Context, log *impressions.Log, s Selection) (*Impressions, error) {
	p := &Impressions{Meta: *log.Ranking(), log: log}
	startsMS := s.findStarts(&p.Meta)
	fromMS := slices.Min(startsMS)
	p.fromMS = min(fromMS, p.Meta.CutMS)
	hideSeen := func(labels int32, timeMS int64) int32 {
		for l, startMS := range startsMS {
			if timeMS < startMS {
				labels = impressions.HideLabel(labels, l)
			}
		}
		return labels
	}
	allUnknown := hideSeen(0, math.MinInt64)
	for _, users := range log.SampleUsers(cmp.Or(s.MostUsers, math.MaxInt), true) {
		if fromMS >= p.Meta.UntilMS {
			break
		}
		g, err := log.LoadRequests(ctx, users, fromMS, p.Meta.UntilMS)
		if err != nil {
			return nil, err
		}
		g.Requests = slices.DeleteFunc(g.Requests, func(r impressions.Request) bool {
			judges := func(labels int32) bool { return hideSeen(labels, r.TimeMS()) != allUnknown }
			return r.TimeMS() < p.Meta.CutMS && !slices.ContainsFunc(r.Labels(), judges)
		})
		p.groups = append(p.groups, g)
		p.requests = append(p.requests, g.Requests...)
	}
	if len(p.requests) == 0 {
		return nil, fmt.Errorf("%w, which begins at %s; `ringleader data add` with a date or last-day as --rank-cut "+
			"makes a data set that keeps the last days for it", ErrNoRequests, time.UnixMilli(fromMS).UTC().Format(time.DateTime))
	}
	for _, r := range p.requests {
		for _, labels := range r.Labels() {
			p.User = append(p.User, r.User)
			p.Chunk = append(p.Chunk, r.Chunk())
			p.Labels = append(p.Labels, hideSeen(labels, r.TimeMS()))
		}
	}
	var isAnyKnown bool
	for l := range p.Meta.Labels {
		isAnyKnown = isAnyKnown || p.Knows(l)
	}
	if !isAnyKnown {
		return nil, fmt.Errorf("%w, %w; `ringleader data add` with an earlier --rank-cut keeps more days for it", ErrNoRequests, ErrOpenWindows)
	}
	p.findFirsts()
	return p, nil
}

// findFirsts finds the first request of each request's chunk.
func (p *Impressions) findFirsts() {
	ofUser := map[int64]int{}
	hasLater := false
	for k, r := range p.requests {
		if k > 0 && r.User != p.requests[k-1].User {
			ofUser = map[int64]int{}
		}
		first, isLater := ofUser[r.Chunk()]
		if !isLater {
			first = k
			ofUser[r.Chunk()] = k
		}
		hasLater = hasLater || isLater
		p.firsts = append(p.firsts, first)
	}
	if !hasLater {
		p.firsts = nil
	}
}

func (p *Impressions) countItems(ctx context.Context) (_ *impressions.ItemCounts, err error) {
	if p.counts == nil {
		p.counts, err = p.log.CountItems(ctx, p.fromMS)
	}
	return p.counts, err
}

// Scores has a score for each impression and label. A higher score means that the label is more
// likely.
type Scores struct {
	Name   string
	Logits []float32 // impressions x labels
	// ChunkLogits are the scores as of the first request of each chunk, and LoggedLogits those at
	// the logged positions. nil: the same as Logits.
	ChunkLogits, LoggedLogits []float32
}

// orLogits returns other logits of the same ranker as its scores, or s if they are nil.
func (s *Scores) orLogits(other []float32) *Scores {
	if other == nil {
		return s
	}
	return &Scores{Name: s.Name, Logits: other}
}

// newScores checks that all scores are finite. NaN has no place in an order.
func (p *Impressions) newScores(name string, logits []float32) (*Scores, error) {
	labels := len(p.Meta.Labels)
	for i, x := range logits {
		if math.IsNaN(float64(x)) || math.IsInf(float64(x), 0) {
			return nil, fmt.Errorf("the score of impression %d, label %s, is %g: want a finite number",
				i/labels, p.Meta.Labels[i%labels], x)
		}
	}
	return &Scores{Name: name, Logits: logits}, nil
}

// of returns the scores of one label.
func (s *Scores) of(label, labels int) []float32 {
	out := make([]float32, len(s.Logits)/labels)
	for i := range out {
		out[i] = s.Logits[i*labels+label]
	}
	return out
}

// ReadScores reads the scores of another program from NAME=FILE. The file has a little-endian
// float32 for each impression and label, in the order of the data set.
func (p *Impressions) ReadScores(text string) (*Scores, error) {
	name, file, ok := strings.Cut(text, "=")
	if !ok || name == "" {
		return nil, fmt.Errorf("%q: want NAME=FILE", text)
	}
	raw, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	want := 4 * len(p.User) * len(p.Meta.Labels)
	if len(raw) != want {
		return nil, fmt.Errorf("%s has %d bytes: want %d, 4 for each of %d impressions and %d labels",
			file, len(raw), want, len(p.User), len(p.Meta.Labels))
	}
	logits := make([]float32, len(raw)/4)
	for i := range logits {
		logits[i] = math.Float32frombits(binary.LittleEndian.Uint32(raw[4*i:]))
	}
	s, err := p.newScores(name, logits)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return s, nil
}

// ServedName is the name of the figures of ServedOrder.
const ServedName = "served"

// ServedOrder scores each impression by its logged position, the first one highest and a missing
// one lowest. It returns nil if no impression has a position.
func (p *Impressions) ServedOrder() *Scores {
	positions := p.log.ListPositions(p.requests)
	if !slices.ContainsFunc(positions, func(x float32) bool { return !dataset.IsMissingNumber(x) }) {
		return nil
	}
	out := &Scores{Name: ServedName}
	for _, position := range positions {
		if dataset.IsMissingNumber(position) {
			position = math.MaxFloat32
		}
		for range p.Meta.Labels {
			out.Logits = append(out.Logits, -position)
		}
	}
	return out
}

// Popularity scores each impression by how often its item had the label before that day, among the
// impressions of all users.
func (p *Impressions) Popularity(ctx context.Context) (*Scores, error) {
	counts, err := p.countItems(ctx)
	if err != nil {
		return nil, err
	}
	averages := make([]float64, len(p.Meta.Labels))
	copy(averages, p.Meta.LabelRates)
	appendRates := func(rates []float32, r, asOf impressions.Request) []float32 {
		for _, item := range r.AppendItems(nil) {
			rates = counts.AppendRates(rates, item, asOf.TimeMS(), averages)
		}
		return rates
	}
	out := &Scores{Name: "popularity"}
	for k, r := range p.requests {
		out.Logits = appendRates(out.Logits, r, r)
		if p.firsts != nil {
			out.ChunkLogits = appendRates(out.ChunkLogits, r, p.requests[p.firsts[k]])
		}
	}
	return out, nil
}
