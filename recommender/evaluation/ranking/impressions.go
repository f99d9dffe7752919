// Package ranking measures how well a ranker sorts the items that were shown to users. Load
// reads the impressions, Impressions.Score scores them, and Impressions.Compare makes the report.
//
// # Protocol
//
// The impressions are those of the requests from the ranking's cut on, which no ranker trains. Each
// request is ranked with the user's actions before it.
//
// HIT@3 of a label sorts the impressions of a chunk by the score of the label, and counts the
// impressions with the label among the first three. A chunk is a request, or what the import named
// as one. Only chunks of at least four impressions count that have impressions with the label and
// others. The figure is the mean over a user's chunks, then over users. Equal scores count by their
// expected place. Random and Best are the values of a random and of a perfect order.
//
// All impressions of a chunk are scored as of its first request, as if they had been one page. At
// their own times, a click would raise the scores of the later impressions but not its own, and a
// ranker that reads the last actions would look worse than chance.
//
// AUC and log loss are taken over all impressions, each scored at its own time.
//
// # Intervals
//
// Intervals are 95 % bootstrap intervals over users. Two rankers are compared with the same draws
// of users for both. An interval does not show how much a figure would change with another seed of
// the training.
package ranking

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Impressions are the evaluated impressions of a data set, in the order of (user, time).
type Impressions struct {
	Meta     dataset.Ranking
	User     []int32
	Chunk    []int64
	Labels   []int32   // bit l is label l
	Counters []float32 // impressions x counters
	// Delay is the time after which a ranker knows an action. Score uses it.
	Delay time.Duration

	// Trained is what a ranker's checkpoint has recorded about its inputs. nil: the ranker has
	// trained on this data set. Score uses it.
	Trained *dataset.RankerInputs

	requests []dataset.RequestRef
	firsts   []dataset.RequestRef // the first request of each one's chunk; nil if each is its own
	counters *dataset.Counters    // nil until they are needed
}

// Load returns the impressions of the requests from the ranking's cut on.
func Load(ctx context.Context, d *dataset.Dataset) (*Impressions, error) {
	meta := d.Meta()
	if meta.Ranking == nil {
		return nil, fmt.Errorf("data set %s has no ranking requests: import it with --requests", meta.Name)
	}
	all, err := d.LoadShown(ctx)
	if err != nil {
		return nil, err
	}
	p := &Impressions{Meta: *meta.Ranking}
	counters := len(p.Meta.Counters)
	for _, r := range all {
		if r.TimeMS[r.Index] < p.Meta.CutMS {
			continue
		}
		p.requests = append(p.requests, r)
		lo, hi := int(r.Offset[r.Index]), int(r.Offset[r.Index+1])
		for range hi - lo {
			p.User, p.Chunk = append(p.User, r.User[r.Index]), append(p.Chunk, r.Chunk[r.Index])
		}
		p.Labels = append(p.Labels, r.Labels[lo:hi]...)
		p.Counters = append(p.Counters, r.Counters[lo*counters:hi*counters]...)
	}
	if len(p.requests) == 0 {
		return nil, fmt.Errorf("no request is late enough for the evaluation, which begins at %s; "+
			"`ringleader data add` with a date as --rank-cut makes a data set that keeps the last days for it",
			time.UnixMilli(p.Meta.CutMS).UTC().Format(time.DateTime))
	}
	p.findFirsts()
	return p, nil
}

// findFirsts finds the first request of each request's chunk.
func (p *Impressions) findFirsts() {
	ofUser := map[int64]dataset.RequestRef{}
	hasLater := false
	for k, r := range p.requests {
		if k > 0 && r.User[r.Index] != p.requests[k-1].User[p.requests[k-1].Index] {
			ofUser = map[int64]dataset.RequestRef{}
		}
		first, isLater := ofUser[r.Chunk[r.Index]]
		if !isLater {
			first = r
			ofUser[r.Chunk[r.Index]] = r
		}
		hasLater = hasLater || isLater
		p.firsts = append(p.firsts, first)
	}
	if !hasLater {
		p.firsts = nil
	}
}

// readCounters returns the counters of the data set, or nil if it is too old to have their scales.
func (p *Impressions) readCounters(ctx context.Context, d *dataset.Dataset) (_ *dataset.Counters, err error) {
	if p.counters == nil && len(p.Meta.Scales) > 0 {
		p.counters, err = d.ReadCounters(ctx)
	}
	return p.counters, err
}

// Scores has a score for each impression and label. A higher score means that the label is more
// likely.
type Scores struct {
	Name   string
	Logits []float32 // impressions x labels
	// ChunkLogits are the scores as of the first request of each chunk. nil: the same as Logits.
	ChunkLogits []float32
}

// inChunks returns the scores by which a chunk is sorted.
func (s *Scores) inChunks() *Scores {
	if s.ChunkLogits == nil {
		return s
	}
	return &Scores{Name: s.Name, Logits: s.ChunkLogits}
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

// Popularity scores each impression by how often its item had the label before, among the
// impressions of all users; without earlier impressions by the actions of the last weeks.
func (p *Impressions) Popularity() (*Scores, error) {
	logits, err := p.selectRates(p.Counters)
	if err != nil {
		return nil, err
	}
	out := &Scores{Name: "popularity", Logits: logits}
	if p.firsts == nil || p.counters == nil { // Score has read them if a chunk has several days
		return out, nil
	}
	var counters []float32
	for k, r := range p.requests {
		first := p.firsts[k]
		counters = p.counters.AppendRequest(counters, r.User[r.Index], r.Item[r.Offset[r.Index]:r.Offset[r.Index+1]], first.TimeMS[first.Index])
	}
	out.ChunkLogits, err = p.selectRates(counters)
	return out, err
}

// selectRates returns the item's rate of each label, from the counters of all impressions.
func (p *Impressions) selectRates(all []float32) ([]float32, error) {
	labels, counters := len(p.Meta.Labels), len(p.Meta.Counters)
	rates := make([]float32, len(p.User)*labels)
	for l, label := range p.Meta.Labels {
		c := slices.Index(p.Meta.Counters, "item_rate_"+label)
		if c < 0 {
			return nil, fmt.Errorf("the data set has no counter item_rate_%s", label)
		}
		for i := range p.User {
			rates[i*labels+l] = all[i*counters+c]
		}
	}
	return rates, nil
}
