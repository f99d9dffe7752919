package impressions

import (
	"encoding/json"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// The labels of an impression are the bits of one number. Bit l says that it has label l. A bit of
// the upper half says that a label is unknown, because its window is still open. Such a label is
// never set, and counts in no loss and no rate.

const setBits = 1<<dataset.MaxLabels - 1

// UnknownBit returns the bit which says that a label is unknown.
func UnknownBit(label int) int32 { return 1 << (dataset.MaxLabels + label) }

// IsUnknown tells whether a label of an impression is unknown.
func IsUnknown(labels int32, label int) bool { return labels&UnknownBit(label) != 0 }

// HideLabel makes a label of an impression unknown.
func HideLabel(labels int32, label int) int32 { return labels&^(1<<label) | UnknownBit(label) }

// hideHeldOut returns the labels of an impression as the training sees them. cutsMS is
// dataset.Ranking.LabelCutsMS.
func hideHeldOut(labels int32, timeMS int64, cutsMS []int64) int32 {
	for l, cutMS := range cutsMS {
		if timeMS >= cutMS {
			labels = HideLabel(labels, l)
		}
	}
	return labels
}

// mergeLabels returns the labels that either of two rows of one impression has or knows.
func (s *Source) mergeLabels(had, added int32) int32 {
	if s.ReplacesLabels {
		return added
	}
	return (had|added)&setBits | had&added&^setBits
}

// labelCounts has a number of impressions, then that of those with each label, and then that of
// those for which each label is unknown.
type labelCounts []int64

func newLabelCounts(labels int) labelCounts { return make(labelCounts, 1+2*labels) }

func (c labelCounts) countLabels() int { return len(c) / 2 }

func (c labelCounts) addImpression(labels int32) {
	c[0]++
	for l := range c.countLabels() {
		c[1+l] += int64(labels >> l & 1)
		if IsUnknown(labels, l) {
			c[1+c.countLabels()+l]++
		}
	}
}

// addCounts also takes counts from a file.
func (c labelCounts) addCounts(more labelCounts, times int64) {
	for i := range min(len(c), len(more)) {
		c[i] += times * more[i]
	}
}

// countKnown returns the number of impressions for which a label is known.
func (c labelCounts) countKnown(label int) int64 { return c[0] - c[1+c.countLabels()+label] }

// MarshalJSON leaves out the counts of unknown labels if there are none.
func (c labelCounts) MarshalJSON() ([]byte, error) {
	if known := c[:1+c.countLabels()]; slices.Max(c[len(known):]) == 0 {
		c = known
	}
	return json.Marshal([]int64(c))
}
