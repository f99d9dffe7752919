package model

import (
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/ieee"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// absolutePeriods are the periods of absolute times, in seconds: from a quarter of an hour to a
// year.
var absolutePeriods = [12]float64{900, 1800, 2700, 3600, 7200, 14400, 28800, 57600, 86400, 7 * 86400, 28 * 86400, 365 * 86400}

const (
	relativePeriodCount = 32
	relativePeriodMax   = 28 * 86400

	// logTimeScale and logDurationScale bring the logarithms of seconds to the size of the other
	// columns.
	logTimeScale     = 0.1
	logDurationScale = 0.3
)

// relativePeriods returns the periods of times between actions, in seconds: evenly spaced in log
// between a second and four weeks.
func relativePeriods() []float64 {
	p := make([]float64, relativePeriodCount)
	top := ieee.Log(relativePeriodMax)
	for i := range p {
		p[i] = ieee.Exp(float64(top*float64(i)) / (relativePeriodCount - 1))
	}
	return p
}

// tokenInput has the tokens of some users, on the host and on the device. Buffers are reused.
type tokenInput struct {
	offset   []int32 // tokens of user u are offset[u] .. offset[u+1]-1
	recency  []int32 // 0 is a user's newest token
	row      []int32 // 0, 1, 2, ...
	absolute []int64 // time of the action, in milliseconds
	relative []int64 // from the action to the user's newest one
	gap      []int64 // from the action before
	duration []float32

	item            []int32 // row of the item in the pass's list
	action, surface []int32 // memory of the batch

	newest []int32 // the newest token of each user that has tokens
	served []int32 // the index of this user in the batch

	dev deviceTokens
}

type deviceTokens struct {
	offset, recency, row, item, action, surface, newest device.I32
	absolute, relative, gap                             device.I64
	duration                                            device.F32
}

// readUsers takes users lo..hi-1 of a batch, and adds their items to the list.
func (in *tokenInput) readUsers(b *dataset.Batch, lo, hi int, f *features, list *itemList) {
	first, end := b.Offset[lo], b.Offset[hi]
	if f.action {
		in.action = b.Action[first:end]
	}
	if f.surface {
		in.surface = b.Surface[first:end]
	}
	in.reset()
	if f.item {
		for _, item := range b.Item[first:end] {
			in.item = append(in.item, list.rowOf(item))
		}
	}
	for u := lo; u < hi; u++ {
		in.addUser(b.TimeMS[b.Offset[u]:b.Offset[u+1]])
		if b.Offset[u+1] > b.Offset[u] {
			in.newest, in.served = append(in.newest, b.Offset[u+1]-first-1), append(in.served, int32(u))
		}
	}
	if f.duration {
		for i, d := range b.Duration[first:end] {
			in.duration = append(in.duration, float32(logDurationScale*ieee.Log(1+max(float64(d), 0))))
			in.row = append(in.row, int32(i))
		}
	}
}

func (in *tokenInput) reset() {
	in.offset, in.newest, in.served = append(in.offset[:0], 0), in.newest[:0], in.served[:0]
	in.recency, in.row, in.duration, in.item = in.recency[:0], in.row[:0], in.duration[:0], in.item[:0]
	in.absolute, in.relative, in.gap = in.absolute[:0], in.relative[:0], in.gap[:0]
}

// addUser appends what follows from the times of one user's tokens.
func (in *tokenInput) addUser(times []int64) {
	n := len(times)
	for i, t := range times {
		in.recency = append(in.recency, int32(n-1-i))
		in.absolute = append(in.absolute, max(t, 0)) // a time before 1970 has no logarithm
		in.relative = append(in.relative, times[n-1]-t)
		in.gap = append(in.gap, t-times[max(i-1, 0)])
	}
	in.offset = append(in.offset, in.offset[len(in.offset)-1]+int32(n))
}

func (in *tokenInput) features() []transfer {
	d := &in.dev
	return []transfer{
		copyTo(&d.recency, in.recency), copyTo(&d.row, in.row), copyTo(&d.item, in.item), copyTo(&d.action, in.action), copyTo(&d.surface, in.surface),
		copyTo(&d.absolute, in.absolute), copyTo(&d.relative, in.relative), copyTo(&d.gap, in.gap), copyTo(&d.duration, in.duration),
	}
}

func (in *tokenInput) users() []transfer {
	return []transfer{copyTo(&in.dev.offset, in.offset), copyTo(&in.dev.newest, in.newest)}
}

func (in *tokenInput) segments() device.Segments {
	return device.Segments{Host: in.offset, Dev: in.dev.offset}
}
