package impressions

import "time"

const (
	hourMS     = 60 * 60 * 1000
	dayHours   = 24
	dayMS      = dayHours * hourMS
	firstTime  = -1 << 62 // before all requests
	endOfTimes = 1 << 62
)

// maxAgeMS is the greatest age of its counters with which a request trains. A greater one reads as
// this age.
const maxAgeMS = 2 * dayMS

func divideDown[T int32 | int64](a, b T) T {
	if a < 0 {
		a -= b - 1
	}
	return a / b
}

// hourOf returns the number of the hour in which a time lies.
func hourOf(ms int64) int32 { return int32(divideDown(ms, hourMS)) }

func startOfDay(ms int64) int64 { return divideDown(ms, dayMS) * dayMS }

func firstHourOfDay(hour int32) int32 { return divideDown(hour, dayHours) * dayHours }

// hourOfAction is hourOf, but puts an action at exactly midnight into the last hour of its day. Its
// log may have only the date, so it must not count before the next day.
func hourOfAction(ms int64) int32 {
	if ms%dayMS == 0 {
		return hourOf(ms) + dayHours - 1
	}
	return hourOf(ms)
}

func formatDate(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.DateOnly) }

// findCountedUntil returns the full hour up to which a data set's counts are complete, from its
// last regular action and its last request. Actions without their impressions would make every item
// look like a hit, so the counters wait for the later log, but not for ever.
func findCountedUntil(lastActionMS, lastShownMS int64) int64 {
	if lastActionMS%dayMS == 0 {
		lastActionMS += dayMS - 1
	}
	end := min(lastActionMS, max(lastShownMS, lastActionMS-maxAgeMS))
	return int64(hourOf(end+1)) * hourMS
}
