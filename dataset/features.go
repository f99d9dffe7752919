package dataset

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// FeatureEncoding says how a ranker reads a shop's own features, such as a price or a device. It is
// fitted on the impressions on which the ranker trains.
//
// The ranker expands the numbers with WriteRamps. It turns each category into a row, and looks the
// rows up in one table of embeddings, see RowOffsets. A nil FeatureEncoding has no features.
type FeatureEncoding struct {
	Numbers    []NumberFeature   `json:"numbers,omitempty"`
	Categories []CategoryFeature `json:"categories,omitempty"`
}

// Feature names a column, and the tables in which the import has found it.
type Feature struct {
	Name          string `json:"name"`
	InImpressions bool   `json:"in_impressions,omitzero"`
	InCatalogue   bool   `json:"in_catalogue,omitzero"`
}

// NumberFeature is a column of numbers.
type NumberFeature struct {
	Feature
	// Edges are different quantiles of the training impressions, from the least value to the
	// greatest. There is a ramp between each two.
	Edges  []float32 `json:"edges"`
	Median float32   `json:"median"`
}

// CategoryFeature is a column of names.
type CategoryFeature struct {
	Feature
	// Values have a row each, and are in ascending order. The empty text stands for a missing
	// value. All other values share one more row.
	Values    []string `json:"values"`
	Commonest int32    `json:"commonest_row"`
}

// MaxFeatures is the largest number of numbers, and of categories.
const MaxFeatures = 1000

// LeastOfRow is the number of training impressions that a value of a category, or a position, needs
// for a row of its own. With fewer, a row is learned by heart.
const LeastOfRow = 200

// CountFeatures returns how many numbers and categories an impression has.
func (e *FeatureEncoding) CountFeatures() (numbers, categories int) {
	if e == nil {
		return 0, 0
	}
	return len(e.Numbers), len(e.Categories)
}

// ListFeatures returns the numbers, and then the categories.
func (e *FeatureEncoding) ListFeatures() (all []Feature) {
	if e == nil {
		return nil
	}
	for i := range e.Numbers {
		all = append(all, e.Numbers[i].Feature)
	}
	for i := range e.Categories {
		all = append(all, e.Categories[i].Feature)
	}
	return all
}

// ListNames returns the names of ListFeatures.
func (e *FeatureEncoding) ListNames() (names []string) {
	for _, f := range e.ListFeatures() {
		names = append(names, f.Name)
	}
	return names
}

// DescribeBlindness names the features that were the same in all training impressions, as a ranker
// sees them, or returns "". Being missing counts as a value. trained may be nil.
func (e *FeatureEncoding) DescribeBlindness(trained *Coverage) string {
	if e == nil {
		return ""
	}
	var causes []string
	for k, f := range e.Numbers {
		if len(f.Edges) == 0 {
			causes = append(causes, f.Name+" has no value")
		} else if len(f.Edges) == 1 && trained != nil && !bitset.Set(trained.Missing).Has(int32(k)) {
			causes = append(causes, fmt.Sprintf("%s has only the value %g", f.Name, f.Edges[0]))
		}
	}
	offsets := e.RowOffsets()
	for k, f := range e.Categories {
		if trained == nil || trained.countRows(offsets[k], offsets[k+1]) > 1 {
			continue
		}
		if slices.ContainsFunc(f.Values, func(value string) bool { return value != "" }) {
			causes = append(causes, f.Name+" has only one value")
		} else {
			causes = append(causes, fmt.Sprintf("no value of %s occurs %d times", f.Name, LeastOfRow))
		}
	}
	if len(causes) == 0 {
		return ""
	}
	return fmt.Sprintf("the ranker cannot tell the values of some columns apart, because in the training impressions %.2000s; "+
		"for a new column, --rank-cut must be after its first day", strings.Join(causes, ", "))
}

// countRows returns how many rows of the categories in a range have been trained.
func (c *Coverage) countRows(first, end int32) (n int) {
	for row := first; row < end; row++ {
		if bitset.Set(c.Rows).Has(row) {
			n++
		}
	}
	return n
}

