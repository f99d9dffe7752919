package impressions

import (
	"math"
	"slices"
)

// The rate of a label drifts for a whole site, with the season, the layout and the visitors. A
// network that trains on all days in random order learns their mean, and the counters of single
// items and users are too noisy to correct that. So a ranker may add to each logit how far the
// site's last known day was from the mean. It does so in training too, so its network learns only
// what that leaves open. The order of a page by one label does not change.

const (
	// siteWeight is the number of labels at the mean rate that are added to those of the day.
	siteWeight = 30
	// mostShift bounds the harm of a day whose labels are incomplete.
	mostShift = math.Ln2
)

// FollowRates makes the packer fill Batch.Shifts. Call it before the packer is used.
func (p *Packer) FollowRates() {
	if p.counts == nil {
		return
	}
	items := p.counts.shown
	site := newTally(items.stride - firstSum)
	for _, rows := range items.rows {
		before := items.none
		for row := range slices.Chunk(rows, items.stride) {
			counts := site.countsOf(cell{0, row[0]})
			for k := range counts {
				counts[k] += row[firstSum+k] - before[firstSum+k]
			}
			before = row
		}
	}
	p.site = newTimelines(0, 1, site.width, 0)
	p.site.hourlyFrom = math.MinInt32
	p.site.addTally(site)
}

// appendShifts appends the shifts for counters as of an hour. The sums may have overflowed, but
// their differences are right.
func (p *Packer) appendShifts(b *Batch, hour int32) {
	site := p.site.timelineOf(0)
	for l, mean := range p.encoding.LabelRates {
		end := firstHourOfDay(hour)
		if windows := p.counts.shown.windowHours; windows != nil {
			end -= windows[l]
		}
		now, before := site.rowBefore(end)[firstSum:], site.rowBefore(end - dayHours)[firstSum:]
		shift := 0.0
		// A day without any label has most likely not got them yet.
		if labelled := float64(now[1+l] - before[1+l]); labelled > 0 && mean > 0 {
			rate := (labelled + siteWeight) / (float64(now[0]-before[0]) + siteWeight/mean)
			shift = max(-mostShift, min(Logit(rate)-Logit(mean), mostShift))
		}
		b.Shifts = append(b.Shifts, float32(shift))
	}
}
