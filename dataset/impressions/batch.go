package impressions

import (
	"github.com/ringleader-dev/ringleader"
)

// Batch has the impressions of some ranking requests, and the past of their users, packed without
// padding. Buffers are reused from call to call.
type Batch struct {
	Step  ringleader.Step
	Shard ringleader.Shard

	Request []uint64 // Q: see Page.Serial
	Offset  []int32  // Q+1: impressions of request q are Offset[q] .. Offset[q+1]-1
	// Impressions. A new item has the number after the last one of the ranker's tables.
	Item     []int32
	Surface  []int32
	Labels   []int32
	Counters []float32 // impressions x counters
	// The shop's own features, see dataset.FeatureEncoding: numbers as they are, and the row of
	// each category among the rows of its feature.
	Numbers    []float32 // impressions x numbers
	Categories []int32   // impressions x categories
	Position   []int32   // the row in the dataset.PositionEncoding; empty without one
	// UserVector has the vector of the job's representation for each request; empty without one.
	UserVector []float32
	// Shifts are added to the logits, requests x labels. It is empty without Packer.FollowRates.
	Shifts []float32

	// Actions before each request, oldest first.
	PastOffset   []int32 // Q+1
	PastItem     []int32
	PastAction   []int32
	PastAgeMS    []int64   // from the action to the request
	PastDuration []float32 // nil without a duration column

	page Page // of the stored request that is being added
	past []int
}

// Reset removes all requests.
func (b *Batch) Reset() {
	*b = Batch{
		Step: b.Step, Shard: b.Shard, page: b.page, past: b.past,
		Request: b.Request[:0], Offset: append(b.Offset[:0], 0),
		Item: b.Item[:0], Surface: b.Surface[:0], Labels: b.Labels[:0], Counters: b.Counters[:0],
		Numbers: b.Numbers[:0], Categories: b.Categories[:0], Position: b.Position[:0], UserVector: b.UserVector[:0],
		PastOffset: append(b.PastOffset[:0], 0), PastItem: b.PastItem[:0], PastAction: b.PastAction[:0],
		PastAgeMS: b.PastAgeMS[:0], PastDuration: b.PastDuration[:0], Shifts: b.Shifts[:0],
	}
}