// CountRamps returns how many values WriteRamps writes for an impression.
func (e *FeatureEncoding) CountRamps() (n int) {
	if e == nil {
		return 0
	}
	for i := range e.Numbers {
		n += max(len(e.Numbers[i].Edges), 1)
	}
	return n
}

// WriteRamps expands the numbers of one impression into CountRamps values. For each number it
// writes the ramps, and then a flag that is 1 if the number is missing. A ramp rises from -0.5 at
// its lower edge to 0.5 at its upper edge, and is flat outside, so no outlier can make it large.
// The ramps of a missing number are 0.
func (e *FeatureEncoding) WriteRamps(out, numbers []float32) {
	for i, x := range numbers {
		edges := e.Numbers[i].Edges
		flag := max(len(edges)-1, 0)
		if IsMissingNumber(x) || len(edges) == 0 {
			clear(out[:flag])
			out[flag] = 1
			out = out[flag+1:]
			continue
		}
		writeRampsOf(out[:flag], x, edges)
		out[flag] = 0
		out = out[flag+1:]
	}
}

// rampEnds has the values of a ramp below and above its edges.
var rampEnds = [2]float32{-.5, .5}

// writeRampsOf writes the ramps of one number. Its loop compiles without a branch on the number,
// which a processor could not predict.
func writeRampsOf(ramps []float32, x float32, edges []float32) {
	passed := 0
	for k, high := range edges[1:][:len(ramps)] {
		end := 0
		if x >= high {
			end = 1
		}
		ramps[k] = rampEnds[end]
		passed += end
	}
	if passed < len(ramps) {
		ramps[passed] = measureRise(x, edges, passed) - .5
	}
}

// RowOffsets returns where the rows of each category begin in one table for all of them, and then
// the number of all rows.
func (e *FeatureEncoding) RowOffsets() []int32 {
	offsets := []int32{0}
	if e == nil {
		return offsets
	}
	for i := range e.Categories {
		offsets = append(offsets, offsets[i]+int32(len(e.Categories[i].Values))+1)
	}
	return offsets
}

// FindRow returns the row of a value, as a log or a client writes it. Values without a row of their
// own get the last one.
func (f *CategoryFeature) FindRow(value string) int32 {
	row, found := slices.BinarySearch(f.Values, spelling.Category(value))
	if !found {
		return int32(len(f.Values))
	}
	return int32(row)
}

// MissingNumber returns the value that stands for a missing number.
func MissingNumber() float32 { return math.Float32frombits(0x7fc00000) }

// IsMissingNumber tells whether a value stands for a missing number.
func IsMissingNumber(x float32) bool { return math.IsNaN(float64(x)) }

// fingerprint returns a short hash of the encoding, or "" without features.
func (e *FeatureEncoding) fingerprint() string {
	if e == nil {
		return ""
	}
	text, _ := json.Marshal(e) // validate has refused the numbers that JSON cannot hold
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:contentBytes])
}

func (e *FeatureEncoding) validate() error {
	if e == nil {
		return nil
	}
	if len(e.Numbers) > MaxFeatures || len(e.Categories) > MaxFeatures {
		return fmt.Errorf("%d numbers and %d categories: want at most %d of each", len(e.Numbers), len(e.Categories), MaxFeatures)
	}
	isNamed := map[string]bool{}
	for _, f := range e.ListFeatures() {
		if f.Name == "" || isNamed[strings.ToLower(f.Name)] {
			return fmt.Errorf("name %q: want a different name for each feature", f.Name)
		}
		isNamed[strings.ToLower(f.Name)] = true
	}
	for _, f := range e.Numbers {
		if !slices.IsSorted(f.Edges) || len(slices.Compact(slices.Clone(f.Edges))) != len(f.Edges) {
			return fmt.Errorf("%s: edges %v: want different numbers in ascending order", f.Name, f.Edges)
		}
	}
	for _, f := range e.Categories {
		if !slices.IsSorted(f.Values) || f.Commonest < 0 || int(f.Commonest) > len(f.Values) {
			return fmt.Errorf("%s: commonest_row %d: want 0 to %d, and values in ascending order", f.Name, f.Commonest, len(f.Values))
		}
	}
	return nil
}
