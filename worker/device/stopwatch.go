package device

import "time"

// Stopwatch is a lane whose device has a clock of its own.
type Stopwatch interface {
	// TimeWork times the work that queue adds to the lane, without waiting for it. The next Sync
	// passes the time between its beginning and its end on the device to report.
	TimeWork(queue func(), report func(time.Duration))
}
