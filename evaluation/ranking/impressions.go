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
// AUC and log loss are taken over all impressions.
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
	"errors"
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

	requests []dataset.RequestRef
}

// Load returns the impressions of the requests from the ranking's cut on. All users must be loaded.
func Load(ctx context.Context, d *dataset.Dataset) (*Impressions, error) {
	meta := d.Meta()
	if meta.Ranking == nil {
		return nil, fmt.Errorf("data set %s has no ranking requests: import it with --requests", meta.Name)
	}
	all, err := d.LoadRequests(ctx, 0, meta.Users)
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
		return nil, errors.New("no request is late enough for the evaluation")
	}
	return p, nil
}

// Scores has a score for each impression and label. A higher score means that the label is more
// likely.
type Scores struct {
	Name   string
	Logits []float32 // impressions x labels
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
	if want := 4 * len(p.User) * len(p.Meta.Labels); len(raw) != want {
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
	labels, counters := len(p.Meta.Labels), len(p.Meta.Counters)
	out := &Scores{Name: "popularity", Logits: make([]float32, len(p.User)*labels)}
	for l, label := range p.Meta.Labels {
		c := slices.Index(p.Meta.Counters, "item_rate_"+label)
		if c < 0 {
			return nil, fmt.Errorf("the data set has no counter item_rate_%s", label)
		}
		for i := range p.User {
			out.Logits[i*labels+l] = p.Counters[i*counters+c]
		}
	}
	return out, nil
}
