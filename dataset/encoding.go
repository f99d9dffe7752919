package dataset

import (
	"bytes"
	"cmp"
	"compress/zlib"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ringleader-dev/ringleader/job"
)

// Encoding says how one ranker turns impressions into its inputs. It is fitted on the days on which
// the ranker trains, and the ranker's checkpoints keep it. So a ranker reads every later data set
// that has its columns. Package impressions applies it.
type Encoding struct {
	Features  *FeatureEncoding  `json:"features,omitempty"`
	Positions *PositionEncoding `json:"positions,omitempty"` // nil: the ranker reads no position
	// LabelRates has the share of the training impressions with each label.
	LabelRates []float64 `json:"label_rates"`
	Counters   []string  `json:"counters"` // names
	// Scales has an element for each counter. A job measures them on its workers, together with
	// Coverage.Counters and HiddenShare. Until then it is nil.
	Scales   []Scale   `json:"counter_scales,omitempty"`
	Coverage *Coverage `json:"coverage,omitempty"` // nil: all inputs pass unchanged
	// HiddenShare is the share of the known candidates that the training treats as new items.
	HiddenShare float64 `json:"hidden_share,omitzero"`

	// LeastShown is the number of impressions below which a trained ranker takes a candidate for a
	// new item, because hardly any known one of its training had fewer. It is measured with Scales.
	LeastShown int32 `json:"least_shown,omitzero"`

	// Version is 0, except for a ranker that has trained on a data set of version 2 or 4. Its
	// counters stop at midnight, and it knows nothing of new items.
	Version int `json:"data_version,omitzero"`
}

// IsHourly tells whether the ranker's counters move by the hour.
func (e *Encoding) IsHourly() bool { return e.Version == 0 }

// Scale has the mean and the standard deviation of a counter over the training impressions.
type Scale struct {
	Mean      float64 `json:"mean"`
	Deviation float64 `json:"deviation"`
}

// Coverage says which inputs occur in the impressions on which a ranker trains. The ranker has
// learned nothing about other inputs, so its answer to them would be arbitrary. Every input is
// therefore kept within the coverage: counters are limited to their range, a category without
// training becomes the commonest one, and a number that was never missing becomes the median.
type Coverage struct {
	// Counters has the least and the greatest value of each scaled counter.
	Counters [][2]float32 `json:"counters"`
	// a bit for each number that was missing
	Missing []byte `json:"missing_numbers,omitempty"`
	// a bit for each row of FeatureEncoding.RowOffsets
	Rows []byte `json:"category_rows,omitempty"`
	// IsLinear says that counters far from their mean are not compressed, as in version 2.
	IsLinear bool `json:"linear,omitzero"`
}

// PositionEncoding says how a ranker reads an impression's place on the page. Each row has a bias
// for each label, which is added to the logit.
type PositionEncoding struct {
	Name string `json:"name"` // of the column
	// Places has the first position of each row, ascending. One more row is for a missing position.
	Places []int32 `json:"places"`
	Median int32   `json:"median_row"`
	// Biases are those with which the training begins, rows x labels.
	Biases []float32 `json:"first_biases"`
}

// FindRow returns the row of a position, which may be missing.
func (p *PositionEncoding) FindRow(position float32) int32 {
	if IsMissingNumber(position) {
		return int32(len(p.Places))
	}
	row, found := slices.BinarySearchFunc(p.Places, position, func(place int32, x float32) int { return cmp.Compare(float32(place), x) })
	if !found {
		row--
	}
	return int32(max(row, 0))
}

func (p *PositionEncoding) validate(labels int) error {
	if p != nil && (len(p.Biases) != (len(p.Places)+1)*labels || p.Median < 0 || int(p.Median) > len(p.Places)) {
		return fmt.Errorf("positions: %d places, %d biases, median_row %d: want a bias for each row and label, and one of the rows",
			len(p.Places), len(p.Biases), p.Median)
	}
	return nil
}

// ChooseEncoding returns the encoding with which a job trains: the one that it has inherited from
// another ranker, or else one for the data set's own training days.
func (r *Ranking) ChooseEncoding(w job.What) (*Encoding, error) {
	if w.Ranker.Encoding == "" {
		return r.ownEncoding(), nil
	}
	e, err := unpackEncoding(w.Ranker.Encoding)
	if err != nil {
		return nil, fmt.Errorf("what.ranker.encoding: %w; want no value, since submitting the job fills it in", err)
	}
	return e, r.checkReadable(e)
}

func (r *Ranking) ownEncoding() *Encoding {
	e := &Encoding{
		Features: r.Features, Positions: r.Positions, LabelRates: r.LabelRates,
		Counters: r.Counters, Scales: r.Scales, Coverage: r.Coverage,
	}
	switch {
	case r.Tables == nil:
		e.Version = Version
	case r.Archive == nil:
		e.Version = tablesVersion
	}
	return e
}

// FindEncoding returns the encoding with which a trained ranker reads the data set. trained is what
// its checkpoint has recorded, or nil if it has recorded nothing.
func (r *Ranking) FindEncoding(trained *RankerInputs) (*Encoding, error) {
	if trained != nil && trained.Encoding != nil {
		return trained.Encoding, r.checkReadable(trained.Encoding)
	}
	return r.findFormerEncoding(trained)
}

// checkReadable refuses an encoding that is inconsistent, or that needs a column which the
// impressions lack.
func (r *Ranking) checkReadable(e *Encoding) error {
	if err := errors.Join(e.Features.validate(), e.Positions.validate(len(r.Labels))); err != nil {
		return err
	}
	hasCoverage := e.Coverage == nil || len(e.Coverage.Counters) == len(e.Scales)
	if len(e.LabelRates) != len(r.Labels) || e.Scales != nil && len(e.Scales) != len(e.Counters) || !hasCoverage {
		return fmt.Errorf("it has the labels %s, and the ranker's encoding has %d labels, %d counters and %d scales",
			listNames(r.Labels), len(e.LabelRates), len(e.Counters), len(e.Scales))
	}
	numbers, categories := r.ListColumns()
	count, _ := e.Features.CountFeatures()
	for i, f := range e.Features.ListFeatures() {
		option, columns := "--numbers", numbers
		if i >= count {
			option, columns = "--categories", categories
		}
		if FindColumn(columns, f.Name) < 0 {
			return fmt.Errorf("it lacks the feature %q, which the ranker reads; want that column in %s", f.Name, option)
		}
	}
	return nil
}

// Pack returns the text for what.ranker.encoding.
func (e *Encoding) Pack() (string, error) {
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	err := errors.Join(json.NewEncoder(w).Encode(e), w.Close())
	return base64.StdEncoding.EncodeToString(packed.Bytes()), err
}

// maxEncoding limits the bytes of an unpacked encoding.
const maxEncoding = 64 << 20

func unpackEncoding(text string) (*Encoding, error) {
	r, err := zlib.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewBufferString(text)))
	if err != nil {
		return nil, err
	}
	var e Encoding
	return &e, json.NewDecoder(io.LimitReader(r, maxEncoding)).Decode(&e)
}
